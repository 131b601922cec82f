"""What a scenario's client does in the background (§8), and how that has ended."""

from bdb import BdbQuit
from collections.abc import Callable

from raft_threads.server.network.client_messages import NoResult
from raft_threads.server.system.runtime import Runtime, has_left_the_debugger


class Begun[T]:
    """What a client does in the background."""

    def __init__(self, run: Callable[[], T], runtime: Runtime, unseen: dict[object, Exception]) -> None:
        """Begin to `run` in a thread of its own. An unexpected exception is in `unseen` until someone asks for it."""
        self._run = run
        self._unseen = unseen
        self._results: list[T] = []
        self._error: Exception | None = None
        self._thread = runtime.threading.Thread(target=self._main, name="client")
        self._thread.daemon = True  # Ctrl-C does not wait for it
        self._thread.start()

    def _main(self) -> None:
        try:
            self._results.append(self._run())
        except Exception as error:
            self._error = error
            if not isinstance(error, (NoResult, BdbQuit)):  # under faults, requests are meant to fail
                self._unseen[self] = error

    def exception(self) -> Exception | None:
        """Wait for the end; return the exception that ended it, if any."""
        self._thread.join()
        self._unseen.pop(self, None)
        if self._error is not None and has_left_the_debugger(self._error):  # `q` is no outcome of the call
            raise self._error
        return self._error

    def result(self) -> T:
        """Wait for the end; return the result, or raise the exception."""
        error = self.exception()
        if error is not None:
            raise error
        return self._results[0]
