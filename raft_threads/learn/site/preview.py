"""Serves a written site on this machine, with the types that browsers insist on.

`python3 -m http.server` asks the system for them. Some Windows machines call a script text/plain: then it doesn't run.
"""

from contextlib import suppress
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from typing import Any

from raft_threads.learn.lab.page_files import TYPES
from raft_threads.learn.lab.web import LocalServer

SITE_TYPES = {**TYPES, "mjs": TYPES["js"], "wasm": "application/wasm", "svg": "image/svg+xml", "webp": "image/webp"}


class Files(SimpleHTTPRequestHandler):
    """Answers with the files of a folder."""

    extensions_map = {f".{suffix}": kind for suffix, kind in SITE_TYPES.items()}

    def log_message(self, format: str, *arguments: Any) -> None:
        """Say nothing: the address stays in sight."""


def serve(directory: Path, port: int) -> None:
    """Serve `directory` until Ctrl-C. Raises OSError and OverflowError if it can't listen on `port`."""
    with LocalServer(port, partial(Files, directory=str(directory))) as server, suppress(KeyboardInterrupt):
        print(f"{server.url}  (Ctrl-C stops it)", flush=True)
        server.serve_forever()
