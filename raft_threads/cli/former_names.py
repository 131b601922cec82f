"""The names that modules had in earlier releases. A program that imports them gets today's modules, the same objects.

To rename a module or a folder, add a line to FORMER_NAMES. Nothing is loaded until a program asks for it.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import nullcontext  # nullcontext also stands for what once rewrote the streams
from copy import copy
from functools import cached_property
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from operator import getitem, setitem
from types import FrameType
from typing import Any, Callable, Optional, cast

# A line for a folder holds for all that is in it.
FORMER_NAMES = {
    # Folders, and modules that have moved to another one.
    "bench": "learn.bench",
    "bench.works": "learn.bench.measurements",
    "checks": "learn.checks",
    "checks.cluster_facts": "learn.checks.facts",
    "checks.watched_server": "learn.checks.judge",
    "client": "server.client",
    "companion": "learn.companion",
    "companion.commands": "cli.commands",
    "demo": "learn.demo",
    "diagrams": "learn.diagrams",
    "events": "server.events",
    "lab": "learn.lab",
    "network": "server.network",
    "server.checked_machine": "server.safeguards.checked_machine",
    "server.client_service": "server.process.client_service",
    "server.cluster_identity": "server.safeguards.cluster_identity",
    "server.cut_network": "learn.clusters.cut_network",
    "server.free_ports": "learn.clusters.free_ports",
    "server.key_value_server": "server.process.raft_server",
    "server.local_cluster": "learn.clusters.local_cluster",
    "server.member_changes": "server.operations.member_lists",
    "server.one_core": "server.process.one_core",
    "server.peer_addresses": "server.network.peer_addresses",
    "server.process_cluster": "learn.clusters.process_cluster",
    "server.raft_server": "server.process.raft_server",
    "server.serve": "server.process.serve",
    "server.snapshot_transfer": "server.snapshot_thread",
    "server.worker": "server.monitor",
    "simulation": "learn.simulation",
    "storage": "server.storage",
    "system": "server.system",
    # In a folder that has moved, a module with a new name has a line under the folder's name of today.
    "learn.checks.drawn_states": "learn.your_raft.trace_from_states",
    "learn.checks.lifetimes": "learn.your_raft.server_lifetimes",
    "learn.checks.line_states": "learn.your_raft.states_from_lines",
    "learn.checks.printed_lines": "learn.your_raft.read_printed_lines",
    "learn.checks.verdicts": "learn.your_raft.verdicts",
    "learn.companion.break_command": "learn.rules.break_command",
    "learn.companion.breaking": "learn.rules.play_schedule",
    "learn.companion.check_raft": "learn.your_raft.check_raft",
    "learn.companion.check_trace_command": "learn.your_raft.check_trace_command",
    "learn.companion.exercises": "learn.exercises",
    "learn.companion.figure_2": "learn.rules.figure_2_command",
    "learn.companion.figures": "learn.figures",
    "learn.companion.own_raft": "learn.exercises.section_5",
    "learn.companion.player": "learn.rules.story_player",
    "learn.companion.quiz": "learn.quiz",
    "learn.companion.rule_command": "learn.rules.rule_command",
    "learn.companion.rules": "learn.rules",
    "learn.companion.rules_page": "learn.rules.write_rules_page",
    "learn.companion.sheet": "cli.paragraphs",
    "learn.companion.source": "learn.rules.find_code_and_tests",
    "learn.companion.step_command": "learn.rules.step_command",
    "learn.companion.step_lists": "learn.rules.former_test_lists",
    "learn.companion.step_words": "learn.rules.pdb_commands",
    "learn.companion.tried": "learn.your_raft.report_what_was_tried",
    "learn.companion.verdict_text": "learn.your_raft.report_broken_rule",
    "learn.exercises.checking": "learn.exercises.rule_or_module.run_tests",
    "learn.exercises.scratch": "learn.exercises.rule_or_module.scratch_copy",
    "learn.exercises.section_5.calls": "learn.exercises.section_5.checked_calls",
    "learn.exercises.section_5.checking": "learn.exercises.section_5.check_stages",
    "learn.exercises.section_5.figure_2": "learn.exercises.section_5.learner_api",
    "learn.exercises.section_5.whole_module": "learn.exercises.rule_or_module.search_in_module",
    "learn.exercises.written": "learn.exercises.rule_or_module.pytest_plugin",
    "learn.figures.playing": "learn.figures.figure",
    "learn.quiz.commitment": "learn.quiz.questions_on_commitment",
    "learn.quiz.elections": "learn.quiz.questions_on_elections",
    "learn.quiz.followers": "learn.quiz.questions_on_followers",
    "learn.quiz.logs": "learn.quiz.questions_on_logs",
    "learn.quiz.losses": "learn.quiz.questions_on_losses",
    "learn.quiz.states": "learn.quiz.random_states",
    "learn.rules.directing": "learn.rules.directed_cluster",
    "learn.rules.figure_13": "learn.rules.book.figure_13",
    "learn.rules.figure_2_rpcs": "learn.rules.book.figure_2_rpcs",
    "learn.rules.figure_2_servers": "learn.rules.book.figure_2_servers",
    "learn.rules.figure_2_state": "learn.rules.book.figure_2_state",
    "learn.rules.section_6": "learn.rules.book.section_6",
    "learn.rules.section_7": "learn.rules.book.section_7",
    "learn.rules.section_8": "learn.rules.book.section_8",
    "learn.rules.servers": "learn.rules.server_names",
    "learn.your_raft.check_raft.messages": "learn.your_raft.check_raft.recognize_rpcs",
    "learn.your_raft.check_raft.picture": "learn.your_raft.check_raft.trace_of_run",
    "learn.your_raft.check_raft.process": "learn.your_raft.check_raft.server_process",
    "learn.your_raft.check_raft.record": "learn.your_raft.check_raft.run_log",
    "learn.your_raft.check_raft.result": "learn.your_raft.check_raft.report",
    "server.client.arguments": "cli.cluster_options",
    "server.client.commands": "cli.client_commands",
    "server.client.operator_commands": "cli.operator_commands",
    "server.serve_arguments": "cli.serve_command",
    "server.system.commands": "cli.commands",
    "server.system.docstrings": "cli.docstrings",
    "server.system.former_names": "cli.former_names",
    "server.system.installed": "cli.hints",
    "server.system.output_files": "cli.output_files",
    "server.system.process_pools": "cli.process_pools",
    "server.system.progress": "cli.progress",
    # Modules that were beside the paper's.
    "addresses": "server.network.addresses",
    "apply_thread": "server.apply_thread",
    "cell": "learn.checks.kv_model",
    "check_quorum": "extensions",
    "client_arguments": "cli.cluster_options",
    "client_commands": "cli.client_commands",
    "client_connections": "server.client.leader_connections",
    "client_messages": "server.network.client_messages",
    "client_requests": "server.client.leader_requests",
    "client_service": "server.process.client_service",
    "client_session": "server.client.session",
    "connection": "server.network.connection",
    "cut_network": "learn.clusters.cut_network",
    "diagram_command": "learn.diagrams.command",
    "disk": "server.disk_thread",
    "durable_files": "server.storage.durable_files",
    "election_thread": "server.election_thread",
    "figure_16": "learn.bench.figure_16",
    "file_storage": "server.storage.file_storage",
    "free_ports": "learn.clusters.free_ports",
    "garbage": "server.system.garbage",
    "held_signals": "server.system.signals",
    "histories": "learn.checks.histories",
    "history_command": "learn.checks.command",
    "invariant_watch": "learn.checks.invariants",
    "invariants": "learn.checks.invariants",
    "journeys": "server.events.deliveries",
    "known_elections": "learn.checks.facts",
    "known_entries": "learn.checks.facts",
    "kv": "state_machine",
    "linearizability": "learn.checks.linearizability",
    "linearization_search": "learn.checks.linearization_search",
    "local_cluster": "learn.clusters.local_cluster",
    "log_drawing": "learn.diagrams.log_drawing",
    "log_file": "server.storage.log_file",
    "log_format": "server.storage.log_format",
    "log_lines": "server.events.log_lines",
    "member_changes": "server.operations.member_lists",
    "membership_invariants": "learn.checks.invariants",
    "monitor": "server.monitor",
    "narrator": "server.events.emitter",
    "node": "server.node",
    "operations": "server.operations",
    "operator_arguments": "cli.operator_commands",
    "operator_commands": "cli.operator_commands",
    "options": "server.options",
    "output_files": "cli.output_files",
    "peer_thread": "server.peer_thread",
    "pre_vote": "extensions",
    "process_pools": "cli.process_pools",
    "proposals": "server.waiting_clients",
    "recorder": "server.events.recorder",
    "request_handlers": "server.handlers",
    "rpc_server": "server.network.rpc_server",
    "runtime": "server.system.runtime",
    "serve": "server.process.serve",
    "serve_arguments": "cli.serve_command",
    "server_invariants": "learn.checks.server_state",
    "server_reports": "server.client.server_reports",
    "short_text": "server.events.entry_text",
    "snapshot_files": "server.storage.snapshot_files",
    "snapshot_format": "server.storage.snapshot_format",
    "snapshot_thread": "server.snapshot_thread",
    "snapshot_transfer": "server.snapshot_thread",
    "standard_streams": "server.system.streams",
    "surroundings": "server.events.environment",
    "tcp_transport": "server.network.tcp_transport",
    "trace": "server.events.trace",
    "trace_fields": "server.events.trace_values",
    "transfer": "extensions",
    "transport": "server.network.transport",
    "watched_server": "learn.checks.judge",
    "wire": "server.network.wire",
}
# Folders whose modules have gone to several others.
FORMER_FOLDERS = ("learn.companion",)
# What a module had, and its successor lacks: one name, or `*` for its other classes.
FORMER_CONTENTS = {
    "__main__.run_parsed": "cli.former_names.run_parsed",
    "cli.commands.AT_FIRST": "cli.former_names.AT_FIRST",
    "cli.commands.COMPANION": "cli.commands.LEARNING",  # from when the module was companion.commands
    "cli.hints.texts_for_this_place": "cli.former_names.nullcontext",
    "cli.hints.write": "cli.former_names.write",
    "client.*": "server.client.client.*",
    "client.ClientError": "server.network.client_messages.NoResult",
    "client.MayHaveHappened": "server.network.client_messages.OutcomeUnknown",
    "client.SurelyFailed": "server.network.client_messages.NotExecuted",
    "client_requests.ClientError": "server.network.client_messages.NoResult",
    "client_requests.MayHaveHappened": "server.network.client_messages.OutcomeUnknown",
    "client_requests.SurelyFailed": "server.network.client_messages.NotExecuted",
    "cli.programs.AT_FIRST": "cli.former_names.AT_FIRST",
    "configuration.Participant": "cli.former_names.Participant",
    "demo.cli.COMMANDS": "cli.commands.LEARNING",
    "demo.cli.main": "cli.programs.main_of_demo",
    "demo.cli.run": "cli.programs.main_of_demo",
    "election.MOST_TERMS_AHEAD": "server.safeguards.impossible_messages.MOST_TERMS_AHEAD",
    "compaction.is_of": "compaction.belongs_to",
    "compaction.refuse_the_impossible": "server.handlers.refuse_the_impossible",
    "election.disregards": "membership.disregards",
    "election.disregarding_reply": "membership.disregarding_reply",
    "election.may_start_election": "membership.may_start_election",
    "election.ends_before_we_joined": "membership.ends_before_we_joined",
    "election.may_stand": "membership.may_start_election",
    "events.*": "server.events.events.*",
    "first_server.HEARTBEAT_INTERVAL": "first_server.TIMING.heartbeat_interval",
    "garbage.spare_what_lives_long": "server.system.garbage.freeze_survivors",
    "learn.clusters.cluster.NoLeaderLeft": "learn.clusters.leader_search.NoLeaderLeft",
    "learn.clusters.local_cluster.find_leader": "learn.clusters.leader_search.find_leader",
    "learn.demo.later_scenes.lose_the_disk": "cli.former_names.lose_the_disk",
    "learn.exercises.rule_or_module.run_tests.INSTALL": "learn.rules.find_pytest.INSTALL",
    "learn.exercises.rule_or_module.run_tests.failures_in": "cli.former_names.failures_in",
    "learn.simulation.cluster.accepted": "learn.clusters.cluster.accepted",
    "learn.simulation.cluster.find_leader": "learn.clusters.leader_search.find_leader",
    "learn.site.pages.READING": "cli.former_names.READING",
    "learn.your_raft.check_raft.cluster.SERVICES_OF_MAELSTROM": (
        "learn.your_raft.check_raft.protocol.SERVICES_OF_MAELSTROM"
    ),
    "learn.your_raft.check_raft.faults.*": "learn.your_raft.check_raft.steps.*",
    "learn.your_raft.check_raft.faults.MORE_PATIENCE": "learn.your_raft.check_raft.steps.MOST_EXTENSIONS",
    "learn.your_raft.check_raft.faults.PATIENCE": "learn.your_raft.check_raft.steps.PROGRESS_TIMEOUT",
    "replication.bare_heartbeat": "server.heartbeat_thread.bare_heartbeat",
    "replication.has_lost_entries": "server.safeguards.impossible_messages.has_lost_entries",
    "replication.record_own_match": "replication.record_own_disk",
    "replication.refuse_the_impossible": "server.handlers.refuse_the_impossible",
    "server.storage.durable_files.RESTORE_OR_REJOIN": "server.storage.interface.RESTORE_OR_REJOIN",
    "server.KeyValueServer": "server.process.raft_server.KeyValueServer",
    "learn.simulation.one_file.explain.FIELDS": "learn.simulation.one_file.collisions.FIELDS",
    "learn.simulation.one_file.explain.has_started_over": "learn.simulation.one_file.collisions.has_started_over",
    "learn.simulation.one_file.explain.is_end": "learn.simulation.one_file.collisions.is_end",
    "learn.simulation.one_file.explain.hang": "learn.simulation.one_file.stalls.hang",
    "learn.simulation.one_file.explain.needless_election": "learn.simulation.one_file.stalls.needless_election",
    "learn.simulation.one_file.explain.sleepers": "learn.simulation.one_file.stalls.doings",
    "learn.simulation.one_file.run.OVERSLEPT_NS": "learn.simulation.one_file.cluster.OVERSLEPT_NS",
    "learn.simulation.one_file.run.PATIENCE": "learn.simulation.one_file.cluster.TIMEOUTS_FOR_PROGRESS",
    "learn.simulation.one_file.run.TICK_NS": "learn.simulation.one_file.cluster.TICK_NS",
    "learn.simulation.one_file.run.rank": "learn.simulation.one_file.cluster.rank",
    "learn.simulation.one_file.world.WatchedLog": "learn.simulation.one_file.watched.WatchedLog",
    "learn.simulation.one_file.world.WatchedState": "learn.simulation.one_file.watched.WatchedState",
    "learn.simulation.one_file.world.mix_in": "learn.simulation.one_file.watched.mix_in",
    "learn.simulation.one_file.world.watched": "learn.simulation.one_file.watched.watched",
    "learn.simulation.pdb_in_threads.is_inside_a_call_of_machinery": (
        "learn.simulation.worth_a_stop.is_inside_a_call_of_machinery"
    ),
    "learn.simulation.pdb_in_threads.is_machinery": "learn.simulation.worth_a_stop.is_machinery",
    "learn.simulation.pdb_in_threads.leaving_is_no_failure": "cli.former_names._leaving_is_no_failure",
    "server.client.server_reports.CONNECT_TIMEOUT": "server.client.leader_requests.CONNECT_TIMEOUT",
    "server.events.sentences.LogLines": "server.events.log_lines.LogLines",
    "server.monitor.logger": "server.safeguards.failures.logger",
    "server.monitor.no_thread_left": "server.safeguards.failures.no_thread_left",
    "server.network.rpc_server.Conversation": "server.network.rpc_server.ConnectionHandler",
    "server.network.rpc_server.WrongSender": "server.network.hello.WrongSender",
    "server.network.rpc_server.hang_up": "server.network.sockets.hang_up",
    "server.network.rpc_server.how_to_listen": "server.network.sockets.how_to_listen",
    "server.network.rpc_server.refuse_other_cluster": "server.network.hello.refuse_other_cluster",
    "server.network.rpc_server.sender_of": "server.network.hello.sender_of",
    "server.network.tcp_transport.CONNECT_TIMEOUT": "server.network.dialling.CHECK_STOP_EVERY",
    "server.operations.CHECK_CLIENT_EVERY": "server.operations.members.CHECK_CLIENT_EVERY",
    "server.operations.PATIENCE_WITH_LEARNERS": "server.operations.members.PATIENCE_WITH_LEARNERS",
    "server.operations.wait_for_next_leader": "server.operations.transfer.wait_for_next_leader",
    "server.process.raft_server.LockOfAnotherProcess": "server.process.forks.LockOfAnotherProcess",
    "server.process.raft_server.is_held": "server.process.ctrl_c.is_held",
    "server.safeguards.MOST_TERMS_AHEAD": "server.safeguards.impossible_messages.MOST_TERMS_AHEAD",
    "server.safeguards.SafetyViolation": "server.safeguards.impossible_messages.SafetyViolation",
    "server.safeguards.has_lost_entries": "server.safeguards.impossible_messages.has_lost_entries",
    "server.waiting_clients.*": "server.network.client_messages.*",
    "server.waiting_clients.CommandFailed": "server.network.client_messages.NotExecuted",
    "server.waiting_clients.ROUNDING": "cli.former_names._ROUNDING",
    "server.peer_thread.ROUND_TRIPS": "server.peer_patience.ROUND_TRIPS",
    "server.peer_thread.SecondPeerThread": "server.heartbeat_thread.HeartbeatThread",
    "server.network.tcp_transport.CHECK_STOP_EVERY": "server.network.dialling.CHECK_STOP_EVERY",
    "server.peer_thread.HeartbeatThread": "server.heartbeat_thread.HeartbeatThread",
    "server.peer_thread.bare_heartbeat": "server.heartbeat_thread.bare_heartbeat",
    "server_invariants.check_moment": "learn.checks.server_state.check_summary",
    "state.ClusterIdentity": "server.storage.interface.ClusterIdentity",
    "state.Participant": "cli.former_names.Participant",
    "state.SafetyViolation": "server.safeguards.impossible_messages.SafetyViolation",
    "state_machine.DONE": "cli.former_names._DONE",
    "state_machine.MAX_COUNTER": "store_format.MAX_COUNTER",
    "state_machine.Operation": "store_format.Operation",
    "storage.*": "server.storage.interface.*",
    "transfer.is_to_stand": "extensions.should_start_election",
}
# Methods that have moved out of their class. Each is now a function whose first argument is the object.
_FORMER_METHODS = {
    # 0.7.2 had these four only from this table, but programs could call them, so its record lists them.
    "learn.clusters.cluster.Cluster.ask_leader": "learn.clusters.cluster.ask_leader",
    "learn.clusters.cluster.Cluster.check_known": "learn.clusters.cluster.check_known",
    "learn.clusters.cluster.Cluster.check_running": "learn.clusters.cluster.check_running",
    "learn.clusters.cluster.Cluster.leadership": "learn.clusters.leader_search.leadership_of",
    "server.monitor.Monitor.give_up_change": "server.peers.give_up_change",
    "server.monitor.Monitor.hears_from_leader": "server.peers.hears_from_leader",
    "server.monitor.Monitor.link_peers": "server.monitor.link_peers",
    "server.monitor.Monitor.oversleeping": "server.monitor.Monitor.sleepers_with_work",
    "server.monitor.Monitor.peer_thread_ended": "server.peers.peer_thread_ended",
    "server.monitor.Monitor.refuse_unless_leader": "server.peers.refuse_unless_leader",
}

# What releases offered, and nothing of today uses.
AT_FIRST = 4
READING = ("Questions", "The code", "Fig. 16, measured", "Left open")
_ROUNDING = 0.001
_DONE = b'{"ok":true}'


def __getattr__(name: str) -> Any:
    """Make `Participant`, the former base class of `State`, only for a program that asks for it."""
    if name != "Participant":
        # Ordinary imports cause this error, so `@IgnoreException` tells VS Code not to stop.
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")  # @IgnoreException
    from abc import ABC
    from dataclasses import InitVar, make_dataclass

    Participant: Any = make_dataclass(name, [("id", str, ""), ("servers", InitVar, ())], bases=(ABC,))
    Participant.__module__ = __name__
    Participant.register(_resolve("state:State"))
    return globals().setdefault(name, Participant)


def write(write_as_it_is: Callable[[str], int], text: str) -> int:
    """Write a text of ours with the names that commands and pages have here."""
    return write_as_it_is(import_module("raft_threads.cli.hints").for_this_place(text))


def _leaving_is_no_failure(left: type[Exception]) -> nullcontext[None]:
    """Do nothing: a node no longer logs a failure when the user leaves the debugger."""
    return nullcontext()


# The clusters whose own `wait_for_leader` is running. It may make requests itself.
_ELECTING: set[int] = set()


def let_a_subclass_elect(cluster: Any) -> None:
    """If no majority has a leader, call a program's own `wait_for_leader`, which may elect one on demand.

    Up to 0.7.1, a cluster called that method for every request.
    """
    from inspect import signature

    theirs = getattr(cluster, "wait_for_leader", None)
    ours = _resolve("learn.clusters.cluster:Cluster.wait_for_leader")
    if theirs is None or getattr(theirs, "__func__", None) is ours or id(cluster) in _ELECTING:
        return
    if _resolve("learn.clusters.leader_search:leadership_of")(cluster).leader_of_majority() is not None:
        return
    try:
        signature(theirs).bind()
    except TypeError:  # it needs arguments, so it was written for 0.7.2, which did not call it
        return
    _ELECTING.add(id(cluster))
    try:
        theirs()
    except BaseException as error:  # `pytest.fail` raises no Exception
        if not _is_giving_up(error):
            raise
    finally:
        _ELECTING.discard(id(cluster))


def _is_giving_up(error: BaseException) -> bool:
    """Return whether `error` only says that a program's method found no leader. Our own search may still find one.

    Other errors merely pass through its wait: the user leaves, a signal arrives, or the simulation reports a failure.
    """
    from bdb import BdbQuit
    from traceback import walk_tb

    if isinstance(error, (TimeoutError, AssertionError)):
        return True
    our_waits = {"raft_threads.learn.simulation.scheduler", "raft_threads.server.events.recorder"}
    modules = {frame.f_globals.get("__name__") for frame, _ in walk_tb(error.__traceback__)}
    return our_waits.isdisjoint(modules) and not isinstance(error, (KeyboardInterrupt, BdbQuit))


def has_its_own_remove(cluster: Any) -> bool:
    """Return whether a program has replaced a method that removes servers. Up to 0.8.1, the shell always used both."""
    ours = _resolve("learn.clusters.cluster:Cluster")
    theirs = [getattr(getattr(cluster, name, None), "__func__", None) for name in ("remove", "change_members")]
    return theirs != [ours.remove, ours.change_members]


def why_nothing_runs_in(cluster: object) -> str:
    """Return `cluster.why_nothing_runs`. A program's own `Searchable` or `World` of 0.8.1 lacks it."""
    return getattr(cluster, "why_nothing_runs", "")


