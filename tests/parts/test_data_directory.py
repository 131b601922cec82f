"""Which directory a server uses, who can read it, and what becomes of files that were there before."""

import errno
import logging
import os
import re
import shutil
from pathlib import Path

import pytest
from own_programs import new_server, serving
from power_failures import disk_with, storage_on
from processes import run
from raw_sockets import PATIENCE, free_addresses
from snapshots import lay_out, opened, refusal, saved_in, snapshot_of
from systems import windows_lacks

from raft_threads.server.storage.interface import StorageError
from raft_threads.server.storage.log_file import NEW_LOG

WRITTEN_WHOLE = ["server", "term_and_vote", "log", "snapshot", "directories"]
NAMES = [*WRITTEN_WHOLE, *(name + ".new" for name in WRITTEN_WHOLE)]
NAMES += ["snapshot.written", "snapshot.received", "log.torn", "failed"]
needs_modes = windows_lacks("the modes of POSIX")


# Who can read it


def readable_by_others(directory):
    return sorted(path.name for path in directory.iterdir() if path.stat().st_mode & 0o077)


@needs_modes
def test_only_the_owner_can_read_the_files_that_a_server_writes(tmp_path):
    umask = os.umask(0)
    try:
        with serving(tmp_path) as (server, client):
            client.execute(b"count")
            server.node.take_snapshot(PATIENCE)
        assert readable_by_others(tmp_path) == []
        with open(tmp_path / "log", "ab") as log:
            log.write(b"1234")
        storage, _ = opened(tmp_path)
        storage.store_chunk(0, b"chunk")
        storage.close()
    finally:
        os.umask(umask)
    assert {"snapshot", "log.torn", "snapshot.received"} <= set(os.listdir(tmp_path))
    assert readable_by_others(tmp_path) == []


@needs_modes
def test_a_start_tightens_a_servers_files_and_no_others(tmp_path):
    lay_out(tmp_path, [], snapshot_of(5, 2), prev=(5, 2))
    for name in ("log.torn", "directories", "notes.txt"):
        (tmp_path / name).touch()
    for path in tmp_path.iterdir():
        path.chmod(0o664)
    saved_in(tmp_path)
    assert readable_by_others(tmp_path) == ["notes.txt"]


@needs_modes
def test_a_server_that_allows_anyone_still_makes_its_files_private_where_it_can(tmp_path):
    new_server(tmp_path).stop()
    (tmp_path / "log").chmod(0o666)
    new_server(tmp_path, allow_anyone=True).stop()
    assert readable_by_others(tmp_path) == []


def not_permitted(path, mode):
    raise OSError(errno.EPERM, "Operation not permitted")


@needs_modes
@pytest.mark.parametrize("chmod", [not_permitted, lambda path, mode: None], ids=["chmod fails", "it does nothing"])
def test_a_server_whose_file_stays_readable_names_it_and_starts_only_if_it_allows_anyone(tmp_path, monkeypatch, chmod):
    with serving(tmp_path) as (_, client):
        client.execute(b"count")
    (tmp_path / "log").chmod(0o777)
    monkeypatch.setattr(os, "chmod", chmod)
    with pytest.raises(StorageError, match="from reading `log` .* as the file's owner on a disk .* --allow-anyone"):
        new_server(tmp_path)
    with serving(tmp_path, allow_anyone=True) as (_, client):
        assert client.execute(b"count") == b"2"


# Someone else's files


@pytest.mark.parametrize("name", NAMES)
def test_a_first_start_names_someone_elses_file_and_leaves_it_as_it_is(tmp_path, name):
    mine = tmp_path / name
    mine.write_bytes(b"my diary\n")
    mode = mine.stat().st_mode
    for _ in range(2):
        with pytest.raises(StorageError, match=re.escape(f"{mine} ")):
            new_server(tmp_path)
    assert (mine.read_bytes(), mine.stat().st_mode) == (b"my diary\n", mode)


@windows_lacks("links for ordinary users")
@pytest.mark.parametrize("name", ["log", "log.new"])
def test_a_first_start_does_not_replace_a_link_that_leads_nowhere(tmp_path, name):
    (tmp_path / name).symlink_to(tmp_path / "not mounted")
    with pytest.raises(StorageError, match=f"{name} is not a regular file"):
        opened(tmp_path)
    assert (tmp_path / name).is_symlink()


def test_a_first_start_does_not_replace_an_empty_log(tmp_path):
    """A shell has just made it, after `2> log`."""
    (tmp_path / "log").touch()
    assert "log exists but" in refusal(tmp_path)


@pytest.mark.parametrize("left", [b"", NEW_LOG[:5], NEW_LOG, bytes(len(NEW_LOG))])
def test_a_first_start_removes_what_an_interrupted_one_has_left(tmp_path, left):
    (tmp_path / "log.new").write_bytes(left)
    (tmp_path / "notes.txt").write_bytes(b"my diary\n")
    saved_in(tmp_path)
    assert set(os.listdir(tmp_path)) == {"lock", "log", "server", "term_and_vote", "notes.txt"}


# Which directory


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Return the home directory. The current directory is beside it."""
    for name in ("home", "here"):
        (tmp_path / name).mkdir()
    for variable in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(variable, str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path / "here")
    return tmp_path / "home"


@pytest.mark.parametrize("path", ["~/raft", Path("~/raft"), b"~/raft"], ids=repr)
def test_a_tilde_means_the_home_directory(home, path):
    with serving(path) as (server, client):
        client.execute(b"count")
        assert server.node.monitor.storage.directory == home / "raft"
    assert os.listdir() == []
    with serving(home / "raft") as (server, client):
        assert client.query(b"total") == b"1"


def test_data_under_a_folder_named_tilde_keeps_serve_from_starting_until_it_is_moved(home):
    old = Path("~/raft").absolute()
    with serving(old) as (server, client):
        client.execute(b"count")
    done = run("serve", "--id", "n1", "--cluster", f"n1={free_addresses('n1')['n1']}", "--data-dir=~/raft")
    (line,) = done.stderr.splitlines()
    assert done.returncode == 1 and f"{old} has a server's data; move all files from there into {home / 'raft'}" in line
    assert not (home / "raft").exists()
    shutil.move(old, home / "raft")
    with serving("~/raft") as (server, client):
        assert client.query(b"total") == b"1"


def test_if_both_meanings_of_a_tilde_have_data_the_user_must_choose(home):
    for directory in (home / "raft", Path("~/raft").absolute()):
        saved_in(directory)
    with pytest.raises(StorageError, match="pass the full path of the one that this server has used last"):
        new_server("~/raft")


def test_only_the_first_start_on_a_real_disk_logs_that_it_makes_a_directory(home, caplog):
    caplog.set_level(logging.INFO)
    for _ in range(2):
        saved_in(Path("n1"))
    storage_on(disk_with({})).load()
    assert caplog.messages == [f"n1 starts for the first time, and makes a new data directory: {Path.cwd() / 'n1'}"]
