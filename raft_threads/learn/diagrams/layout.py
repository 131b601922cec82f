"""Decides where everything is in a space-time diagram: lanes side by side, time downwards, room for every label.

Time is not to scale. Rows are close together where much happens at once, gaps grow with the logarithm of the time that
passes, and a row moves down until its label touches no other. The axis shows the real time. All lengths are pixels.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from math import log10
from typing import NamedTuple

from raft_threads.learn.diagrams.space_time import Arrow, Mark, SpaceTime
from raft_threads.server.events.entry_text import shortened

LANE_WIDTH = 14.0
WIDEST_NETWORK = 300.0
FONT_SIZE = 10.0
LABEL_HEIGHT = 12.0
HEADING_HEIGHT = 30.0
# The names of the lanes are repeated at this distance, so that one is always on the screen.
HEADING_DISTANCE = 900.0
TICK_DISTANCE = 32.0
# The distance between two lanes, by the highest number of servers that it is for.
PITCHES = ((3, 200.0), (5, 172.0), (7, 146.0), (999, 128.0))
# The least distance between two things on one lane.
BETWEEN_LABELS = 13.0
BETWEEN_TERMS = 13.0
LABEL_TO_ARROW = 8.5
BETWEEN_ARROWS = 5.0
# How far the line of a message falls at least, so that one sees where it begins.
FALL = 9.0
# How far a row moves down when ten times as many milliseconds pass.
PER_DECADE = 10.0
NARROW, WIDE = set("ijltfrI.,:;'|!()[] "), set("mwMWO@%—…")


class Box(NamedTuple):
    """The rectangle that a text fills."""

    left: float
    top: float
    right: float
    bottom: float

    def overlaps(self, other: Box) -> bool:
        """Return whether two boxes overlap."""
        side_by_side = self.right <= other.left or other.right <= self.left
        one_below_the_other = self.bottom <= other.top or other.bottom <= self.top
        return not (side_by_side or one_below_the_other)


@dataclass(frozen=True)
class PlacedText:
    """Text as it is drawn, cut to its room: `x` is where it begins, or its middle if `centred`; `y` is its middle."""

    x: float
    y: float
    text: str
    centred: bool = False

    @property
    def box(self) -> Box:
        """The room that it takes."""
        width = text_width(self.text)
        left = self.x - width / 2 if self.centred else self.x
        return Box(left, self.y - LABEL_HEIGHT / 2, left + width, self.y + LABEL_HEIGHT / 2)


@dataclass
class Layout:
    """The places of everything in one picture."""

    picture: SpaceTime
    pitch: float
    axis_x: float
    lanes_left: float
    width: float
    height: float = 0.0
    rows: list[float] = field(default_factory=list)
    headings: list[float] = field(default_factory=list)
    labels: list[tuple[Mark, PlacedText]] = field(default_factory=list)
    terms: list[tuple[str, PlacedText]] = field(default_factory=list)
    ticks: list[PlacedText] = field(default_factory=list)
    networks: list[PlacedText] = field(default_factory=list)

    def x_of(self, server: str) -> float:
        """Return the middle of a server's lane."""
        return self.lanes_left + LANE_WIDTH + self.picture.servers.index(server) * self.pitch

    @property
    def lanes_right(self) -> float:
        """Where the room of the last lane ends."""
        return self.lanes_left + len(self.picture.servers) * self.pitch

    def all_texts(self) -> list[PlacedText]:
        """Return all texts in the picture, except title and legend."""
        places = [(self.x_of(server), y, server) for y in self.headings for server in self.picture.servers]
        names = [PlacedText(x, y, server, centred=True) for x, y, server in places]
        placed = [text for _, text in self.labels] + [text for _, text in self.terms]
        return names + placed + self.ticks + self.networks


def text_width(text: str) -> float:
    """Return an estimate of the width of `text`. It is rather too high, since the font is unknown."""
    return FONT_SIZE * sum(0.42 if letter in NARROW else 0.98 if letter in WIDE else 0.66 for letter in text)


def fitted(text: str, width: float) -> str:
    """Return `text`, cut so that it is no wider than `width`."""
    length = len(text)
    while length > 1 and text_width(shortened(text, length)) > width:
        length -= 1
    return shortened(text, length)


