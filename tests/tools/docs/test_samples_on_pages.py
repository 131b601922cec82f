"""What the README and docs/ show is what one gets: lists, pictures, answers, a scenario, the paper's figures."""

import inspect
import json
import re
import subprocess
import sys
import textwrap
import threading
from io import BufferedReader, BytesIO
from pathlib import Path
from types import FrameType

import pytest
from pages import PAGES, README, ROOT, Page
from processes import run_code
from raw_sockets import PATIENCE, free_addresses
from systems import IS_WINDOWS

import raft_threads
from raft_threads import election, membership, replication, sessions, state_machine
from raft_threads.entry_format import MAX_COMMAND_BYTES, check_and_strip
from raft_threads.learn.bench.command import PARTS
from raft_threads.learn.bench.figure_16.lines import LINES, Line
from raft_threads.learn.demo.scenarios import SCENARIOS
from raft_threads.learn.diagrams.log_drawing import LEGEND, Row, draw_rows
from raft_threads.learn.rules.find_pytest import INSTALL
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.log import NO_OP, LogEntry
from raft_threads.server.network import rpc_server, wire
from raft_threads.server.options import Options
from raft_threads.server.storage import file_storage
from raft_threads.server.storage.log_format import entries_after, read_log
from raft_threads.server.storage.snapshot_format import check_snapshot
from raft_threads.timing import Timing

PACKAGE = ROOT / "raft_threads"


def page(name: str) -> Page:
    """Return a page of docs/."""
    return Page(ROOT / "docs" / name)


def box_with(text: str, of: Page) -> str:
    """Return the one box of a page that has `text` in it."""
    (box,) = (str(box) for _, box in of.boxes if text in box)
    return box


def test_the_debugger_offers_every_scenario() -> None:
    """`.vscode/launch.json`, in the order of `run_demo.py --list`."""
    launch = json.loads((ROOT / ".vscode" / "launch.json").read_text(encoding="utf-8"))
    programs = [entry["program"] for entry in launch["configurations"] if "program" in entry]
    assert set(programs) == {"${workspaceFolder}/run_demo.py", "${file}"}
    (scenario,) = (each for each in launch["inputs"] if each["id"] == "scenario")
    assert scenario["options"] == ["figure-4", "figure-8", *SCENARIOS]


# Pictures of logs


def test_the_picture_of_logs_is_what_is_drawn_of_these_servers() -> None:
    """docs/demo.md: a deposed leader that does not know it, and a follower, beside the leader of term 2."""
    no_op, later = LogEntry(1, 1, NO_OP), LogEntry(4, 2, NO_OP)
    x, y, lost, new = (
        LogEntry(index, term, command=state_machine.put_command(key, value))
        for index, term, key, value in ((2, 1, "x", "1"), (3, 1, "y", "2"), (4, 1, "lost", "1"), (5, 2, "x", "3"))
    )
    picture = draw_rows(
        [
            Row("n1 leader, term 2", [no_op, x, y, later, new], 5),
            Row("n2 leader, term 1", [no_op, x, y, lost], 3),
            Row("n3 follower, term 2", [no_op, x, y, later, new], 5),
        ]
    )
    *shown, legend = box_with("n2 leader, term 1", page("demo.md")).splitlines()
    assert [line.strip() for line in shown] == picture
    assert legend.strip() == LEGEND


# docs/wire-format.md


def test_each_command_of_the_store_gets_one_of_the_answers_on_the_page() -> None:
    """Each answer is one to this command, whatever the store held before: one of a few values, or nothing."""
    rows = re.findall(r'^\| `(\{"op":.*?\})` \| (.*) \|$', page("wire-format.md").text, re.MULTILINE)
    assert len(rows) == 6
    for command, answers in rows:
        given = set()
        for before in ({}, {"x": "1"}, {"x": "3"}):
            store = state_machine.KeyValueStore()
            store.items.update(before)
            given.add(store.apply(command.encode()).decode())
        assert given.issuperset(re.findall(r"`(\{.*?\})`", answers)), command