def slowest_rpc_seconds_in(cluster: object) -> float:
    """Return `cluster.slowest_rpc_seconds()`. A `Searchable` of 0.8.1 lacks it, or inherits an empty method."""
    method = getattr(cluster, "slowest_rpc_seconds", lambda: None)
    return method() or 0.0


def failures_in(lines: Sequence[str]) -> dict[str, str]:
    """Return the failed tests in pytest's output, each with its line that failed and pytest's reason."""
    import re

    sources = dict(re.findall(r"^\S+:\d+: in (test_\w+)\n +(.*\n)", "\n".join(lines), re.MULTILINE))
    found = (re.match(r"(?:FAILED|ERROR) ([^ \[]+)(?:\[.*?\])?(?: - (.*))?$", line) for line in lines)
    return {match[1]: sources.get(match[1].rpartition("::")[2], "") + (match[2] or "") for match in found if match}


def lose_the_disk(show: Any, cluster: Any, server: str) -> None:
    """Play the scene in which `server` loses its disk, and is added again under its old id."""
    warning = "It keeps its id, which is unsafe if any server has missed the removal (Diss. §3.8)."
    show.stage.scene(f"{server} is removed, loses its disk, and is added again", "§6, §7", warning)
    cluster.remove(server)
    cluster.crash(server)
    cluster.wipe(server)
    cluster.take_snapshot(cluster.wait_for_leader())
    cluster.restart(server)
    _resolve("learn.demo.later_scenes:receive_snapshot")(show, cluster, server, lambda: cluster.add(server))


