"""Rows through a shuffle and back, sorted and joined, against plain Python; and values that are no rows."""

from __future__ import annotations

import pickle
import random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from rows_reference import Row, best, rows

from mrcore.engine.shuffle.least_keys import LeastKeys
from mrcore.kernels.best import BestBounds
from mrcore.kernels.codec import KeyCodec, ValueCodec
from mrcore.kernels.merge import encode_bytes_record
from mrcore.kernels.pairs import PairWriter
from mrcore.kernels.radix import SortBuffer
from mrcore.kernels.rows import HOWS, NotRows, RowGroups, RowPairs

TYPES = ("int", "float", "string", "bool", "binary")
VALUES = (
    st.sampled_from([None, 0, 1, -1, 255, -256, 2**63 - 1, -(2**63)]),
    st.sampled_from([None, 0.0, 1.5, -1.5, 1e300, 5e-324]),
    st.sampled_from([None, "", "a", "ab", "b\0", "b\0a", "é", "x" * 300]),
    st.sampled_from([None, True, False]),
    st.sampled_from([None, b"", b"a", b"ab", b"b\0", b"b\0\xff", b"\xff" * 300]),
)
TABLES = st.lists(st.tuples(*VALUES), max_size=12)


Key = list[tuple[int, bool, bool]]


def shuffled(
    *sides: tuple[str, list[Row], Key], order: Key | tuple[()] = (), first: int = 0, bounds: BestBounds | None = None
) -> list[bytes]:
    """The blocks that a shuffle makes of them."""
    buffer = SortBuffer(4 << 20, kind="values")
    writer = PairWriter(None, KeyCodec(), ValueCodec(pickle.dumps, pickle.loads), buffer)
    for use, table, keys in sides:
        pairs = RowPairs(writer, use, keys, order, LeastKeys(first) if first else None, bounds=bounds)
        for columns in json_batches(table, TYPES):
            pairs.add(columns)
    assert writer.pairs == sum(len(table) for _, table, _ in sides) or first or bounds
    blocks = []
    while buffer.begin_run():
        blocks += [bytes(block) for block in buffer.blocks(0, 1 << 16)]
    return blocks


def read(groups: RowGroups) -> list[Row]:
    found: list[Row] = []
    while groups.read():
        columns = [groups.columns.values(at) for at in range(groups.columns.count)]
        found += zip(*columns, strict=True)
    return found


@given(table=TABLES, by=st.lists(st.tuples(st.integers(0, 4), st.booleans()), min_size=1, max_size=5))
def test_sorted_rows(table: list[Row], by: list[tuple[int, bool]]) -> None:
    blocks = shuffled(("sorted", table, [(column, False, descends) for column, descends in by]))
    assert repr(read(RowGroups(blocks, TYPES))) == repr(rows(table, by))


@given(table=st.lists(st.tuples(*VALUES), min_size=20, max_size=99), first=st.integers(1, 9))
def test_the_first_sorted_rows(table: list[Row], first: int) -> None:
    found = read(RowGroups(shuffled(("sorted", table, [(0, False, True), (2, False, False)]), first=first), TYPES))
    assert repr(found[:first]) == repr(rows(table, [(0, True), (2, False)])[:first])


@given(table=TABLES, by=st.sampled_from([[0], [2], [3, 2], [4, 0]]), limit=st.integers(1, 4), descends=st.booleans())
def test_the_best_rows_of_each_group(table: list[Row], by: list[int], limit: int, descends: bool) -> None:
    keys, order = [(column, False, False) for column in by], [(1, False, descends), (0, False, True)]
    blocks = shuffled(("grouped", table, keys), order=order)
    wanted = best(table, by, [(1, descends), (0, True)], limit)
    assert repr(read(RowGroups(blocks, TYPES, best=limit))) == repr(wanted)
    for memory in 1, 4096:  # with one slot, most groups have none
        blocks = shuffled(("grouped", table, keys), order=order, bounds=BestBounds(max(1, limit), memory))
        assert repr(read(RowGroups(blocks, TYPES, best=limit))) == repr(wanted)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("by", [0, 2])
