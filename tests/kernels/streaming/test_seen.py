"""Events that come again, against a list of all events: ids of all types, several partitions, and little memory."""

from __future__ import annotations

import random
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from windows_reference import seen

from mrcore.errors import BudgetError
from mrcore.kernels.streaming.seen import BLOCK, SeenIds
from mrcore.kernels.streaming.windows import Clock
from mrcore.kernels.values.columns import BATCH
from mrcore.windowing import seen_ids
from mrcore.windowing.watermarks import PartitionClock

TYPES = ("int", "int", "string", "float")
IDS = st.tuples(
    st.none() | st.integers(-2, 2), st.none() | st.sampled_from(["", "a", "b" * 300]), st.sampled_from([0.0, -0.0, 1.5])
)
ROWS = st.lists(st.tuples(st.integers(0, 90), IDS), max_size=60)


def clock_of(within, memory=1 << 20, ids=(1, 2, 3), types=TYPES, disorder=5):
    """A clock that leaves out what comes again, and the tables that did not fit its memory."""
    stored = []

    def store(table):
        stored.append(bytes(table))
        return stored[-1]

    return Clock(types, 0, disorder=disorder, seen=SeenIds(ids, within, memory, store)), stored


def placed(rows, disorder=5):
    """Rows with their watermarks."""
    clock = PartitionClock(disorder)
    found = []
    for row in rows:
        found.append((row, clock.watermark))
        clock.take(row[0])
    return found


@given(ROWS, st.integers(1, 60))
def test_only_rows_with_new_ids_are_emitted(rows, within):
    clock, _ = clock_of(within)
    events = [("", None if None in found else found, time, mark) for (time, found), mark in placed(rows)]
    kinds = seen(events, within)
    plain = seen_ids.SeenIds(within)
    assert [{True: "new", False: "again", None: "old"}[plain.take(*event[1:])] for event in events] == kinds
    found = []
    for columns in json_batches([(time, *name) for time, name in rows], TYPES):
        taken = clock.run(columns)
        found += zip(*[taken.values(at) for at in range(4)], strict=True)
    assert found == [(time, *name) for (time, name), kind in zip(rows, kinds, strict=True) if kind == "new"]
    assert (clock.seen.repeated, clock.seen.late) == (kinds.count("again"), kinds.count("old"))


def story(draw, count, again, within):
    """Events in the order of time, of which some come again at once or much later."""
    sent = []
    for number in range(count):
        sent.append((number, number))
        yield sent[-1]
        while draw.random() < again:
            yield sent[-draw.randrange(1, min(len(sent), 3 * within) + 1)]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("memory", [200_000, 1 << 24])
def test_ids_that_do_not_fit_the_memory_are_known_all_the_same(memory):
    rows = list(story(random.Random(7), 30 * BATCH, 0.3, 5 * BATCH))
    within = 5 * BATCH
    clock, stored = clock_of(within, memory, (1,), ("int", "int"))
    found = []
    for columns in json_batches(rows, ("int", "int")):
        found += clock.run(columns).values(1)
    assert found == list(range(30 * BATCH))
    assert clock.seen.repeated > 1000 < clock.seen.late
    assert bool(stored) == (memory < 1 << 24) and len(clock.seen) < 20 * BATCH


def test_insufficient_memory_is_reported():
    clock, _ = clock_of(1 << 40, 1, (1,), ("int", "int"))
    with pytest.raises(BudgetError, match=r"3,072 ids .* raise the executor's"):
        for columns in json_batches(list(story(random.Random(7), 5 * BATCH, 0, 9)), ("int", "int")):
            clock.run(columns)


@pytest.mark.slow
def test_partitions_have_ids_of_their_own_and_changes_bring_them_back():
    draw = random.Random(8)
    within = 4 * BATCH
    types = ("int", "int")
    events = {name: list(story(draw, 100 * BATCH, 0.1, within)) for name in (b"a", b"b")}
    clock, _ = clock_of(within, ids=(1,), types=types)
    times = dict.fromkeys(events, clock.state)
    at = dict.fromkeys(events, 0)
    blocks = []
    found = {b"a": [], b"b": []}
    while any(at[name] < len(rows) for name, rows in events.items()):
        name = draw.choice(list(events))
        clock.seen.turn(name)
        clock.state = times[name]
        rows = events[name][at[name] : at[name] + 3 * BATCH]
        for columns in json_batches(rows, types):
            found[name] += clock.run(columns).values(1)
        at[name] += len(rows)
        times[name] = clock.state
        clock.seen.forget(min([max(0, one[0]) - 6 for one in times.values()]))
        if not draw.randrange(9):  # as after a crash
            blocks += [*[block for block, _ in clock.seen.full], clock.seen.changes_left()]
            clock, _ = clock_of(within, ids=(1,), types=types)
            greatest = [clock.seen.put(block, goes_on=block is blocks[-1]) for block in blocks]
            assert all(a <= b + 100 * BATCH for a, b in pairwise(greatest))
            blocks.pop()
    assert found[b"a"] == found[b"b"] == list(range(100 * BATCH))


def test_a_malformed_block_is_refused():
    ids = clock_of(5)[0].seen
    for size in (1, 25, BLOCK + 24):
        with pytest.raises(ValueError, match="not a valid size for a block of ids"):
            ids.put(bytes(size))
    with pytest.raises(ValueError, match="got 0 microseconds"):
        clock_of(0)