def run_parsed(argv: list[str], program: str) -> int:
    """Run a command of `raft-threads`, and return its exit code."""
    return int(import_module("raft_threads.cli.programs").run(argv))


def names_of(former: str) -> Callable[[str], Any]:
    """Return a `__getattr__` for the module that succeeds `former`: it finds what only `former` had."""

    def __getattr__(name: str) -> Any:
        if name == "__all__" and _is_import_star_of_a_program(sys._getframe(1)):
            moved = [key.rpartition(".")[2] for key in FORMER_CONTENTS if key.rpartition(".")[0] == former]
            return [each for each in (*vars(import_module(f"raft_threads.{former}")), *moved) if each[0].isalpha()]
        successor = FORMER_CONTENTS.get(f"{former}.{name}") or FORMER_NAMES.get(f"{former}.{name}")
        if successor is None and name[:1].isupper():  # other names may be those of modules
            successor = FORMER_CONTENTS.get(f"{former}.*")
        if successor is None:
            message = f"module 'raft_threads.{former}' has no attribute {name!r}"
            # VS Code ignores a tagged error in every frame, so tag only what `import` asks for, and not a typo.
            # It asks for names like `__path__`, and its `_handle_fromlist` asks a package for the modules in it.
            if name.startswith("_") or sys._getframe(1).f_code.co_name == "_handle_fromlist":
                raise AttributeError(message)  # @IgnoreException
            raise AttributeError(message)
        return _resolve(successor.replace("*", name))

    return __getattr__


