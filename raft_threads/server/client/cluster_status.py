"""`status`: finds out which servers the cluster has (§6), and asks each of them (§5.1).

The client's list may be out of date or wrong. So the leader says which servers there are, and where.
"""

from collections.abc import Mapping
from contextlib import suppress
from itertools import permutations

from raft_threads.server.client.leader_requests import (
    FORGET_A_DEAD_LEADER,
    LONGEST_ATTEMPT_TIMEOUT,
    Deadline,
    out_of_reach,
)
from raft_threads.server.client.one_cluster import other_clusters
from raft_threads.server.client.server_reports import ServerReport, ask_each, ask_server
from raft_threads.server.events.sentences import SECTION_ON_REPLACING
from raft_threads.server.network.addresses import Address, parse_address, parse_cluster
from raft_threads.server.network.client_messages import MembersReply, MembersRequest, Refusal
from raft_threads.server.network.connection import CannotConnect, Connect, Connection, ConnectionLost
from raft_threads.server.network.directory_check import directories_in
from raft_threads.server.storage.directory_ids import fits
from raft_threads.server.storage.interface import START_AS_FIRST_SERVER
from raft_threads.server.system.runtime import Runtime

# The end of the note on a server that waits to be added, if no leader has answered.
NEEDS_A_LEADER = (
    "that needs a leader, so if the cluster has never had one, and this is one of its first servers, "
    f"{START_AS_FIRST_SERVER}"
)


