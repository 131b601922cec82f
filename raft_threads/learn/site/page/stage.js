// A cluster on a page: one sentence, the picture, the logs, and what one can do. It plays a recording, and then goes on live.

import { html, redraw, svg } from "./drawing.js";
import { Headline, RUN_HAS_ENDED, UNTIL } from "./headline.js";
import { columnsFor, columnsToFill, logs } from "./logs.js";
import { Player } from "./player.js";
import { recording as load } from "./recordings.js";
import { Ring } from "./ring.js";
import { shareKeys, WAYS } from "./slides.js";
import { sceneLetter } from "./state.js";

// How long it takes to get to the moment of a recorded click (ms).
const HURRY = 250;
// How wide a log's entry is, with its command, and what stands beside the entries (px).
const [ENTRY, BESIDE] = [66, 44];
// A recording in which messages leave at so many moments plays at this pace of the lab's.
const PACES = [[16, 2], [300, 3], [Infinity, 4]];
const LAB = new URL("../lab.html", import.meta.url);
let count = 0;

class Clock extends Player {
  constructor(report, python) {
    super(undefined, report);
    Object.assign(this, { python, name: `cluster ${(count += 1)}` });
  }

  // The same run, as far as it is recorded. The cluster goes on from there, or from any moment before.
  beginWith({ run, acts, moments, end, whole }) {
    this.begin(run, acts);
    this.story.add(moments);
    Object.assign(this, { frontier: whole ? moments.at(-1).t : end, isRecorded: whole, isWhole: whole });
  }

  answer(question) {
    return this.python.ask("play", { ...question, cluster: this.name });
  }
}

// What one can do to the cluster, by the names in `data-acts`.
export const ACTS = {
  write: ["Write a value", (stage) => stage.withLeader((leader) => stage.do("put", "xyz"[stage.writes % 3], String(stage.writes + 1), leader))],
  "crash-leader": ["Crash the leader", (stage) => stage.withLeader((leader) => stage.do("crash", leader))],
  "cut-leader": ["Disconnect the leader", (stage) => stage.withLeader((leader) => stage.do("cut-off", leader))],
  repair: ["Repair all", (stage) => stage.repair()],
};

export class Stage {
  // `recording` is what it plays at first. `python` runs the cluster from there on (python.js).
  constructor(element, recording, python) {
    Object.assign(this, { element, python, waits: undefined, isSeen: true });
    this.canvas = svg("svg", { class: "ring", role: "group", "aria-label": "The cluster" });
    this.say = html("div", { class: "say", "aria-live": "polite" });
    this.logs = html("div", { class: "log-part" });
    this.play = html("button", { class: "play", onclick: () => this.toggle() });
    this.scenes = html("span", { class: "scenes" });
    const step = (way, label, text) => html("button", { class: "plain", "aria-label": label, title: label, onclick: () => this.clock.step(way) }, text);
    const acts = (element.dataset.acts ?? "").split(" ").filter(Boolean);
    const buttons = acts.map((name) => html("button", { onclick: () => ACTS[name][1](this) }, ACTS[name][0]));
    const aim = ({ target }) => (target.href = LAB + this.link());
    this.toLab = html("a", { href: LAB, onpointerdown: aim, onclick: aim }, "Open in the lab");
    this.bar = html("div", { class: "bar" }, this.play, step(-1, "one event back", "◀|"), step(1, "one event forward", "|▶"), this.scenes, this.toLab, html("span", { class: "gap" }), buttons);
    this.show = html("div", { class: "show" }, html("div", {}, this.say, this.canvas, this.logs, this.bar));
    element.append(this.show);
    const hears = element.matches(".embed") ? document : this.show;
    hears.addEventListener("keydown", (event) => {
      if (!WAYS[event.key]) return;
      event.preventDefault();
      this.turn(WAYS[event.key]);
    });
    this.clock = new Clock((what, detail) => this.report(what, detail), python);
    this.headline = new Headline(this.clock);
    if (hears === document) this.watchForTheEnd = shareKeys(this.clock);
    const ringActs = {
      choose: (name) => this.choose(name),
      lose: (number) => this.do("lose", number),
      hold: (number) => this.do("hold", number),
      letGo: () => {},
      show: () => {},
      cut: (links) => this.cut(links),
    };
    this.ring = new Ring(ringActs, this.canvas);
    new IntersectionObserver((entries) => (this.isSeen = entries.at(-1).isIntersecting), { rootMargin: "80px" }).observe(element);
    if (recording) this.begin(recording);
    requestAnimationFrame((now) => this.frame(now));
  }

