"""Keeps two servers from using the same data directory (Fig. 2, "Persistent state": it belongs to one server)."""

import os
from pathlib import Path

from raft_threads.server.storage.interface import StorageError
from raft_threads.server.system.platforms import OPENS_DIRECTORIES, lock, unlock

NAME = "lock"


class DirectoryLock:
    """Locks the directory, and the file `lock` in it, until it is closed or this process ends.

    Each lock keeps out servers that the other one does not. Through NFS, other machines learn only of a lock on a file.
    But a file can be deleted.
    """

    def __init__(self, directory: Path) -> None:
        """Lock `directory`. Raises StorageError if another server has locked it, and OSError."""
        self._descriptors: list[int] = []
        try:
            if OPENS_DIRECTORIES:
                self._lock(directory, os.O_RDONLY)
            self._lock(directory / NAME, os.O_RDWR | os.O_CREAT)  # NFS locks only files that are open for writing
        except BlockingIOError as error:
            self.close()
            raise StorageError(f"data directory {directory} is in use by another server; stop it first") from error
        except BaseException:
            self.close()
            raise

    def _lock(self, path: str | Path, flags: int) -> None:
        self._descriptors.append(os.open(path, flags, 0o600))
        try:
            lock(self._descriptors[-1])
        except BlockingIOError:
            raise
        except OSError as error:
            raise StorageError(
                f"cannot lock {path}: {error.strerror}; use a --data-dir on a disk that supports locks"
            ) from error

    @property
    def descriptors(self) -> list[int]:
        """Those that hold the locks."""
        return list(self._descriptors)

    def is_on(self, directory: os.stat_result) -> bool:
        """Return whether this is the directory that we have locked. Windows lets no program delete that one."""
        return not OPENS_DIRECTORIES or os.path.samestat(directory, os.fstat(self._descriptors[0]))

    def close(self) -> None:
        """Release the directory, even if a forked child still has copies of our descriptors."""
        while self._descriptors:
            unlock(self._descriptors[-1])
            os.close(self._descriptors.pop())
