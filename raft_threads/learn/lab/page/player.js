// The clock of the page. It asks the cluster to go on by so much; to pause is not to ask.

import { lab } from "./lab.js";
import { isTurn, Story } from "./state.js";

// How many seconds a message takes; then as in real time, and as fast as it goes.
const PACES = [4, 2, 1, 0.25, "real time", "as fast as it goes"];
const REAL_TIME = 4;
// While no message is on its way, a slow clock runs faster: it then covers so many messages' time in a second.
const SKIPPING = 8;
const LONGEST_STEP = 50_000;
// After how long to say that the run is played again (ms).
const PATIENCE = 700;
// A recording in which messages leave at fewer moments is played slowly.
const SHORT = 40;
// The name of this window, which stays when the page is loaded again.
let WINDOW = Math.random().toString(36).slice(2);
try {
  WINDOW = sessionStorage.window ??= WINDOW;
} catch {
  // A frame may have no storage.
}

export class Player {
  // `recording` is what a saved page has in place of a cluster. `report` hears what keeps the clock from going on.
  constructor(recording, report) {
    Object.assign(this, { recording, report, pace: 2, busy: false, waiting: 0 });
  }

  // Play a run: its settings, and what was done when. From a link it is played up to `place`: a time, and a count of moments,
  // or without that to its first loss.
  begin(run, acts = [], place = undefined) {
    Object.assign(this, { run, acts, place, story: new Story(), playing: !place, time: 0, since: performance.now(), goal: undefined });
    // How much is known; and whether that is all, as nothing more can happen.
    Object.assign(this, { frontier: 0, isRecorded: false, isWhole: false, error: undefined, take: true, anew: !place || place.time <= 1, isStep: false, isToEvent: false });
    if (this.recording) {
      this.story.add(this.recording.moments);
      Object.assign(this, { frontier: this.story.moments.at(-1).t, isRecorded: true, isWhole: true });
    }
    if (place) this.asking = this.arrive();
  }

  // Play up to the place that a link leads to, and look at it.
  async arrive() {
    const { story, place } = this;
    // The last moments may come within the same microsecond.
    const isThere = (await this.playTo(place.time)) && (story.end >= (place.count ?? 0) || (await this.playTo(place.time + 1)));
    if (story !== this.story) return;
    const { time, count, isAgain } = isThere ? place : { time: this.frontier };
    const lost = story.moments.findIndex((moment) => moment.lost_property) + 1;
    this.see(count ?? (lost || story.countAt(time)));
    Object.assign(this, { place: undefined, since: performance.now() });
    if (lost) return;
    this.time = Math.min(time, this.frontier);
    if (isAgain) this.report("replayed");
    if (isAgain && this.run.without) this.playing = true;
  }

  // The end of an address that leads to what is seen now.
  link(more) {
    const { run, acts, time, story } = this;
    return `#${encodeURIComponent(JSON.stringify({ run, acts, time: Math.round(time), count: story.count, ...more }))}`;
  }

  // Whether messages leave at few moments.
  get isShort() {
    return new Set(this.story.moments.filter(({ flight }) => flight).map(({ t }) => t)).size < SHORT;
  }

  // Whether the run has an end, and all of it is seen.
  get isOver() {
    return this.isWhole && this.story.count === this.story.end;
  }

  get isSlow() {
    return this.pace < REAL_TIME;
  }

  get paceText() {
    const pace = PACES[this.pace];
    if (!this.isSlow) return pace;
    return this.playing && this.isSkipping ? "skipping ahead" : `a message takes ${pace === 0.25 ? "¼" : pace} s`;
  }

  changePace(step) {
    this.time = this.shown(performance.now());
    this.since = performance.now();
    this.pace = Math.max(0, Math.min(PACES.length - 1, this.pace + step));
  }

