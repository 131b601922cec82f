// Break it yourself: a rule is left out, and the reader is the network, until a property of Figure 3 is lost.

import { html } from "./drawing.js";

const movesText = (count) => `${count} ${count === 1 ? "move" : "moves"}`;

export class Puzzle {
  // `all` are those of puzzles.py. `acts` has what the buttons do: begin(run, acts, place), open(number), leaveOut(rule), leave().
  constructor(all, number, acts) {
    Object.assign(this, { ...all[number], number, count: all.length, following: all[number + 1], acts, progress: { made: 0, done: 0, total: 0 } });
  }

  begin() {
    this.acts.begin({ ...this.run, without: this.rule }, this.given, { time: this.begins });
  }

  // Whether the card is true of a run. It is about one rule, which is left out or put back, and counts on the given acts.
  isAbout({ run: { without }, acts }) {
    // In a stored link, the figure may get to the given acts at another time.
    const untimed = (some) => String(some.slice(0, this.given.length).map((act) => act.slice(1)));
    return (!without || without === this.rule) && untimed(acts) === untimed(this.given);
  }

  // Whether the moment on screen is before one of the given acts.
  isStillAhead({ actsSoFar }) {
    return actsSoFar.length < this.given.length;
  }

  // The sentences of the events that the reader has seen: those before the first move, then those after each move.
  stretches({ moments, count }) {
    const stretches = [[]];
    for (const { t, act, s, what } of moments.slice(0, count)) {
      if (act > this.given.length) stretches.push([]);
      else if (what && t >= this.begins) stretches.at(-1).push(s ? `${s} ${what}` : what);
    }
    return stretches;
  }

  // How many of the first moves the reader has `made`, and how many are `done`: they had their effects before the next
  // move came. `late` is the event that the next move had to prevent; `isHasty` says that it came too early instead.
  follow({ acts: played, story }) {
    const stretches = this.stretches(story);
    const total = stretches.length - 1;
    for (const [index, { act, effects, too_late: tooLate }] of this.moves.entries()) {
      const late = tooLate && stretches[index].find((event) => event.match(tooLate));
      if (late || index === total) return { made: index, done: index, late };
      const events = stretches.slice(0, index + 2).flat();
      const hasWorked = effects.every((effect) => events.some((event) => event.match(effect)));
      const [, ...own] = played[this.given.length + index];
      // The same effects may need another server than in the hints, because another one has won an election.
      const isAsGood = own[0] === act[0] && effects.length > 0 && hasWorked;
      if (String(own) !== String(act) && !isAsGood) return { made: index, done: index };
      if (!hasWorked) return { made: index + 1, done: index, isHasty: total > index + 1 };
    }
    return { made: this.moves.length, done: this.moves.length };
  }

  // The first moment still to be seen, up to `end`, that completes a move if the next move can't wait.
  pauseBefore(end, { run, acts, story: { moments, count } }) {
    if (!run.without) return undefined;
    const doneAfter = (seen) => this.follow({ acts, story: { moments, count: seen } }).done;
    for (let done = doneAfter(count) + 1; done <= doneAfter(end); done += 1) {
      if (this.moves[done]?.too_late) return moments.find((_, index) => index >= count && doneAfter(index + 1) >= done);
    }
    return undefined;
  }

  // The acts of a run in which hints have made these moves.
  actsOf(moves) {
    return [...this.given, ...moves.map(({ time, act }) => [time, ...act])];
  }

  // What to do now. Only the run of the hints is known to violate a property, so only `isCertain` promises that.
  advice(isCertain) {
    const { made, done, late, isHasty } = this.progress;
    const hint = "“Show the next move”";
    if (isCertain) return "That was the last move. Click “Play” to see which property is violated.";
    if (late) return `The next move had to come before this: “${late}”. Try another way, or go back with ${hint}.`;
    if (made === this.moves.length) return `That was the last move. Click “Play”. If no property is violated, ${hint} repeats the moves at times that work.`;
    if (isHasty) return `You went on before this move had its effect. Click “Play” to see what comes of that, or go back with ${hint}.`;
    if (done < made) return `Time must pass now: click “Play”, and wait for the tick. Or skip ahead with ${hint}.`;
    return this.moves[made].too_late ? "The next move can’t wait, so the lab pauses here. Make it before you click “Play”." : "";
  }