  // Play a recording from `time` on, at a pace of the lab's.
  begin(recording, { time = 0, pace, plays = true } = {}) {
    const { clock } = this;
    if (recording.clicks) this.beginning = [recording, { time, pace, plays }];
    const departures = new Set(recording.moments.filter(({ flight }) => flight).map(({ t }) => t)).size;
    this.recording = recording;
    clock.beginWith(recording);
    Object.assign(clock, { pace: pace ?? PACES.find(([most]) => departures <= most)[1], playing: plays });
    clock.see(clock.story.countAt(time));
    clock.time = time;
    // What a reader's own rule does can be seen here only: no link carries code.
    this.toLab.hidden = !Object.keys(recording.run).length;
    const titles = recording.moments.flatMap((moment, index) => (moment.title ? [[index, moment]] : []));
    const button = ([index, { title, scene }]) =>
      html("button", { title, "data-scene": scene, onclick: () => this.goTo(index) }, sceneLetter(title)?.replace(/[()]/g, "") ?? scene + 1);
    this.scenes.replaceChildren(...(titles.length > 1 ? titles.map(button) : []));
  }

  // Stop at a moment of the recording. Return to that first: a click on the cluster has replaced its later moments.
  goTo(index) {
    this.clock.beginWith(this.recording);
    this.clock.playing = false;
    this.clock.see(index + 1);
  }

  // Play to the next scene or the end, and jump there if it plays already. Or go back to the scene before.
  turn(way) {
    const { story, playing, isWhole, isOver } = this.clock;
    if (way > 0 && isOver) return undefined;
    if (way > 0 && !playing) return this.toggle();
    const isThere = ({ title }, index) => title && (way > 0 ? index >= story.count : index < story.count - 1);
    const index = way > 0 ? story.moments.findIndex(isThere) : story.moments.findLastIndex(isThere);
    if (index >= 0) return this.goTo(index);
    return way > 0 && isWhole ? this.goTo(this.recording.moments.length - 1) : undefined;
  }

  // What the lab's address needs to show the same moment.
  link() {
    return this.clock.link();
  }

  get state() {
    return this.clock.story.state;
  }

  get writes() {
    // While the clock hurries to a recorded click, that click is still ahead.
    return (this.hurry ? this.clock.acts : this.clock.actsSoFar).filter(([, name]) => name === "put").length;
  }

  get leader() {
    const { names, servers } = this.clock.story?.state ?? { names: [] };
    return names.filter((name) => servers[name].role === "leader").sort((one, other) => servers[other].term - servers[one].term)[0];
  }

  toggle() {
    const { clock } = this;
    if (clock.isOver) clock.see(0);
    if (clock.playing) clock.playing = false;
    else clock.play();
  }

  // Do something with the leader: now, or when there is one.
  withLeader(act) {
    if (this.leader) act(this.leader);
    else this.waits = act;
  }

  // A click on a server: it crashes, or starts again.
  choose(name) {
    return this.do(this.state.servers[name]?.role === "down" ? "restart" : "crash", name);
  }

  cut(links) {
    return this.do("cut", ...links);
  }

  async repair() {
    if (this.python.stage() === "absent") return this.begin(...this.beginning);
    const { names, servers, cut } = this.state;
    const down = names.filter((name) => servers[name].role === "down");
    if (cut.length) await this.do("heal");
    if (down.length) await this.do("restart", ...down);
  }

  // If the reader goes to a scene or another run before Python has answered, the act is dropped.
  async do(...act) {
    const { story } = this.clock;
    if (await this.isRecordedToo(act)) return undefined;
    if (this.python.stage() === "absent") return this.report("recorded");
    if (this.python.stage() !== "ready") {
      this.python.start();
      const untilLoaded = () => () => story !== this.clock.story || this.python.stage() !== "loading";
      this.headline.notify(["Python is starting.", "Your click will take effect in a moment."], untilLoaded);
      // Until then, the recording goes on.
      await new Promise((done) => this.python.onStage((stage) => stage !== "loading" && done()));
      if (story !== this.clock.story) return undefined;
      if (this.python.stage() !== "ready") return this.report(this.python.stage() === "absent" ? "recorded" : "gone");
    }
    return (await this.clock.act(...act)) && this.clock.play();
  }

