// A rule of the paper as the project has it, to be changed. A cluster then plays the run that needs it, with the reader's code.

import { Editor } from "./code.js";
import { html } from "./drawing.js";
import * as python from "./python.js";
import { recording } from "./recordings.js";
import { Stage } from "./stage.js";
import { withCapital } from "./state.js";

const lossIn = ({ moments }) => moments.find((moment) => moment.lost_property);

export class RuleCard {
  // `card` is what cards.py knows of the rule.
  constructor(element, card) {
    Object.assign(this, { card, turn: 0 });
    const { says, why, place, cut, code, tests, uses } = card;
    const button = (text, act, kind) => html("button", { onclick: act, class: kind }, text);
    this.editor = new Editor(code, cut?.[0], `The rule in Python: ${says}`, () => this.run());
    this.editor.field.readOnly = !uses.length;
    this.aid = html("div", { class: "aid" });
    this.told = html("div", { class: "told", "aria-live": "polite" });
    const own = [tests.length > 0 && button("Test it", () => this.check()), button("Write it yourself", () => this.empty())];
    const bar = [button("Run it", () => this.run(), "main"), button("Leave the rule out", () => this.leaveOut()), uses.length > 0 && own];
    const panel = html("div", { class: "panel" }, html("p", { class: "says" }, says), html("p", { class: "why" }, why));
    panel.append(html("p", { class: "file" }, html("code", {}, place)), this.editor.element, this.aid);
    panel.append(html("div", { class: "bar" }, bar, button("Put it back", () => this.putBack(), "plain")));
    element.replaceChildren(panel);
    element.classList.add("stage");
    this.stage = new Stage(element, undefined, python);
    element.append(this.told);
    python.onStage((stage, share) => this.tellProgress(stage, share));
    recording(card.id).then((recorded) => this.stage.recording ?? this.stage.begin(recorded, { plays: false }));
  }

  // Of some rules, a part of the function can go. Of the others all of it is struck out, and something else runs.
  leaveOut() {
    const { cut, code } = this.card;
    this.aid.replaceChildren();
    this.editor.text = cut ? code.replace(...cut) : code;
    return this.run(!cut);
  }

  putBack() {
    this.aid.replaceChildren();
    this.editor.text = this.card.code;
    return this.run();
  }

  // Only the head of the function is left.
  empty() {
    const { code, uses, hint } = this.card;
    this.turn += 1;
    const head = /^[\s\S]*?:\n/.exec(code)[0];
    this.editor.text = `${head}    `;
    const names = uses.map((name) => [html("code", {}, name), " "]);
    this.aid.replaceChildren(html("p", {}, "You may use: ", names), html("details", {}, html("summary", {}, "A hint"), hint));
    this.told.replaceChildren();
    this.editor.field.focus();
    this.editor.field.setSelectionRange(1e6, 1e6);
  }

  // Play the run to its end, and only then say what it shows.
  async run(isStruck = false) {
    const { card, editor } = this;
    const { text } = editor;
    // These two are recorded. So they need no Python.
    const isLeftOut = isStruck || (card.cut && text === card.code.replace(...card.cut));
    if (isLeftOut || text === card.code) {
      const turn = (this.turn += 1);
      editor.element.classList.toggle("struck", isStruck);
      editor.mark();
      const recorded = await recording(isLeftOut ? `${card.id} left out` : card.id);
      const loss = lossIn(recorded);
      if (await this.isPlayed(recorded, turn)) this.tell(...(loss ? this.words(loss, isStruck) : ["fine", "No property is violated.", recorded.moments.at(-1).why]));
      return;
    }
    const [answer, turn] = await this.ask("try", "Your cluster runs, and then other orders of events are tried…");
    if (!answer || !(await this.isPlayed({ run: {}, acts: [], whole: true, ...answer }, turn))) return;
    const loss = lossIn(answer);
    if (loss) this.tell(...this.words(loss));
    else if (answer.found) this.tellFound(answer.found);
    else if (answer.trouble) this.tell("wrong", `No property of Figure 3 is violated here. But ${answer.trouble}.`, "That one run doesn’t show that your rule is safe, either.");
    else {
      const searched = answer.searched ? `and a search through ${answer.searched}` : "but no other order of events";
      this.tell("open", "No violation was found, which doesn’t make your rule right.", `We tried this run, an election with a write and a crash, ${searched}. A mistake may need a longer run, or more servers. “Test it” compares your rule with the paper’s.`);
    }
  }

