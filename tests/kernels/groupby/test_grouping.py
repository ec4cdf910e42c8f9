"""The group table, its states and their merge, against groups made by Python."""

from __future__ import annotations

import math
import random
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import FLOATS, TYPES, batches
from rows_reference import Row, grouping

from mrcore.errors import CorruptionError
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.kernels.shuffle.merge import Merge, encode_bytes_record
from mrcore.kernels.shuffle.sort_buffer import SortBuffer
from mrcore.kernels.values.columns import encode_key

STATES = [("rows", "int", 0)] + [
    (kind, of, column)
    for column, of in enumerate(TYPES)
    for kind in ("nulls", "sum", "min", "max", "first", "last")
    if (kind, of) != ("sum", "string")
]


def results_of(states: list[tuple[str, str, int]], keys: int) -> list[tuple[str, int, int]]:
    """The key, the number of rows, and of each column the number of values, all states and the mean."""
    found = [*[("key", index, 0) for index in range(keys)], ("rows", 0, 0)]
    for index, (kind, of, column) in enumerate(states[1:], 1):
        nulls = states.index(("nulls", of, column))
        found.append(("values", 0, nulls) if kind == "nulls" else ("state", index, nulls))
        if kind == "sum":
            found.append(("mean", index, nulls))
    return found


class Groups:
    """Groups rows as a job does: tables that fill, a sort buffer that fills, and a merge of all runs."""

    def __init__(self, by: list[int], table_bytes: int = 1 << 20, buffer_bytes: int = 1 << 22, partitions: int = 1):
        self.states = States(STATES)
        self.by = by
        self.table = GroupTable(by, self.states, table_bytes, partials=True)
        self.buffer = SortBuffer(buffer_bytes, partitions, kind="values")
        self.runs: list[list[list[bytes]]] = []
        self.emptied = 0

    def add(self, rows: list[Row]) -> None:
        for columns in batches(rows):
            added = self.table.add(columns)
            while added < columns.rows:
                assert self.table.full
                self.empty()
                added = self.table.add(columns, added)

    def empty(self) -> None:
        self.emptied += 1
        while not self.table.move(self.buffer):
            self.write()

    def write(self) -> None:
        while self.buffer.begin_run():
            parts = range(self.buffer.partitions)
            self.runs.append([[bytes(block) for block in self.buffer.blocks(part, 4096)] for part in parts])
        self.buffer.clear()

    def rows(self, partition: int = 0, passes: int = 1) -> list[tuple]:
        runs = [run[partition] for run in self.runs]
        for _ in range(passes - 1):
            half = len(runs) // 2
            runs = [self.merged(runs[:half]), self.merged(runs[half:])]
        reader = GroupReader([TYPES[column] for column in self.by], self.states, results_of(STATES, len(self.by)))
        found = []
        for block in self.merged(runs):
            for columns in reader.read(block):
                found += zip(*(columns.values(index) for index in range(columns.count)), strict=True)
        return found

    def merged(self, runs: list[list[bytes]]) -> list[bytes]:
        return [bytes(chunk) for chunk in Merge(runs, "records", room=4096, kind="states", states=self.states)]


KEYS = st.sampled_from(["", "a", "b\0c", "a long key of many bytes"])
ROWS = st.lists(
    st.tuples(st.none() | st.integers(-3, 3) | st.integers(-(1 << 60), 1 << 60), st.none() | FLOATS, st.none() | KEYS),
    min_size=1,
    max_size=60,
)