  // Make the next move, at its time: what the reader has done besides would change its effect. Say if that was before.
  hint({ actsSoFar: played, time }) {
    const shown = this.moves.slice(0, this.progress.made + 1);
    const hasOthers = played.length - this.given.length >= shown.length;
    const isBefore = time > shown.at(-1).time + 1000;
    const back = `The run went back to ${(shown.at(-1).time / 1e6).toFixed(2)} s${hasOthers ? ", without your other moves" : ""}.`;
    this.told = { total: shown.length, text: hasOthers || isBefore ? back : "" };
    this.acts.begin({ ...this.run, without: this.rule }, this.actsOf(shown), { time: shown.at(-1).time + 1 });
  }

  draw(player, rule) {
    const { actsSoFar: played, run, story } = player;
    if (story.state.lost) return this.solved(story);
    // While a hint's run is on its way to the page, there are no events to follow.
    if (!player.place) this.progress = { ...this.follow(player), total: Math.max(0, played.length - this.given.length) };
    const { made, done, total } = this.progress;
    const isCertain = made === this.moves.length && String(player.acts) === String(this.actsOf(this.moves));
    const text = [this.told?.total === total && this.told.text, this.advice(isCertain)];
    const playing = () => [
      html("p", {}, "You can crash servers, disconnect them, drop messages, and let servers time out. Messages travel only while the clock runs, so time must pass between some moves."),
      html("ol", { class: "beats" }, this.moves.slice(0, made).map(({ text }, index) => html("li", { value: index + 1, class: index < done ? "done" : "here" }, text))),
      html("p", { class: "told" }, text.filter(Boolean).join(" ")),
      html(
        "div",
        { class: "acts" },
        html("button", { "data-do": "hint", disabled: isCertain, onclick: () => this.hint(player) }, "Show the next move"),
        html("button", { "data-do": "again", onclick: () => this.begin() }, "Start again"),
        html("small", {}, `${movesText(total)} so far. It can be done in ${this.moves.length}.`),
      ),
    ];
    const safe = () => [
      html("p", {}, `The rule is back: “${rule.says}” The same moves do no harm.`),
      html("div", { class: "acts" }, html("button", { onclick: () => this.acts.leaveOut(this.rule) }, "Leave it out again"), this.next()),
    ];
    return { key: `${this.rule} ${run.without} ${made} ${done} ${total} ${text}`, make: () => [this.title(this.question), run.without ? playing() : safe()] };
  }

  // The card once a property is lost. Moves after the first loss don't count.
  solved({ moments }) {
    const total = this.stretches({ moments, count: moments.findIndex(({ lost_property: lost }) => lost) }).length - 1;
    const end = `That was the last of the ${this.count} puzzles. “Leave out a rule” has all other rules to break.`;
    const make = () => [
      this.title(`Solved in ${movesText(total)}`, "solved"),
      html("p", { class: "told" }, this.following ? `Next: ${this.following.question}` : end),
      html("div", { class: "acts" }, this.next()),
    ];
    return { key: `${this.rule} solved ${total}`, make };
  }

  title(text, kind) {
    return [html("p", { class: "steps" }, `Break it yourself: ${this.number + 1} of ${this.count}`), html("h2", { class: kind }, text)];
  }

  // The button that leads on from this puzzle.
  next() {
    if (!this.following) return html("button", { "data-do": "end-puzzles", onclick: this.acts.leave }, "Back to a cluster with all rules");
    return html("button", { "data-do": "next-puzzle", onclick: () => this.acts.open(this.number + 1) }, "Next rule to break");
  }
}
