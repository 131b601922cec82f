// The first minute: six short steps, each done by the reader. It waits for the cluster; the cluster never waits for it.

import { html } from "./drawing.js";
import { isCommitted } from "./state.js";

const roles = (state, role) => state.names.filter((name) => state.servers[name].role === role);
const leaderOf = (state) => roles(state, "leader").sort((one, other) => state.servers[other].term - state.servers[one].term)[0];
const votesGiven = (state) => state.names.filter((name) => state.servers[name].vote).length;
const written = (state) => {
  const leader = state.servers[leaderOf(state)];
  return leader?.log.filter(({ text, index }) => text.includes("=") && index <= leader.commit).length ?? 0;
};
// A leader that can reach no other server.
const loneLeader = (state) => roles(state, "leader").find((name) => state.cut.filter(([from]) => from === name).length === state.names.length - 1);
// The writes that a leader has taken in its own term.
function ownWrites(state, name) {
  const leader = state.servers[name];
  return leader?.log.filter(({ text, term }) => text.includes("=") && term === leader.term) ?? [];
}

// Each step has beats: what to do or see, and how one can tell that it is done. `then` is the state when the step began.
const STEPS = [
  {
    title: "Watch an election",
    text: "These servers will keep the same log. First they need a leader.",
    read: "§5.2",
    beats: [
      ["One server’s election timer runs out, and that server becomes a candidate.", (state) => roles(state, "candidate")[0] || leaderOf(state)],
      ["It asks the others for their votes. Each server has one vote per term.", (state) => leaderOf(state) || votesGiven(state) > 1],
      ["With votes from a majority, it becomes the leader.", leaderOf],
    ],
  },
  {
    title: "Write a value",
    text: "A client's command becomes an entry of the leader's log. Entry 1 is not yours: each new leader first commits a no-op, an entry without a command, to learn which earlier entries are committed.",
    read: "§5.3, §8",
    beats: [
      ["Click “Write”, at the bottom.", (state, then) => state.clients.size > then.clients || written(state) > then.written],
      ["The leader sends the entry to the others. Once a majority stores it, it is committed.", (state, then) => written(state) > then.written],
    ],
  },
  {
    title: "Crash the leader",
    text: "The others will notice, because its heartbeats stop.",
    read: "§5.2, §5.4",
    beats: [
      ["Choose the leader in the picture, and click “Crash”.", (state, then) => state.servers[then.leader]?.role === "down"],
      ["The next leader has the value that you wrote.", (state, then) => leaderOf(state) && leaderOf(state) !== then.leader],
    ],
  },
  {
    title: "Disconnect the leader",
    text: "A leader without a majority can't commit anything.",
    ifFew: " In a cluster this small, restart the crashed server first, or else the others are not a majority either.",
    read: "§5.2",
    beats: [
      ["Choose the new leader, and click “Disconnect”.", loneLeader],
      [
        "Keep it chosen, and click “Write”. The entry stays dashed: it is not committed.",
        (state) => ownWrites(state, loneLeader(state)).some((entry) => !isCommitted(state, entry)),
      ],
      [
        "The majority elects another leader. Choose that one, and click “Write”. This entry is committed.",
        (state, then, tour) => tour.done >= 2 && leaderOf(state) !== loneLeader(state) && ownWrites(state, leaderOf(state)).some((entry) => isCommitted(state, entry)),
      ],
    ],
  },
  {
    title: "Bring them back",
    text: "A server that comes back gets the entries that it missed.",
    read: "§5.3, §5.5",
    beats: [
      ["Click “Heal”.", (state) => !state.cut.length],
      ["Choose the server that crashed, and click “Restart”.", (state) => !state.cut.length && !roles(state, "down").length],
      ["All logs are the same again.", (state) => new Set(state.names.map((name) => state.servers[name].log.map(({ term }) => term).join())).size === 1],
    ],
  },
  {
    title: "Break a rule",
    text: "To see why Raft needs a rule, leave it out and watch what goes wrong.",
    read: "§5.2, Figure 3",
    rule: "F2.RequestVote.2.1",
    beats: [
      ["Leave out the rule that a server has one vote per term. The lab replays your run without it.", (state, then, tour) => tour.without],
      ["Look for two leaders in one term. If there are none yet, choose two servers (the second with Shift), and click “Time out”.", (state, then, tour) => tour.without && state.lost],
      ["Click “Put the rule back and replay”. Then no term has two leaders.", (state, then, tour) => tour.done >= 2 && !tour.without],
    ],
  },
];

export class Tour {
  // `progress` is that of a tour before the page was loaded again.
  constructor(acts, progress) {
    Object.assign(this, { acts, step: 0 });
    this.beginStep();
    Object.assign(this, progress);
  }

  get progress() {
    const { step, done, guess, then } = this;
    return { step, done, guess, then };
  }

  get isNew() {
    return this.step === 0;
  }

  // Begin the present step in `state`, or in a new cluster. `guess` is the server whose timer runs out first, as the reader thinks.
  beginStep(state) {
    const then = state ? { leader: leaderOf(state), written: written(state), clients: state.clients.size } : { written: 0, clients: 0 };
    Object.assign(this, { then, done: 0, guess: undefined });
  }

  next(state) {
    this.step += 1;
    this.beginStep(state);
  }

  get isAboutViolation() {
    return !!STEPS[this.step].rule;
  }

  get isOver() {
    return this.step >= STEPS.length;
  }

  draw(state, without) {
    const { title, text, ifFew, read, beats, rule } = STEPS[this.step];
    this.without = without === rule;
    // A new cluster has no leader yet. And the reader may have gone back to before a write.
    this.then.leader ??= leaderOf(state);
    if (state.clients.size < this.then.clients) this.then = { ...this.then, written: written(state), clients: state.clients.size };
    // If the rule is back before it was missed, there can't be two leaders. So the step begins again.
    if (rule && !this.without && this.done === 1) this.done = 0;
    for (const [index, [, test]] of beats.entries()) if (test(state, this.then, this)) this.done = Math.max(this.done, index + 1);
    const done = beats.map((_, index) => index < this.done);
    const here = done.indexOf(false);
    const first = this.step === 0 && (roles(state, "candidate")[0] ?? leaderOf(state));
    const guessed = first && (first === this.guess ? `Correct: the timer of ${first} ran out first.` : `The timer of ${first} ran out first.`);
    const next = STEPS[this.step + 1];
    const key = [this.step, done, guessed, this.guess].join();
    const make = () => [
      html("p", { class: "steps" }, STEPS.map((_, index) => html("i", { class: index <= this.step ? "on" : "" })), `The first minute: step ${this.step + 1} of ${STEPS.length}`),
      html("h2", {}, title),
      html("p", {}, text, state.names.length < 5 && ifFew),
      html(
        "ol",
        { class: "beats" },
        beats.map(([line], index) => html("li", { value: index + 1, class: done[index] ? "done" : index === here ? "here" : "" }, (index === 0 && guessed) || line)),
      ),
      html(
        "div",
        { class: "acts" },
        rule && here === 0 && html("button", { class: "main", "data-do": "leave-out", onclick: () => this.acts.leaveOut(rule) }, "Leave out this rule"),
        !rule && html("button", { "data-do": "next", disabled: here >= 0, class: here < 0 ? "main" : "", onclick: this.acts.next }, next ? `Next: ${next.title.toLowerCase()}` : "Done"),
        html("button", { class: "plain", "data-do": "skip", onclick: this.acts.skip }, rule ? "End the tour" : "Skip the tour"),
        html("small", {}, `Read ${read}`),
      ),
    ];
    return { key, make };
  }
}
