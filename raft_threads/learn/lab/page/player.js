// The clock of the page. It asks the cluster to go on by so much; to pause is not to ask.

import { lab } from "./lab.js";
import { asSentence, isFailure, isTurn, Story } from "./state.js";

// How many seconds a message takes; then as in real time, and as fast as it goes.
const PACES = [4, 2, 1, 0.25, "real time", "as fast as it goes"];
const REAL_TIME = 4;
// While no message is on its way, a slow clock runs faster: it then covers so many messages' time in a second.
const SKIPPING = 8;
// How many microseconds go by in a millisecond while a story only repeats itself.
const HURRYING = 2000;
// How long the clock rests for words that are to be read (ms).
const timeToRead = (words) => Math.max(2000, 40 * words.join("").length);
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

// Return what the end of an address says (see `link`); nothing if it has another form. The cluster checks settings and acts.
export function placeOf(hash) {
  try {
    const { run, acts = [], time = 1, count, puzzle, version } = JSON.parse(decodeURIComponent(hash.slice(1)));
    const isRun = run.constructor === Object && [run.play, run.without].every((name) => typeof (name ?? "") === "string");
    const areActs = acts.every((act) => Array.isArray(act) && Number.isInteger(act[0]) && typeof act[1] === "string");
    const areNumbers = Number.isFinite(time) && time >= 0 && [count ?? 0, puzzle ?? 0].every((number) => Number.isInteger(number) && number >= 0);
    // Times of acts and a count of moments fit only the servers that they were made with (earlier_links.py).
    if ((count || acts.length) && !version) run.is_earlier = true;
    return isRun && areActs && areNumbers ? { run, acts, time, count, puzzle } : undefined;
  } catch {
    return undefined;
  }
}

export class Player {
  // `recording` is what a saved page has in place of a cluster. `report` hears what keeps the clock from going on.
  // `moves` counts what the reader does to change the moment on screen: begin a run, play, step, go to a time, act.
  constructor(recording, report) {
    Object.assign(this, { recording, report, pace: 2, question: undefined, waiting: 0, moves: 0 });
  }

  // Play a run: its settings, and what was done when. From a link it is played up to `place`: a time, and a count of moments,
  // or without that to its first loss.
  begin(run, acts = [], place = undefined) {
    this.moves += 1;
    Object.assign(this, { run, acts, place, story: new Story(), playing: !place, time: 0, since: performance.now(), goal: undefined });
    // How much is known; and whether that is all, as nothing more can happen.
    Object.assign(this, { frontier: 0, isRecorded: false, isWhole: false, take: true, anew: !place || place.time <= 1, isStep: false, isToEvent: false });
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
    const lost = story.moments.findIndex(isFailure) + 1;
    this.see(Math.min(story.end, count || lost || story.countAt(time)));
    Object.assign(this, { place: undefined, since: performance.now() });
    if (lost) return;
    this.time = Math.min(time, this.frontier);
    if (isAgain) this.report("replayed");
    if (isAgain && this.run.without) this.playing = true;
  }

  // The end of an address that leads to what is seen now.
  link(more) {
    const { run, acts, time, story } = this;
    return `#${encodeURIComponent(JSON.stringify({ run, acts, time: Math.round(time), count: story.count, version: 2, ...more }))}`;
  }

  // Whether messages leave at few moments.
  get isShort() {
    return new Set(this.story.moments.filter(({ flight }) => flight).map(({ t }) => t)).size < SHORT;
  }

  // Whether the run has an end, and all of it is seen.
  get isOver() {
    return this.isWhole && this.story.count === this.story.end;
  }

  // Whether the clock stands at the moment in which a property was lost.
  get isAtLoss() {
    return !this.playing && this.time <= this.story.state.lost?.t + 1;
  }

  // The acts up to the moment on screen. After a rewind, `acts` has later ones, too.
  get actsSoFar() {
    return this.acts.slice(0, this.story.state.acts);
  }

  // Whether the reader has taken over the cluster of a figure or a story (settings.py).
  get isTakenOver() {
    return this.run.scene != null || this.run.moments != null;
  }

  // Whether the moment on screen is still the figure's or the story's own, and not one of the reader's cluster.
  get isInScript() {
    const { run, story } = this;
    const sceneEnd = run.scene != null && story.moments.findIndex(({ scene }) => scene === run.scene) + 1;
    return !!run.play && story.end > 0 && story.count < (run.moments ?? (sceneEnd || Infinity));
  }

  // Whether a story only repeats itself (stories.py).
  get isHurrying() {
    return !!this.story.state.hurries && this.isInScript;
  }

  get isSlow() {
    return this.pace < REAL_TIME;
  }