@given(ROWS, st.sampled_from([[0], [1], [2], [2, 0], [0, 2, 1]]), st.integers(1, 4))
def test_groups_are_those_of_python_however_the_rows_are_divided(rows, by, pieces):
    groups = Groups(by)
    for piece in range(pieces):
        groups.add(rows[len(rows) * piece // pieces : len(rows) * (piece + 1) // pieces])
        groups.empty()
        groups.write()
    wanted = grouping(rows, TYPES, by)
    assert groups.rows() == wanted
    assert groups.rows(passes=2) == wanted


@given(ROWS, st.sampled_from([[0], [1], [2], [2, 0], [0, 2, 1]]))
def test_result_rows_are_read_directly_from_a_table(rows, by):
    states = States(STATES)
    table = GroupTable(by, states, 1 << 20)
    for columns in batches(rows):
        assert table.add(columns) == columns.rows
    reader = GroupReader(["int", "int", *[TYPES[column] for column in by]], states, results_of(STATES, len(by) + 2))
    found = []
    for columns in reader.results(table, -5, 17):
        found += zip(*(columns.values(index) for index in range(columns.count)), strict=True)
    assert found == [(-5, 17, *row) for row in grouping(rows, TYPES, by)]


@given(ROWS, st.sampled_from([[0], [1], [2], [2, 0], [0, 2, 1]]), st.booleans())
def test_a_table_gives_its_rows_in_the_order_of_their_first_appearance(rows, by, partials):
    states = States(STATES)
    table = GroupTable(by, states, 1 << 20, partials=partials)
    assert sum(table.add(columns) for columns in batches(rows)) == len(rows)
    found = []
    for columns in GroupReader([TYPES[column] for column in by], states, results_of(STATES, len(by))).read_table(table):
        found += zip(*(columns.values(index) for index in range(columns.count)), strict=True)
    wanted = {group[: len(by)]: group for group in grouping(rows, TYPES, by)}
    assert found == [wanted[key] for key in dict.fromkeys(tuple(row[column] for column in by) for row in rows)]


@pytest.mark.parametrize("keys", [1, 2])
def test_partial_sums_of_the_largest_addends_do_not_overflow(keys):
    rows: list[Row] = [(-(1 << 48), 63.0 if at > 600 else 0.75, "ab"[at % keys]) for at in range(70_000)]
    states = States([("rows", "int", 0), ("nulls", "int", 0), ("sum", "int", 0), ("sum", "float", 1)])
    table = GroupTable([2], states, 1 << 20, partials=True)
    assert sum(table.add(columns) for columns in batches(rows)) == len(rows)
    (columns,) = GroupReader(["string"], states, [("mean", 2, 1), ("state", 3, 1)]).read_table(table)
    assert columns.values(0) == [-(1 << 48)] * keys
    assert columns.values(1) == [math.fsum(row[1] for row in rows[at::keys]) for at in range(keys)]


def test_a_table_with_long_keys_gives_its_rows():
    states = States(STATES)
    rows = [(number, 0.5, "\0" * number) for number in (1, 7, 100_000, 3000)]
    table = GroupTable([2, 0], states, 1 << 24)
    assert sum(table.add(columns) for columns in batches(rows)) == len(rows)
    reader = GroupReader(["int", "int", "string", "int"], states, [("key", 2, 0), ("key", 3, 0)])
    found = []
    for columns in reader.results(table, 0, 1):
        found += zip(columns.values(0), columns.values(1), strict=True)
    assert found == [(text, number) for number, _, text in sorted(rows)]


def test_keys_of_any_size_that_differ_in_one_byte_are_other_groups():
    texts = ["a" * at + odd + "a" * (size - at) for size in range(36) for at in range(size + 1) for odd in "ab\0"]
    rows: list[Row] = [(1, 0.5, text) for text in texts * 2]
    groups = Groups([2, 0])
    groups.add(rows)
    groups.empty()
    groups.write()
    assert groups.rows() == grouping(rows, TYPES, [2, 0])


def many_rows(count: int, keys: int, seed: int = 1) -> list[Row]:
    rng = random.Random(seed)
    floats = [None, 1e-9, *(rng.normalvariate(0, 1e9) for _ in range(50))]
    texts = [None, *("x" * n for n in range(40))]
    return [(rng.randrange(keys), rng.choice(floats), rng.choice(texts)) for _ in range(count)]


def test_small_memory_gives_the_same_groups():
    rows = many_rows(30_000, 7000)
    large = Groups([0], 1 << 24)
    small = Groups([0], 1 << 19, 1 << 20)
    for groups in (large, small):
        groups.add(rows)
        groups.empty()
        groups.write()
    assert large.emptied == 1 < 5 < small.emptied
    assert large.rows() == small.rows() == grouping(rows, TYPES, [0])


@pytest.mark.parametrize("least", [-300, (1 << 48) - 300])
def test_dense_int_keys_mixed_with_others_give_the_same_groups(least):
    def shifted(count, keys):
        return [(least + key, *values) for key, *values in many_rows(count, keys)]

    groups = Groups([0], 1 << 26)
    dense = shifted(17_500, 600)
    parts = [dense, [(None, 1.0, "a"), *shifted(500, 600)], shifted(500, 600), shifted(27_000, 2000)]
    for part in parts:
        groups.add(part)
    groups.empty()
    groups.add(dense[:100])
    groups.empty()
    groups.write()
    assert groups.rows() == grouping([row for part in (*parts, dense[:100]) for row in part], TYPES, [0])


def test_partitions_hold_each_group_once():
    rows = many_rows(3000, 500)
    groups = Groups([0], partitions=5)
    groups.add(rows)
    groups.empty()
    groups.write()
    found = [row for partition in range(5) for row in groups.rows(partition)]
    assert sorted(found, key=lambda row: row[0]) == grouping(rows, TYPES, [0])


def test_the_table_reports_its_keys_and_grows():
    table = GroupTable([0], States(STATES[:1]), 1 << 22)
    for columns in batches([(number, None, None) for number in range(20_000)]):
        assert table.add(columns) == columns.rows
    assert sorted(table.keys()) == [encode_key([number]) for number in range(20_000)]
    assert (table.distinct, table.rows) == (20_000, 20_000)
    assert table.memory_bytes < 40 * 20_000 + (1 << 19)  # with one state: a word for the key and one for the state
    table.clear()
    assert (table.distinct, table.keys()) == (0, [])


def test_a_row_that_no_table_can_take_is_an_error():
    table = GroupTable([2], States(STATES[:1]), 1 << 18)
    with pytest.raises(MemoryError, match="too large for a group table"):
        for columns in batches([(1, None, "x" * (1 << 19))]):
            table.add(columns)


def test_a_sum_beyond_int64_is_an_error_only_at_the_end():
    states = States([("rows", "int", 0), ("nulls", "int", 0), ("sum", "int", 0)])
    largest = (1 << 63) - 1
    for values, total in (([largest, 1, -5], largest - 4), ([largest, 1], None), ([-largest, -2], None)):
        table = GroupTable([2], states, 1 << 20)
        buffer = SortBuffer(1 << 22, kind="values")
        for columns in batches([(value, None, "") for value in values]):
            table.add(columns)
        table.move(buffer)
        buffer.begin_run()
        (block,) = map(bytes, buffer.blocks(0, 4096))
        reader = GroupReader(["string"], states, [("state", 2, 1), ("mean", 2, 1)])
        if total is None:
            with pytest.raises(OverflowError) as caught:
                list(reader.read(block))
            assert caught.value.args == (0,)
            continue
        for columns in reader.read(block):
            assert columns.values(0) == [total]
            assert columns.values(1) == [float(Fraction(total, len(values)))]


def test_nan_and_infinities_go_through_sums():
    rows = [(1, math.inf, None), (2, math.inf, None), (2, -math.inf, None), (3, math.nan, None), (3, 1.0, None)]
    groups = Groups([0])
    groups.add(rows)
    groups.empty()
    groups.write()
    sums = [row[2 + 7 + 1] for row in groups.rows()]
    assert sums[0] == math.inf and math.isnan(sums[1]) and math.isnan(sums[2])


@pytest.mark.parametrize("value", [b"", b"\x01", b"\x01\x00\xff", b"\x01\x00" * 9 + b"\x07"])
def test_damaged_states_are_corruption(value):
    states = States(STATES)
    reader = GroupReader(["int"], states, [("rows", 0, 0)])
    with pytest.raises(CorruptionError):
        list(reader.read(encode_bytes_record(encode_key([1]), value)))


def test_states_that_do_not_belong_together_are_refused():
    with pytest.raises(ValueError, match="first state"):
        States([("sum", "int", 0)])
    with pytest.raises(ValueError, match="states"):
        Merge([], "records", kind="states")
