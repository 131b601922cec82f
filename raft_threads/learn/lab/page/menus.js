// The menus: what each offers, and where it opens. An item with `data-do` works as a button of the page does.

import { find, html } from "./drawing.js";
import { partOf } from "./side.js";
import { isOutside } from "./state.js";

const KEY_NAMES = { " ": "Space", Escape: "Esc", PageUp: "PgUp" };

// A figure has its number, and a story only its title.
export const nameOf = (play, title) => (play.startsWith("figure-") ? `${play.replace("figure-", "Figure ")}: ${title}` : title);

const item = (text, onclick, more, name) => html("li", { "data-item": name }, html("button", { onclick }, text), more);
const act = (name, text) => html("li", {}, html("button", { "data-do": name }, text));

const figureItems = ({ catalogue: { figures, unlisted }, begin }, isOfPaper) =>
  Object.entries(figures)
    .filter(([play]) => play.startsWith("figure-") === isOfPaper && !unlisted.includes(play))
    .map(([play, [title, sections]]) => item(nameOf(play, title), () => begin({ play }), html("small", {}, sections), play));

function ruleItem({ catalogue, begin, leaveOut }, id) {
  const { says, loses } = catalogue.rules[id];
  const how = loses && html("button", { class: "link", onclick: () => begin({ play: `break ${id}`, without: id }) }, `how ${loses} is violated`);
  return item(says, () => leaveOut(id), how, id);
}

const runs = (name, { servers }) => servers[name].role !== "down";

function membershipItems(name, state) {
  const standing = state.standings[name];
  if (!standing) return [runs(name, state) && act("transfer", `Make ${name} the leader`), act("remove", `Remove ${name} from the cluster`)];
  return [standing !== "removed" && act("add-again", `Try again to add ${name}`), isOutside(state, name) && act("stop", `Stop ${name}`)];
}

const MENUS = {
  cluster: ({ player: { run, story }, catalogue, begin, beginTour }) => [
    [3, 5, 7, 9].map((servers) => item(`${servers} servers`, () => begin({ servers, seed: run.seed ?? 5 }))),
    item("Another random run", () => begin({ servers: run.servers ?? 5, seed: 1 + Math.floor(Math.random() * 9999) })),
    item("The first minute again", () => beginTour({ servers: run.servers ?? 5, seed: catalogue.begin_with.seed })),
    html("hr"),
    act("add", "Add a server"),
    act("slow", story.state.slow ? "Make the network fast again" : "Make the network slow"),
    act("pre-vote", story.state.preVote ? "Stop using Pre-Vote" : "Use Pre-Vote"),
    act("get", "Read x through the leader"),
  ],
  server: ({ player, chosen: [name] }) => [
    runs(name, player.story.state) && act("snapshot", `Have ${name} take a snapshot`),
    membershipItems(name, player.story.state),
    html("hr"),
    player.story.state.names.map((other) => other !== name && item(`Disconnect it from ${other}`, () => player.act("cut", [name, other], [other, name]))),
  ],
  figures: (page) => [
    html("h2", {}, "Stories"),
    figureItems(page, false),
    html("h2", {}, "The paper’s figures"),
    figureItems(page, true),
    html("hr"),
    act("lecture", "Show the picture and the logs only"),
  ],
  rules: (page) => [
    html("h2", {}, "Start with these"),
    page.catalogue.puzzles.map(({ rule }) => ruleItem(page, rule)),
    Object.keys(page.catalogue.rules).map((id, index, all) => [partOf(id) !== partOf(all[index - 1] ?? "") && html("h2", {}, partOf(id)), ruleItem(page, id)]),
  ],
  puzzles: ({ catalogue, beginPuzzle }) =>
    catalogue.puzzles.map(({ question, moves }, number) => item(question, () => beginPuzzle(number), html("small", {}, `${moves.length} moves`), `puzzle-${number + 1}`)),
  keys: ({ keys }) => keys.map(([key, [text]]) => html("li", {}, html("kbd", {}, KEY_NAMES[key] ?? key.toUpperCase()), html("span", {}, text))),
};

export class Menu {
  // `page` has what the menus show: catalogue, player, chosen, keys; and what they do: begin, beginTour, beginPuzzle, leaveOut.
  constructor(page) {
    Object.assign(this, { page, element: find(".menu"), button: undefined });
  }

  get isOpen() {
    return !!this.button;
  }

  // What the items of a server's menu count on. They act on the server that is chosen when they are clicked.
  get subject() {
    const { names, standings } = this.page.player.story.state;
    return JSON.stringify([names, standings, ...this.page.chosen]);
  }

  get isOutdated() {
    return this.button?.dataset.menu === "server" && this.openedFor !== this.subject;
  }

  // Open the menu of a button, or close it if it is open.
  toggle(button) {
    // The button of a server's menu stays on screen until the next frame, even if the server is gone or no longer chosen.
    const [name] = this.page.chosen;
    const lacksServer = button.dataset.menu === "server" && !this.page.player.story.state.names.includes(name);
    if (button === this.button || lacksServer) return this.close();
    const { element } = this;
    const { left, bottom, top } = button.getBoundingClientRect();
    this.button = button;
    this.openedFor = this.subject;
    element.replaceChildren(html("ul", {}, MENUS[button.dataset.menu](this.page)));
    element.hidden = false;
    element.style.left = `${Math.max(8, Math.min(left, innerWidth - element.offsetWidth - 8))}px`;
    element.style.top = `${bottom < innerHeight / 2 ? bottom + 4 : top - element.offsetHeight - 4}px`;
    return element.querySelector("button")?.focus();
  }

  close(isByKey = false) {
    this.element.hidden = true;
    if (isByKey) this.button.focus();
    this.button = undefined;
  }
}
