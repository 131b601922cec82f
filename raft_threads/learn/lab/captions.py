"""What a figure or a story says in a run that lacks a rule.

Its words were written for the run with that rule, and we can't know which of them still hold. So they are only quoted,
as words about that run. All that is said of the run on screen comes from comparing the two runs.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any, NamedTuple

from raft_threads.learn.lab.moments import Moment, servers_after
from raft_threads.server.events.sentences import listed

# What is not a part of what has happened: our comments, and a client's timeout, which is shorter without a rule.
NOT_COMPARED = ("why", "rule", "read", "title", "text", "notes", "timeout")
# What the paper calls a scene. The page's time line shows it.
LETTER = re.compile(r"((After )?\([a-z]\):? )?")
# So many fit into a caption.
MOST_DIFFERENCES = 3
_FIGURE_SAYS = "The figure, which has the rule, says:"


class _Fact(NamedTuple):
    """Something about a server, in words. If the scene doesn't show it, the title holds whatever its value is."""

    name: str
    value: str
    is_shown: bool = True


class Captions:
    """The words for a run `without` a rule. `planned` has the moments of the same figure or story with the rule."""

    def __init__(self, planned: Sequence[Moment], without: str) -> None:
        self._planned = planned
        self._without = without
        self._other_way_told = ""

    def of_scene(self, number: int, told: Sequence[Moment], notes: Any) -> Moment:
        """Return the title, text and notes for a figure's scene, which shows what has happened in `told`."""
        end = self._place_of(number)
        planned, title, text = self._planned[:end], self._planned[end]["title"], self._planned[end]["text"]
        if differences := _differences(told, planned, shown=True):
            letter = LETTER.findall(title)[0][0]
            return {
                "title": f"{letter}Without {self._without}, the run differs from the figure",
                "text": " ".join([*differences, f"{_FIGURE_SAYS} “{title.removeprefix(letter)}.”"]),
                "notes": None,
            }
        if hidden := _differences(told, planned, shown=False):
            text = " ".join(
                ["This run differs only in what the picture doesn't show.", *hidden, f"{_FIGURE_SAYS} “{text}”"]
            )
            return {"title": title, "text": text, "notes": None}
        if other_way := _other_way(told, planned):  # the text and the notes may tell how the servers got here
            news = "" if other_way == self._other_way_told else f"{other_way} "
            self._other_way_told = other_way
            return {"title": title, "text": f"{news}{_FIGURE_SAYS} “{text}”", "notes": None}
        # Even so, the text may conclude something that only the rule guarantees.
        changed = "nothing" if _what_happens(told) == _what_happens(planned) else "no log, term or role"
        text = f"Leaving out {self._without} has changed {changed} so far. With that rule: {text}"
        return {"title": title, "text": text, "notes": notes}

    def of_heading(self, number: int) -> Moment:
        """Return the title and text for a story's heading, which announces what is still to happen."""
        planned = self._planned[self._place_of(number)]
        return {
            "title": f"With {self._without}: {planned['title']}",
            "text": f"{planned['text']} This run lacks that rule, so it may go differently.",
            "notes": None,
        }

    def of_remark(self, number: int) -> str:
        """Return what a story explains in the middle of a scene. `number` counts its remarks."""
        remarks = [moment["what"] for moment in self._planned if "remark" in moment]
        return f"With {self._without}: {remarks[number]}"

    def _place_of(self, scene: int) -> int:
        return next(place for place, moment in enumerate(self._planned) if moment.get("scene") == scene)


def _what_happens(told: Sequence[Moment]) -> list[Moment]:
    """Return every change of a server, every message and every event, with their times."""

    def compared(record: dict[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in record.items() if name not in NOT_COMPARED}

    return [{**compared(moment), "fields": compared(moment.get("fields", {}))} for moment in told]


def _differences(told: Sequence[Moment], planned: Sequence[Moment], shown: bool) -> list[str]:
    """Return sentences for the first facts that are not as planned: of those that are `shown`, or of the others."""
    ours, theirs = servers_after(told), servers_after(planned)
    alike: dict[tuple[int, str, str, str], list[str]] = {}
    for server in sorted(ours.keys() & theirs.keys()):
        for rank, (fact, expected) in enumerate(zip(_facts(server, ours[server]), _facts(server, theirs[server]))):
            if fact.value != expected.value and shown == (fact.is_shown or expected.is_shown):
                alike.setdefault((rank, fact.name, fact.value, expected.value), []).append(server)
    return [
        f"On {listed(servers)}, {name} is {value}, and not {expected}."
        for (_, name, value, expected), servers in sorted(alike.items())[:MOST_DIFFERENCES]
    ]


def _facts(name: str, server: dict[str, Any]) -> Iterator[_Fact]:
    """Yield what a scene may be about, the most telling first."""
    entries = [(index, term) for index, (term, _) in server["log"].items() if index > server["start"]]
    is_follower = server["role"] == "follower"
    yield _Fact("the role", server["role"])
    yield _Fact("commitIndex", str(server["commit"]))
    yield _Fact("the state machine", " ".join(f"{key}={value}" for key, value in server["store"].items()) or "empty")
    yield _Fact("the last entry", "{} of term {}".format(*max(entries)) if entries else "missing")
    yield _Fact("the snapshot", f"up to entry {server['start']}" if server["start"] else "missing")
    yield _Fact("currentTerm", str(server["term"]))
    has_label = is_follower and not server["leader"] and server["vote"] not in (None, name)  # "voted for S5"
    yield _Fact("votedFor", server["vote"] or "null", has_label)
    matched = server.get("match", {}).values() if server["role"] == "leader" and entries else ()
    yield _Fact("the count of copies of its last entry", str(sum(index >= max(entries)[0] for index in matched)))
    # A follower's leader is not drawn either, but a title may say whose requests it rejects, as in Figure 13.
    yield _Fact("the known leader", server["leader"] or "none", is_follower)
    yield _Fact("the log, by terms,", " ".join(str(term) for _, term in sorted(entries)) or "empty")


def _other_way(told: Sequence[Moment], planned: Sequence[Moment]) -> str:
    """Return the first event in which two runs differ whose servers have ended up alike; nothing if there is none."""
    for ours, theirs in zip_longest(_events(told), _events(planned)):
        if ours != theirs:
            return f"This run got here in another way: first with {_quoted(ours)} in place of {_quoted(theirs)}."
    return ""


def _events(told: Sequence[Moment]) -> list[str]:
    return [f"{moment.get('s', '')} {moment['what']}".lstrip() for moment in told if "what" in moment]


def _quoted(event: str | None) -> str:
    return f"“{event}”" if event else "no event"
