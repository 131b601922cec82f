"""The thread that stops a server whose files were deleted or replaced (Fig. 2, "Persistent state").

The open log file would still accept writes and fsyncs, but nothing would be left of them after a restart.
"""

from raft_threads.server.disk_thread import Disk
from raft_threads.server.monitor import Monitor, Worker
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.server.storage.interface import StorageError

_CHECK_EVERY = 0.4  # seconds


class DirectoryThread(Worker):
    """Looks at the directory now and then."""

    def __init__(self, monitor: Monitor, disk: Disk, storage: FileStorage) -> None:
        super().__init__(monitor, "directory")
        self._disk = disk
        self._storage = storage
        self._looked_at = monitor.now()
        self._files_were_there = True

    def due_at(self) -> float:
        """Return when to look at the directory again."""
        return self._looked_at + _CHECK_EVERY

    def work(self) -> None:
        """Stop the server if files are gone twice in a row. On some file systems, a file is gone during a rename."""
        with self._disk:  # so that the server itself renames nothing in the meantime
            try:
                with self._monitor.unlocked:
                    self._storage.check_that_files_exist()
                self._files_were_there = True
            except StorageError:
                if not self._files_were_there:
                    raise
                self._files_were_there = False
        self._looked_at = self._monitor.now()
