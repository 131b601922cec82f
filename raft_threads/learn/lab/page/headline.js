// What the headline tells. It follows from the moment on screen; only a notice can stand in its place, and each notice has an end.

import { reason, sentence } from "./state.js";

// How long an event stays while the clock runs, and how long a notice (ms).
const [READ, READ_A_NOTICE] = [2000, 5000];

// The ends of notices. Each gets the player and the time as the notice begins, and returns a test of whether it has ended.
export const UNTIL = {
  // The reader makes a move (player.js), or the clock comes to a scene or a loss.
  move(player) {
    const [{ moves }, { turn }] = [player, player.story.state];
    return () => player.moves !== moves || player.story.state.turn !== turn;
  },
  // The same; or the clock runs on, and there was time to read the notice.
  read(player, began) {
    const hasMoved = UNTIL.move(player);
    return (now) => hasMoved() || (player.playing && now > began + READ_A_NOTICE);
  },
  // The cluster answers the question that it is working on.
  answer(player) {
    const { question } = player;
    return () => !question || player.question !== question;
  },
  // The cluster gets to the moment that the reader wants, or the reader stops it.
  arrival(player) {
    const { goal } = player;
    return () => !goal || player.goal !== goal;
  },
};

// For an act on a cluster that has stopped.
export const RUN_HAS_ENDED = ["This run has ended here.", "Go back a few events to act on its cluster."];

export class Headline {
  constructor(player) {
    Object.assign(this, { player, notices: [], said: undefined });
  }

  // Show a sentence and its reason in place of the moment's own, `until` one of the ends above.
  notify(words, until) {
    this.notices = [...this.notices.filter((notice) => notice.until !== until), { words, until, hasEnded: until(this.player, performance.now()) }];
  }

  dismiss() {
    this.notices = [];
  }

  // Return `what` happens and `why`, and which `kind` of words those are. `chosen` is an event on screen that the reader asks about.
  // `question` is what the page asks the reader about the picture.
  words(now, { chosen, question } = {}) {
    const { story, frontier, run, playing, place, question: asked } = this.player;
    const { lost, scene } = story.state;
    const toRead = story.moments[story.count - 1]?.to_read;
    // What has happened before such words is no longer news after them.
    if (toRead) this.said = undefined;
    const event = this.news(now);
    const say = (kind, what, why) => ({ kind, what, why });
    this.notices = this.notices.filter(({ hasEnded }) => !hasEnded(now));
    if (this.notices.length) return say("notice", ...this.notices.at(-1).words);
    if (!story.count && (playing || place || asked)) return say("loading", "The run is loading.", "");
    if (chosen) return say("event", `${sentence(chosen)}.`, chosen.why);
    if (question) return say("question", ...question);
    if (toRead) return say("event", `${toRead[0]}.`, toRead[1]);
    if (lost && lost.t >= (event?.t ?? 0) - 1) return say("loss", `${lost.what}.`, lost.why);
    if (scene && scene.index >= (event?.index ?? 0)) {
      // The picture doesn't show yet what a story's heading says. The heading of a rule's run says so itself. Without a rule,
      // it may never come true.
      const isAhead = story.announces && scene.t < frontier && !run.play?.startsWith("break") && !run.without;
      return say("scene", `${isAhead ? "Next: " : ""}${scene.title.replace(/[^?!]$/, "$&.")}`, scene.text);
    }
    return event ? say("event", `${sentence(event)}.`, reason(event)) : say("event", "", "");
  }

  // The event to tell. While the clock runs, each stays for a while; but turns of the story come before others, and at once.
  news(now) {
    const { playing, isStep, story, moves } = this.player;
    const { said } = this;
    const { told } = story.state;
    const last = told.findLast(({ size }) => size > (isStep ? 0 : 1));
    const isPast = said?.moves === moves && said.event?.index < story.count;
    if (!playing || !isPast) this.said = { at: now, moves, event: last };
    else {
      const { index: before, what: known, s, size: weight } = said.event;
      const later = told.filter(({ size, index, what, servers }) => size > 1 && index > before && !(what === known && servers.includes(s)));
      const turns = later.filter(({ size }) => size > 2);
      const event = (turns.length > 2 ? turns.at(-1) : turns[0]) ?? later.at(-1);
      const first = turns.findLast(({ size }) => size > weight);
      if (first || (event && now > said.at + READ)) this.said = { at: now, moves, event: first ?? event };
    }
    return this.said.event;
  }
}
