"""Finds the first exception that each server prints. It often ends one thread, while the process lives on."""

import re

from raft_threads.server.system.streams import printable

PYTHON_BEGINS = "Traceback (most recent call last):"
# How Java, JavaScript, Go, Rust, C++ and Ruby report one.
EXCEPTION = re.compile(
    r"""^[\w.$]*(Error|Exception)(:|$) | ^Exception\ in\ thread\ " | ^panic: | ^fatal\ error: | panicked\ at
    | ^terminate\ called | :in\ [`'].*\(\w+Error\)$""",
    re.VERBOSE,
)
# After these lines, the next one has the exception's text.
CONTINUES = re.compile(r"panicked at .*:$|^terminate called after")
LONGEST = 200


class Exceptions:
    """`first` has, by server, the line of run.log and the text of its first exception."""

    def __init__(self) -> None:
        self.first: dict[str, tuple[object, str]] = {}
        # The innermost frame so far, for each server that is printing a Python traceback.
        self._frames: dict[str, str] = {}
        self._continued: set[str] = set()

    def hear(self, server: str, line: str, place: object) -> None:
        """Note a line of standard error."""
        if server in self._continued:
            self._continued.remove(server)
            self.first[server] = self.first[server][0], f"{self.first[server][1]} {line.strip()[:LONGEST]}"
        elif server in self.first:
            return
        elif line.endswith(PYTHON_BEGINS):
            self._frames[server] = ""
        elif server in self._frames and line.startswith('  File "'):
            self._frames[server] = f" ({line.strip()[-LONGEST:]})"
        elif EXCEPTION.search(line[: 5 * LONGEST]) or (server in self._frames and re.match(r"[\w.]+(: |$)", line)):
            self.first[server] = place, line[:LONGEST] + self._frames.get(server, "")
            if CONTINUES.search(line):
                self._continued.add(server)

    def lines(self) -> list[str]:
        """Return a line for each server that has printed an exception, the earliest first."""
        return [f"{place}  {server}: {printable(text)}" for server, (place, text) in self.first.items()]
