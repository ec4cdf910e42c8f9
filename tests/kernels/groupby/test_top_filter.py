"""The filter before a sort with a limit: the first rows of what passes are the first rows of all."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from rows_reference import best

from mrcore.kernels.groupby.top_filter import TopFilter
from tests.kernels.shuffle.test_flat_rows import ORDERS, TABLES, TYPES


def passed(pieces, types, order, limit, memory=1 << 20):
    top = TopFilter(types, order, limit, memory)
    rows = []
    for piece in pieces:
        for columns in json_batches(piece, types):
            kept = top.keep(columns)
            rows += zip(*[kept.values(column) for column in range(len(types))], strict=True)
    return rows


@given(pieces=st.lists(TABLES, max_size=4), order=ORDERS, limit=st.integers(1, 4))
def test_no_wanted_row_is_dropped(pieces, order, limit):
    table = [row for piece in pieces for row in piece]
    assert repr(best(passed(pieces, TYPES, order, limit), [], order, limit)) == repr(best(table, [], order, limit))


@pytest.mark.parametrize("descends", [False, True])
@pytest.mark.parametrize("size", [1, 1023, 1025, 6000])
def test_few_rows_pass_after_the_first_batch(size, descends):
    rng = random.Random(size)
    table = [(rng.choice([-(2**63), -1, 0, 2**63 - 1]), f"{rng.random()}", number) for number in range(size)]
    order = [(0, descends), (1, not descends)]
    rows = passed([table], ("int", "string", "int"), order, 5)
    assert best(rows, [], order, 5) == best(table, [], order, 5)
    assert len(rows) < 1024 + 200


def test_a_large_limit_gets_its_bound_once_that_pays():
    table = [(number * 7919 % 20_011,) for number in range(20_000)]
    assert passed([table[:1500]], ("int",), [(0, False)], 300) == table[:1500]
    rows = passed([table], ("int",), [(0, False)], 300)
    assert sorted(rows)[:300] == sorted(table)[:300]
    assert len(rows) < 8000


def test_of_equal_rows_the_earliest_pass():
    table = [(7, number) for number in range(3000)]
    assert passed([table[:10], table[10:]], ("int", "int"), [(0, False)], 10) == table[:10]


def test_without_memory_all_rows_pass():
    table = [(number,) for number in range(3000)]
    assert passed([table], ("int",), [(0, False)], 10, memory=0) == table