def test_what_is_typed_and_answered_by_hand_are_messages() -> None:
    sample = box_with("nc -N", page("wire-format.md"))
    typed, answered = sample.split(" 3300\n")
    sent = stream_of("\n".join(re.findall(r"'(\{.*?\})'", typed)))
    assert [type(wire.read_message(sent)).__name__ for _ in range(3)] == ["Hello", "StatusRequest", "Command"]
    received = stream_of(answered.strip())
    answers = [type(wire.read_message(received)).__name__ for _ in range(3)]
    assert answers == ["Welcome", "ServerStatus", "CommandResult"]
    assert sent.read() == received.read() == b""


def stream_of(lines: str) -> BufferedReader:
    """Return lines as they come from a socket."""
    return BufferedReader(BytesIO(lines.encode() + b"\n"))


# Limits

KIB, MIB = 1024, 1024 * 1024
LIMITS = [
    ("wire-format.md", "64 KiB for the JSON line", wire.MAX_HEADER_BYTES == 64 * KIB),
    ("wire-format.md", "2 MiB for a command (6 MiB once escaped)", MAX_COMMAND_BYTES == 2 * MIB),
    ("wire-format.md", "10,000 lines or about 12 MiB per message", wire.MAX_LINES == 10_000),
    ("wire-format.md", "10,000 lines or about 12 MiB per message", round(wire.MAX_FRAME_BYTES / MIB) == 12),
    ("wire-format.md", "at most 4,096 entries and 1 MiB of them", Options().max_entries_per_message == 4096),
    ("wire-format.md", "a server sends 256 KiB at a time", Options().max_chunk_bytes == 256 * KIB),
    ("wire-format.md", "The first message, within 10 seconds", rpc_server.HELLO_TIMEOUT == 10),
    ("wire-format.md", "10,000 sessions at most", sessions.MAX_SESSIONS == 10_000),
    ("wire-format.md", "Up to 1000 commands", sessions.MAX_REPLIES_PER_SESSION == 1000),
    ("library.md", "2 MiB per command or query", MAX_COMMAND_BYTES == 2 * MIB),
    ("library.md", "10 s for a new connection to send its first message", rpc_server.HELLO_TIMEOUT == 10),
    ("choices.md", "up to 4096 entries or 1 MiB", replication.MAX_BYTES_PER_MESSAGE == MIB),
    ("choices.md", "its log has 50,000 entries", Options().entry_limit == 50_000),
    ("choices.md", "shorter than an election timeout, ten at most", membership.MAX_ROUNDS == 10),
    ("companion/7-log-compaction.md", "is 64 MiB by default", Options().snapshot_threshold == 64 * MIB),
    ("companion/5.6-timing.md", "by default the shortest election timeout", Timing(1, 2).reply_timeout == 1),
]


@pytest.mark.parametrize("name, says, is_so", LIMITS)
def test_limits_on_the_pages_are_those_of_the_code(name: str, says: str, is_so: bool) -> None:
    assert says in " ".join(page(name).prose.split()) and is_so


# Programs

LONG = 2 * PATIENCE


@pytest.mark.parametrize("name", ["simulation.md", "your-own.md"])
def test_the_program_prints_what_the_page_says(name: str, capsys, caplog) -> None:
    program = page(name).answers()[0]  # a later one has a comment that has it refreshed
    exec(for_a_busy_machine(program.code), {})
    assert (*capsys.readouterr(), caplog.text) == (program.output, "", "")


def test_a_program_learns_that_its_server_leads_and_adds_another(capsys, caplog) -> None:
    counter, _, program = page("your-own.md").answers()
    imports_and_class = counter.code.partition("cluster = ")[0]
    exec(for_a_busy_machine(imports_and_class + program.code), {})
    assert (*capsys.readouterr(), caplog.text) == (program.output, "", "")


def test_a_program_logs_what_its_server_does_only_if_it_asks_for_that() -> None:
    counter, program, _ = page("your-own.md").answers()
    code = counter.code.partition("cluster = ")[0] + program.code
    first_line = program.output.splitlines(keepends=True)[0]
    for each, output in ((code, program.output), (code.replace(", observers=[LogLines()]", ""), first_line)):
        logged = run_code(for_a_busy_machine(each), timeout=LONG).stderr
        assert re.sub("(?<=directory: ).*", "/tmp/tmpk3x9q2ab", logged) == output


