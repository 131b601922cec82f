// Brings a page to life: its clusters, its rules, its question.

import { html } from "./drawing.js";
import { Puzzle } from "./puzzle.js";
import * as python from "./python.js";
import { recording } from "./recordings.js";
import { RuleCard } from "./rule.js";
import { ACTS, Stage } from "./stage.js";

// The front page's cluster begins in the middle of its first election (microseconds).
const FRONT = { time: 177_000, pace: 2 };

const data = (element, name) => JSON.parse(element.querySelector(`script.${name}`)?.textContent ?? "null");

// A frame in a slide or a blog: embed.html#figure-8
const frame = document.querySelector("main.embed");
if (frame) {
  frame.dataset.run = decodeURIComponent(location.hash.slice(1)) || "front";
  if (frame.dataset.run === "front") frame.dataset.acts = "write crash-leader repair";
  frame.classList.add("stage");
  addEventListener("hashchange", () => location.reload());
}

async function enliven(element) {
  const { run, rule } = element.dataset;
  if (rule) {
    // The first picture comes before Python.
    if (!navigator.connection?.saveData) setTimeout(python.start, 300);
    return new RuleCard(element, data(element, "card"));
  }
  const question = data(element, "question");
  const recorded = await recording(run);
  element.replaceChildren();
  if (run === "puzzle") return new Puzzle(element, recorded, python);
  const stage = new Stage(element, undefined, python);
  if (element === frame) stage.bar.append(html("a", { href: "index.html", target: "_blank" }, "Raft, live"));
  if (run === "front") {
    stage.begin(recorded, FRONT);
    return stage;
  }
  const first = recorded.moments.findIndex((moment) => moment.title);
  stage.begin(recorded, { plays: first < 0 });
  if (question) ask(stage, question);
  else if (first >= 0) stage.goTo(first);
  return stage;
}

// A question comes before the answer: the figure stands still until the reader has chosen.
function ask(stage, { scene, question, choices, right, because }) {
  const at = stage.recording.moments.findIndex((moment) => moment.title && moment.scene === scene);
  const panel = html("div", { class: "panel question", "aria-live": "polite" });
  const answer = (chosen) => {
    stage.isAsking = false;
    const verdict = html("p", { class: "verdict" }, html("strong", {}, chosen === right ? "Yes. " : "Watch. "), because);
    panel.replaceChildren(html("h3", {}, question), verdict, html("div", { class: "bar" }, html("button", { onclick: begin }, "Ask me again")));
    stage.play.focus({ preventScroll: true });
    stage.show.scrollIntoView({ block: "nearest" });
    stage.goTo(at); // the reader may have left this scene, or changed its cluster
    stage.toggle();
  };
  const begin = () => {
    stage.isAsking = true;
    stage.goTo(at);
    const buttons = choices.map((text, index) => html("button", { onclick: () => answer(index) }, text));
    panel.replaceChildren(html("small", {}, "Before you press Play"), html("h3", {}, question), html("div", { class: "choices" }, buttons));
  };
  begin();
  stage.element.prepend(panel);
}

// A click on a button outside of the front page's cluster may come before the cluster.
const front = {};
front.stage = new Promise((good) => (front.good = good));
for (const button of document.querySelectorAll("[data-act]")) button.onclick = () => front.stage.then(ACTS[button.dataset.act][1]);

// A cluster is loaded when it is nearly in sight.
const near = new IntersectionObserver(
  (entries) => {
    for (const { target, isIntersecting } of entries) {
      if (!isIntersecting) continue;
      near.unobserve(target);
      const stage = enliven(target).catch(({ message }) => target.replaceChildren(message));
      if (target.dataset.run === "front") stage.then(front.good);
    }
  },
  { rootMargin: "600px" },
);
for (const element of document.querySelectorAll("[data-run], [data-rule]")) near.observe(element);

// Wherever the site is, the line for slides leads there.
const address = document.querySelector(".address");
if (address) address.textContent = new URL(".", location.href);

// How far Python is.
const status = document.querySelector(".status");
const LOADING = "Python is loading: 7 MB, once.";
const TEXTS = {
  asleep: "",
  loading: LOADING,
  ready: "It is live. Click a server to crash it, and again to restart it.",
  absent: `You see a recording. ${python.BROWSERS}, can run the cluster itself.`,
};
python.onStage((stage, share) => {
  document.body.dataset.python = stage;
  if (status && status.dataset.stage !== stage) status.replaceChildren(python.failure()?.join(" ") ?? TEXTS[stage], stage === "loading" ? html("progress", { "aria-label": "Python" }) : "");
  if (status) status.dataset.stage = stage;
  const bar = status?.querySelector("progress");
  if (bar) bar.value = share;
});
