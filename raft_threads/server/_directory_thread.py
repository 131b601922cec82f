"""The thread that stops a server whose data directory was deleted (Fig. 2, "Persistent state").

The open log file would still accept writes and fsyncs, but nothing would be left of them after a restart.
"""

from __future__ import annotations

from raft_threads.server.monitor import Monitor, Worker
from raft_threads.server.storage.file_storage import FileStorage

_CHECK_EVERY = 0.5  # seconds


class DirectoryThread(Worker):
    """Looks at the directory now and then, so that a write need not."""

    def __init__(self, monitor: Monitor, storage: FileStorage) -> None:
        super().__init__(monitor, "directory")
        self._storage = storage

    def main(self) -> None:
        """Raise StorageError, which stops the server, once its files are gone.

        No step of Raft gives this thread work. So it leaves `sleeps_until` at 0, and `react` need not ask it.
        """
        with self._monitor.lock:
            while not self.wake.wait_for(lambda: self.ended, _CHECK_EVERY):
                with self._monitor.unlocked:
                    self._storage._check_that_files_exist()
