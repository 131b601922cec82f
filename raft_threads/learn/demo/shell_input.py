"""Where the shell's lines come from: a file as an editor saved it, or a terminal with Ctrl-C that may be closed."""

import io
import json
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Any

from raft_threads.server.system.signals import waking_main_thread
from raft_threads.server.system.streams import is_terminal

# How often to check whether the terminal has been closed, and whether a command has overlooked a signal (seconds).
CHECK_TERMINAL_EVERY = 0.2


def heed_byte_order_mark(stream: Any) -> None:
    """If `stream` begins with a byte order mark, read it in that encoding, and without the mark."""
    if isinstance(stream, io.TextIOWrapper) and isinstance(stream.buffer, io.BufferedReader):
        with suppress(io.UnsupportedOperation):  # pdb has already read its commands from there
            stream.reconfigure(encoding=stream.encoding, errors=stream.errors)
            encoding = json.detect_encoding(stream.buffer.peek(4))
            if encoding != "utf-8":  # that is also the answer for the system's own encoding, which has no mark
                stream.reconfigure(encoding=encoding, errors=stream.errors)


class Cancelled(KeyboardInterrupt):
    """Ctrl-C has dropped a half-typed line, or has ended the wait of a command. The shell continues."""


class Keyboard:
    """Decides what Ctrl-C does on a terminal, and notices when the terminal is closed."""

    def __init__(self, can_interrupt_commands: bool) -> None:
        self.is_closed = False
        self.command_is_running = False
        self._can_interrupt_commands = can_interrupt_commands
        self._end_the_shell: Any = None
        self._dropped = ""
        self._wake_main_thread: Callable[[], None] = lambda: None

    def begin_command(self) -> None:
        """Note that the user has entered a line."""
        self.command_is_running = True
        self._dropped = ""

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """During the block, handle Ctrl-C and watch the terminal."""
        # Predicate: "the block has ended".
        ended = threading.Event()
        watcher = threading.Thread(target=self._watch, args=(ended,), name="demo/terminal", daemon=True)
        is_watched = is_terminal(sys.stdin) and os.isatty(0)  # an editor's console would look closed from the start
        if is_watched:
            watcher.start()
        self._end_the_shell = signal.getsignal(signal.SIGINT)
        if callable(self._end_the_shell) and threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGINT, self._handle_ctrl_c)
        try:
            with waking_main_thread() as self._wake_main_thread:
                yield
        finally:
            if signal.getsignal(signal.SIGINT) == self._handle_ctrl_c:  # during the cleanup, it is ignored instead
                signal.signal(signal.SIGINT, self._end_the_shell)
            ended.set()
            if is_watched:
                watcher.join()

    def _handle_ctrl_c(self, number: int, frame: FrameType | None) -> None:
        if self.command_is_running:
            self.command_is_running = False
            if self._can_interrupt_commands:
                raise Cancelled("stopped waiting; the command may still be executed")
        elif typed := self._typed_text():
            self._dropped = typed
            raise Cancelled
        else:
            self._end_the_shell(number, frame)

    def _typed_text(self) -> str:
        """Return what has been typed at the prompt. Only readline can tell."""
        readline = sys.modules.get("readline")
        if readline is None:
            return ""
        typed: str = readline.get_line_buffer().rpartition("\n")[2]
        # libedit keeps reporting a line that was finished or dropped, until the next key is pressed.
        return "" if typed == self._dropped and "libedit" in str(readline.__doc__) else typed

    def _watch(self, ended: threading.Event) -> None:
        """Keep a command's wait from overlooking Ctrl-C. Once the terminal is closed, make `input` return.

        With libedit, `input` would retry its read forever, in C, where Python runs no signal handler. So standard input
        becomes a pipe that holds the end of a line.
        """
        while not ended.wait(CHECK_TERMINAL_EVERY):
            if self.command_is_running and self._can_interrupt_commands:
                self._wake_main_thread()
            if not os.isatty(0):
                self.is_closed = True
                reader, writer = os.pipe()
                os.write(writer, b"\n")
                os.dup2(reader, 0)
                os.close(reader)
                os.close(writer)
                return