def lay_out(picture: SpaceTime) -> Layout:
    """Return the places of everything in `picture`."""
    pitch = next(pitch for most, pitch in PITCHES if len(picture.servers) <= most)
    network_width = max((text_width(band.label) + 12 for band in picture.bands), default=0.0)
    axis_x = max(44.0, text_width(f"{picture.rows[-1]:.3f}")) + 10 if picture.rows else 0.0
    terms = [str(stretch.term) for stretches in picture.lanes.values() for stretch in stretches]
    lanes_left = axis_x + 6 + max(0.0, max(map(text_width, terms), default=0.0) - LANE_WIDTH)
    width = lanes_left + len(picture.servers) * pitch + min(network_width, WIDEST_NETWORK)
    layout = Layout(picture, pitch, axis_x, lanes_left, width)
    _place_rows(layout)
    _place_texts(layout)
    return layout


def _place_rows(layout: Layout) -> None:
    """Place the rows from top to bottom, with headings in between. Each row is below all earlier texts on its lanes."""
    picture = layout.picture
    things: dict[int, list[tuple[str, str]]] = defaultdict(list)  # by row: the lane, and a label, an arrow or a term
    arriving: dict[int, list[Arrow]] = defaultdict(list)
    for mark in picture.marks:
        if mark.label:
            things[mark.row].append((mark.server, "label"))
    for arrow in picture.arrows:
        if arrow.first is not None:
            things[arrow.first].append((arrow.delivery.sender, "arrow"))
        if arrow.last is not None:
            things[arrow.last].append((arrow.delivery.receiver, "arrow"))
            arriving[arrow.last].append(arrow)
    for server, stretches in picture.lanes.items():
        for stretch in stretches:
            if stretch.new_term:
                things[stretch.row].append((server, "term"))
    for band in picture.bands:
        things[band.first].append(("", "label"))  # the network's own column

    free: dict[tuple[str, str], float] = defaultdict(float)  # from which height on a lane has room for such a thing
    layout.headings.append(HEADING_HEIGHT / 2)
    y = HEADING_HEIGHT
    for row, second in enumerate(picture.rows):
        if row:
            y += PER_DECADE * log10(1.0 + 1000.0 * (second - picture.rows[row - 1]))
        for arrow in arriving[row]:
            if arrow.first is not None:
                y = max(y, layout.rows[arrow.first] + FALL)
        y = max([y, *(free[thing] + (BETWEEN_ARROWS if thing[1] == "arrow" else 0.0) for thing in things[row])])
        if y - layout.headings[-1] > HEADING_DISTANCE:
            layout.headings.append(y + HEADING_HEIGHT / 2)
            y += HEADING_HEIGHT + LABEL_HEIGHT / 2
        for lane, kind in things[row]:
            if kind == "label":
                free[lane, "label"] = y + BETWEEN_LABELS
                free[lane, "arrow"] = y + LABEL_TO_ARROW - BETWEEN_ARROWS
            elif kind == "arrow":
                free[lane, "arrow"] = max(free[lane, "arrow"], y)
                free[lane, "label"] = max(free[lane, "label"], y + LABEL_TO_ARROW)
            else:
                free[lane, "term"] = y + BETWEEN_TERMS
        layout.rows.append(y)
    layout.height = y + 2 * LABEL_HEIGHT


def _place_texts(layout: Layout) -> None:
    picture = layout.picture
    room = layout.pitch - LANE_WIDTH - 11
    for mark in picture.marks:
        if mark.label:
            x = layout.x_of(mark.server) + LANE_WIDTH / 2 + 7
            layout.labels.append((mark, PlacedText(x, layout.rows[mark.row], fitted(mark.label, room))))
    for server, stretches in picture.lanes.items():
        for stretch in stretches:
            if stretch.new_term:
                term = str(stretch.term)
                # A text that is wider than the lane grows to the left, since the label is on the right.
                x = layout.x_of(server) - max(0.0, text_width(term) / 2 - LANE_WIDTH / 2)
                layout.terms.append((server, PlacedText(x, layout.rows[stretch.row], term, centred=True)))
    for band in picture.bands:
        place = PlacedText(layout.lanes_right + 6, layout.rows[band.first], fitted(band.label, WIDEST_NETWORK - 10))
        layout.networks.append(place)
    lowest = 0.0
    for y, second in zip(layout.rows, picture.rows):
        text = f"{second:.3f}"
        if y >= lowest and not (layout.ticks and layout.ticks[-1].text == text):
            layout.ticks.append(PlacedText(layout.axis_x - 6 - text_width(text), y, text))
            lowest = y + TICK_DISTANCE
