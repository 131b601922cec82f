"""`check-raft` on a variant of docs/my_raft.py, in this process and in virtual time, so that a seed replays a run.

Only the processes and the clock are replaced. The network, the faults, the checkers and the report are the real ones.
"""

import argparse
import io
import json
import random
import traceback
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from types import SimpleNamespace

from commands_in_process import Said
from planted_rafts import Variant, program_of

from raft_threads.learn.your_raft.check_raft import command
from raft_threads.learn.your_raft.check_raft.cluster import Cluster
from raft_threads.learn.your_raft.check_raft.run_log import Record

TICK = 0.01  # how often my_raft.py looks at its timer
BUFFER = 8192  # how much of its standard output a typical program keeps back from a pipe, unless it is flushed


class VirtualFile:
    """As much of a `Path` as my_raft.py needs."""

    def __init__(self, files: dict[str, str], name: str) -> None:
        self.files, self.name = files, name

    def exists(self) -> bool:
        return self.name in self.files

    def read_text(self) -> str:
        return self.files[self.name]

    def write_text(self, text: str) -> None:
        self.files[self.name] = text

    def with_suffix(self, suffix: str) -> VirtualFile:
        return VirtualFile(self.files, self.name + suffix)

    def replace(self, other: VirtualFile) -> None:
        self.files[other.name] = self.files.pop(self.name)


class VirtualProcess:
    """The class `Server` of the program. As in the program, an exception ends the timer's thread, or the process."""

    def __init__(self, name: str, cluster: VirtualCluster) -> None:
        self.name, self.is_ready, self._cluster = name, False, cluster
        self._inbox: list[bytes] = []
        self.input = SimpleNamespace(put=self._inbox.append)
        self._errors: list[str] = []
        self._unflushed: list[str] = []
        self._server, self._has_timer, self._has_ended = None, True, False
        self._globals: dict = {"print": self._print}
        exec(cluster.code, self._globals)
        self._globals["time"] = SimpleNamespace(monotonic=cluster.record.now)
        self._globals["Path"] = lambda folder, name: VirtualFile(cluster.files, name)

    def _print(self, line: str, file: object = None, flush: bool = False) -> None:
        if file is not None:
            self._errors.append(line)
            return
        self._unflushed.append(line)
        if flush or sum(map(len, self._unflushed)) > BUFFER:
            self._cluster.lines += [(self, each) for each in self._unflushed]
            self._unflushed = []

    def run(self) -> None:
        while self._inbox and not self._has_ended:
            self._has_ended = not self._survives(self._receive, json.loads(self._inbox.pop(0)))
        if self._server and self._has_timer and self._cluster.record.now() >= self._server.deadline:
            self._has_timer = self._survives(self._server.time_out)

    def _receive(self, message: dict) -> None:
        sender, body = message["src"], message["body"]
        if self._server is None:
            self._server = self._globals["Server"](body["node_id"], body["node_ids"])
            self._server.send(sender, "init_ok", in_reply_to=body["msg_id"])
        else:
            self._server.receive(sender, body)

    def _survives(self, step, *arguments) -> bool:
        try:
            step(*arguments)
            self._server.end_step()
        except Exception:
            self._errors += traceback.format_exc().splitlines()
            return False
        return True

    def new_errors(self) -> list[str]:
        errors, self._errors = self._errors, []
        return errors

    kill = new_errors

    def problem(self) -> str:
        return "has exited on its own, with exit code 1" if self._has_ended else ""

    def last_words(self) -> str:
        return ""


class VirtualCluster(Cluster):
    def __init__(self, program: str, folder: Path, names: list[str], log) -> None:
        self.code = compile(program[: program.index("def watch_timer")], "my_raft.py", "exec")
        self.time, self.files, self.lines = 0.0, {}, []
        super().__init__([], folder, Record(names, log, lambda: self.time))

    def new_process(self, name: str) -> VirtualProcess:
        (self.disks / name).mkdir(exist_ok=True)
        (self.disks / name / "saved").touch()
        return VirtualProcess(name, self)

    def await_output(self, seconds: float) -> list:
        for process in self.running.values():
            process.run()
        lines, self.lines = self.lines, []
        self.time += 1e-6 if lines else min(seconds, TICK) + 1e-6
        return [(process, line, float("inf")) for process, line in lines]  # no line has waited for us


def check_virtually(variant: Variant, folder: Path, *options: str, seed: int = 1) -> Said:
    """Return what `check-raft` says about the variant, in the run that this seed gives."""
    print(f"seed {seed}")
    arguments: argparse.Namespace = command.parse([*variant.options.split(), *options, "-o", str(folder), "my_raft"])
    names = command.server_names(arguments)
    state, out, err = random.getstate(), io.StringIO(), io.StringIO()
    random.seed(seed)
    try:
        with (folder / "run.log").open("w", encoding="utf-8") as log, redirect_stdout(out), redirect_stderr(err):
            code = command.check(VirtualCluster(program_of(variant), folder, names, log), arguments)
    finally:
        random.setstate(state)
    return Said(code, out.getvalue(), err.getvalue())
