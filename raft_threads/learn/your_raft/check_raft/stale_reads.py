"""Says which server gave a wrong answer to a read, and in which role. Each role has its own rule in §8."""

from raft_threads.learn.checks.histories import Operation
from raft_threads.learn.checks.states import CANDIDATE, LEADER
from raft_threads.learn.your_raft.check_raft.run_log import Record
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, KILLED, SENT, Step
from raft_threads.messages import AppendEntries


def who_answered(read: Operation, record: Record) -> tuple[list[str], list[str] | None]:
    """Return sentences on the server that answered, and the rules that its role points to; None if that is unknown."""
    before = [step for step in record.traffic if step.when <= (read.returned_at or 0.0)]
    asked = [step for step in before if step.message.sender == read.process][-1]
    answer = [step for step in before if step.message.receiver == read.process][-1]
    server = answer.message.sender
    sentence = f"{server} answered the read ({answer.place})"
    if not any(line.fields["role"] == LEADER for line in record.shown):
        return [f"{sentence}. The messages don't show its role."], None
    role, rules = _role_of_sender(answer, asked, record)
    between_servers = _unknown_messages(before, asked, answer, record)
    may_have_asked = any(step.what == SENT and step.message.sender == server for step in between_servers)
    if "S8.2" not in rules or not may_have_asked:
        return [f"{sentence} as {role}."], rules
    replies = [step.message for step in between_servers if step.what == ARRIVED and step.message.receiver == server]
    if not replies:
        return [f"{sentence} as {role}, but may have passed it on first."], []
    reply = next(step for step in before if step.message is replies[-1])  # the step in which it was sent
    their_role, rules = _role_of_sender(reply, asked, record)
    source = f"It may have gotten that answer from {reply.message.sender} ({reply.place}), which was {their_role}."
    return [f"{sentence} as {role}.", source], rules


def _unknown_messages(traffic: list[Step], asked: Step, answer: Step, record: Record) -> list[Step]:
    """Return the messages between servers during a read that are no RPC: maybe the read, passed on, or its answer."""
    meanwhile = [step for step in traffic if asked.place < step.place < answer.place and step.message.rpc is None]
    return [step for step in meanwhile if {step.message.sender, step.message.receiver} <= set(record.names)]


def _role_of_sender(sent: Step, asked: Step, record: Record) -> tuple[str, list[str]]:
    """Return the role that a server had last shown when it `sent` its answer to a read, and the rules for that role."""
    server = sent.message.sender
    before = [step for step in record.traffic if step.place < sent.place]
    own = [line for line in record.shown if line.fields["server"] == server and line.place < sent.place][-1]
    role, term = own.fields["role"], own.fields["term"]
    kills = [step for step in before if step.what == KILLED and step.message.sender == server]
    if role not in (CANDIDATE, LEADER) or (kills and kills[-1].place >= own.place):
        return "a follower", ["S8.2"]
    if role == CANDIDATE:  # it may have won just now
        return f"a candidate in term {term}", ["S8.2", "S8.6"]
    return _kind_of_leader(server, term, before, asked, record)


def _kind_of_leader(server: str, term: int, before: list[Step], asked: Step, record: Record) -> tuple[str, list[str]]:
    """Return whether a leader was deposed when the read began, or too new to answer it; and the rules for that."""
    leaders = [line.fields for line in record.shown if line.fields["role"] == LEADER and line.place < asked.place]
    if newer := [leader for leader in leaders if leader["term"] > term]:
        return f"the leader of term {term}, when {newer[-1]['server']} already led term {newer[-1]['term']}", ["S8.8"]
    if len(_may_have_confirmed(server, term, before)) < len(record.names) // 2:
        return f"the new leader of term {term}, before a majority had confirmed an entry of that term", ["S8.6"]
    return f"the leader of term {term}", []


def _may_have_confirmed(leader: str, term: int, traffic: list[Step]) -> set[str]:
    """Return the followers that may have told a leader that they have an entry of its term."""
    have_one, confirmed = set(), set()
    for message in (step.message for step in traffic if step.what == ARRIVED and not step.message.is_for_clients):
        if message.asks(AppendEntries) and message.term == term:
            request = message.append_entries
            if message.has_unread_entries or term in (request.prev_log_term, *(each.term for each in request.entries)):
                have_one.add(message.receiver)
        elif message.sender in have_one and message.receiver == leader and message.answer is not False:
            confirmed.add(message.sender)
    return confirmed
