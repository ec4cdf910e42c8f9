"""Batches joined with rows that are held in memory, against plain Python."""

from __future__ import annotations

import random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from rows_reference import Row, lookup

from mrcore.kernels.join.lookup import FILTER, HOWS, Lookup, LookupTable, build_table
from mrcore.kernels.values.columns import BATCH, Columns

TYPES = ("int", "float", "string", "bool", "binary")
VALUES = (
    st.sampled_from([None, 0, 1, -1, 255, 2**63 - 1]),
    st.sampled_from([None, 0.0, -0.0, 1.5, 1e300]),
    st.sampled_from([None, "", "a", "ab", "b\0", "é", "x" * 300]),
    st.sampled_from([None, True, False]),
    st.sampled_from([None, b"", b"a", b"\xff\0", b"\xff" * 300]),
)
TABLES = st.lists(st.tuples(*VALUES), max_size=12)


def table_of(rows: list[Row], on: tuple[int, ...], how: str, taken: tuple[int, ...], most: int = 1 << 26) -> Any:
    return build_table(lambda with_values: json_batches(rows, TYPES), TYPES, on, taken, how, most)


def probed(table: LookupTable, left: list[Row], on: tuple[int, ...], how: str) -> list[Row]:
    made = Lookup(table, TYPES, on, how)
    found = list[Any]()
    for columns in json_batches(left, TYPES):
        batches = made.run(columns)
        for results in [batches] if isinstance(batches, Columns) else batches:
            assert 0 < results.rows <= BATCH
            found += zip(*[results.values(at) for at in range(results.count)], strict=True)
    return found


def joined(left: list[Row], right: list[Row], on: tuple[int, ...], how: str, taken: tuple[int, ...]) -> list[Row]:
    """Probes a copy of the table at another address."""
    table = table_of(right, on, how, taken)
    return probed(LookupTable(bytes(table.view()), table.key_types, table.value_types), left, on, how)


def rows_of(keys: list[Any]) -> list[Row]:
    return [(key, at / 2, f"t{at % 7}" if at % 5 else None, True, b"%d" % at) for at, key in enumerate(keys)]


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", HOWS)
@given(left=TABLES, right=TABLES, on=st.sampled_from([(0,), (1,), (2,), (3, 2), (1, 0), (4,)]))
def test_lookup_joins_match_the_reference(how: str, left: list[Row], right: list[Row], on: tuple[int, ...]) -> None:
    taken = () if how in ("semi", "anti") else (2, 0, 4)
    assert repr(joined(left, right, on, how, taken)) == repr(lookup(left, on, right, how, taken))


@pytest.mark.parametrize("how", HOWS)
def test_a_key_may_have_more_matches_than_a_batch_has_rows(how: str) -> None:
    left = [(number % 5, 1.5, "a", None, b"b") for number in range(2500)]
    right = [(number % 4, float(number), f"x{number}", True, None) for number in range(3000)]
    taken = () if how in ("semi", "anti") else (1,)
    some = left if how in ("semi", "anti") else left[:7]
    assert joined(some, right, (0,), how, taken) == lookup(some, (0,), right, how, taken)


@pytest.mark.parametrize("copies", [1, 3])
@pytest.mark.parametrize(
    ("kind", "keys"),
    [
        ("direct", range(-70, 70)),
        ("direct", [key for key in range(200) if key % 3]),
        ("ranked", range(5, 9000, 63)),
        ("direct", range(2**63 - 64, 2**63)),
        ("ranked", range(-(2**63), -(2**63) + 640, 10)),
        ("hashed", range(-(2**62), 2**62, 2**56)),
    ],
)
def test_each_kind_of_index_joins_like_the_reference(kind: str, keys: range, copies: int) -> None:
    draw = random.Random(5)
    right = rows_of(draw.sample([*keys] * copies, len(keys) * copies))
    near = [(key + step + 2**63) % 2**64 - 2**63 for key in keys for step in (-1, 0, 1)]
    left = rows_of([None, 0, *near])
    assert copies > 1 or table_of(right, (0,), "inner", (1,)).kind == kind
    for how, taken in (("inner", (1, 2, 4)), ("inner", ()), ("left", (2,)), ("semi", ()), ("anti", ())):
        assert joined(left, right, (0,), how, taken) == lookup(left, (0,), right, how, taken)


