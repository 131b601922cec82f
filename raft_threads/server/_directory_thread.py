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
        self._check_at = monitor.now() + _CHECK_EVERY

    def due_at(self) -> float:
        """Return when to look again."""
        return self._check_at

    def work(self) -> None:
        """Raise StorageError, which stops the server, if its files are gone."""
        with self._monitor.unlocked:
            self._storage._check_that_files_exist()
        self._check_at = self._monitor.now() + _CHECK_EVERY
