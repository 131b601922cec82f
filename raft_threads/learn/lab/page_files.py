"""The page's files, and all of them in one: a recording that any browser plays, without Python (docs/lab.md)."""

import re
from pathlib import Path
from typing import Any

from raft_threads.cli.hints import for_this_place
from raft_threads.learn.lab.embedding import json_for_script

PAGE = Path(__file__).parent / "page"
FILES = {path.name: path for path in sorted(PAGE.glob("[!.]*"))}  # macOS adds .DS_Store and ._name, which are not text
TYPES = {
    "html": "text/html; charset=utf-8",
    "css": "text/css; charset=utf-8",
    "js": "text/javascript; charset=utf-8",
}
# Each module comes after those that it imports.
MODULES = (
    *("drawing.js", "clients.js", "state.js", "majorities.js", "lab.js", "player.js", "ring.js", "messages.js"),
    *("headline.js", "logs.js", "side.js", "timeline.js", "tour.js", "puzzles.js", "menus.js", "slides.js", "main.js"),
)
# What the picture needs anywhere, and the layout of the lab.
STYLES = ("picture.css", "lab.css")
SAVED_POLICY = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:"


def page_as_one_file(recording: Any) -> str:
    """Return the page with its script and its style inside, and `recording`: None leaves that to the page itself.

    Browsers load no modules from files, so the script is one text, without imports.
    """
    script = "\n".join(re.sub(r"^(import .*;\n|export )", "", read(name), flags=re.MULTILINE) for name in MODULES)
    data = json_for_script(recording)
    page = read("index.html")
    for link, text in (
        *((f'<link rel="stylesheet" href="{name}">', f"<style>\n{read(name)}</style>") for name in STYLES),
        ('<script type="module" src="main.js"></script>', f'<script type="module">\n{script}</script>'),
        ("<!-- recording -->", f'<script type="application/json" id="recording">{data}</script>'),
        ("<!-- policy -->", f'<meta http-equiv="Content-Security-Policy" content="{SAVED_POLICY}">'),
    ):
        before, _, after = page.partition(link)
        page = before + text + after
    return page


def read(name: str) -> str:
    """Return one of the page's files."""
    return for_this_place(FILES[name].read_text(encoding="utf-8"))
