"""Three properties of whatever the lab shows.

No text is covered, no label contradicts the servers, and the three newest events are on the screen.
"""

from chromium import Browser
from lab_page import labels

from raft_threads.learn.lab.standings import OUTSIDE
from raft_threads.learn.lab.state_machines import shown
from raft_threads.learn.simulation.cluster import SimulatedCluster

# Text counts as far as its letters reach, and only where it is not clipped, so the verdict is the reader's in any font.
_COVERED = """(() => {
  const all = (selector) => [...document.querySelectorAll(selector)].filter((each) => each.checkVisibility());
  const pen = document.createElement('canvas').getContext('2d');
  const shared = (a, b) => ({ left: Math.max(a.left, b.left), right: Math.min(a.right, b.right),
    top: Math.max(a.top, b.top), bottom: Math.min(a.bottom, b.bottom) });
  const meet = (a, b) => (({ left, right, top, bottom }) => right - left > 1 && bottom - top > 1)(shared(a, b));
  const inSight = (element, box) => {
    for (let each = element; each != document.body; each = each.parentElement) {
      if (getComputedStyle(each).overflowX != 'visible') box = shared(box, each.getBoundingClientRect());
    }
    return box;
  };
  const lettersOf = (node) => {
    const { fontWeight, fontSize, fontFamily } = getComputedStyle(node.parentElement), range = new Range();
    pen.font = `${fontWeight} ${fontSize} ${fontFamily}`;
    const size = pen.measureText(node.data);
    range.selectNode(node);
    return [...range.getClientRects()].map(({ left, right, top, height }) => {
      const scale = height / (size.fontBoundingBoxAscent + size.fontBoundingBoxDescent);
      const { fontBoundingBoxAscent: line, actualBoundingBoxAscent: up, actualBoundingBoxDescent: down } = size;
      return { left, right, top: top + scale * (line - up), bottom: top + scale * (line + down) };
    });
  };
  const texts = all(':is(.picture, .log-card, .track) *').filter((each) => !each.closest('.messages, .message'))
    .flatMap((element) => [...element.childNodes].filter((node) => node.data?.trim()).flatMap((node) =>
      lettersOf(node).map((box) => ({ node, element, name: node.data, box: inSight(element, box) }))));
  // Each shape may have the text of its `owner` on it.
  const shapes = [['.logs .entry', '.entry'], ['.store rect', '.store'], ['.clients rect', '.clients'],
    ['.seat', '.seat']].flatMap(([selector, owner]) => all(selector).map((element) => ({
      element, owner: element.closest(owner), name: element.title ?? selector,
      box: inSight(element, element.getBoundingClientRect()) })));
  const points = (path) => Array.from({ length: path.getTotalLength() / 2 }, (_, at) =>
    path.getPointAtLength(2 * at).matrixTransform(path.getScreenCTM()));
  const bands = all('.council > path:first-child').flatMap(points);
  const isOnABand = ({ box }) =>
    bands.some(({ x, y }) => x > box.left && x < box.right && y > box.top && y < box.bottom);
  // An ellipsis belongs to the text that it ends, and a subscript to its letter.
  const isOneWord = (one, { node, element }) =>
    node == one.node || (element.matches('sub') && element.parentNode == one.element);
  // On a phone, the page scrolls behind the time line.
  const touch = (one, other) =>
    one.element.closest('footer') == other.element.closest('footer') && meet(one.box, other.box);
  return texts.flatMap((text, at) => [
    ...texts.slice(at + 1).filter((other) => touch(text, other) && !isOneWord(text, other)),
    ...shapes.filter((shape) => touch(text, shape) && !shape.owner.contains(text.element)),
    ...(text.element.closest('.picture') && isOnABand(text) ? [{ name: 'a band' }] : []),
  ].map(({ name }) => `${text.name} / ${name}`));
})()"""

# The servers in the configuration that the leader of the newest term has reported itself, as long as it leads.
_COUNTED = """(() => {
  const { moments, count, state } = player.story;
  let [terms, newest] = [{}, 0];
  for (const { s, set, again } of moments.slice(0, count)) {
    if (again) newest = 0;
    terms[s] = set?.term ?? terms[s];
    if (set?.role == 'leader') newest = Math.max(newest, terms[s]);
  }
  return Object.values(state.servers).filter(({ role, term }) => role == 'leader' && term == newest)
    .flatMap(({ members, new_members }) => [...members, ...(new_members ?? [])]);
})()"""

