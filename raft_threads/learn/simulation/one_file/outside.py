"""Stops a server before it reaches a real file, socket or program through a module that we don't replace.

Python announces each such call to an audit hook, whichever module makes it. A hook can't be removed, so ours stays
for the rest of the process, and does nothing outside of a server's thread.
"""

import os
import sys
import threading
from functools import cache
from typing import Any

from raft_threads.learn.simulation.one_file.world import World

_CHANGES_A_FILE = {f"os.{name}" for name in "remove rename mkdir rmdir truncate link symlink chmod".split()}
_LEAVES = {
    "socket.__new__": "open a real socket",
    "socket.getaddrinfo": "look up a real name",
    "sqlite3.connect": "open a real database",
    **dict.fromkeys(("subprocess.Popen", "os.system", "os.fork", "os.exec", "os.posix_spawn"), "start a real program"),
}
_WATCHED = {"open", *_CHANGES_A_FILE, *_LEAVES}
_WRITES = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC


@cache
def keep_servers_inside() -> None:
    """Install the hook, once."""
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _WATCHED or not _is_in_a_server():
        return
    harm = _LEAVES.get(event) or _harm_to_a_file(event, arguments)
    caller = sys._getframe(1).f_globals.get("__name__", "")
    if harm and not caller.startswith((__package__, "importlib", "_frozen_importlib")):  # an import saves bytecode
        advice = "only the file's own `open`, `os`, `pathlib` and `socket` are simulated"
        World.current.refuse(f"this would {harm}, through the module {caller}; {advice}")


def _is_in_a_server() -> bool:
    world = World.current
    task = world.scheduler.current
    is_running = task in world.threads and task.thread is threading.current_thread()
    return is_running and not world.is_looking()


def _harm_to_a_file(event: str, arguments: tuple[Any, ...]) -> str | None:
    if isinstance(arguments[0], int) or (event == "open" and not arguments[2] & _WRITES):
        return None
    path = os.fsdecode(arguments[0])
    is_harmless = path == os.devnull or World.current.me.process.disk.contains(path)
    return None if is_harmless else f"change the real file {path}"