  // How many microseconds go by in a millisecond.
  get speed() {
    if (!this.isSlow) return this.pace === REAL_TIME ? 1000 : 20_000;
    const { delay, silence, state } = this.story;
    const slow = delay / PACES[this.pace] / 1000;
    // The longer a silence lasts, the faster it goes by: its end is not known yet.
    const lasted = this.time - (state.sentAt ?? this.time);
    return this.isSkipping ? Math.max(slow, (delay * SKIPPING) / 1000, silence / 300, lasted / 300) : slow;
  }

  // The time to draw at: between two answers, the messages move on. A frame may have begun before the last click.
  shown(now) {
    return this.playing ? this.time + Math.max(0, Math.min(now - this.since, 250)) * this.speed : this.time;
  }

  // Play on. Called for each frame.
  async frame(now) {
    if (this.busy || this.waiting || this.place || !this.playing) return undefined;
    // Look first: a frame that comes late would skip the message that ends the silence.
    this.isSkipping = this.isSlow && this.isSilent;
    // However long a frame took, the next message is seen from its beginning on.
    const { silence, time } = this.story;
    const next = this.isSkipping && silence ? time + silence : Infinity;
    const to = Math.min(Math.round(this.shown(now)), next);
    if (to > this.frontier && !this.isWhole) return this.ask({ to, stop: this.isSkipping ? "message" : null }, now);
    this.seeTime(Math.min(to, this.frontier), now);
    if (this.isWhole && this.time >= this.frontier) this.playing = false;
    return undefined;
  }

  // Whether no message is on its way. What has changed the story stays in sight for a while, too.
  get isSilent() {
    const { told, took, flights } = this.story.state;
    if (this.time < told.findLast(({ size }) => size > 1)?.t + 2 * took) return false;
    return ![...flights.values()].some(({ at, left, lost, isCut }) => (lost ? !isCut : !left) && at > this.time);
  }

  // Whether the clock stops at a moment: at any event of the headline, if the reader goes from one to the next.
  stopsAt(moment) {
    return isTurn(moment) || (this.isToEvent && moment.size > 1);
  }

  // See the cluster at a time that is known, or where a puzzle pauses on the way there.
  seeTime(time, now) {
    const { story } = this;
    const pause = this.pauseBefore?.(story.countAt(time));
    if (pause) {
      this.playing = false;
      time = Math.min(time, pause.t + 1);
    }
    const count = story.countAt(time);
    const stop = story.moments.slice(story.count, count).findIndex((moment) => this.stopsAt(moment));
    this.see(stop < 0 ? count : story.count + stop + 1);
    if (stop < 0) this.time = time;
    else this.playing = false;
    this.since = now;
  }

  // See the cluster after `count` moments.
  see(count) {
    this.story.goTo(count);
    this.time = this.story.time;
  }

  // Return what the cluster answers to a question (engine.py).
  answer(question) {
    return lab.play(question);
  }

  // Ask the cluster to go on, and take in what has happened. It may have to play the run again first.
  ask(...question) {
    return (this.asking = this.askNow(...question));
  }

  async askNow(question, now = performance.now(), isSeen = true) {
    const { story, run, acts } = this;
    this.busy = true;
    const waiting = setInterval(() => this.report("waiting"), 1000);
    try {
      const asked = { window: WINDOW, run, acts, known: story.end, take: this.take, anew: this.anew, ...question };
      Object.assign(this, { take: false, anew: false });
      const answer = await this.answer(asked);
      if (story !== this.story) return;
      this.error = answer.error ?? answer.elsewhere;
      if (this.error) {
        this.playing = false;
        this.report(answer.elsewhere ? "elsewhere" : "error", answer.error);
        return;
      }
      const isFirst = !story.end;
      story.add(answer.moments);
      if (isFirst && answer.whole && this.isShort) this.pace = 2;
      Object.assign(this, { reached: answer.now, isRecorded: answer.recorded, isWhole: answer.whole });
      if (answer.now < this.frontier) return;
      this.frontier = answer.now;
      if (isSeen && !this.place && !this.isRecorded) this.seeTime(answer.now, now);
      this.report("fine");
    } catch (error) {
      Object.assign(this, { playing: false, error: String(error) });
      this.report("gone");
    } finally {
      clearInterval(waiting);
      this.busy = false;
    }
  }

