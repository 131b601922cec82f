// Clients: what they ask, and what they hear.

import { svg } from "./drawing.js";

// How many questions are remembered, and how many of them are in sight. Fig. 8 is about the first of three writes that wait.
const [KEPT, SHOWN] = [4, 3];
const ANSWERS = {
  CommandResult: ({ result }, about) => {
    const { ok, value } = JSON.parse(result);
    if (ok === false) return "error";
    if (value === undefined) return "ok";
    return about.endsWith("?") ? `${about.slice(0, -1)} = ${value ?? "nothing"}` : String(value ?? "nothing");
  },
  Refusal: ({ outcome, leaderId }) => (outcome === "not_leader" ? `no: ${leaderId ? `${leaderId} leads` : "not leader"}` : outcome),
  Refused: () => "no connection",
  Registered: ({ clientId }) => `session ${clientId}`,
};
const QUESTIONS = {
  Command: ({ command, sequence }) => (sequence ? `#${sequence} ${command}` : command),
  Query: ({ query }) => `${query.replace("get ", "")}?`,
  Register: () => "a session?",
  ChangeMembers: changeOfMembers,
  TransferLeadership: ({ target }) => `transfer to ${target}`,
  TakeSnapshot: () => "snapshot",
};

// `add n6`, `remove n4`. A whole new list is told by how it differs from the `present` members.
function changeOfMembers({ change, members }, present) {
  const names = members.map((member) => member.split("=")[0]);
  if (change !== "set") return `${change} ${names.join(", ")}`;
  const [added, removed] = [names.filter((name) => !present.includes(name)), present.filter((name) => !names.includes(name))];
  if (added.length && removed.length) return [...added.map((name) => `+${name}`), ...removed.map((name) => `−${name}`)].join(" ");
  return removed.length ? `remove ${removed.join(", ")}` : `add ${added.join(", ")}`;
}

const short = (text) => (text.length > 18 ? `${text.slice(0, 17)}…` : text);
function words(forms, { kind, fields }, about) {
  try {
    return short(forms[kind](fields, about));
  } catch {
    return "ok"; // another state machine than ours
  }
}

// A reader's client is about to send a request, or is done. Then it no longer hears an answer that is still to come.
export function followClient(state, moment) {
  const { client, done, t } = moment;
  state.clients.set(client, moment);
  state.asking = done ? undefined : client;
  const isOpen = ({ number, answer }) => done && number === client && !(answer?.arrives <= t);
  state.asked = state.asked.map((asked) => (isOpen(asked) ? { ...asked, isGivenUp: true, answer: { says: "no answer", arrives: t } } : asked));
}

// A story's client reads without a message, and then hears how that has ended (stories.py).
export function followRead(state, { reads, hears, t }) {
  if (reads) state.asked = [...state.asked.slice(1 - KEPT), { client: "client", server: reads.server, says: `${reads.key}?`, arrives: t, isRead: true, isCall: true }];
  if (hears) state.asked = state.asked.map((asked) => (asked.isCall && !asked.answer ? { ...asked, answer: { says: hears, arrives: t } } : asked));
}

// Note a message of a client, or for one. Return what stands on it; nothing if it is between servers.
export function hear(state, { flight, ends: [from, to], at, left, lost, answers, ...message }) {
  const arrives = left || lost ? Infinity : at;
  if (!state.servers[from]) {
    const says = words(QUESTIONS, message, state.servers[to]?.members ?? []);
    if (!state.asked.some((asked) => asked.flight === flight)) state.asked = [...state.asked.slice(1 - KEPT), { flight, client: from, number: state.asking, server: to, says, arrives, isRead: message.kind === "Query" }];
    return says;
  }
  if (state.servers[to]) return undefined;
  const index = state.asked.findIndex((asked) => asked.flight === answers || asked.answer?.flight === flight);
  const says = words(ANSWERS, message, state.asked[index]?.says ?? "");
  if (index >= 0 && !state.asked[index].isGivenUp) state.asked = state.asked.with(index, { ...state.asked[index], answer: { flight, says, arrives } });
  return says;
}

// The read whose answer has violated linearizability: a schedule checks each one at once, and then ends (directed_cluster.py).
const wrongRead = ({ asked, lost }) => lost?.lost_property === "Linearizability" && asked.findLast(({ isRead }) => isRead);

// Whether a server has a client's read, and the client no answer yet; or the answer that was wrong.
export function readsAt(state, name, time) {
  const isOpen = (read) => !(read.answer?.arrives <= time) || read === wrongRead(state);
  return state.asked.some((asked) => asked.server === name && asked.isRead && asked.arrives <= time && isOpen(asked));
}

// The client, and above it its last questions with the answers that it has heard. A wrong one is marked.
export function clientBox({ asked, lost }, time) {
  if (!asked.length) return [];
  const lines = asked.slice(-SHOWN).map(({ says, answer }, index, shown) => {
    const heard = answer?.arrives <= time ? answer.says : "…";
    const wrong = shown[index] === wrongRead({ asked, lost });
    return svg("text", { y: 15 * (index - shown.length) + 10, class: wrong ? "wrong" : "" }, `${says} → `, svg("tspan", {}, heard, wrong ? " ✗" : ""));
  });
  const [who, width] = asked.at(-1).client === "operator" ? ["operator", 66] : ["client", 50];
  return [svg("rect", { width, height: 20, rx: 10 }), svg("text", { x: width / 2, y: 14, class: "who" }, who), lines];
}
