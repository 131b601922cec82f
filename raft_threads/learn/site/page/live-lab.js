// The lab without a server: recordings answer it, and Python in this browser (lab_page.py).

import { lab } from "./lab.js";
import * as python from "./python.js";
import { recording } from "./recordings.js";

const OTHERS = `${python.BROWSERS}, can run the cluster itself.`;
// What a question may ask to stop at (engine.py).
const STOPS = { event: "what", message: "flight" };
const file = (name) => fetch(new URL(name, import.meta.url));

// The name of the recording that a run begins with; none if the reader has done something.
function nameOf({ servers = 5, seed = 5, without, play, scene, moments, is_earlier }, acts) {
  const [kind, rule] = play?.split(" ") ?? [];
  if (acts.length || scene != null || moments != null || (without && !rule)) return undefined;
  if (is_earlier && lab.runs) return undefined; // the recordings have today's moments
  if (rule) return without ? `${rule} left out` : rule;
  return kind || (servers === 5 && seed === 5 ? "front" : undefined);
}

// Answer as the engine does, as far as the recording goes. Without Python, a run ends there.
function part({ moments, end, whole }, { to, known, stop }) {
  if (whole || !lab.runs) return { moments: moments.slice(known), now: end, recorded: true, whole: true };
  const next = stop ? moments.findIndex((moment, index) => index >= known && STOPS[stop] in moment) : -1;
  const now = Math.min(to, moments[next]?.t ?? end);
  return { moments: moments.slice(known).filter(({ t }) => t <= now), now, recorded: false, whole: false };
}

async function play(question) {
  const { run, acts, to } = question;
  const name = nameOf(run, acts);
  // If there is no such recording, Python plays the run, or says what is wrong with it.
  const recorded = name && (await recording(name).catch(() => undefined));
  if (recorded && (recorded.whole || !lab.runs || to <= recorded.end)) return part(recorded, question);
  if (!lab.runs) return { error: `This browser plays recorded runs only. ${OTHERS}` };
  return python.ask("play", { cluster: "lab", ...question });
}

let done = 0;
python.onStage((stage, share) => {
  if (stage === "loading") done = share;
  lab.runs = stage !== "absent";
  lab.gone = python.failure() ?? ["Python has stopped.", "Click “Play” to start it again."];
  document.body.dataset.python = stage;
});

Object.assign(lab, {
  catalogue: async () => ({ ...(await (await file("catalogue.json")).json()), site: new URL("../", import.meta.url).href }),
  play,
  waiting: async () => (python.stage() === "ready" ? undefined : [`Python is loading: ${Math.round(100 * done)}%.`, "Your click will take effect after that."]),
  savedPage: () => file("saved-lab.html").then((answer) => answer.ok && answer.text()),
  unsaved: "The browser can’t load page/saved-lab.html. Check the network, and click “Save this run” again.",
  recorded: ["This is a recording.", OTHERS],
});
await import("./main.js");
if (!navigator.connection?.saveData) python.start();