def _is_import_star_of_a_program(frame: FrameType) -> bool:
    """Return whether `frame` runs an `import *` outside of this package. Only that gets former names through `__all__`.

    Inside, it would load the server in the middle of the paper's modules. And `help` would list all that they import.
    """
    from opcode import opname

    is_import_star = opname[frame.f_code.co_code[frame.f_lasti]] in ("IMPORT_STAR", "CALL_INTRINSIC_1")  # since 3.12
    return is_import_star and not frame.f_globals.get("__name__", "").startswith("raft_threads.")


def _resolve(name: str) -> Any:
    from pkgutil import resolve_name  # slow, and rarely needed

    return resolve_name(f"raft_threads.{name}")


def _method_that_calls(function: str) -> Callable[..., Any]:
    """Return a method that loads `function` only when it is called: that function's module imports the class."""
    return lambda self, *arguments, **named: _resolve(function)(self, *arguments, **named)


def _of_each_connection(field: str) -> property:
    """Return what RpcServer once kept in a dictionary by connection."""
    return property(lambda port: {each: getattr(known, field) for each, known in port.connections.open.copy().items()})


def _after_each_step(monitor: Any) -> Any:
    """Return a list of functions that `react` calls. Only a program that asks for it pays for it."""
    follow_ups = [monitor.follow_members]
    monitor.follow_members = lambda: [follow_up() for follow_up in monitor.after_each_step]
    return follow_ups