class ClusterStatus:
    """One call of `status`. It has three steps, and each gets a third of the caller's timeout."""

    def __init__(self, listed: Mapping[str, Address], connect: Connect, timeout: float, runtime: Runtime) -> None:
        self._listed = listed
        self._connect = connect
        self._runtime = runtime
        self._step_timeout = min(timeout / 3, LONGEST_ATTEMPT_TIMEOUT)
        # By server: why it gave no status, if it is not simply down.
        self._problems: dict[str, str] = {}
        # The addresses of servers that know no members. A cluster's first servers know each other from the start.
        self._without_members: set[str] = set()
        # By server: the data directories that it has heard of.
        self._directories: dict[str, dict[str, str]] = {}
        # The address of the follower that has sent us on to the leader, and its answer, until that leader answers.
        self._redirect: tuple[str, Refusal] | None = None

    def collect(self) -> tuple[list[ServerReport], list[str]]:
        """Return a report for each server, and a line for everything that the reports can't show."""
        reports = self._ask(self._listed)
        members = self._members(list(reports.values()))
        if members:
            reports = self._reports_of_members(members, reports)
        notes = [self._note_on(report, members) for report in reports.values()]
        return list(reports.values()), [note for note in notes if note] + self._rejections(list(reports.values()))

    def leader_out_of_reach(self, reports: list[ServerReport]) -> list[str]:
        """Return a line if `collect` got no answer from the leader, and a follower goes on naming that leader."""
        if self._redirect is None:
            return []
        follower, redirect = self._redirect
        leader = redirect.leader_id or ""
        followers = [each.id for each in reports if each.status and each.status.leader == leader]
        deadline = Deadline(self._step_timeout, self._runtime)
        if followers and deadline.remaining() > FORGET_A_DEAD_LEADER:
            self._runtime.time.sleep(FORGET_A_DEAD_LEADER)
            with suppress(CannotConnect, ConnectionLost):
                if self._ask_for_members(follower, deadline) == redirect:
                    return [out_of_reach(followers, leader, str(self._listed.get(leader, redirect.leader_address)))]
        return []

    def _rejections(self, reports: list[ServerReport]) -> list[str]:
        """Return a line for each server that rejects another one's directory, although both look healthy."""
        lists = {report.id: self._directories[report.id] for report in reports if report.id in self._directories}
        empty = {report.id for report in reports if _has_an_empty_log(report)}
        return [
            _rejection(one, other, other in empty)
            for one, other in permutations(() if other_clusters(reports) else lists, 2)
            if other in lists[one] and not fits(lists[one][other], lists[other][other])
        ]

    def _ask(self, servers: Mapping[str, Address]) -> dict[str, ServerReport]:
        reports, problems = ask_each(servers, self._connect_and_note_welcome, self._step_timeout, self._runtime)
        self._problems.update(problems)
        return reports

    def _connect_and_note_welcome(self, address: Address, timeout: float) -> Connection:
        connection = self._connect(address, timeout)
        if connection.welcome is not None and connection.welcome.members == ():
            self._without_members.add(str(address))
        if connection.welcome is not None and connection.welcome.directories:
            self._directories[connection.welcome.id] = directories_in(connection.welcome.directories)
        return connection

    def _members(self, reports: list[ServerReport]) -> dict[str, Address]:
        """Return the members, as the leader knows them; none if no leader answers, or there are two clusters."""
        informed = [
            (report.status.term, report.status.role == "leader", report.address)
            for report in reports
            if report.status and report.status.leader
        ]
        if not informed or other_clusters(reports):
            return {}
        _, _, best_informed = max(informed)
        deadline = Deadline(self._step_timeout, self._runtime)
        try:
            answer = self._ask_for_members(best_informed, deadline)
            if isinstance(answer, Refusal) and answer.leader_address:
                self._redirect = best_informed, answer
                answer = self._ask_for_members(answer.leader_address, deadline)
                self._redirect = None
            if isinstance(answer, MembersReply):
                return _addresses_in(answer)
        except CannotConnect, ConnectionLost, ValueError:  # ValueError: the servers have no addresses
            pass
        return {}

    def _ask_for_members(self, address: str, deadline: Deadline) -> object:
        timeout = max(0.001, deadline.remaining())
        return ask_server(parse_address(address), self._connect, MembersRequest(), timeout, self._runtime)

    def _reports_of_members(
        self, members: Mapping[str, Address], listed: Mapping[str, ServerReport]
    ) -> dict[str, ServerReport]:
        """Return the reports of all members, and of listed servers that wait to be added. Removed ones have none."""
        to_ask = {
            name: address
            for name, address in members.items()
            if not _is_up(listed.get(name)) and address != self._listed.get(name) and not address.is_everywhere
        }
        reports = {name: report for name, report in listed.items() if name in members or _has_an_empty_log(report)}
        for name, report in self._ask(to_ask).items():
            if name not in reports or _is_up(report):
                reports[name] = report
        if members.keys() != listed.keys():
            return {name: reports[name] for name in (*members, *reports) if name in reports}
        return reports

    def _note_on(self, report: ServerReport, members: Mapping[str, Address]) -> str | None:
        if report.status is None:
            return f"{report.id}: {self._problems[report.id]}" if report.id in self._problems else None
        if report.status.id != report.id:
            return f"the server at {report.address} is {report.status.id}, not {report.id}; correct --cluster"
        if report.status.role == "stopped":
            return f"{report.id} has stopped after a failure; its log says why"
        add_it = (
            f"{report.id} is not a member yet; if the cluster has never used this id, add it with "
            f"`members add {report.id}={report.address}`"
        )
        if members and report.id not in members:
            return add_it
        if not members and report.address in self._without_members and _has_an_empty_log(report):
            return f"{add_it}; {NEEDS_A_LEADER}"
        if report.id in self._listed and report.address != str(self._listed[report.id]):
            return f"{report.id} is at {report.address}, not at {self._listed[report.id]}; correct --cluster"
        return None


def _addresses_in(reply: MembersReply) -> dict[str, Address]:
    """Return the servers of C_old and C_new. Raises ValueError if they have no addresses."""
    return {**parse_cluster(",".join(reply.members)), **parse_cluster(",".join(reply.new_members or reply.members))}


def _is_up(report: ServerReport | None) -> bool:
    """Return whether the server of `report` has answered, and not another one at its address."""
    return report is not None and report.status is not None and report.status.id == report.id


def _rejection(one: str, other: str, is_empty: bool) -> str:
    """Return the line for `one`, which rejects `other`. The way out for a server with entries must not admit this."""
    seen = f'{one} rejects {other}, which it knows with "another data directory"'
    if is_empty:
        return (
            f"{seen}; the log of {other} is empty, so it may have lost its data: check its --data-dir, or else give "
            f"it a new id: see {SECTION_ON_REPLACING}"
        )
    return (
        f"{seen}; the log of {other} has entries, which it may have acknowledged, so all other members must catch up "
        "before you change any directory or file: see docs/troubleshooting.md"
    )


def _has_an_empty_log(report: ServerReport) -> bool:
    return report.status is not None and report.status.last_log_index == 0