  // The cluster on the page did no harm, but the search has found another order of events that does.
  tellFound({ what, why, legend, steps }) {
    const rows = steps.map(([sentence, logs]) => html("li", {}, sentence, html("pre", {}, logs)));
    this.tell("lost", what, `Not in the run that you have just watched, but in the one below. ${why}`, html("p", {}, legend), html("ol", {}, rows));
  }

  // Ask Python about the reader's text. Return its answer if it has one, and nothing else was asked since.
  async ask(name, busy, more = {}) {
    const { card, editor } = this;
    const turn = (this.turn += 1);
    editor.element.classList.remove("struck");
    editor.mark();
    if (python.stage() === "absent") {
      this.tell("wrong", "This browser can’t run your code.", `${python.BROWSERS}, can. “Leave the rule out” works here, too.`);
      return [];
    }
    this.tell("busy", busy, python.stage() === "ready" ? "" : "But first, Python is loading.", html("progress", { "aria-label": "Python is at work" }));
    const answer = await python.ask(name, { rule: card.id, text: editor.text, ...more }).catch(({ message }) => ({ wrong: message }));
    if (turn !== this.turn) return [];
    if (!answer.wrong) return [answer, turn];
    const { wrong, line } = answer;
    editor.mark(line);
    this.tell("wrong", line ? `Line ${line}: ${wrong}` : withCapital(wrong), "The other clusters on this page keep running.");
    return [];
  }

  // Play a run. Return true once the reader has seen its end, and false if something else was asked before.
  isPlayed(recorded, turn) {
    const { stage } = this;
    const end = recorded.moments.length;
    stage.begin(recorded);
    stage.toLab.hidden = !recorded.run.play; // the lab has no code of readers
    stage.show.scrollIntoView({ block: "nearest" }); // on a phone, it is below
    this.tell("busy", "Watch the cluster.", "", html("button", { onclick: () => stage.goTo(end - 1) }, "Show the end"));
    return new Promise((done) => {
      const look = () => {
        if (turn !== this.turn) done(false);
        else if (stage.clock.story.count === end) done(true);
        else requestAnimationFrame(look);
      };
      look();
    });
  }

  // Run the project's tests of this rule, with pytest, on the reader's text.
  async check() {
    const [answer] = await this.ask("check", "The project’s tests run…", { tests: this.card.tests });
    if (!answer) return;
    const results = Object.entries(answer.tests);
    const failed = results.filter(([, why]) => why).length;
    const name = (test) => test.replace(/^test_/, "").replaceAll("_", " ");
    const rows = results.map(([test, why]) => html("li", { class: why ? "failed" : "passed" }, name(test), why && html("code", {}, why)));
    const what = failed ? `Failed: ${failed} of the project’s ${results.length} tests of this rule.` : "The project’s tests of this rule pass.";
    this.tell(failed ? "wrong" : "fine", what, "", html("ul", { class: "tests" }, rows));
  }

  // Return what is to be told of a loss.
  words({ lost_property: property, how, why }, isStruck) {
    const lines = how?.length ? how : [why];
    const does = isStruck ? `Without the rule: ${this.card.does} ` : "";
    return ["lost", `${property} is violated.`, does + this.card.properties[property], html("ol", {}, lines.map((line) => html("li", {}, line)))];
  }

  tellProgress(stage, share) {
    const bar = this.told.querySelector("progress");
    if (bar && stage === "loading") bar.value = share;
    else if (bar) {
      bar.removeAttribute("value");
      this.told.querySelector("p")?.remove();
    }
  }

  tell(kind, what, why, ...more) {
    this.told.replaceChildren(html("div", { class: kind }, html("strong", {}, what), why && html("p", {}, why), more));
    if (kind !== "busy") this.told.scrollIntoView({ block: "nearest" });
  }
}