  get paceText() {
    const pace = PACES[this.pace];
    if (!this.isSlow) return pace;
    return this.playing && this.isSkipping ? "skipping ahead" : `a message takes ${pace === 0.25 ? "¼" : pace} s`;
  }

  // Let the clock run. It is no move to pause it: the reader may do that to read.
  play() {
    this.moves += 1;
    Object.assign(this, { playing: true, since: performance.now(), isStep: false, isToEvent: false });
  }

  changePace(step) {
    this.time = this.shown(performance.now());
    this.since = performance.now();
    this.pace = Math.max(0, Math.min(PACES.length - 1, this.pace + step));
  }

  // How many microseconds go by in a millisecond.
  get speed() {
    if (!this.isSlow) return this.pace === REAL_TIME ? 1000 : 20_000;
    if (this.isHurrying) return HURRYING;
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
    if (this.question || this.waiting || this.place || !this.playing || now < this.since) return undefined;
    // Look first: a frame that comes late would skip the message that ends the silence.
    this.isSkipping = this.isSlow && (this.isHurrying || this.isSilent);
    // However long a frame took, the next message is seen from its beginning on.
    const { silence, time } = this.story;
    const next = this.isSkipping && !this.isHurrying && silence ? time + silence : Infinity;
    const to = Math.min(Math.round(this.shown(now)), next);
    if (to > this.frontier && !this.isWhole) return this.ask({ to, stop: this.isSkipping ? "message" : null }, now);
    this.seeTime(Math.min(to, this.frontier), now);
    if (this.isOver && this.time >= this.frontier) this.playing = false;
    return undefined;
  }

  // Whether no message is on its way, or only heartbeats while a client waits. What has changed the story stays in sight for a while, too.
  get isSilent() {
    const { told, took, flights } = this.story.state;
    if (this.time < told.findLast(({ size }) => size > 1)?.t + 2 * took) return false;
    if (this.story.wait) return true;
    return ![...flights.values()].some(({ at, left, lost, isCut }) => (lost ? !isCut : !left) && at > this.time);
  }

  // Whether the clock stops at a moment: at any event of the headline, if the reader goes from one to the next.
  stopsAt(moment) {
    return isTurn(moment) || (this.isToEvent && moment.size > 1);
  }

