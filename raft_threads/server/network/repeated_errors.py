"""Keeps an error that repeats from flooding the log. Servers and clients retry many times a second (§5.5)."""

# An error that has not occurred for so many seconds is news again.
_FORGOTTEN_AFTER = 60.0
_MOST_REMEMBERED = 1000


class RepeatedErrors:
    """Remembers when each error last occurred. Its owner's lock guards it."""

    def __init__(self) -> None:
        self._occurred_at: dict[str, float] = {}  # the least recent one first

    def is_new(self, error: str, now: float) -> bool:
        """Note that `error` occurs at `now` (monotonic seconds); return whether to log it."""
        before = self._occurred_at.pop(error, None)
        self._occurred_at[error] = now
        if len(self._occurred_at) > _MOST_REMEMBERED:
            del self._occurred_at[next(iter(self._occurred_at))]
        return before is None or now - before > _FORGOTTEN_AFTER
