"""Checks the history of a key without a search, if no value is written twice (Gibbons and Korach, 1997).

Then each answer names the write that it has seen. A write, the chain of cas operations that continues it, and the reads
of their values form a block: no other operation can take effect in between. So we only have to order the blocks. That
needs no search, however many requests are in flight at once.
"""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate
from typing import Any, NamedTuple

from raft_threads.learn.checks.histories import CAS, READ, WRITE, Operation, is_failed_cas

# A value with its type, because 1 == True == 1.0 in Python.
Value = tuple[type, Any]
ABSENT: Value = (type(None), None)
# By value: the operation that wrote it, and the reads that saw it.
_Writers = dict[Value, Operation]
_Readers = dict[Value, list[Operation]]


class Block(NamedTuple):
    """A block must come before another one if its first answer precedes the other's last invocation."""

    first_answer: float
    last_invocation: float


def has_distinct_values(operations: Sequence[Operation]) -> bool:
    """Return whether these are reads, writes and cas operations that did not fail, and each writes another value."""
    if any(each.f not in (READ, WRITE, CAS) or is_failed_cas(each) for each in operations):
        return False
    values = [ABSENT, *(_written(each) for each in operations if each.f != READ)]
    return len(set(values)) == len(values)


def has_order(operations: Sequence[Operation]) -> bool:
    """Return whether an order explains the operations on one key. They must have distinct values."""
    blocks = _blocks(operations)
    if blocks is None:
        return False
    # The blocks have an order unless there are two of which each must come before the other.
    blocks.sort()
    answers = [block.first_answer for block in blocks]
    latest = [-math.inf, *accumulate((block.last_invocation for block in blocks), max)]
    return not any(
        latest[bisect_left(answers, block.last_invocation, hi=number)] > block.first_answer
        for number, block in enumerate(blocks)
    )


def conflict(operations: Sequence[Operation]) -> list[Operation]:
    """Return a few operations whose answers conflict, in a history without an order, whatever the others did."""
    unanswered = [replace(each, returned=None, result=None) for each in operations]
    kept = [number for number, each in enumerate(operations) if each.returned is not None]
    size = len(kept)
    while size > 1:  # drop large parts first, so that a long history needs few checks
        size = (size + 1) // 2
        for start in reversed(range(0, len(kept), size)):
            fewer = {*kept[:start], *kept[start + size :]}
            if not has_order([operations[n] if n in fewer else each for n, each in enumerate(unanswered)]):
                kept = sorted(fewer)
    return [operations[number] for number in kept]


def _blocks(operations: Sequence[Operation]) -> list[Block] | None:
    """Return the blocks, or None if the operations of one block contradict each other."""
    writers = {_written(each): each for each in operations if each.f != READ}
    readers: dict[Value, list[Operation]] = defaultdict(list)
    for each in operations:
        if each.f == READ and each.returned is not None:
            readers[_typed(each.result)].append(each)
    effective = _values_that_took_effect(writers, readers)
    successors = None if effective is None else _successors(effective, writers)
    if effective is None or successors is None:
        return None
    blocks = []
    first_values = [value for value in effective if writers[value].f == WRITE]
    for first in [ABSENT, *first_values]:
        block = _block(_take_chain(first, successors, writers, readers))
        if block is None:
            return None
        blocks.append(block)
    if successors:  # what no chain has reached is a circle of cas operations
        return None
    blocks[0] = blocks[0]._replace(first_answer=-math.inf)  # the key is absent before anything else
    return blocks


def _values_that_took_effect(writers: _Writers, readers: _Readers) -> set[Value] | None:
    """Return the values that the key must have had, or None if no operation wrote one of them.

    An operation without an answer must have taken effect if its value was seen. Otherwise, assume that it has not.
    """
    acknowledged = [value for value, writer in writers.items() if writer.returned is not None]
    to_follow = [*readers, *acknowledged]
    effective: set[Value] = set()
    while to_follow:
        value = to_follow.pop()
        if value == ABSENT or value in effective:
            continue
        if value not in writers:
            return None
        effective.add(value)
        if writers[value].f == CAS:  # it has seen the value that it expected
            to_follow.append(_expected(writers[value]))
    return effective


def _successors(effective: set[Value], writers: _Writers) -> dict[Value, Value] | None:
    """Return for each value the one by which a cas has replaced it, or None if two have replaced the same value."""
    swapped_in = [value for value in effective if writers[value].f == CAS]
    successors = {_expected(writers[value]): value for value in swapped_in}
    return successors if len(successors) == len(swapped_in) else None


def _take_chain(
    value: Value, successors: dict[Value, Value], writers: _Writers, readers: _Readers
) -> list[list[Operation]]:
    """Return the write of `value`, its reads, the cas that replaces it, and so on. Remove those from `successors`."""
    steps = [] if value == ABSENT else [[writers[value]]]
    steps.append(readers[value])
    while value in successors:
        value = successors.pop(value)
        steps.append([writers[value]])
        steps.append(readers[value])
    return steps


def _block(steps: list[list[Operation]]) -> Block | None:
    """Return the block in which these groups of operations take effect in turn; None if their times forbid that."""
    first_answer, last_invocation = math.inf, -math.inf
    for step in filter(None, steps):
        answer = min(map(_end, step))
        if answer < last_invocation:
            return None
        first_answer = min(first_answer, answer)
        last_invocation = max(last_invocation, *(each.invoked for each in step))
    return Block(first_answer, last_invocation)


def _end(operation: Operation) -> float:
    return math.inf if operation.returned is None else operation.returned


def _written(operation: Operation) -> Value:
    return _typed(operation.argument if operation.f == WRITE else operation.argument[1])


def _expected(cas: Operation) -> Value:
    return _typed(cas.argument[0])


def _typed(value: Any) -> Value:
    return type(value), value