def _servers_of(state: Any) -> Any:
    """Return the servers of the latest configuration, unless a program has stored its own list in `state.servers`."""
    if "servers" in vars(state):
        return vars(state)["servers"]
    # `dataclasses.replace` passes this to the constructor, which would write it into the log that the copy shares.
    # That harms a server that was added later, because its log must begin without servers.
    caller: Any = sys._getframe(1)
    while caller.f_code.co_name == "__getattribute__":  # the simulator's State has one
        caller = caller.f_back
    if caller.f_globals.get("__name__") == "dataclasses" and not state.log.start.configuration.servers:
        return ()
    return state.configuration.servers


def _of_peer_patience(field: str, of_second_thread: str) -> property:
    """Return what a PeerThread once kept itself. A HeartbeatThread had its own, so it leaves the shared one alone."""

    def place(thread: Any) -> tuple[dict[str, Any], str]:
        shared = vars(thread.peer_patience)
        if not isinstance(thread, _resolve("server.heartbeat_thread:HeartbeatThread")):
            return shared, field
        vars(thread).setdefault(of_second_thread, shared[field])
        return vars(thread), of_second_thread

    return property(lambda thread: getitem(*place(thread)), lambda thread, value: setitem(*place(thread), value))


_FORMER_MEMBERS = {
    **{name: _method_that_calls(function) for name, function in _FORMER_METHODS.items()},
    "server.monitor.Monitor.after_each_step": cached_property(_after_each_step),
    "server.network.rpc_server.RpcServer.deadlines": _of_each_connection("deadline"),
    "server.network.rpc_server.RpcServer.working_since": _of_each_connection("working_since"),
    "server.peer_thread.PeerThread.missed": _of_peer_patience("missed", "missed"),
    "server.peer_thread.PeerThread.misses_since": _of_peer_patience("misses_since", "misses_since"),
    "server.peer_thread.PeerThread.patience": _of_peer_patience("timeout", "_timeout"),
    "state.State.servers": property(
        _servers_of, lambda state, own: vars(state).update(servers=own), lambda state: vars(state).pop("servers")
    ),
}