def for_a_busy_machine(code: str) -> str:
    """Return a page's program with free ports, and with timeouts that a slow disk or core does not exceed."""
    ports = (str(address.port) for address in free_addresses("n1", "n2", "n3").values())
    code = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda _: next(ports), code)
    code = code.replace("Client(cluster)", f"Client(cluster, timeout={LONG})")
    code = code.replace(", Counter()", ", Counter(), timing=Timing(2, 4)")
    return f"from raft_threads import Timing\n{code}"


def test_a_program_of_your_own_needs_only_the_public_api() -> None:
    """`raft_threads/__init__.py` names it, and so does docs/library.md."""
    program = page("your-own.md").answers()[0]
    (imported,) = re.findall(r"^from raft_threads(\S*) import (.*)$", program.code, re.MULTILINE)
    assert imported[0] == "" and set(imported[1].split(", ")) <= set(raft_threads.PUBLIC)
    assert all(f"`{name}`" in page("library.md").prose for name in raft_threads.PUBLIC)


# Measurements


@pytest.mark.parametrize("line", LINES, ids=lambda line: str(line.name))
def test_the_papers_figures_are_those_that_the_command_prints(line: Line) -> None:
    """The median, the 99th percentile, and the worst of each line."""
    (row,) = re.findall(rf"^\| {line.name} \| .* \|$", page("figure-16.md").text, re.MULTILINE)
    cells = [re.sub(r"[*,]| \(.*\)", "", cell.strip()) for cell in row.split("|")[1:-1]]
    assert [float(cell) for cell in cells[2:7:2]] == [line.paper.median, line.paper.p99, line.paper.worst]


def test_the_benchmarks_parts_are_those_of_the_page() -> None:
    """docs/performance.md."""
    parts = re.findall(r"^\| `([a-z-]+)` \|", page("performance.md").text, re.MULTILINE)
    assert sorted(parts) == sorted([*PARTS, "floor"] if IS_WINDOWS else PARTS)


# Formats, threads, continuous integration


def test_the_readmes_test_command_is_what_ci_runs_word_for_word() -> None:
    """`.ci/run` calls it. The README's first boxes are the demo, the short test command, and the full one."""
    demo, short, full, *_ = re.findall(r"```\n(.*?)\n```", (ROOT / "README.md").read_text(encoding="utf-8"), re.DOTALL)
    assert demo == "python3 run_demo.py"
    assert short == f"{full} tests/paper tests/cluster"
    assert full in (ROOT / ".ci" / "run").read_text(encoding="utf-8").splitlines()


def test_the_readme_shows_grants_vote_as_it_is_in_the_code() -> None:
    assert ("python", inspect.getsource(election.grants_vote)) in README.boxes


def test_the_lines_for_windows_do_what_the_test_command_does() -> None:
    """One command a line: PowerShell may not know `&&`. `exercise` says the same if pytest is missing."""
    (lines,) = re.findall(r"```\n(py -m venv .*?)\n```", page("releases-and-systems.md").text, re.DOTALL)
    lines = re.sub("^py ", "python3 ", lines.replace("\\Scripts\\", "/bin/"))
    assert lines.splitlines() == [*INSTALL, ".venv/bin/python -m pytest"]


def test_every_condition_in_the_threads_page_exists() -> None:
    text = page("threads.md").text
    code = "".join(
        (ROOT / "raft_threads" / "server" / name).read_text(encoding="utf-8")
        for name in ("monitor.py", "disk_thread.py", "waiting_clients.py")
    )
    named = set(re.findall(r"^\| `(?:Monitor|Disk|Worker|WakeUp)\.(\w+)", text, re.MULTILINE))
    made = set(re.findall(r"self\.(\w+)[^=\n]*= .*[cC]ondition\(", code))
    assert named == made


