"""Reversing and cutting batches, against the same on lists."""

import pytest
from each import each
from row_batches import TYPES, batches

from mrcore.kernels.values.columns import Columns
from mrcore.kernels.values.row_order import keep_rows, reverse_rows


def batch_and_rows(count):
    rows = [(n, None if n % 3 else n / 2, None if n % 5 == 1 else f"s{n}") for n in range(count)]
    return next(batches(rows), Columns(TYPES)), rows


def rows_in(batch):
    return list(zip(*map(batch.values, range(batch.count)), strict=True))


@each("count", [0, 1, 2, 3, 1023, 1024])
def test_rows_are_reversed(count):
    batch, rows = batch_and_rows(count)
    reverse_rows(batch)
    assert rows_in(batch) == rows[::-1]


@each("start, stop", [(0, 0), (0, 1), (3, 4), (1, 1024), (0, 1024), (1023, 1024), (1024, 1024)])
def test_a_range_of_rows_is_kept(start, stop):
    batch, rows = batch_and_rows(1024)
    keep_rows(batch, start, stop)
    assert rows_in(batch) == rows[start:stop]


@each("start, stop", [(2, 1), (0, 4)])
def test_a_range_outside_the_batch_is_refused(start, stop):
    with pytest.raises(ValueError, match="of 3"):
        keep_rows(batch_and_rows(3)[0], start, stop)
