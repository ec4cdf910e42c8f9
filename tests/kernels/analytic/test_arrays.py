"""Arrays hold the values of any number of batches, in memory or in files, and refuse rows that do not fit."""

import mmap
import random

import pytest
from each import each
from over_kernels import VALUES, batches_of, draw_rows, values_of, workspace_of

from mrcore.errors import CorruptionError
from mrcore.kernels.analytic.arrays import Array, ArrayReader, RowNumbers, Workspace


def filled(workspace, rows, kind):
    array = Array(workspace, kind, len(rows))
    for batch in batches_of(rows, {"v": kind}).batches:
        array.append(batch, 0)
    return array


@pytest.mark.parametrize("kind", VALUES)
@each("count", [0, 1, 1023, 1024, 1025, 3000])
def test_an_array_gives_back_what_it_got(kind, count):
    rng = random.Random(count)
    rows = draw_rows(rng, {"v": kind}, count // 2, null_share=0) + draw_rows(rng, {"v": kind}, count - count // 2)
    for memory in (0, 1 << 30):
        assert repr(values_of(filled(workspace_of(memory), rows, kind))) == repr([row["v"] for row in rows])


def test_rows_are_placed_at_their_positions():
    rng = random.Random(1)
    rows = [row | {"at": 500 + at} for at, row in enumerate(draw_rows(rng, {"v": "string"}, 2000))]
    array = Array(workspace_of(), "string", len(rows))
    for batch in batches_of(rng.sample(rows, len(rows)), {"at": "int", "v": "string"}).batches:
        array.place(batch, 1, 0, 500)
    assert values_of(array) == [row["v"] for row in rows]


@each("position", [499, 501, -1])
def test_a_position_outside_the_array_is_refused(position):
    batch = next(batches_of([{"at": position}], {"at": "int"}).batches)
    with pytest.raises(CorruptionError, match="a result for row"):
        Array(workspace_of(), "int", 1).place(batch, 0, 0, 500)


def test_more_or_fewer_rows_than_declared_are_refused():
    batch = next(batches_of([{"v": 1}, {"v": 2}], {"v": "int"}).batches)
    array = Array(workspace_of(), "int", 3)
    array.append(batch, 0)
    with pytest.raises(CorruptionError, match="more than the 3 rows"):
        array.append(batch, 0)
    with pytest.raises(CorruptionError, match="2 of the 3 rows"):
        ArrayReader([array])


def test_a_workspace_takes_files_beyond_its_memory_and_reuses_what_is_freed():
    sizes = []
    workspace = Workspace(100_000, lambda size: sizes.append(size) or mmap.mmap(-1, size))
    first, second = [Array(workspace, "int", 10_000) for _ in range(2)]
    assert (workspace.peak, sizes) == (80_000, [80_000])
    first.free()
    second.free()
    again = [Array(workspace, "int", 10_000) for _ in range(2)]
    assert (workspace.peak, sizes, len(again)) == (80_000, [80_000], 2)


def test_a_reader_puts_arrays_after_the_columns_that_it_carries():
    batch = next(batches_of([{"a": 1, "b": "x"}, {"a": 2, "b": None}], {"a": "int", "b": "string"}).batches)
    array = filled(workspace_of(), [{"v": value} for value in (0.5, None, 2.5)], "float")
    assert ArrayReader([array], batch.types, [1]).read(1, 2, batch).dicts(("b", "v")) == [
        {"b": "x", "v": None},
        {"b": None, "v": 2.5},
    ]


@each("count", [0, 1, 1024, 1025])
def test_row_numbers_continue_from_batch_to_batch(count):
    rows = draw_rows(random.Random(count), {"v": "string"}, count)
    numbers = RowNumbers(["string"], 7)
    batches = batches_of(rows, {"v": "string"}).batches
    numbered = [row for batch in batches for row in numbers.add(batch).dicts(("v", "number"))]
    assert numbered == [row | {"number": number} for number, row in enumerate(rows, 7)]