def had_other_names(former: str) -> bool:
    """Return whether the module `former` had a name that its successor lacks."""
    return any(name.rpartition(".")[0] == former for name in FORMER_CONTENTS)


def add_names_of(former: str, module: Any) -> None:
    """Let `module` find what only the module `former` had, if there is such a name."""
    if had_other_names(former):
        vars(module).setdefault("__getattr__", names_of(former))
    for name, member in _FORMER_MEMBERS.items():
        module_name, class_name, attribute = name.rsplit(".", 2)
        if module_name == former:
            setattr(getattr(module, class_name), attribute, member)
            if isinstance(member, cached_property):
                member.attrname = attribute


def find_former_names() -> None:
    """From now on, programs can import former names."""
    sys.meta_path.insert(0, Finder())


class Finder:
    """Loads modules by their former names. `import` asks it before it looks for files.

    Otherwise, `import` would load the files of a folder that was moved a second time, under their former names. And it
    would take the `__pycache__` that is left where the folder was for a package.
    """

    def __init__(self) -> None:
        self._specs: dict[object, ModuleSpec] = {}

    def find_spec(self, name: str, path: Any = None, target: object = None) -> Optional[ModuleSpec]:
        """Return how to load the module `name`, or None if it never had other names, nor other names in it."""
        successor = successor_of(name)
        if successor is not None:
            return ModuleSpec(name, self, origin=successor)  # type: ignore[arg-type]
        package, _, inside = name.partition(".")
        if package == "raft_threads" and inside in FORMER_FOLDERS:
            return ModuleSpec(name, None, is_package=True)
        if package != "raft_threads" or not had_other_names(inside):
            return None
        spec: Any = PathFinder.find_spec(name, path)
        shared = spec.loader

        def load_and_add_names(module: Any) -> None:
            exec(shared.get_code(name), vars(module))
            add_names_of(inside, module)

        # In a zip file, the modules of a folder share one loader. Before Python 3.10, it lacks both of these methods.
        spec.loader = copy(shared)
        spec.loader.create_module = lambda spec: None
        spec.loader.exec_module = load_and_add_names
        return cast(ModuleSpec, spec)

    def create_module(self, spec: ModuleSpec) -> Any:
        """Return today's module, complete: other threads can see it from now on."""
        today: Any = import_module(str(spec.origin))
        add_names_of(spec.name.partition(".")[2], today)
        self._specs.setdefault(today, today.__spec__)
        return today

    def exec_module(self, module: Any) -> None:
        """Restore the module's own `__spec__`, which `import` has just replaced."""
        module.__spec__ = self._specs[module]

    def get_code(self, name: str) -> Any:
        """Return the code of the module `name`, for `python -m`."""
        spec: Any = find_spec(str(successor_of(name)))
        if spec.submodule_search_locations is not None:
            spec = find_spec(f"{spec.name}.__main__")
        return spec.loader.get_code(spec.name)


def successor_of(name: str) -> Optional[str]:
    """Return today's name of the module `name`, or None if neither it nor a folder around it has a line."""
    package, _, former = name.partition(".")
    inside = ""
    while former and former not in FORMER_NAMES:
        former, _, last = former.rpartition(".")
        inside = f".{last}{inside}"
    return f"{package}.{FORMER_NAMES[former]}{inside}" if former and package == "raft_threads" else None
