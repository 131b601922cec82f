// Break it yourself: a rule is left out, and the reader is the network, until a property of Figure 3 is lost.

import { html } from "./drawing.js";

export class Puzzle {
  // `all` are those of puzzles.py. `acts` has what the buttons do: begin(run, acts, place), open(number), leaveOut(rule).
  constructor(all, number, acts) {
    Object.assign(this, { ...all[number], number, count: all.length, acts });
  }

  begin() {
    this.acts.begin({ ...this.run, without: this.rule }, this.given, { time: this.begins });
  }

  // How many of the first moves the reader has made, or has been shown.
  made(played) {
    const isMade = ({ act }, index) => JSON.stringify(played[this.given.length + index]?.slice(1)) === JSON.stringify(act);
    const other = this.moves.findIndex((move, index) => !isMade(move, index));
    return other < 0 ? this.moves.length : other;
  }

  // Make the next move, at its time: what the reader has done besides would change its effect. Say if that was before.
  hint({ acts: played, time }) {
    const shown = this.moves.slice(0, this.made(played) + 1);
    const hasOthers = played.length - this.given.length >= shown.length;
    const isBefore = time > shown.at(-1).time + 1000;
    const back = `The run went back to ${(shown.at(-1).time / 1e6).toFixed(2)} s${hasOthers ? ", without your other moves" : ""}.`;
    this.told = { total: shown.length, text: hasOthers || isBefore ? back : "" };
    const acts = [...this.given, ...shown.map(({ time, act }) => [time, ...act])];
    this.acts.begin({ ...this.run, without: this.rule }, acts, { time: shown.at(-1).time + 1 });
  }

  draw(player, rule) {
    const { acts: played, run } = player;
    const [made, total] = [this.made(played), played.length - this.given.length];
    const isOver = made === this.moves.length;
    const text = [this.told?.total === total && this.told.text, isOver && "That was the last move. Click “Play” to see which property is violated."];
    const playing = () => [
      html("p", {}, "You can crash servers, disconnect them, drop messages, and let servers time out."),
      html("ol", { class: "beats" }, this.moves.slice(0, made).map(({ text }) => html("li", { class: "done" }, text))),
      html("p", { class: "told" }, text.filter(Boolean).join(" ")),
      html(
        "div",
        { class: "acts" },
        html("button", { "data-do": "hint", disabled: isOver, onclick: () => this.hint(player) }, "Show the next move"),
        html("button", { "data-do": "again", onclick: () => this.begin() }, "Start again"),
        html("small", {}, `${total} ${total === 1 ? "move" : "moves"} so far. It can be done in ${this.moves.length}.`),
      ),
    ];
    const safe = () => [
      html("p", {}, `The rule is back: “${rule.says}” The same moves do no harm.`),
      html("div", { class: "acts" }, html("button", { onclick: () => this.acts.leaveOut(this.rule) }, "Leave it out again"), this.next()),
    ];
    const title = [html("p", { class: "steps" }, `Break it yourself: ${this.number + 1} of ${this.count}`), html("h2", {}, this.question)];
    return { key: `${this.rule} ${run.without} ${made} ${total} ${text}`, make: () => [title, run.without ? playing() : safe()] };
  }

  // What the reader can do once the property is lost.
  next() {
    return this.number + 1 < this.count && html("button", { "data-do": "next-puzzle", onclick: () => this.acts.open(this.number + 1) }, "Next rule to break");
  }
}
