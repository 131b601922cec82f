"""§8: if no value is written twice, a history is checked without a search, and with the search's result."""

import random
from dataclasses import replace

import pytest

from raft_threads.learn.checks import distinct_values
from raft_threads.learn.checks.histories import CAS, READ, WRITE, History, Operation
from raft_threads.learn.checks.linearizability import check
from raft_threads.learn.checks.linearization_search import Search


def any_operations(chance: random.Random, count: int) -> list[Operation]:
    """Return operations with random times and answers, of which about a third have an order."""
    positions, operations = chance.sample(range(1, 2 * count + 1), 2 * count), []
    for number in range(count):
        f, seen = chance.choice([READ, WRITE, WRITE, CAS]), chance.choice([None, *range(count)])
        invoked, returned = sorted(positions[2 * number : 2 * number + 2])
        argument, result = {READ: (None, seen), WRITE: (number, None), CAS: ((seen, number), True)}[f]
        operation = Operation(number, f, "x", argument, invoked, returned=returned, result=result)
        is_answered = f == READ or chance.random() < 0.6
        operations.append(operation if is_answered else replace(operation, returned=None, result=None))
    return sorted(operations, key=lambda operation: operation.invoked)


@pytest.mark.parametrize("count", [1500, pytest.param(30_000, marks=pytest.mark.soak)])
def test_the_result_is_that_of_the_search(count: int) -> None:
    results = set()
    for seed in range(count):
        operations = any_operations(random.Random(seed), 2 + seed % 6)
        results.add(expected := Search(operations).run(100_000))
        assert distinct_values.has_order(operations) == expected, f"seed {seed}"
    assert results == {True, False}


def many_in_flight(last_read: int) -> list[Operation]:
    """Return 60 writes, each with a cas and a read, all in flight at once; and two reads afterwards."""
    history = History()
    requests = [[(WRITE, n, n), (CAS, [n, n + 100], [n, n + 100]), (READ, None, n)] for n in range(60)]
    flat = list(enumerate(request for three in requests for request in three))
    for process, (f, argument, _) in flat:
        history.invoke(process, f, "x", argument)
    for process, (f, _, answer) in random.Random(1).sample(flat, len(flat)):
        history.ok(process, f, "x", answer)
    for value in (107, last_read):
        history.invoke(0, READ, "x")
        history.ok(0, READ, "x", value)
    return history.operations()


def test_dozens_of_requests_in_flight_need_no_time() -> None:
    assert check(many_in_flight(107), timeout=0).is_linearizable


def test_a_conflict_among_dozens_of_requests_in_flight_is_shown_with_few_of_them() -> None:
    (window,) = check(many_in_flight(108)).windows
    assert len(window.operations) <= 6 and window.operations[-1].result == 108


@pytest.mark.parametrize(("values", "are_distinct"), [([1, True, "1"], True), ([1, 1], False), ([None], False)])
def test_values_differ_by_their_type_too_and_null_is_not_new(values: list, are_distinct: bool) -> None:
    writes = [Operation(n, WRITE, "x", value, n + 1) for n, value in enumerate(values)]
    assert distinct_values.has_distinct_values(writes) == are_distinct
