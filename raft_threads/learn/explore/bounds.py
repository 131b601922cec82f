"""How far a search goes. The states multiply with each thing that may happen, so each search allows only a few."""

from typing import Any, NamedTuple


class Bounds(NamedTuple):
    """What may happen in a run, and how often."""

    terms: int
    commands: int = 0  # in one log
    restarts: bool = False
    late: bool = False  # one message at a time may stay in the network
    servers: int = 3
    slow_disk: bool = False  # a leader sends its entries before it has saved them (Diss. §10.2.1)
    slow_apply: bool = False  # a server applies its entries some time after it has committed them

    changes: int = 0  # of members, in one log (§6)
    spares: int = 0  # so many of the servers are not members at first
    new_size: int | None = None  # how many members a change must lead to; by default, any number
    snapshots: bool = False  # §7
    reads: int = 0  # at one server (§8)

    progress: bool = False  # also check that a command can be applied from each state; nothing may be slow

    # These leave out runs, so that larger clusters and more terms are within reach.
    whole_rpcs: bool = False  # no reply is lost, and a leader sends all the entries that it can
    whole_elections: bool = False  # while a candidate has servers to ask, nothing else happens
    steps: int | None = None  # the longest run; with `progress`, leave it open

    @property
    def names(self) -> list[str]:
        """The ids of all servers."""
        return [f"n{number}" for number in range(1, self.servers + 1)]

    @property
    def section(self) -> int:
        """The last section of the paper whose rules are run."""
        return 8 if self.reads else 7 if self.snapshots else 6 if self.changes else 5

    def __str__(self) -> str:
        counted = {"server": self.servers, "term": self.terms, "command": self.commands}
        counted |= {"change": self.changes, "read": self.reads}
        words = [f"{count} {thing}{'s' * (count > 1)}" for thing, count in counted.items() if count or thing == "term"]
        if self.spares:
            words[0] += f" ({self.spares} to be added)"
        if self.new_size:
            words[-1] += f" (to {self.new_size} of them)"
        allowed = {
            "snapshots": self.snapshots,
            "restarts": self.restarts,
            "late messages": self.late,
            "slow disk": self.slow_disk,
            "slow apply": self.slow_apply,
            "progress": self.progress,
            "no lost replies, full batches": self.whole_rpcs,
            "uninterrupted elections": self.whole_elections,
            f"up to {self.steps} steps": self.steps is not None,
        }
        return ", ".join(words + [word for word in allowed if allowed[word]])


def _whole(terms: int, **more: Any) -> Bounds:
    return Bounds(terms, whole_rpcs=True, whole_elections=True, **more)


_QUICK_OF_SECTION_5 = (
    Bounds(2, restarts=True, steps=7),
    Bounds(2, commands=1, steps=7),
    Bounds(2, commands=1, restarts=True, servers=2),
    Bounds(2, servers=4, whole_rpcs=True, steps=8),
    _whole(2, servers=5, steps=9),
    _whole(2, commands=1, restarts=True, slow_disk=True, steps=10),
    Bounds(2, late=True, steps=6),
    _whole(2, commands=1, late=True, steps=8),
    Bounds(1, commands=1, progress=True),
    Bounds(3, steps=10),
)
_RECOVERY = Bounds(2, restarts=True, progress=True, whole_rpcs=True)
_QUICK_OF_LATER_SECTIONS = (
    _whole(2, changes=2, steps=7),
    _whole(2, changes=1, servers=2, spares=1, restarts=True, progress=True),
    _whole(1, commands=1, snapshots=True, servers=2, restarts=True, slow_apply=True),
    _whole(2, snapshots=True, progress=True),
    _whole(2, changes=1, snapshots=True, servers=2, spares=1, restarts=True, steps=11),
    _whole(1, commands=1, reads=1, servers=2, slow_apply=True),
    _whole(2, reads=1, servers=2, progress=True),
    _whole(2, commands=1, reads=2, steps=10),
    # These three find the mistakes of changing one server at a time, without C_old,new (Diss. §4.1): a new server that
    # counts too early, a change that adds and removes, and a change before the leader has committed in its term.
    _whole(2, commands=1, changes=1, servers=4, spares=1, new_size=4, steps=10),
    _whole(2, changes=1, servers=4, spares=1, new_size=3, steps=10),
    _whole(3, changes=1, new_size=3, servers=4, steps=12),
)
QUICK_BOUNDS = (*_QUICK_OF_SECTION_5, _RECOVERY, *_QUICK_OF_LATER_SECTIONS)
# A mistake in §5 also does harm in §6 to §8. But its reader may not know those yet, so §5 comes first.
DEFAULT_BOUNDS = (
    *_QUICK_OF_SECTION_5,
    Bounds(4, whole_elections=True, steps=12),  # Figure 8
    _RECOVERY,  # only now, because a stall would end the search before it finds the greater harm
    Bounds(3, progress=True, whole_rpcs=True),
    *_QUICK_OF_LATER_SECTIONS,
    _whole(4, commands=1, steps=14),  # Figure 8 without the no-op, which takes commands
    # The others, roughly by how long they take.
    _whole(2, reads=1, progress=True),  # so that `--servers 3`, too, has a read after a failover
    _whole(2, changes=2, servers=2, restarts=True, progress=True),
    _whole(2, changes=1, spares=1, progress=True),
    _whole(2, changes=1, late=True, steps=8),
    _whole(2, commands=1, changes=1, new_size=1, restarts=True, steps=9),
    _whole(3, commands=1, snapshots=True, steps=12),
    _whole(2, commands=1, reads=1, late=True, steps=10),
    _whole(4, changes=1, new_size=1, steps=12),
    Bounds(2, late=True),
    Bounds(2, commands=1, restarts=True),
    Bounds(2, commands=1, snapshots=True, late=True, whole_elections=True, steps=10),
    Bounds(3, restarts=True, steps=13),
    _whole(3, changes=1, new_size=1, servers=4, spares=1, steps=14),
    Bounds(4, steps=13),
    Bounds(3, commands=1, steps=12),
)
# For `--servers`, which sets their number. These are within reach even with five.
_OF_ANY_SIZE = (
    _whole(2, steps=9),
    _whole(1, commands=1, progress=True),
    Bounds(2, whole_rpcs=True, steps=12),
    _whole(2, restarts=True, steps=15),
    _whole(2, commands=1, steps=15),
    Bounds(2, restarts=True, steps=10),
    _whole(2, late=True, steps=10),
    _whole(3, steps=15),
    _whole(2, progress=True),
    _whole(2, snapshots=True, steps=13),
    _whole(1, snapshots=True, progress=True),
    _whole(1, reads=1, progress=True),
)


def bounds_with(servers: int) -> list[Bounds]:
    """Return bounds in which the cluster always has so many members, for a rule that is written for that size."""
    usual = [bounds for bounds in DEFAULT_BOUNDS if bounds.servers == servers and not bounds.changes]
    return list(dict.fromkeys([*usual, *(bounds._replace(servers=servers) for bounds in _OF_ANY_SIZE)]))
