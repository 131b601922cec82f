"""What a one-file server gets for the clocks of `time` and `datetime`: the virtual time."""

import datetime
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Self

from raft_threads.learn.simulation.one_file.threads import monotonic, sleep
from raft_threads.learn.simulation.scheduler import SECOND

# What `time.time()` returns when a run begins.
EPOCH = 1_400_000_000
# The number of `time.CLOCK_REALTIME`. Windows has no name for it.
_REAL_TIME = 0


def _now() -> float:
    return EPOCH + monotonic()


class _StandsIn(type):
    """Lets `isinstance` accept real dates, too: `datetime.now().date()` returns one."""

    def __instancecheck__(cls, value: object) -> bool:
        return type.__instancecheck__(cls.__bases__[-1] if cls.__module__ == __name__ else cls, value)


class Date(datetime.date, metaclass=_StandsIn):
    """Stands in for `datetime.date`."""

    @classmethod
    def today(cls) -> Self:
        return cls.fromtimestamp(_now())


class DateTime(Date, datetime.datetime):
    """Stands in for `datetime.datetime`."""

    @classmethod
    def now(cls, tz: Any = None) -> Self:
        return cls.fromtimestamp(_now(), tz)

    @classmethod
    def utcnow(cls) -> Self:
        return cls.now(datetime.UTC).replace(tzinfo=None)


def _in_nanoseconds(clock: Callable[..., float], *which: int) -> int:
    return round(clock(*which) * SECOND)


def _by_default_now(function: Callable[[float], Any], seconds: float | None = None) -> Any:
    return function(_now() if seconds is None else seconds)


def functions_of_time() -> dict[str, Any]:
    """Return the functions of `time` that read a clock, or wait."""
    clocks: dict[str, Any] = {"monotonic": monotonic, "perf_counter": monotonic, "time": _now}
    clocks["clock_gettime"] = lambda which: _now() if which == _REAL_TIME else monotonic()
    clocks["process_time"] = clocks["thread_time"] = lambda: 0.0  # running code takes no virtual time
    functions = clocks | {f"{name}_ns": partial(_in_nanoseconds, clock) for name, clock in clocks.items()}
    functions |= {name: partial(_by_default_now, vars(time)[name]) for name in ("gmtime", "localtime", "ctime")}
    functions["asctime"] = lambda moment=None: time.asctime(moment or time.localtime(_now()))
    functions["strftime"] = lambda form, moment=None: time.strftime(form, moment or time.localtime(_now()))
    functions["sleep"] = sleep
    # Like the real ones, they must not become methods in a class, as `localtime` would in `logging.Formatter`.
    return {name: partial(function).__call__ for name, function in functions.items()}
