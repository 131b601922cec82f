"""Sessions with pdb in the recommended tests, and the stops that they make."""

import re
import shutil
import sys

from processes import ROOT
from terminals import Terminal

TRACE = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--trace"]
SIMULATED = "tests/cluster/test_section_5_2_elections_on_servers.py::"
ELECTION = f"{SIMULATED}test_the_first_server_to_time_out_asks_the_others_and_they_answer"
BY_HAND = "tests/cluster/test_turn_by_turn.py"
RULES = "election|replication|sessions|state_machine"
RAFT = f"{RULES}|node|handlers|(election|peer|heartbeat|disk|apply)_thread|redirect|monitor|waiting_clients"


class Walk:
    """The stops of a session: for each, the thread, the file and the function."""

    def __init__(self, terminal):
        self.terminal, self.stops, self._thread = terminal, [], "main"
        self.first_prompt = self._note(terminal.prompt())

    def type(self, command):
        self._note(self.terminal.ask(command))
        return self.stops[-1]

    def keys(self, keys):
        """Type keys like "s s u n"; return the last stop."""
        return [self.type(key) for key in keys.split()][-1]

    @property
    def line(self):
        """The code at the present stop."""
        return re.findall(r"^-> (.*)", self.answer, re.MULTILINE)[-1]

    def until(self, command, function):
        while self.type(command)[2] != function:
            assert len(self.stops) < 500, self.stops

    def to_the_end_of_the_test(self):
        """Type `s` until the test is over. Return each stop as thread, file, function and line."""
        return list(self.each_stop_of_the_test())

    def each_stop_of_the_test(self):
        while "--Return--" not in self.answer or not self.stops[-1][2].startswith("test_"):
            yield (*self.type("s"), self.line)

    def _note(self, answer):
        self.answer = answer
        self._thread = [self._thread, *re.findall(r"^(\S+) at [\d.]+ s\b", answer, re.MULTILINE)][-1]
        self.stops += [
            (self._thread, *place) for place in re.findall(r"^> .*?(\w+)\.py\(\d+\)(\S+?)\(", answer, re.MULTILINE)
        ]
        return answer

    def passes(self, *steps):
        """Return whether there were stops like "n1/peer-n2 vote_request", in this order."""
        later = (f"{thread} {function}" for thread, _, function in self.stops)
        return all(any(re.fullmatch(step, stop) for stop in later) for step in steps)

    def is_only_in(self, files):
        return all(re.fullmatch(files, file) for _, file, _ in self.stops)


def all_stops_of(test):
    """Return each stop of `s` in a test, as thread, function and line."""
    with Terminal([*TRACE, test]) as terminal:
        return [(thread, function, line) for thread, _, function, line in Walk(terminal).to_the_end_of_the_test()]


def copy_project(folder):
    """Copy all that the demo and tests/cluster need, but no bytecode: other tests may just be writing it."""
    for part in ("raft_threads", "tests/cluster", "tests/helpers"):
        shutil.copytree(ROOT / part, folder / part, ignore=shutil.ignore_patterns("__pycache__"))
    for file in ("setup.cfg", ".pdbrc", "run_demo.py", "tests/conftest.py"):
        shutil.copy(ROOT / file, folder / file)


def copy_with(statement, function, folder):
    """Copy the project into `folder`, and put `statement` on the first line of a rule or test."""
    copy_project(folder)
    rules = [folder / "raft_threads" / name for name in ("election.py", "replication.py")]
    for file in [*rules, *folder.glob("tests/cluster/test_*.py")]:
        source = file.read_text(encoding="utf-8")
        edited = re.sub(rf'(def {function}\(.*?""".*?"""\n)', rf"\1    {statement}\n", source, flags=re.DOTALL)
        if edited != source:
            file.write_text(edited, encoding="utf-8")