# The cluster's three newest events that the list lacks, and its first three lines as far as they are out of sight. A
# chosen server's small events may come first. A narrow window has the list behind "More".
_HIDDEN_EVENTS = """(() => {
  if (document.querySelector('[data-do=all-events], .lost.card:not([hidden]), .lecture') || innerWidth < 900) return [];
  const rows = [...document.querySelectorAll('[data-event]')], { told } = player.story.state;
  const isInSight = (row) => {
    const { top, bottom } = row.getBoundingClientRect();
    return ['.grow', 'aside'].map((each) => row.closest(each).getBoundingClientRect())
      .every((box) => top > box.top - 1 && bottom < box.bottom + 1);
  };
  const isListed = ({ index }) => rows.some((row) => row.dataset.event == index);
  const isPushedOut = ({ index }) => rows.length == 40 && index < rows.at(-1).dataset.event;
  return [
    ...told.filter(({ size }) => size).slice(-3).filter((each) => !isListed(each) && !isPushedOut(each))
      .map(({ what }) => what),
    ...rows.slice(0, 3).filter((row) => !isInSight(row)).map((row) => row.textContent),
  ];
})()"""

# The smallest letters of each kind of text, in pixels of the screen.
_SIZES = """(() => {
  const kinds = ['h1', '.say p', '.ring .name', '.ring .term', '.label', '.store text', '.clients text',
    '.councils text', '.legend', '.track text', '.log-card h2 b', '.log-card h2 span', '.sample', '.numbers i',
    '.logs > b', '.logs small', '.note', '.logs .entry b', '.logs .entry span', '.logs sub', '.snapshot b'];
  const size = (each) => parseFloat(getComputedStyle(each).fontSize) * (each.getScreenCTM?.().a ?? 1);
  const shown = (kind) =>
    [...document.querySelectorAll(kind)].filter((each) => each.textContent && each.checkVisibility());
  return Object.fromEntries(kinds.filter((kind) => shown(kind).length)
    .map((kind) => [kind, Math.min(...shown(kind).map(size))]));
})()"""


def text_sizes(page: Browser) -> dict[str, float]:
    """Return how large each kind of text is on the screen, by a selector."""
    found: dict[str, float] = page.ask(_SIZES)
    return found


def covered_texts(page: Browser) -> list[str]:
    """Return each text of the picture, the logs and the time line that meets another text, an entry, a box or a band.

    A message in flight may cover anything.
    """
    found: list[str] = page.ask(_COVERED)
    return found


def false_labels(page: Browser) -> dict[str, str]:
    """Return the labels that put a server outside the cluster, although the current leader counts it in a majority."""
    shown = labels(page)
    return {server: shown[server] for server in page.ask(_COUNTED) if shown.get(server, "").startswith(OUTSIDE)}


def false_stores(page: Browser, cluster: SimulatedCluster) -> dict[str, str]:
    """Return the boxes below servers that differ from their state machines in `cluster`, which is at that moment."""
    drawn = page.ask("""Object.fromEntries([...document.querySelectorAll('.store .items')].map(
      (each) => [each.closest('[data-server]').dataset.server, each.textContent]))""")

    def is_true(server: str, text: str) -> bool:
        items = shown(cluster.running[server].store.items).items()
        held = " ".join(f"{key}={value}" for key, value in items) or "empty"
        return held.startswith(text.removesuffix("…")) if text.endswith("…") else held == text

    return {server: text for server, text in drawn.items() if not is_true(server, text)}


def hidden_events(page: Browser) -> list[str]:
    """Return those of the three newest events that are not on the screen, unless something has taken their place."""
    found: list[str] = page.ask(_HIDDEN_EVENTS)
    return found


def check_picture(page: Browser) -> None:
    """Check all three properties of the moment on screen. `take_the_clock` comes first."""
    wrong = [*covered_texts(page), *false_labels(page).items(), *hidden_events(page)]
    assert not wrong, (wrong, page.ask("[innerWidth, innerHeight, player.link()]"))
