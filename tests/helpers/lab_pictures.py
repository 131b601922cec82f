"""Makes the lab's two pictures in docs/pictures: `python tests/helpers/lab_pictures.py`.

It needs Chromium, and Pillow, which `pip install '.[plots]'` brings. Each frame is the lab at a link to one moment, so
a busy machine makes the same pictures.
"""

import base64
import io
import json
import shutil
import subprocess
import sys
import tempfile
import urllib.parse
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

from chromium import Browser
from PIL import Image

ROOT = Path(__file__).resolve().parents[2]
PICTURES = ROOT / "docs" / "pictures"
SIZE = {"width": 800, "height": 450, "deviceScaleFactor": 1, "mobile": False}
# The leader is cut off, and takes a command that is never committed. All times of the run are in microseconds.
ACTS = [
    [300_000, "put", "x", "1", "n2"],
    [420_000, "cut-off", "n2"],
    [430_000, "put", "x", "2", "n2"],
    [700_000, "heal"],
]
STORY = {"run": {"servers": 5}, "acts": ACTS}
END = 1_000_000
# Before each headline, messages move for some frames, which are so far apart.
MOVES, STEP = 4, 5_000
# How long a frame lasts while messages move, and with a new headline (ms).
SHORT, LONG = 200, 1400


def moments_of(page: Browser, story: dict[str, Any]) -> list[dict[str, Any]]:
    """Return what happens in a run, as the lab tells its page."""
    question = json.dumps({**story, "to": END, "known": 0, "take": True, "far": True})
    while True:
        answer = page.ask(f"import('/lab.js').then(({{ lab }}) => lab.play({question}))")
        if answer["whole"] or answer["now"] >= END:
            return list(answer["moments"])


def frame_times(moments: list[dict[str, Any]]) -> Iterator[tuple[int, int]]:
    """Return the time that each frame shows, and how long it lasts."""
    last = 0
    for time in sorted({moment["t"] + 1 for moment in moments if moment.get("size", 0) > 1}):
        yield from ((before, SHORT) for before in range(time - MOVES * STEP, time, STEP) if before > last)
        yield time, LONG
        last = time
    yield last + STEP, LONG


def picture(page: Browser, url: str, link: dict[str, Any]) -> Image.Image:
    """Return the lecture view at the moment that `link` names."""
    page.open(f"{url}#{urllib.parse.quote(json.dumps({**link, 'version': 2}))}")
    page.until("document.querySelector('.track .ground')")
    # In a picture, they would be no controls.
    page.ask("document.querySelectorAll('.show-all, .controls').forEach((each) => (each.style.display = 'none'))")
    page.press("f")
    page.until("!document.getAnimations().length")
    return Image.open(io.BytesIO(base64.b64decode(page.call("Page.captureScreenshot")["data"])))


def write_pictures(page: Browser, url: str) -> None:
    """Write the README's film, and the second scene of Figure 11."""
    page.call("Emulation.setDeviceMetricsOverride", **SIZE)
    page.open(url)
    frames = dict(frame_times(moments_of(page, STORY)))
    links = ({**STORY, "acts": [act for act in ACTS if act[0] < time], "time": time} for time in frames)
    first, *others = (picture(page, url, link) for link in links)
    first.save(PICTURES / "lab.webp", save_all=True, append_images=others, duration=list(frames.values()), quality=60)
    page.call("Emulation.setDeviceMetricsOverride", **{**SIZE, "width": 1024, "height": 640})
    figure = {"run": {"play": "figure-11"}, "acts": []}
    count, scene = next(each for each in enumerate(moments_of(page, figure), 1) if each[1].get("scene") == 1)
    picture(page, url, {**figure, "time": scene["t"], "count": count}).save(PICTURES / "joint-consensus.webp")


def main() -> None:
    """Start the lab and a browser, and write the pictures."""
    profile = Path(tempfile.mkdtemp())
    command = [sys.executable, "run_demo.py", "lab", "--port", "0"]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as lab:
        assert lab.stdout is not None
        try:
            with closing(Browser(profile)) as page:
                write_pictures(page, lab.stdout.readline().split()[0])
        finally:
            lab.terminate()
            shutil.rmtree(profile, ignore_errors=True)  # Chromium's children may still write there


if __name__ == "__main__":
    main()
