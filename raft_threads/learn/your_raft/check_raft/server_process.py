"""One server of the program under test, as a process. Threads wait for its pipes, so that it can't block the run."""

import os
import shutil
import subprocess
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from threading import Thread
from typing import Any

from raft_threads.server.system.platforms import APART, kill_with_children
from raft_threads.server.system.streams import printable

# What a process may print on each of its two streams.
MOST_LINES, MOST_BYTES = 1_000_000, 100_000_000


class NotJudged(Exception):
    """The run can't continue. The text says why."""


def why_not_started(program: str, error: OSError) -> str:
    """Return the cause, and what to do. If a script's interpreter is missing, the system blames the script."""
    path = shutil.which(program)
    if isinstance(error, FileNotFoundError) and path is not None:
        with open(path, "rb") as file:
            line = file.readline(200).decode("utf-8", "replace").rstrip("\n")
        if line.startswith("#!") and line.endswith("\r"):
            return "its #! line ends with CR LF, so the system can't find the interpreter; save it with LF line endings"
        if line.startswith("#!"):
            advice = "correct that line, or put an interpreter before the script"
            return f"the interpreter in its first line, {printable(line)}, does not exist; {advice}"
        return "the file exists, but the loader that it needs does not; build it for this system"
    return f"{error.strerror}; name a program, like ./my-raft, or an interpreter and a script"


class Process:
    """A running server. It reads the lines in `input`; its own lines go to `output`, with their times."""

    def __init__(self, name: str, command: Sequence[str], disks: Path, output: SimpleQueue[Any]) -> None:
        self.name, self.is_ready, self._floods = name, False, False
        self.input: SimpleQueue[bytes] = SimpleQueue()
        self._last_words: deque[str] = deque(maxlen=12)
        (disks / name).mkdir(exist_ok=True)
        environment = {**os.environ, "RAFT_FOLDER": str(disks / name)}
        # A file, not a pipe: when a message arrives, any system can read all that was printed before, without waiting.
        with open(disks / f"{name}.stderr", "wb") as errors:
            try:
                self._process: Any = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, env=environment, **APART
                )
            except OSError as error:
                raise NotJudged(f"cannot start {command[0]}: {why_not_started(command[0], error)}") from error
        self._errors, self._unfinished, self._error_lines = open(errors.name, "rb"), b"", 0
        self._reader = Thread(target=self._read, args=(output,), name=f"{name}/stdout", daemon=True)
        self._reader.start()
        Thread(target=self._write, name=f"{name}/stdin", daemon=True).start()

    def _read(self, output: SimpleQueue[Any]) -> None:
        lines = size = 0
        with self._process.stdout as pipe:
            while line := pipe.readline(MOST_BYTES):
                lines, size = lines + 1, size + len(line)
                if lines > MOST_LINES or size >= MOST_BYTES:
                    self._floods = True
                elif line.strip():
                    output.put((self, line.decode("utf-8-sig", "replace").strip(), time.monotonic()))

    def _write(self) -> None:
        with suppress(OSError), self._process.stdin as pipe:  # `problem` reports a process that has ended
            while line := self.input.get():
                pipe.write(line)
                pipe.flush()

    def new_errors(self) -> Iterator[str]:
        """Yield the lines that are new on standard error."""
        while part := self._errors.read(65536):
            *lines, self._unfinished = (self._unfinished + part).split(b"\n")
            self._error_lines += len(lines)
            for line in lines:
                self._last_words.append(line.decode("utf-8", "replace").rstrip())
                yield self._last_words[-1]
            if self._error_lines > MOST_LINES or os.fstat(self._errors.fileno()).st_size > MOST_BYTES:
                self._floods = True
                return

    def problem(self) -> str:
        """Return why the run can't continue with this process; mostly nothing."""
        code = self._process.poll()
        if self._floods:
            most = f"{MOST_LINES:,} lines or {MOST_BYTES / 1e6:g} MB"
            return f"has printed more than {most}; print less, or choose a shorter --time"
        return "" if code is None else f"has exited on its own, with exit code {code}"

    def last_words(self) -> str:
        """Return the end of its standard error, to be shown below a complaint."""
        lines = [*self._last_words, self._unfinished[:200].decode("utf-8", "replace")]
        return "".join(f"\n   {self.name}: {printable(line[:200].expandtabs(4))}" for line in lines if line)

    def kill(self) -> list[str]:
        """Kill the process and its children. Return the rest of its standard error."""
        kill_with_children(self._process.pid)
        self._process.wait()
        self.input.put(b"")
        self._reader.join(1.0)  # the pipe ends when the children have ended, too
        with self._errors:
            return list(self.new_errors())