  // Whether the cluster has been on its way for long to the moment that the reader wants.
  get isLate() {
    return performance.now() > this.goal?.late;
  }

  // Want no more than there is.
  stop() {
    this.goal = undefined;
  }

  // Have the cluster play up to a time, and say how far it is. The reader may stop it: return whether it got there.
  async playTo(to) {
    const goal = (this.goal = { late: performance.now() + PATIENCE });
    this.reached = -1;
    while (this.goal === goal && !this.error && !this.isWhole && this.reached < to) {
      await this.askNow({ to, far: true }, 0, false);
      if (this.goal !== goal || !this.isLate) continue;
      if (!this.story.count) this.see(this.story.countAt(0));
      this.report("replaying", [this.reached, to]);
    }
    const isThere = this.goal === goal && !this.error;
    if (this.goal === goal) this.goal = undefined;
    if (!this.goal && !this.error) this.report("fine");
    return isThere;
  }

  // Acts and steps wait for each other, and for the question that is being answered. The clock waits for them.
  // They are meant for this run, so they end once the reader has begun another one.
  inTurn(work) {
    const { story } = this;
    this.waiting += 1;
    const start = async () => {
      await this.asking;
      if (story === this.story) await work();
    };
    this.turn = Promise.resolve(this.turn).then(start, start).finally(() => (this.waiting -= 1));
    return this.turn;
  }

  act(...act) {
    return this.inTurn(() => this.actNow(...act));
  }

  // Do something to the cluster. In the past, another future follows.
  async actNow(name, ...details) {
    const { story } = this;
    if (this.isRecorded) {
      const scene = story.moments.slice(0, story.count).findLastIndex((moment) => moment.title);
      if (this.recording || !lab.runs || scene < 0) return this.report("recorded");
      // The reader takes over the cluster of the figure, at the scene that was seen last.
      this.run = { ...this.run, scene: story.moments[scene].scene };
      this.acts = [];
      story.forget(scene + 1);
      this.frontier = story.time + 1;
    } else if (story.count < story.end || this.time < this.frontier) {
      const { count } = story;
      const done = story.moments.slice(0, count).filter((moment) => moment.act).length;
      const [acts, present] = [this.acts.slice(0, done), Math.round(Math.max(this.time, story.time)) + 1];
      // What was known of the future is kept until the cluster is there.
      const later = this.acts;
      this.acts = [...acts, [present, name, ...details]];
      const isThere = await this.playTo(present + 1);
      if (story !== this.story) return undefined;
      this.acts = isThere ? acts : later;
      if (!isThere) return undefined;
      this.frontier = present;
      story.forget(count);
    }
    this.acts = [...this.acts, [this.frontier, name, ...details]];
    // What follows at once is seen at once.
    const to = this.frontier + 1;
    do await this.ask({ to }, 0, false);
    while (story === this.story && !this.error && this.reached < to);
    if (story !== this.story) return undefined;
    if (this.error) this.acts = this.acts.slice(0, -1);
    else this.seeTime(to, performance.now());
    return undefined;
  }

  // One event back, or on. Where nothing happens for long, a step is a short time.
  step(way) {
    Object.assign(this, { playing: false, isStep: true });
    return this.inTurn(async () => {
      const { story } = this;
      const to = Math.round(this.time) + LONGEST_STEP;
      while (way > 0 && story.find(1) < 0 && this.frontier < to && !this.isWhole && !this.error) {
        await this.ask({ to, stop: "event" }, 0, false);
        if (story !== this.story) return;
      }
      const next = story.find(way);
      if (way < 0 || next >= 0) this.see(next + 1);
      else this.seeTime(Math.min(to, this.frontier), 0);
    });
  }
}
