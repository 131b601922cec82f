// One Python for the whole page, in a worker. It is ended if it hangs, and started again: then clusters play on by themselves.

// For how long a run may show no sign that it goes on (s). On a slow machine there are signs, too.
const SILENCE = 10;
// The same while Python loads. To compile it gives no sign.
const STALLED = 120;
const NO_WORKER = "The browser can’t load page/worker.js. Check the network, and that the server sends .js files as text/javascript.";
// Only browsers with JavaScript Promise Integration can give each simulated thread a stack of its own.
const here = { stage: "Suspending" in WebAssembly ? "asleep" : "absent", share: 0, silence: 0, count: 0 };
const [questions, listeners] = [new Map(), new Set()];

export const BROWSERS = "Chrome, Edge, Safari from version 27 on, and Firefox from version 153 on";

// "absent" here for good; "asleep" until it is needed, "loading", "ready"; "failed" until it is needed again.
export const stage = () => here.stage;

// What to say if Python has failed, and why.
export const failure = () => (here.stage === "failed" ? ["Python did not start.", here.why] : undefined);

// `listener` hears each stage; and while Python loads, the share that is done.
export function onStage(listener) {
  listeners.add(listener);
  listener(here.stage, here.share);
}

function change(stage, share = 0) {
  Object.assign(here, { stage, share });
  for (const listener of listeners) listener(stage, share);
}

export function start() {
  if (here.worker || here.stage === "absent") return;
  try {
    here.worker = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
  } catch {
    return change("absent"); // a page in a sandbox, or on a disk
  }
  here.worker.onmessage = ({ data }) => hear(data);
  // If the script itself can't be loaded, browsers give no reason.
  here.worker.onerror = ({ message }) => hear({ failed: message || NO_WORKER });
  change("loading");
  for (const { message } of questions.values()) here.worker.postMessage(message);
}

function hear({ share, ready, failed, id, answer, error }) {
  here.silence = 0;
  if (id) {
    const { good, bad } = questions.get(id);
    questions.delete(id);
    if (error) bad(new Error(error));
    else new Promise((done) => done(JSON.parse(answer))).then(good, bad);
  } else if (failed !== undefined) {
    end();
    here.why = failed;
    change("failed");
    for (const { bad } of questions.values()) bad(new Error(failure().join(" ")));
    questions.clear();
  } else if (ready) change("ready");
  else if (here.stage === "loading") change("loading", share);
}

function end() {
  here.worker.onmessage = undefined;
  here.worker.terminate();
  here.worker = undefined;
}

// A page that sleeps does not count either.
setInterval(() => {
  if (here.stage === "loading") {
    if ((here.silence += 1) > STALLED) hear({ failed: `Nothing has arrived for ${STALLED} s. Check the network, and click again.` });
  } else if (here.stage !== "ready" || !questions.size) here.silence = 0;
  else if ((here.silence += 1) > SILENCE) {
    const [id, { bad }] = questions.entries().next().value;
    questions.delete(id);
    bad(new Error(`For ${SILENCE} s, Python did nothing but run your code. It was started again.`));
    end();
    start();
  }
}, 1000);

// Ask Python (answers.py). It starts if it has to.
export function ask(name, question) {
  if (here.stage === "absent") return Promise.reject(new Error(`${BROWSERS}, can run the cluster itself.`));
  const id = (here.count += 1);
  const message = { id, name, question: JSON.stringify(question) };
  return new Promise((good, bad) => {
    questions.set(id, { message, good, bad });
    if (here.worker) here.worker.postMessage(message);
    else start();
  });
}