  // The first click is recorded, for many moments. So it needs no Python. Return whether it is one of these.
  async isRecordedToo(act) {
    const { recording, clock, python } = this;
    const { acts = {}, times = [] } = recording.clicks ?? {};
    const name = Object.keys(acts).find((each) => String(acts[each]) === String(act));
    const time = times.find((each) => each >= clock.time);
    if (python.stage() === "ready" || !name || !time) return false;
    const { known, moments, ...future } = await load(`front-${name}-${time}`);
    const from = clock.shown(performance.now());
    this.begin({ ...future, moments: [...recording.moments.slice(0, known), ...moments] }, { time: from, pace: clock.pace });
    this.hurry = { from, to: time + 1, began: performance.now() };
    return true;
  }

  // Get to the moment of a recorded click, without a jump.
  hurryOn(now) {
    const { from, to, began } = this.hurry;
    const share = Math.min(1, Math.max(0, now - began) / HURRY);
    const time = from + (to - from) * share;
    this.clock.see(this.clock.story.countAt(time));
    Object.assign(this.clock, { time, since: now });
    if (share === 1) this.hurry = undefined;
  }

  report(what, detail) {
    // Where there is no Python, a recording that has ended begins again.
    if (what === "gone" && this.python.stage() === "absent") return this.begin(...this.beginning);
    const texts = {
      error: ["That is not possible.", detail],
      gone: this.python.failure() ?? ["The cluster has stopped.", "Click “Play” to continue."],
      ended: RUN_HAS_ENDED,
      recorded: ["This is a recording.", `${this.python.BROWSERS}, can run the cluster itself.`],
    };
    if (texts[what]) this.headline.notify(texts[what], UNTIL.read);
  }

  frame(now) {
    requestAnimationFrame((next) => this.frame(next));
    if (!this.recording || !this.isSeen) return;
    if (this.waits && this.leader) {
      const act = this.waits;
      this.waits = undefined;
      act(this.leader);
    }
    if (this.hurry) this.hurryOn(now);
    else this.clock.frame(now);
    this.watchForTheEnd?.();
    this.draw(now);
  }

  draw(now) {
    const { clock, state, say } = this;
    const { lost, scene } = state;
    const time = clock.shown(now);
    const still = matchMedia("(prefers-reduced-motion: reduce)").matches;
    const { isAtLoss } = clock;
    this.ring.draw(state, time, { chosen: new Set(), detail: 2, still, votes: isAtLoss && lost.lost_property === "Election Safety" });
    const { kind, what, why: reason } = this.headline.words(now);
    const why = this.isAsking && kind !== "notice" ? "The explanations appear once you have answered the question." : reason;
    redraw(say, what + why, () => [html("strong", {}, what), html("span", {}, why)]);
    say.classList.toggle("bad", isAtLoss);
    const few = Math.max(4, Math.min(9, Math.floor((this.logs.clientWidth - BESIDE) / ENTRY)));
    const { isAboutLogs } = clock.story;
    this.logs.classList.toggle("large", isAboutLogs);
    const columns = () => (isAboutLogs ? columnsToFill(this.logs, clock.story, [few, 3 * few]) : columnsFor(clock.story, [few, 3 * few]));
    redraw(this.logs, `${clock.story.count} ${few}`, () => logs(state, new Set(), ...columns()));
    redraw(this.play, clock.playing, () => (clock.playing ? "Pause" : "Play"));
    for (const button of this.scenes.children) button.setAttribute("aria-pressed", scene?.scene === Number(button.dataset.scene));
    // While it plays, a screen reader would never come to an end.
    say.ariaLive = clock.playing ? "off" : "polite";
    const data = { leader: this.leader ?? "", lost: lost?.lost_property ?? "", playing: clock.playing };
    for (const [name, value] of Object.entries(data)) if (this.element.dataset[name] !== String(value)) this.element.dataset[name] = value;
  }
}
