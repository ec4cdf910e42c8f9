"""The first rows of each group through a shuffle and back, against plain Python."""

from __future__ import annotations

import pickle
import random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from rows_reference import Row, best

from mrcore.kernels.best import BestBounds
from mrcore.kernels.codec import KeyCodec, ValueCodec
from mrcore.kernels.pairs import PairWriter
from mrcore.kernels.radix import SortBuffer
from mrcore.kernels.rows import RowGroups, RowPairs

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
    *sides: tuple[str, list[Row], Key], order: Key | tuple[()] = (), bounds: BestBounds | None = None
) -> list[bytes]:
    """The blocks that a shuffle makes of them."""
    buffer = SortBuffer(4 << 20, kind="values")
    writer = PairWriter(None, KeyCodec(), ValueCodec(pickle.dumps, pickle.loads), buffer)
    for use, table, keys in sides:
        pairs = RowPairs(writer, use, keys, order, bounds=bounds)
        for columns in json_batches(table, TYPES):
            pairs.add(columns)
    assert writer.pairs == sum(len(table) for _, table, _ in sides) or bounds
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
