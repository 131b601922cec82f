"""Checks the times that a program gives to the simulated network and disks."""


def whole_nanoseconds(what: str, shortest: float, longest: float) -> tuple[int, int]:
    """Return the range from which the duration of `what` is drawn. Raises ValueError if there is none."""
    if shortest % 1 or longest % 1:
        raise ValueError(f"a {what} takes whole nanoseconds, not {shortest} to {longest}; for 0.1 s, write 100_000_000")
    if shortest > longest:
        raise ValueError(
            f"the shortest {what} ({shortest} ns) is above the longest ({longest} ns); give both, in order"
        )
    return int(shortest), int(longest)
