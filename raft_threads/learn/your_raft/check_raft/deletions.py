"""Finds the AppendEntries after which a follower has deleted entries without a conflict (F2.AppendEntries.3).

Messages show a shorter log only when its server runs for election, which may be thousands of lines after the cause.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from raft_threads.learn.checks.facts import Finding
from raft_threads.learn.checks.states import Entry
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, KILLED, SENT, Step
from raft_threads.messages import AppendEntries


def cause_of_deletion(finding: Finding, traffic: Sequence[Step]) -> list[str]:
    """Cite the accepted request that ends at the server's new last entry. Return nothing if there is none."""
    server, longer, shorter = finding.later.server, finding.earlier.log, finding.later.log
    is_deletion = finding.rules[0] == "F2.AppendEntries.3" and finding.earlier.server == server
    if not is_deletion or longer is None or shorter is None:
        return []
    arrivals = sorted(_accepted_by(server, traffic), key=lambda step: step.place)
    accepted = [step for step in arrivals if step.place < finding.later.place]
    further = [step for step in accepted if _last_index(step) > shorter.index]
    # The deletion comes after all requests that reach further, and from no leader older than the lost entries.
    since = max((step.place.number for step in further), default=0)
    candidates = [step for step in accepted if step.place.number > since and step.message.term >= longer.term]
    cause = next((step for step in candidates if _ends_at(shorter, step)), None)
    if cause is None:
        return []
    end = f"at entry {shorter.index} of term {shorter.term}" if shorter.term > 0 else "before the first entry"
    gets = f"{cause.place}  {server} gets an AppendEntries from {cause.message.sender} that ends {end}, and accepts it."
    return [gets, *_lateness(cause, further, traffic)]


def _lateness(cause: Step, further: list[Step], traffic: Sequence[Step]) -> list[str]:
    """Say that the `cause` came late, if one of the `further` requests has overtaken it."""
    sent = {step.message: step.place for step in traffic if step.what == SENT}
    for step in reversed(further):
        if sent[cause.message] < sent[step.message]:
            sends = f"{cause.message.sender} sent it ({sent[cause.message]})"
            other = f"the one that ends at entry {_last_index(step)} ({sent[step.message]})"
            return [f"It came late: {sends} before {other}, which arrived first."]
    return []


def _accepted_by(server: str, traffic: Sequence[Step]) -> Iterator[Step]:
    """Yield the arrival of each AppendEntries that `server` has certainly accepted."""
    # By leader: the requests since the server last had answered all, and its answers that name no request.
    requests: dict[str, list[Step]] = defaultdict(list)
    answers: dict[str, list[bool | None]] = defaultdict(list)
    for step in traffic:
        message = step.message
        if step.what == KILLED and message.sender == server:
            requests.clear()
            answers.clear()
        elif step.what == ARRIVED and message.receiver == server and message.asks(AppendEntries):
            requests[message.sender].append(step)
        elif step.what == SENT and message.sender == server and message.answers(AppendEntries):
            waiting, given = requests[message.receiver], answers[message.receiver]
            if message.names_its_request:
                named = [each for each in waiting if each.message.append_entries is message.append_entries]
                waiting[:] = [each for each in waiting if each not in named]
                yield from named if message.answer else []
                continue
            given.append(message.answer)
            if len(given) >= len(waiting):
                yield from waiting if all(given) else []
                del requests[message.receiver], answers[message.receiver]


def _last_index(step: Step) -> int:
    request = step.message.append_entries
    return request.prev_log_index + len(request.entries)


def _ends_at(entry: Entry, step: Step) -> bool:
    request = step.message.append_entries
    last_term = request.entries[-1].term if request.entries else request.prev_log_term
    return (_last_index(step), max(0, last_term)) == (entry.index, entry.term)
