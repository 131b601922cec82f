// The front page's puzzle: three moves to make two leaders in one term. All that can happen is recorded (puzzles.py).

import { html, redraw } from "./drawing.js";
import { Stage } from "./stage.js";
import { reason, sentence } from "./state.js";

const KINDS = { cut: "Disconnect", timeout: "Time out" };
const AGAIN = ["again", "Start again"];
const nameOf = ([kind, one]) => (kind === "cut" ? one.join("–") : one);

export class Puzzle extends Stage {
  // `made` has the reader's moves, a digit for each. `isBack` says whether the rule is back.
  constructor(element, recording, python) {
    super(element, undefined, python);
    const button = (move, number) => html("button", { "data-move": number, onclick: () => this.move(number) }, nameOf(move));
    const buttons = recording.moves.map(button);
    this.bar.replaceChildren(
      ...Object.entries(KINDS).map(([kind, text]) => html("span", { class: "moves" }, html("small", {}, text), buttons.filter((_, number) => recording.moves[number][0] === kind))),
      this.toLab,
    );
    Object.assign(this, { all: recording, buttons, way: recording.solution.map(([move]) => move).join(""), panel: html("div", { class: "panel question", "aria-live": "polite" }) });
    element.prepend(this.panel);
    this.again();
  }

  again() {
    Object.assign(this, { made: "", isBack: false });
    this.playFrom(0);
  }

  // Play the moves so far, from a time on. Then the cluster waits for the reader.
  playFrom(time) {
    const { run, moves, times, played } = this.all;
    const parts = Array.from({ length: this.made.length + 1 }, (_, count) => this.made.slice(0, count));
    if (this.isBack) parts.push(`${parts.pop()} with the rule`);
    const acts = [...this.made].map((move, turn) => [times[turn], ...moves[move]]);
    const moments = parts.flatMap((part) => played[part]);
    this.begin({ run: { ...run, without: this.isBack ? "" : run.without }, acts, moments, whole: true }, { time, pace: 2 });
  }

  move(number) {
    if (this.isBack || !this.all.played[this.made + number]) return;
    this.made += number;
    this.playFrom(this.all.times[this.made.length - 1]);
  }

  // Make the next move of the solution; from the beginning, if the reader has taken another way.
  hint() {
    if (!this.way.startsWith(this.made)) this.again();
    this.move(this.way[this.made.length]);
  }

  putBack() {
    if (!this.all.played[`${this.made} with the rule`]) return;
    this.isBack = true;
    this.playFrom(0);
  }

  // The lab has more moments of this run, and all puzzles.
  link() {
    return this.clock.link({ time: Math.ceil(this.clock.time + 1), count: undefined, puzzle: 0 });
  }

  // A click on a server lets it time out, and a line through a link cuts it.
  choose(name) {
    this.move(this.all.moves.findIndex((move) => nameOf(move) === name));
  }

  cut([link]) {
    this.choose(link.toSorted().join("–"));
  }

  draw(now) {
    super.draw(now);
    const { all, buttons, made, isBack, clock } = this;
    for (const [number, button] of buttons.entries()) button.disabled = isBack || !all.played[made + number];
    const isOver = made.length === all.times.length && !clock.playing;
    const hasFocus = this.panel.contains(document.activeElement);
    redraw(this.panel, `${made} ${isBack} ${isOver}`, () => {
      const [title, says, ...acts] = isOver ? this.outcome() : this.task();
      const button = ([name, text], index) => html("button", { "data-do": name, class: isOver && !index && "main", onclick: () => this[name]() }, text);
      const more = isOver && isBack && html("a", { href: `${this.toLab.href.split("#")[0]}${all.more}` }, "Break another rule");
      const step = `Move ${Math.min(made.length + 1, all.times.length)} of ${all.times.length}`;
      return [html("small", {}, step), html("h3", {}, title), says.map((line) => html("p", {}, line)), html("div", { class: "bar" }, acts.map(button), more)];
    });
    // The button that had the focus is gone. The keyboard goes on from the next one.
    if (hasFocus && !this.panel.contains(document.activeElement)) this.panel.querySelector("button")?.focus({ preventScroll: true });
  }

  // What to read, and what to click.
  task() {
    const { question, rule, solution } = this.all;
    if (this.isBack) return ["The rule is back.", [`“${rule}”`], AGAIN];
    const why = this.way.startsWith(this.made) ? solution[this.made.length - 1]?.[1] : undefined;
    if (!this.made) return [question, [`Left out: “${rule}”`], ["hint", "Hint"]];
    return ["Two leaders in one term?", why ? [why] : [], ["hint", "Hint"], AGAIN];
  }

  outcome() {
    const { told, lost } = this.state;
    if (lost) return ["Two leaders in one term!", lost.how, ["putBack", "Put the rule back and replay"], AGAIN];
    const say = (verb) => told.filter(({ what }) => what.startsWith(verb)).map((event) => `${sentence(event)}. ${reason(event)}`);
    // One of the two candidates refuses, too. But the third server decides.
    if (this.isBack) return ["The rule prevents it.", say("denies").filter((line) => !line.includes("itself")).slice(-1), AGAIN];
    return ["No term has two leaders.", say("has won"), AGAIN, ["hint", "Hint"]];
  }
}
