// Messages in words: the legend below the picture, and the fields of the one that the mouse points at.

import { find, html, redraw, set, svg } from "./drawing.js";
import { shapeOf } from "./ring.js";

// The legend names only what is in the picture, and does not explain itself.
export function drawLegend({ flights, servers }, votes) {
  const seen = votes ? [] : [...flights.values()].filter(({ lost, says, brings }) => !lost && !says && !brings);
  const kinds = [...new Map(seen.map((message) => [meaning(message), { ...message, entries: Math.min(1, message.entries) }]))];
  const symbol = (text, shapes) => html("span", {}, svg("svg", { viewBox: "-14 -14 28 28" }, shapes), text);
  const hasTimers = kinds.length < 4 && Object.values(servers).some(({ timer }) => timer);
  redraw(find(".legend"), `${votes} ${hasTimers} ${kinds.map(([text]) => text)}`, () => [
    votes && symbol("a vote that was counted", svg("path", { d: "M-13 0H10", class: "counted", "marker-end": "url(#arrow)" })),
    hasTimers && symbol("election timer", svg("circle", { r: 9, class: "timer", pathLength: 100, "stroke-dasharray": "70 200" })),
    kinds.map(([text, message]) => symbol(text, shapeOf(message))),
  ]);
}

function meaning({ kind, yes, entries }) {
  if (kind.endsWith("VoteReply")) return yes ? "vote granted" : "vote denied";
  const texts = {
    RequestVote: "asks for a vote",
    PreVote: "asks for a pre-vote",
    TimeoutNow: "transfers leadership",
    AppendEntries: entries ? "carries entries" : "heartbeat",
    AppendEntriesReply: yes ? "accepted" : "rejected",
  };
  return texts[kind] ?? (kind.endsWith("Reply") ? "reply" : "client");
}

// Show the fields of a message beside it; and with `canAct`, what a click does.
export function drawMessage(message, number, canAct) {
  const box = find(".message");
  set(box, { hidden: !message || message.lost });
  if (box.hidden) return;
  redraw(box, `${number} ${message.left}`, () => [
    html("h2", {}, `${message.kind}, ${message.ends.join(" to ")}`),
    html("dl", { class: "facts" }, Object.entries(message.fields).map(([name, value]) => [html("dt", {}, name), html("dd", {}, String(value))])),
    canAct && html("small", {}, message.left ? "It is held. Click to release it" : "Click to drop it · Shift-click to hold it"),
  ]);
  const place = find(`[data-number="${number}"]`)?.getBoundingClientRect();
  if (!place) return;
  const stage = find(".picture").getBoundingClientRect();
  const below = place.bottom + 8 + box.offsetHeight < stage.bottom;
  box.style.left = `${Math.max(4, Math.min(place.left - stage.left - 60, stage.width - box.offsetWidth - 4))}px`;
  box.style.top = `${(below ? place.bottom + 8 : place.top - 8 - box.offsetHeight) - stage.top}px`;
}