def test_an_election_and_a_put_go_from_rule_to_rule_as_the_threads_page_says() -> None:
    """The threads of a run call the functions of its first two tables, in that order."""
    text = page("threads.md").text
    rows = re.findall(r"^\| `(n\d/[\w-]+)` \|.*\[(\w+\.py)\]\(\S+\) `(?:\w+\.)?(\w+)`", text, re.MULTILINE)
    calls: list[tuple[str, str, str]] = []

    def note(frame: FrameType, event: str, _: object) -> None:
        if event == "call":
            code = frame.f_code
            calls.append((threading.current_thread().name, Path(code.co_filename).name, code.co_name))

    threading.setprofile(note)
    try:
        with SimulatedCluster(["n1", "n2", "n3"]) as cluster:
            cluster.crash("n3")  # or its replies might come before those of n2
            cluster.elect("n1")
            cluster.wait_until_applied_everywhere()
            cluster.put("x", "1")
            cluster.wait_until_applied_everywhere()
    finally:
        threading.setprofile(None)
    still_to_come = iter(calls)
    assert len(rows) == 19 and [row for row in rows if row not in still_to_come] == []


def test_the_wire_page_lists_every_message_with_its_fields() -> None:
    rows = re.findall(r"^\| `(\w+)` \|(.*)\|$", page("wire-format.md").text, re.MULTILINE)
    fields_of = {name: set(re.findall(r"`(\w+)`", cells.split("|")[0])) for name, cells in rows}
    for kind, name in wire.NAMES.items():
        assert fields_of.get(name, set()) - {"add", "remove", "set"} == {field.name for field in wire.FIELDS[kind]}, (
            name
        )


def test_the_storage_pages_samples_are_files_that_a_server_would_read() -> None:
    text = page("storage-format.md").text
    samples = [
        (name, [line.encode() + b"\n" for line in lines.splitlines()])
        for name, lines in re.findall(r"^\$ cat (\w+)\n((?:[0-9a-f]{8} .*\n)+)", text, re.MULTILINE)
    ]
    assert [name for name, _ in samples] == ["server", "directories", "term_and_vote", "log", "snapshot", "log"]
    server, directories, term_and_vote, log, snapshot, cut_log = (lines for _, lines in samples)
    assert list(json.loads(check_and_strip(directories[0]))) == ["n1"]
    assert json.loads(check_and_strip(server[0]))["format"] == file_storage.FORMAT
    current_term = json.loads(check_and_strip(term_and_vote[0]))["current_term"]
    whole, cut = read_log(log, current_term), read_log(cut_log, current_term)
    assert whole.damage is None and cut.damage is None
    metadata = check_snapshot(snapshot)
    assert entries_after(None, whole) == whole.entries and len(whole.entries) == metadata.last_included_index
    assert entries_after(metadata, cut) == cut.entries and cut.prev_log_index == metadata.last_included_index


def test_the_wire_pages_sample_entry_is_whole() -> None:
    text = page("wire-format.md").text
    (sample,) = re.findall(r"^([0-9a-f]{8} .*)$", text, re.MULTILINE)
    assert LogEntry.from_line(sample.encode() + b"\n").index == 12


def test_no_page_or_module_speaks_of_files_that_users_do_not_have() -> None:
    for path in [
        *(page.path for page in PAGES),
        *(ROOT / "raft_threads").rglob("[!.]*.py"),
        *(ROOT / "tests").rglob("[!.]*.py"),
    ]:
        assert "../" + "shared" not in path.read_text(encoding="utf-8"), path


@pytest.mark.parametrize("typed, printed", [("c\nc\nc\n", "b'1'"), ("cluster.show()\nq\ny\n", "n1 leader, term 1")])
def test_a_breakpoint_in_ones_own_state_machine_stops_one_server_and_q_is_quiet(typed: str, printed: str) -> None:
    text = (ROOT / "docs" / "your-own.md").read_text(encoding="utf-8")
    machine = re.search(r"class Counter:.*?\n\n\n", text, re.DOTALL)[0]
    program = machine.replace("        self.total += 1", "        breakpoint()\n        self.total += 1")
    program += textwrap.dedent(re.search(r"    from raft_threads.learn.*?\n\n(?=\S)", text, re.DOTALL)[0])
    done = subprocess.run([sys.executable, "-c", program], input=typed, cwd=ROOT, capture_output=True, text=True)
    assert "\nn1/apply at " in done.stdout and printed in done.stdout and done.stderr == ""
