"""A data directory on Linux and macOS: which locks, syncs and permissions it has (Fig. 2, "Persistent state")."""

import errno
import os
import stat
from pathlib import Path

import pytest
from snapshots import opened, refusal

from raft_threads.server.storage.interface import StorageError
from raft_threads.server.system import platforms

fcntl = pytest.importorskip("fcntl", reason="Windows has other locks and syncs")


def test_only_the_servers_user_may_read_its_directory(tmp_path: Path) -> None:
    opened(tmp_path / "n1")[0].close()
    assert (tmp_path / "n1").stat().st_mode & 0o777 == 0o700


def test_a_directory_stays_locked_whatever_is_deleted_in_it(tmp_path: Path) -> None:
    """And a refusal leaves nothing open."""
    storage, _ = opened(tmp_path)
    for path in tmp_path.iterdir():
        path.unlink()
    descriptors = len(os.listdir("/dev/fd"))
    for _ in range(5):
        assert "in use by another server" in refusal(tmp_path)
    assert len(os.listdir("/dev/fd")) == descriptors
    storage.close()
    opened(tmp_path)[0].close()


def test_a_server_on_another_machine_finds_the_directory_locked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """NFS tells other machines of a lock on a file, not of one on a directory."""

    def lock_only_files(descriptor: int, operation: int) -> None:
        if not stat.S_ISDIR(os.fstat(descriptor).st_mode):
            flock(descriptor, operation)

    flock = fcntl.flock
    monkeypatch.setattr(fcntl, "flock", lock_only_files)
    storage, _ = opened(tmp_path)
    assert "in use by another server" in refusal(tmp_path)
    storage.close()
    opened(tmp_path)[0].close()


@pytest.mark.parametrize("name", ["", "lock"])
def test_a_server_of_an_older_version_and_this_one_keep_each_other_out(tmp_path: Path, name: str) -> None:
    """Format 2 came with a lock on the file, format 3 with one on the directory."""
    storage, _ = opened(tmp_path)
    older = os.open(tmp_path / name, os.O_RDONLY)
    with pytest.raises(BlockingIOError):
        fcntl.flock(older, fcntl.LOCK_EX | fcntl.LOCK_NB)
    storage.close()
    fcntl.flock(older, fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert "in use by another server" in refusal(tmp_path)
    os.close(older)


def test_a_disk_without_locks_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(descriptor: int, operation: int) -> None:
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "flock", refuse)
    assert "No locks available; use a --data-dir on a disk that supports locks" in refusal(tmp_path)


@pytest.mark.parametrize("code", [errno.ENOTSUP, errno.ENOTTY, errno.EINVAL, errno.EIO])
def test_a_volume_of_macos_that_refuses_a_full_sync_is_synced_as_it_can(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, code: int
) -> None:
    """Volumes of the network, and of other systems, answer in three ways. EIO is a broken disk: no second try."""

    def refuse(descriptor: int, command: int) -> None:
        assert command == platforms.F_FULLFSYNC == getattr(fcntl, "F_FULLFSYNC", 51)
        raise OSError(code, os.strerror(code))

    synced: list[int] = []
    monkeypatch.setattr(fcntl, "fcntl", refuse)
    monkeypatch.setattr(os, "fsync", synced.append)
    if code == errno.EIO:
        with pytest.raises(StorageError, match="Input/output error"):
            opened(tmp_path, platforms.full_sync)
    else:
        opened(tmp_path, platforms.full_sync)[0].close()
    assert bool(synced) == (code != errno.EIO)


@pytest.mark.parametrize("directory", ["", "new"])
def test_a_file_system_that_cannot_sync_a_directory_is_named_as_the_cause(tmp_path: Path, directory: str) -> None:
    """A shared folder of VirtualBox syncs files only."""

    def sync_only_files(descriptor: int) -> None:
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise OSError(errno.EINVAL, "Invalid argument")

    with pytest.raises(StorageError, match="cannot sync a directory.*use a --data-dir on a local disk"):
        opened(tmp_path / directory, sync_only_files)