  // Whether the clock rests at a moment, and then goes on. A story often goes on in the very instant of a result.
  restsAt(moment) {
    return !!moment.to_read && this.playing && this.pace <= REAL_TIME;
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
    const stop = story.moments.slice(story.count, count).findIndex((moment) => this.stopsAt(moment) || this.restsAt(moment));
    this.see(stop < 0 ? count : story.count + stop + 1);
    const last = story.moments[story.count - 1];
    this.since = now;
    if (stop < 0) this.time = time;
    else if (this.stopsAt(last)) this.playing = false;
    else this.since += timeToRead(last.to_read);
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
  // Return whether it has answered for this run. A failure is reported once, and has no effect on the next question.
  ask(...question) {
    return (this.asking = this.askNow(...question));
  }

  async askNow(question, now = performance.now(), isSeen = true) {
    const { story, run, acts } = this;
    const asked = { window: WINDOW, run, acts, known: story.end, take: this.take, anew: this.anew, ...question };
    Object.assign(this, { question: asked, take: false, anew: false });
    const waiting = setInterval(() => this.report("waiting"), 1000);
    let answer;
    try {
      answer = await this.answer(asked);
    } catch {
      answer = { gone: true };
    }
    clearInterval(waiting);
    if (this.question === asked) this.question = undefined;
    if (story !== this.story) return false;
    const failure = ["error", "elsewhere", "gone"].find((what) => what in answer);
    if (failure) {
      // The clock stops, so the next question is the reader's wish. That takes the cluster back from another window.
      Object.assign(this, { playing: false, take: true });
      this.report(failure, answer.error && asSentence(answer.error));
      return false;
    }
    const isFirst = !story.end;
    story.add(answer.moments);
    if (isFirst && answer.whole && this.isShort) this.pace = 2;
    Object.assign(this, { reached: answer.now, isRecorded: answer.recorded, isWhole: answer.whole });
    if (answer.now < this.frontier) return true;
    this.frontier = answer.now;
    if (isSeen && !this.place && !this.isRecorded) this.seeTime(answer.now, now);
    return true;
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
    let isAnswered = true;
    this.reached = -1;
    while (this.goal === goal && isAnswered && !this.isWhole && this.reached < to) {
      isAnswered = await this.askNow({ to, far: true }, 0, false);
      if (!isAnswered || this.goal !== goal || !this.isLate) continue;
      if (!this.story.count) this.see(this.story.countAt(0));
      this.report("replaying", [this.reached, to]);
    }
    if (this.goal !== goal) return false;
    this.goal = undefined;
    return isAnswered;
  }

  // Make a move, and return its result. Moves wait for each other, and for the question that is being answered. The clock waits
  // for them. They are meant for this run, so they end once the reader has begun another one.
  inTurn(work) {
    const { story } = this;
    this.waiting += 1;
    const start = async () => {
      await this.asking;
      if (story !== this.story) return undefined;
      this.moves += 1;
      return work();
    };
    this.turn = Promise.resolve(this.turn).then(start, start).finally(() => (this.waiting -= 1));
    return this.turn;
  }

  // Do something to the cluster on screen, and return whether it is done. If not, the run stays as it was.
  act(...act) {
    return this.inTurn(() => this.actNow(act));
  }

  // The same, for a move whose turn has come.
  actNow(act) {
    const refusal = this.objection?.() || this.whyNoAct();
    if (!refusal) return this.isInScript ? this.takeOver(act) : this.actOnOwnCluster(act);
    this.report(refusal);
    return false;
  }

  // What to report if there is no cluster to act on. A figure stops its cluster where it fails, and so does a server that loops.
  whyNoAct() {
    const { recording, isRecorded, run, story } = this;
    if (!isRecorded) return undefined;
    const canBeReplayed = run.play ? run.play !== "trace" : run.without && story.moments.some(({ stuck }) => stuck);
    if (recording || !lab.runs || !canBeReplayed) return "recorded";
    const end = this.isInScript ? story.moments.find(isFailure) : story.moments.at(-1);
    return end?.t <= story.time ? "ended" : undefined;
  }

  // End a figure at the moment on screen, and act on its cluster.
  async takeOver(act) {
    const { story, run, acts, frontier, time, isWhole, isRecorded } = this;
    const { count: seen, moments: all } = story;
    // What threads wait for is told as the clock moves on, which is too late to stop the figure. The cluster tells that again.
    const count = all.slice(0, Math.max(1, seen)).findLastIndex(({ threads }) => !threads) + 1;
    const { scene, t } = all[count - 1];
    story.forget(count);
    // A scene is the same place if the run is replayed without a rule. The number of a moment is not.
    Object.assign(this, { run: { ...run, scene, moments: scene == null ? count : undefined }, acts: [], frontier: t + 1, isWhole: false });
    const isDone = await this.actAtFrontier(act);
    if (isDone || story !== this.story) return isDone;
    story.forget(count);
    story.add(all.slice(count));
    story.goTo(seen);
    Object.assign(this, { run, acts, frontier, time, isWhole, isRecorded });
    return false;
  }

  // In the past, another future follows.
  async actOnOwnCluster(act) {
    const { story, acts: later, isWhole } = this;
    if (story.count < story.end || this.time < this.frontier) {
      const { count } = story;
      const [acts, present] = [this.actsSoFar, Math.round(Math.max(this.time, story.time)) + 1];
      // What was known of the future is kept until the cluster is there.
      Object.assign(this, { acts: [...acts, [present, ...act]], isWhole: false });
      const isThere = await this.playTo(present + 1);
      if (story !== this.story) return false;
      Object.assign(this, isThere ? { acts, frontier: present, isWhole: false } : { acts: later, isWhole });
      if (!isThere) return false;
      story.forget(count);
    }
    return this.actAtFrontier(act);
  }

  async actAtFrontier(act) {
    const { story, acts } = this;
    const to = this.frontier + 1;
    this.acts = [...acts, [this.frontier, ...act]];
    do {
      if (await this.ask({ to }, 0, false)) continue;
      if (story === this.story) this.acts = acts;
      return false;
    } while (this.reached < to && !this.isWhole);
    // What follows at once is seen at once, even by a reader who has gone from event to event.
    this.isToEvent &&= this.playing;
    this.seeTime(to, performance.now());
    return true;
  }

  // One event back, or on. Where nothing happens for long, a step is a short time.
  step(way) {
    Object.assign(this, { playing: false, isStep: true });
    return this.inTurn(async () => {
      const { story } = this;
      const to = Math.round(this.time) + LONGEST_STEP;
      while (way > 0 && story.find(1) < 0 && this.frontier < to && !this.isWhole) {
        if (!(await this.ask({ to, stop: "event" }, 0, false))) return;
      }
      const next = story.find(way);
      // Before the first moment, there would be no servers to draw.
      if (way < 0 || next >= 0) this.see(Math.max(next + 1, Math.min(1, story.end)));
      else this.seeTime(Math.min(to, this.frontier), 0);
    });
  }
}
