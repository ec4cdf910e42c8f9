"""Dense tables against groups made by Python: all states, joined tables, and rows of two panes at once."""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import FLOATS, TYPES, batches
from rows_reference import Row, grouping

from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.kernels.streaming.dense import DenseTable, RecentPanes
from mrcore.kernels.streaming.windows import Clock
from mrcore.kernels.values.columns import BATCH

KINDS = [("rows", "int", 0)] + [
    (kind, of, column)
    for column, of in enumerate(TYPES)
    for kind in ("nulls", "sum", "min", "max")
    if (kind, of) != ("sum", "string")
]
BOUNDS = (-5, 17)


def reader_of(states: States, keys: int) -> GroupReader:
    """Makes rows of all that the groups keep, as ``grouping`` does, but without first and last values."""
    found = [("key", index, 0) for index in range(keys)] + [("rows", 0, 0)]
    for index, (kind, of, column) in enumerate(KINDS[1:], 1):
        nulls = KINDS.index(("nulls", of, column))
        found.append(("values", 0, nulls) if kind == "nulls" else ("state", index, nulls))
        if kind == "sum":
            found.append(("mean", index, nulls))
    return GroupReader(["int"] * keys, states, found)


def rows_of(read) -> list[tuple]:
    return [row for made in read for row in zip(*(made.values(at) for at in range(made.count)), strict=True)]


def wanted(rows: list[Row]) -> list[tuple]:
    """Of each column, grouping() ends with first and last, which these states leave out."""
    left_out = {2 + 7 - 2, 2 + 7 - 1, 2 + 14 - 2, 2 + 14 - 1, 2 + 14 + 5 - 2, 2 + 14 + 5 - 1}
    return [tuple(value for at, value in enumerate(row) if at not in left_out) for row in grouping(rows, TYPES, [0])]


def check(table: DenseTable, states: States, rows: list[Row]) -> None:
    """Compares the rows that are made of the table itself, and those of its records."""
    assert rows_of(reader_of(states, 3).results(table, *BOUNDS)) == [(*BOUNDS, *row) for row in wanted(rows)]
    reader = reader_of(states, 1)
    assert [row for block in table.records(64) for row in rows_of(reader.read(block))] == wanted(rows)


TEXTS = st.sampled_from(["", "a", "b\0c", "a long text of many bytes"])
ROWS = st.lists(st.tuples(st.integers(-9, 9), st.none() | FLOATS, st.none() | TEXTS), max_size=40)


@given(ROWS, ROWS)
def test_dense_tables_give_correct_groups_alone_and_merged(rows, others):
    states = States(KINDS)
    table, other, joined = [DenseTable(0, states, first, 30) for first in (-10, -20, -30)]
    for made, held in ((table, rows), (other, others)):
        assert all(made.add(columns) for columns in batches(held))
        check(made, states, held)
    joined = DenseTable(0, states, -30, 50)
    assert joined.join(table)
    assert joined.join(other)
    check(joined, states, rows + others)
    joined.clear()
    check(joined, states, [])


@pytest.mark.parametrize("count", [1, BATCH - 1, BATCH, BATCH + 1, 3 * BATCH])
def test_a_dense_table_holds_a_batch_of_groups_or_more(count):
    rows = [(key, 0.5, "a") for key in range(count)] * 2
    random.Random(1).shuffle(rows)
    states = States(KINDS)
    table = DenseTable(0, states, 0, count)
    assert all(table.add(columns) for columns in batches(rows))
    assert table.count() == (count, 0, count - 1)
    check(table, states, rows)


@pytest.mark.parametrize("key", [None, 7, 10, 1 << 62, -(1 << 63)])
def test_a_batch_with_another_key_changes_nothing(key):
    states = States(KINDS)
    table = DenseTable(0, states, 8, 2)
    assert all(table.add(columns) for columns in batches([(8, 1.0, "a")]))
    assert not any(table.add(columns) for columns in batches([(9, 1.0, "a"), (key, 1.0, "a")]))
    check(table, states, [(8, 1.0, "a")])


def test_a_table_that_cannot_take_all_groups_says_so():
    states = States(KINDS)
    small = DenseTable(0, states, 0, 5)
    large = DenseTable(0, states, 0, 9)
    assert all(large.add(columns) for columns in batches([(5, 1.0, "a")]))
    assert not small.join(large)
    with pytest.raises(ValueError, match="cannot be joined"):
        small.join(DenseTable(0, States(KINDS), 0, 5))


@given(st.lists(st.none() | st.integers(-70_000, 70_000) | st.integers(-(1 << 62), 1 << 62), max_size=50))
def test_a_group_table_reports_its_key_count_and_bounds(keys):
    table = GroupTable([0], States(KINDS[:1]), 1 << 20)
    for columns in batches([(key, 0.0, "") for key in keys]):
        assert table.add(columns) == columns.rows
    short = {key for key in keys if key is not None and abs(key) < 1 << 40}
    count, least, most = table.bounds()
    if short and all(key is None or abs(key) < 1 << 40 for key in keys):
        assert (count, least, most) == (len(short), min(short), max(short))
    assert count >= len(short)


EVENTS = st.lists(st.lists(st.tuples(st.integers(0, 24), st.integers(0, 3)), min_size=1, max_size=6), max_size=8)


@given(EVENTS, st.integers(0, 9), st.sampled_from([-1, 6]), st.booleans())
def test_rows_are_aggregated_into_two_adjacent_panes(events, disorder, future, has_older):
    """Panes begin at 0 and 10, and are windows themselves. Batches that are not that simple are left to others."""
    clock, other = [Clock(TYPES, 0, disorder=disorder, future=future) for _ in range(2)]
    states = States(KINDS[:2])
    newer = DenseTable(0, states, 0, 30)
    older = DenseTable(0, states, 0, 18)
    near = RecentPanes(clock)
    taken = list[int]()
    near.choose(newer, older if has_older else None, 0, 10, 20, (9, 19))
    for batch in events:
        before = clock.state
        times = [time for time, _ in batch]
        for columns in batches([(time, 1.0, "") for time in times]):
            found = near.take(columns)
            left = None if found is None else [(pane, made.values(0)) for pane, made in found]
            other.run(columns)
        greatest = max(before[0], *times)
        pane = min(times) // 10
        is_simple = before[0] >= 0 > before[1] and max(times) < 20 and (future < 0 or max(times) <= before[0] + future)
        is_simple = is_simple and greatest - disorder - 1 < (9, 19)[pane]
        parts = [(start, [time for time in times if time // 10 == start // 10]) for start in (0, 10)]
        if pane == 1 or (has_older and max(times) < 18):  # the keys are the times: both tables have them
            parts = []
            taken += times if is_simple else []
        assert left == ([part for part in parts if part[1]] if is_simple else None)
        assert clock.state == (other.state if is_simple else before)
        clock.state = other.state
    assert older.count()[0] == len({time for time in taken if time < 10})
    assert newer.count()[0] == len({time for time in taken if time >= 10})
