"""How a space-time diagram looks: colours, lines, arrowheads, and the legend that explains them (Fig. 4's states).

Colour-blind readers can tell the colours apart (after Okabe and Ito). In a black-and-white print, lightness, dashes and
stripes differ.
"""

FOLLOWER, CANDIDATE, LEADER = "#bccad6", "#e69f00", "#0072b2"
VOTE, APPEND, AXIS, REFUSAL, COMMIT = "#b06f00", "#0072b2", "#a9b8c5", "#d55e00", "#00775a"
INK, FAINT = "#1d2a35", "#6b7a87"
BANDS = ("#fdf1dc", "#e6f1f8", "#efe9f5", "#e7f4ee", "#f7e9ec")
UNEVEN_BAND = "#f3f0ea"

CSS = f"""
text {{ font: 10px 'Helvetica Neue', Arial, 'DejaVu Sans', sans-serif; fill: {INK}; dominant-baseline: central; }}
.title {{ font-size: 15px; font-weight: bold; }}
.subtitle, .tick, .legend text {{ fill: {FAINT}; }}
.legend text {{ fill: {INK}; }}
.name {{ font-size: 12px; font-weight: bold; text-anchor: middle; }}
.label.leader text, .label.crash text, .label.start text {{ font-weight: bold; }}
.label.leader text {{ fill: {LEADER}; }}
.label.election text {{ fill: {VOTE}; }}
.label.vote text, .label.append text {{ fill: {INK}; }}
.label.commit text {{ fill: {COMMIT}; }}
.label.refusal text, .label.crash text, .label.fault text {{ fill: {REFUSAL}; }}
.label.stop text {{ fill: {FAINT}; }}
.term rect {{ fill: #fff; stroke: {INK}; stroke-width: 0.8; }}
.mark path {{ stroke-width: 0.8; }}
.mark.crash path {{ stroke-width: 2.2; }}
.term text {{ font-size: 9px; font-weight: bold; text-anchor: middle; }}
.network text {{ fill: {VOTE}; }}
.axis {{ stroke: {AXIS}; stroke-width: 1; }}
.lane {{ stroke: #fff; stroke-width: 0.6; }}
.follower {{ fill: {FOLLOWER}; }}
.candidate {{ fill: url(#stripes); }}
.leader-lane {{ fill: {LEADER}; }}
.down {{ fill: none; stroke: {FAINT}; stroke-width: 1; stroke-dasharray: 2 4; }}
.pause {{ fill: url(#hatching); stroke: {REFUSAL}; stroke-width: 0.8; }}
.line {{ fill: none; stroke-width: 1.5; }}
.vote .line {{ stroke: {VOTE}; marker-end: url(#head-vote); }}
.append .line {{ stroke: {APPEND}; marker-end: url(#head-append); }}
.heartbeat .line {{ stroke: {APPEND}; stroke-width: 0.9; marker-end: url(#head-append); }}
.snapshot .line {{ stroke: {COMMIT}; stroke-width: 2.4; marker-end: url(#head-snapshot); }}
.reply .line {{ stroke-width: 1; stroke-dasharray: 5 3; }}
.refusal .line {{ stroke: {REFUSAL}; stroke-dasharray: 5 3; marker-end: url(#head-refusal); }}
.again .line {{ stroke-dasharray: 9 2 2 2; }}
.lost .line, .under-way .line {{ marker-end: none; }}
.cross {{ fill: none; stroke: {REFUSAL}; stroke-width: 1.6; }}
.hit {{ fill: none; stroke: transparent; stroke-width: 7; pointer-events: stroke; }}
.message:hover .line {{ stroke-width: 3; stroke: {INK}; }}
.label:hover text {{ text-decoration: underline; }}
"""


# The arrowheads: name, colour, length, and whether they are filled.
HEADS = (
    ("vote", VOTE, 7, True),
    ("append", APPEND, 7, True),
    ("snapshot", COMMIT, 7, True),
    ("refusal", REFUSAL, 7, False),
)


def definitions() -> str:
    """Return the arrowheads and patterns that the drawing refers to."""
    heads = "".join(
        f'<marker id="head-{name}" viewBox="0 0 10 10" refX="9.5" refY="5" markerWidth="{size}" markerHeight="{size}" '
        f'markerUnits="userSpaceOnUse" orient="auto"><path d="M1,1.5 L9.5,5 L1,8.5{" z" if filled else ""}" '
        f'fill="{colour if filled else "none"}" stroke="{"none" if filled else colour}" stroke-width="1.6"/></marker>'
        for name, colour, size, filled in HEADS
    )
    patterns = "".join(
        f'<pattern id="{name}" width="{size}" height="{size}" patternUnits="userSpaceOnUse" '
        f'patternTransform="rotate({angle})"><rect width="{size}" height="{size}" fill="{ground}"/>'
        f'<rect width="{stripe}" height="{size}" fill="{colour}"/></pattern>'
        for name, size, angle, ground, stripe, colour in (
            ("stripes", 5, 45, CANDIDATE, 1.6, "#fff"),
            ("hatching", 4, -45, "#fff", 1.4, REFUSAL),
        )
    )
    return f"<defs>{heads}{patterns}</defs>"


# Drawn on a lane at {x}, {y}, the middle of the lane.
SHAPES = {
    "applied": '<circle cx="{x}" cy="{y}" r="1.8" fill="#fff"/>',
    "commit": '<path transform="translate({x},{y})" d="M7,-4 l4,4 l-4,4 l-4,-4 z" fill="%s" stroke="#fff"/>' % COMMIT,
    "crash": '<path transform="translate({x},{y})" d="M-6,-6 L6,6 M6,-6 L-6,6" stroke="%s"/>' % REFUSAL,
    "term": '<g class="term" transform="translate({x},{y})"><rect x="-8" y="-6" width="16" height="12" rx="6"/>'
    '<text x="0" y="0">2</text></g>',
}

# The legend: the class of a sample and what it means. A sample is a piece of lane with or without a shape, or a line.
LANE_SAMPLES = (
    ("follower", "follower"),
    ("candidate", "candidate"),
    ("leader-lane", "leader"),
    ("down", "down"),
    ("term", "a new term"),
    ("commit", "committed"),
    ("applied", "applied"),
)
LINE_SAMPLES = (
    ("message vote", "RequestVote"),
    ("message append", "AppendEntries"),
    ("message heartbeat", "heartbeat (idle ones are left out)"),
    ("message snapshot", "InstallSnapshot"),
    ("message append reply", "reply"),
    ("message append refusal", "rejection"),
    ("message append lost", "lost"),
    ("message append again", "arrived twice"),
)
