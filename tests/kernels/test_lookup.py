"""Batches joined with rows that are held in memory, against plain Python."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from rows_reference import Row, lookup

from mrcore.kernels.columns import BATCH
from mrcore.kernels.lookup import HOWS, Lookup, LookupTable

TYPES = ("int", "float", "string", "bool", "binary")
VALUES = (
    st.sampled_from([None, 0, 1, -1, 255, 2**63 - 1]), st.sampled_from([None, 0.0, -0.0, 1.5, 1e300]),
    st.sampled_from([None, "", "a", "ab", "b\0", "é", "x" * 300]), st.sampled_from([None, True, False]),
    st.sampled_from([None, b"", b"a", b"\xff\0", b"\xff" * 300]),
)  # fmt: skip
TABLES = st.lists(st.tuples(*VALUES), max_size=12)


def joined(left: list[Row], right: list[Row], on: tuple[int, ...], how: str, taken: tuple[int, ...]) -> list[Row]:
    table = LookupTable(TYPES, on, 1 << 24)
    for columns in json_batches(right, TYPES):
        table.add(columns)
    table.close()
    assert table.rows == len(right)
    made, found = Lookup(table, TYPES, on, how, taken), list[Any]()
    for columns in json_batches(left, TYPES):
        for results in made.run(columns):
            assert 0 < results.rows <= BATCH
            found += zip(*[results.values(at) for at in range(results.count)], strict=True)
    return found


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", HOWS)
@given(left=TABLES, right=TABLES, on=st.sampled_from([(0,), (1,), (2,), (3, 2), (1, 0), (4,)]))
def test_joined_rows(how: str, left: list[Row], right: list[Row], on: tuple[int, ...]) -> None:
    taken = () if how in ("semi", "anti") else (2, 0, 4)
    assert repr(joined(left, right, on, how, taken)) == repr(lookup(left, on, right, how, taken))


@pytest.mark.parametrize("how", HOWS)
def test_more_partners_than_a_batch_has_rows(how: str) -> None:
    left = [(number % 5, 1.5, "a", None, b"b") for number in range(2500)]
    right = [(number % 4, float(number), f"x{number}", True, None) for number in range(3000)]
    taken = () if how in ("semi", "anti") else (1,)
    some = left if how in ("semi", "anti") else left[:7]
    assert joined(some, right, (0,), how, taken) == lookup(some, (0,), right, how, taken)


def test_a_table_has_a_limit() -> None:
    table = LookupTable(TYPES, (2,), 1 << 16)
    with pytest.raises(MemoryError, match="rows or more on the build side, and only 65,536 bytes"):
        for columns in json_batches([(number, 0.5, "x" * 100, True, b"") for number in range(1000)], TYPES):
            table.add(columns)


def test_keys_of_other_types_are_refused() -> None:
    table = LookupTable(TYPES, (0,), 1 << 20)
    table.close()
    with pytest.raises(ValueError, match="a key of"):
        Lookup(table, TYPES, (1,), "inner")