def test_bounds_keep_most_rows_of_large_groups_out_of_the_shuffle(by: int) -> None:
    """Names of groups have up to 14 bytes and differ in the last one; many values differ only behind their prefix."""
    draw, names = random.Random(by), [f"{'g' * size}{last}" for size in (0, 5, 6, 12) for last in "abcde"]
    values = [1.0 + step * 2.0**-52 for step in range(3)] + [draw.random() for _ in range(500)]
    table: list[Row] = [(draw.randrange(20), draw.choice(values), draw.choice(names), True, b"") for _ in range(20_000)]
    how: dict[str, Any] = {"order": [(1, False, True)]}
    whole = shuffled(("grouped", table, [(by, False, False)]), **how)
    few = shuffled(("grouped", table, [(by, False, False)]), **how, bounds=BestBounds(3, 1 << 16))
    assert read(RowGroups(few, TYPES, best=3)) == best(table, [by], [(1, True)], 3)
    assert 10 * sum(map(len, few)) < sum(map(len, whole))


def test_texts_of_any_size_sort_with_a_zero_at_any_place() -> None:
    """Short texts are copied and searched by words that overlap."""
    texts = [("ab" * 9)[:at] + odd + "c" * behind for at in range(18) for behind in range(18) for odd in "\0é"]
    table: list[Row] = [(number, 0.0, text, True, b"") for number, text in enumerate(texts)]
    blocks = shuffled(("sorted", table, [(2, False, False), (0, False, True)]))
    assert read(RowGroups(blocks, TYPES)) == sorted(table, key=lambda row: (str(row[2]).encode(), -row[0]))


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", HOWS[1:])
@given(left=TABLES, right=TABLES, on=st.sampled_from([(0,), (2,), (3, 2), (1, 0), (4,)]))
def test_joined_rows(how: str, left: list[Row], right: list[Row], on: tuple[int, ...]) -> None:
    keys = [(column, False, False) for column in on]
    blocks = shuffled(("right", right, keys), ("left", left, keys))
    taken = [] if how in ("semi", "anti") else [at for at in range(5) if at not in on]
    groups = RowGroups(blocks, TYPES, TYPES, how, taken, [(at, at) for at in on])
    assert repr(read(groups)) == repr(rows(left, on, right, how))


def test_an_int_meets_the_float_that_is_nearest() -> None:
    left, right = [(2**53 + 1, None, "a", None, b"a")], [(None, 2.0**53, "b", None, None)]
    blocks = shuffled(("right", right, [(1, False, False)]), ("left", left, [(0, True, False)]))
    assert read(RowGroups(blocks, TYPES, TYPES, "inner", (2,))) == [(*left[0], "b")]


@pytest.mark.parametrize("value", [
    (1, 2.0, "a", True), (1, 2.0, "a", True, b"", 0), (1, 2.0, b"a", True, b""), (1.0, 2.0, "a", True, b""), {"a": 1},
    None, (2**63, 2.0, "a", True, b""), (1, 2.0, "a", 1, b""), (True, 2.0, "a", True, b""), (1, 2.0, "a", True, ""),
])  # fmt: skip
def test_what_functions_wrote_is_no_row(value: Any) -> None:
    from mrcore.kernels.codec import encode_values

    for how, made in (("", value), ("left", (1, value)), ("left", value), ("left", (2, (1, 2.0, "a", True, b"")))):
        record = encode_bytes_record(b"k", encode_values([made], pickle.dumps))
        with pytest.raises(NotRows):
            read(RowGroups([record], TYPES, TYPES, how))


def test_arguments_that_make_no_sense() -> None:
    writer = PairWriter(None, KeyCodec("i"), ValueCodec(None, None), SortBuffer(4 << 20, kind="values"))
    with pytest.raises(ValueError, match="keys of rows are bytes"):
        RowPairs(writer, "sorted", [(0, False, False)]).add(next(json_batches([(1, 1.0, "a", True, b"")], TYPES)))
    with pytest.raises(IndexError, match="5 columns, and a key of column 5"):
        RowPairs(writer, "sorted", [(5, False, False)]).add(next(json_batches([(1, 1.0, "a", True, b"")], TYPES)))
    with pytest.raises(ValueError, match="no join 'cross'"):
        RowGroups([], TYPES, TYPES, "cross")


def test_a_long_text_that_many_rows_share_ends_a_batch_as_if_each_had_its_own() -> None:
    key: Key = [(0, False, False)]
    left: list[Row] = [(1, 0.0, "", True, b"")] * 1000
    blocks = shuffled(("right", [(1, 0.0, "x" * 100_000, True, b"")], key), ("left", left, key))
    groups, rows_of_batches = RowGroups(blocks, TYPES, TYPES, "inner", [2], [(0, 0)]), []
    while groups.read():
        rows_of_batches.append(groups.columns.rows)
    assert sum(rows_of_batches) == 1000
    assert max(rows_of_batches) <= 1 + (1 << 20) // 100_000
