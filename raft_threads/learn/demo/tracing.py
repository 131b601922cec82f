"""Records the events of real servers: a trace, or a drawing of it."""

import io
import queue
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from raft_threads.learn.diagrams.command import NothingToDraw, write_svg
from raft_threads.learn.diagrams.run import Run
from raft_threads.server.events.environment import Record
from raft_threads.server.events.events import EventKinds
from raft_threads.server.events.trace import BadTrace, TraceWriter, Writable, read_trace


class SharedTrace:
    """An observer that all nodes share. It also records crashes and changes of the network.

    Several nodes report events at the same time, each with its own lock held. The trace has the order in which they
    call `observe`. That order agrees with cause and effect: a node reports a message before it sends it, and another
    one after it has received it.
    """

    kinds: EventKinds | None = None

    def __init__(self, file: Writable, metadata: Mapping[str, Any]) -> None:
        """Prepare to write to `file`, with `metadata` in the header."""
        self._file = file
        self._metadata = metadata
        self._lock = threading.Lock()  # guards the two below, and the file
        self._writer: TraceWriter | None = None
        self.failure: OSError | None = None
        self._unwritten: queue.Queue[Record] | None = None  # during `in_background`

    def begin(self, servers: Sequence[str]) -> None:
        """Write the header, before the first event. Raises OSError."""
        with self._lock:
            self._writer = TraceWriter(self._file, servers, self._metadata)

    def observe(self, event: Record) -> None:
        """Write `event`. A full disk ends the trace, but not the servers."""
        unwritten = self._unwritten
        if unwritten is None:
            self._write(event)
        elif self._writer is not None:
            with suppress(queue.ShutDown):  # the block has just ended
                unwritten.put(event)

    @contextmanager
    def in_background(self) -> Iterator[None]:
        """Let another thread write the events of the block, so that no node waits for the file with its lock held."""
        unwritten: queue.Queue[Record] = queue.Queue()

        def write_all() -> None:
            with suppress(queue.ShutDown):
                while True:
                    self._write(unwritten.get())

        thread = threading.Thread(target=write_all, name="demo/trace", daemon=True)
        thread.start()
        self._unwritten = unwritten
        try:
            yield
        finally:
            unwritten.shutdown()
            thread.join()
            self._unwritten = None

    def _write(self, event: Record) -> None:
        with self._lock:
            if self._writer is None:
                return
            try:
                self._writer.observe(event)
            except OSError as error:
                self._writer, self.failure = None, error


class Recording:
    """The files for --trace and --diagram."""

    def __init__(self, trace_path: Path | None, diagram_path: Path | None, metadata: Mapping[str, Any]) -> None:
        """Open the files before the scenario begins. Raises OSError, and then leaves all files as they were."""
        for path in (trace_path, diagram_path):
            if path is not None:
                open(path, "ab").close()
        self._trace_path = trace_path
        self._diagram_path = diagram_path
        self._title = str(metadata["scenario"])
        self._file: io.TextIOBase = io.StringIO()
        if trace_path is not None:
            self._file = open(trace_path, "w+", encoding="ascii", newline="\n")
        self.trace = SharedTrace(self._file, metadata)

    def finish(self) -> list[str]:
        """Draw the diagram and close the files, after all servers have stopped. Return lines to print."""
        said = [] if self.trace.failure is None else [f"The trace is incomplete: {self.trace.failure.strerror}"]
        try:
            with self._file:
                if self._diagram_path is not None:
                    self._file.seek(0)
                    run = Run(read_trace(self._file))
                    shows = write_svg(run, self._diagram_path, self._title, trace=self._trace_path)
                    said.append(f"Diagram: {self._diagram_path}, {shows}")
        except (BadTrace, NothingToDraw) as error:
            said.append(f"There is nothing to draw: {error}")
        except OSError as error:
            said.append(f"The trace or the diagram could not be written: {error.strerror}")
        return said