def test_a_join_carries_more_texts_than_a_dictionary_holds() -> None:
    right = [(key, 0.5, f"{key:030}" if key % 9 else ["", None][key % 2], True, b"") for key in range(3000)]
    left = rows_of([*range(-5, 3005, 7)])
    table = table_of(right, (0,), "left", (2,), 150_000)
    assert probed(table, left, (0,), "left") == lookup(left, (0,), right, "left", (2,))


def test_a_dictionary_coded_column_of_an_earlier_join_works_as_a_key() -> None:
    left = rows_of([at % 50 for at in range(2500)])
    middle = rows_of([*range(40)])
    right = [(at, 0.5, f"t{at}", True, b"") for at in range(2, 9)]
    first = Lookup(table_of(middle, (0,), "left", (2,)), TYPES, (0,), "left")
    second = Lookup(table_of(right, (2,), "left", (0,)), (*TYPES, "string"), (5,), "left")
    found = list[Any]()
    for columns in json_batches(left, TYPES):
        found += second.run(first.run(columns)).values(6)  # type: ignore[arg-type, union-attr]
    assert found == [key % 7 if key < 40 and key % 5 and key % 7 > 1 else None for key, *_ in left]


@pytest.mark.parametrize("on", [(0,), (4,), (0, 4)])
def test_a_filter_keeps_all_partners_and_few_other_rows(on: tuple[int, ...]) -> None:
    left = rows_of([key << 40 for key in range(4000)])
    table = table_of(left[::10], on, FILTER, ())
    assert table.kind == "bloom" and (table.key_filter is None) == (len(on) > 1)
    found = probed(table, left, on, FILTER)
    assert set(found) >= set(left[::10]) and len(found) < 450
    assert probed(table_of(left, on, FILTER, (), 64), left, on, FILTER) == left  # too many keys for its size


def test_a_filter_that_drops_little_pauses() -> None:
    left = rows_of([key % 100 for key in range(20 * BATCH)])
    found = probed(table_of(rows_of([*range(99)]), (0,), FILTER, ()), left, (0,), FILTER)
    assert found[-BATCH:] == left[-BATCH:] and len(found) < len(left)


def test_a_table_has_a_limit() -> None:
    rows = [(number, 0.5, f"{number:0100}", True, b"") for number in range(1000)]
    assert table_of(rows, (2,), "inner", (), 1 << 16) is None
    assert table_of(rows, (0,), "inner", (2,), 1 << 16) is None
    assert table_of(rows, (0,), "inner", (1,), 1 << 16).memory_bytes <= 1 << 16


def test_keys_of_other_types_are_refused() -> None:
    with pytest.raises(ValueError, match="a key of"):
        Lookup(table_of([], (0,), "inner", ()), TYPES, (1,), "inner")


@pytest.mark.parametrize("on", [(0,), (2,)])
def test_a_damaged_table_is_refused_or_read_within_its_bounds(on: tuple[int, ...]) -> None:
    """The sanitizers see the second case; the checksum of a table's file prevents it."""
    draw = random.Random(2)
    rows = rows_of([at % 20 * 9 for at in range(30)])
    table = table_of(rows, on, "left", (1, 4))
    refused = 0
    for _ in range(300):
        data = bytearray(table.view())
        data[draw.randrange(len(data))] = draw.choice([0, 1, 0x7F, 0xFF])
        try:
            assert probed(LookupTable(data, table.key_types, table.value_types), rows, on, "left")
        except ValueError:
            refused += 1
    assert refused
