"""Following the manual's advice loses nothing: on real servers, and in the situation that it is for."""

import ast
import os
import re
import shlex
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing, suppress

import pytest
from own_programs import Counter, new_server, serving
from pages import ROOT, Page
from raw_sockets import PATIENCE, free_addresses
from systems import needs_a_posix_shell

from raft_threads.server.storage.interface import StorageError

# After the recipe, n1 goes down, so a majority needs n5.
USE_THE_NEW_SERVER = """
python3 -m raft_threads transfer --cluster $C n5
kill -9 $N1
python3 -m raft_threads append --cluster $C greeting " again"
python3 -m raft_threads members --cluster $C
python3 -m raft_threads get --cluster $C greeting
"""


def output_of(script, directory):
    """Run `script` in bash until a command fails. Then kill the servers that it has left."""
    out = directory / "out"
    with out.open("wb") as file:
        with subprocess.Popen(["bash", "-ec", script], cwd=ROOT, stdout=file, start_new_session=True) as shell:
            try:
                assert shell.wait() == 0
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(shell.pid, signal.SIGKILL)
    return out.read_text(encoding="utf-8")


@needs_a_posix_shell
def test_a_server_with_a_new_id_replaces_another_at_its_address(tmp_path):
    start, write, *_, replace = (box for _, box in Page(ROOT / "docs" / "server.md").boxes)
    n1, n2, n3 = addresses = list(free_addresses("n1", "n2", "n3").values())
    script = start + write + replace + USE_THE_NEW_SERVER
    script = re.sub(r"127\.0\.0\.1:330(\d)", lambda found: str(addresses[int(found[1])]), script)
    script = re.sub(r"(raft_threads (?!serve).*)", rf"\1 --timeout {PATIENCE}", script)
    script = script.replace(" serve ", " serve --election-timeout 2000-4000 ")  # for a busy machine
    script = script.replace("python3", shlex.quote(sys.executable)).replace(" /tmp/raft/", ' "$DATA"/')

    output = output_of(f"DATA={shlex.quote(str(tmp_path))}\n{script}", tmp_path)

    assert output.splitlines()[-4:] == [f"n1={n1}", f"n2={n2}", f"n5={n3}", "hello again"]


def test_the_messages_that_one_can_look_up_are_those_of_the_code():
    """Where a heading names a server, such as n1, the code has `%s`."""
    headings = re.findall(r"^## (.*)$", Page(ROOT / "docs" / "troubleshooting.md").prose, re.MULTILINE)
    messages = [re.sub(r"\bn\d\b", "%s", quoted) for quoted in re.findall(r'"(.*?)"', " ".join(headings))]
    texts = [text for path in (ROOT / "raft_threads").rglob("[!.]*.py") for text in texts_in(path)]
    assert messages and [message for message in messages if not any(message in text for text in texts)] == []


def texts_in(path):
    """Return the strings of a module, without its docstrings."""
    nodes = list(ast.walk(ast.parse(path.read_text(encoding="utf-8"))))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    return [str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]


class CounterInSqlite(Counter):
    """Counts rows. It connects as your-own.md says; a `path` there would be the server's own file."""

    def __init__(self, path):
        [connect] = [span for span in Page(ROOT / "docs" / "your-own.md").spans() if "sqlite3.connect" in span]
        self.database = eval(connect, {"sqlite3": sqlite3, "path": path})
        self.database.executescript("DROP TABLE IF EXISTS commands; CREATE TABLE commands (command)")

    def apply(self, command):
        with self.database:
            self.database.execute("INSERT INTO commands VALUES (?)", (command,))
        return self.query(b"")

    def query(self, query):
        return b"%d" % self.database.execute("SELECT count(*) FROM commands").fetchone()

    def close(self):
        self.database.close()


@pytest.mark.usefixtures("patient_clients")
def test_starting_a_server_with_sqlite_twice_loses_nothing(tmp_path):
    directory, path = tmp_path / "n1", tmp_path / "n1.db"
    with closing(CounterInSqlite(path)) as first, serving(directory, first) as (_, client):
        client.execute(b"count")

        with closing(CounterInSqlite(path)) as second, pytest.raises(StorageError):
            new_server(directory, second)

        assert client.execute(b"count") == b"2"
    with closing(CounterInSqlite(path)) as restarted, serving(directory, restarted) as (_, client):
        assert client.query(b"total") == b"2"
