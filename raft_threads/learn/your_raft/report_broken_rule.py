"""What `check-trace` prints about a run that breaks a rule: which rule it is, and which lines show it."""

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from raft_threads.cli.hints import hint
from raft_threads.learn.checks.facts import Finding
from raft_threads.learn.checks.states import ServerState
from raft_threads.learn.rules import RULES
from raft_threads.learn.your_raft.verdicts import Verdict
from raft_threads.server.events.sentences import counted, listed

# Rules that count servers.
MAJORITIES = ("F2.Candidates.2", "F2.Leaders.4")


class Mistake(NamedTuple):
    """What the lab says at the end of a run that is wrong."""

    property: str
    sentence: str
    evidence: Sequence[str]
    rules: Sequence[str]


def mistake_of(finding: Finding) -> Mistake:
    """Return a finding in words."""
    return Mistake(finding.property, f"{finding.sentence}.", [str(finding.earlier), str(finding.later)], finding.rules)


def sentence(finding: Finding) -> str:
    """Return what is wrong. If a property of Fig. 3 is lost, name it."""
    return f"{finding.property} is violated: {finding.sentence}." if finding.is_lost else f"{finding.sentence}."


def broken(verdict: Verdict, without: Sequence[str] = (), cause: Sequence[str] = ()) -> Iterator[str]:
    """Say what is wrong first, which lines show it and its `cause`, what to read again, and what it led to."""
    first, *later = verdict.findings
    yield f"Wrong: {sentence(first)}\n"
    shown = [first.later] if first.earlier is first.later else [first.earlier, first.later]
    start = min((state.when for state in shown if state.when is not None), default=0.0)
    width = max(len(str(state.place)) for state in shown)
    for state in shown:
        yield f"   {str(state.place):{width}}  {after(state, start)}{state}"
    yield from points("Before the second of these lines:", cause)
    yield from between(first)
    yield from read_again(first.rules, first.advice)
    if later:
        yield "\nAnd later:"
        yield from (f"   {finding.later.place}  {sentence(finding)}" for finding in later)
    yield from points("Note:", list(notes(verdict, without).values()))


def read_again(rules: Sequence[str], advice: str = "") -> Iterator[str]:
    """Say what these rules demand. `advice` explains the first one."""
    yield "\nRead again:"
    for rule in rules:
        more = f" {advice}" if advice and rule == rules[0] else ""
        yield f"   {rule} ({RULES[rule].read}): {RULES[rule].says}{more}"
    yield f"\nWhy Raft needs {rules[0]}, with code and tests:\n   {hint('rule', rules[0])}"


def after(state: ServerState, start: float) -> str:
    """Return how long after the first of the shown lines this one is."""
    return "" if state.when is None else f"+{state.when - start:.3f} s  "


def between(finding: Finding) -> Iterator[str]:
    """Point at the program's own log between the two lines, if there is any."""
    (file, first, known, _), (other, last, others, _) = finding.earlier.place, finding.later.place
    if file == other and others > known:
        did = f"{finding.later.server} did" if finding.earlier.server == finding.later.server else "happened"
        yield f"\nYour own lines between these two show what {did}: {file}:{first}-{last}"


def notes(verdict: Verdict, without: Sequence[str] = ()) -> dict[str, str]:
    """Return what was assumed, and what the reader must decide: a text for each kind but those in `without`."""
    found = chain(on_departures(verdict), on_gaps(verdict), on_restarts(verdict), on_logs(verdict), on_names(verdict))
    return {kind: text for kind, text in found if kind not in without}


def on_departures(verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield the notes on what differs from Fig. 2, but may be safe."""
    for rule, (now, text) in verdict.judge.facts.departures.items():
        yield rule, f"{now.place}: {text}. That may be safe, but it departs from {rule}."


def on_gaps(verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield the notes on lines that are missing, or may be."""
    hidden = verdict.judge.commitment.first.hidden
    if hidden is not None:
        now = hidden.later
        text = f"No line shows that a leader committed entry {now.commit_index} before {now.server} did ({now.place}). "
        yield (
            "commit",
            f"{text}Print where a leader raises commit_index, too. If yours do, read F2.AppendEntries.5 again.",
        )
    if verdict.damaged is not None:
        yield (
            "damaged",
            f"{verdict.damaged}: this state is not valid JSON, and was skipped. Print each state with a single write.",
        )
    if ignored := verdict.states.ignored:
        were = "was" if len(ignored) == 1 else "were"
        text = f"{ignored[0]}: {counted(len(ignored), 'state')} from here on {were} ignored, "
        yield "late", f"{text}as a server of the run before may print late. To be sure, check this run by itself."
    if verdict.findings and verdict.findings[0].lacks_a_line:
        text = f"If a line is missing near {verdict.findings[0].later.place} (a gap), that step may be right. "
        yield "gap", f"{text}Print and flush each change before a message leaves."


def on_restarts(verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield the notes on what goes back. Lines report neither a restart nor a new run."""
    for field, (now, old, new) in verdict.judge.facts.falls.items():
        unsaved = "" if field == "commit_index" else ", and was killed before it had saved or sent that change"
        text = f"{now.place}: the {field} of {now.server} falls from {old} to {new}. "
        yield field, f"{text}That is wrong, unless {now.server} restarted there{unsaved}."
    lost_terms = (finding.later for finding in verdict.findings if "F2.State.1" in finding.rules)
    again = verdict.lifetimes.second_beginning or next(lost_terms, None)
    if again is not None and verdict.findings:
        yield "run", f'{again.place}: If a new run begins there, print {{"run":"its name"}} first, or use go test -v.'


def on_logs(verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield the notes on where logs begin."""
    if verdict.states.is_assumed:
        yield "index", f'The first entry in "log" has index {verdict.states.first_index}. If not, print "first_index".'
    if verdict.states.logs.gap is not None:
        place, index = verdict.states.logs.gap
        yield "unseen", f"{place}: this log begins after a gap. Its entries up to {index} are not checked."


def on_names(verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield a note if servers may share a name, or if one may have several."""
    names, at_once = verdict.states.servers, verdict.lifetimes.most_at_once()
    voters = max(map(len, verdict.judge.votes.votes.values()), default=0)
    is_counted = any(rule in MAJORITIES for finding in verdict.findings[:1] for rule in finding.rules[:1])
    if len(verdict.servers) == 1 and len(names) > 1:
        yield "alone", f"Only {min(verdict.servers)} prints. If the others do, too, give each a name of its own."
    elif len(names) > 3 and (at_once < len(names) or (is_counted and 0 < voters < len(names))):
        few = f"{at_once} print at the same time" if at_once < len(names) else f"{voters} vote in a term"
        text = f"The lines name {len(names)} servers ({listed(sorted(names))}), but at most {few}. "
        yield (
            "names",
            f"{text}Each name counts for majorities: keep a server's name in all fields, and after a restart.",
        )


def points(title: str, texts: Sequence[str]) -> Iterator[str]:
    """Return a list with its title, if it has points."""
    if texts:
        yield f"\n{title}"
        yield from (f"   {text}" for text in texts)
