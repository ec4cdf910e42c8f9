"""Groups rows by an int: ns a row of count, a sum of ints and one of floats, in tables that fit the caches or not; and
of a series, whose values are counted in a table, or go to the sort buffer at once.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_grouping.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.groupby.grouping import GroupTable, SeriesTable, States
from mrcore.kernels.shuffle.sort_buffer import SortBuffer
from mrcore.kernels.values.columns import BATCH, Columns

ROWS = 100 * BATCH
STATES = [("rows", "int", 0), ("sum", "int", 2), ("sum", "float", 1), ("nulls", "int", 2), ("nulls", "float", 1)]


def read(keys: int) -> tuple[list[Columns], list[CsvReader]]:
    """Batches of an int below ``keys``, a float and another int, and what owns their text."""
    draw = random.Random(1949)
    batches = []
    readers = []
    for _ in range(ROWS // BATCH):
        text = "".join(f"{draw.randrange(keys)},{draw.random():.3f},{draw.randrange(1000)}\n" for _ in range(BATCH))
        columns = Columns(("int", "float", "int"))
        reader = CsvReader(columns, 3, (0, 1, 2))
        reader.begin(text.encode())
        assert reader.read(len(text), len(text), True) == BATCH
        batches.append(columns)
        readers.append(reader)
    return batches, readers


def fill(table: GroupTable, batches: list[Columns]) -> None:
    table.clear()
    for columns in batches:
        assert table.add(columns) == columns.rows


@pytest.mark.parametrize("keys", [100, 1_000_000])
def test_add(benchmark, report, keys: int) -> None:
    benchmark.group = f"group rows by one of {keys:,} ints"
    batches, _readers = read(keys)
    table = GroupTable([0], States(STATES), 64 << 20, partials=True)
    benchmark.pedantic(fill, (table, batches), rounds=4, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(b"".join(sorted(table.keys()))), ROWS)


def sort(table: SeriesTable, batches: list[Columns], buffer: SortBuffer, digest: xxhash.xxh3_64, past: bool) -> None:
    for columns in batches:
        assert (table.skip(columns, buffer) if past else table.add(columns)) == columns.rows
    assert table.move(buffer)
    digest.reset()
    while buffer.begin_run():
        for block in buffer.blocks(0, 64 << 10):
            digest.update(block)
    buffer.clear()


@pytest.mark.parametrize("past", [False, True])
def test_series(benchmark, report, past: bool) -> None:
    benchmark.group = f"sort floats by group, {'past' if past else 'through'} the table"
    batches, _readers = read(100)
    table = SeriesTable([0], [("sorted", 1)], 64 << 20)
    buffer = SortBuffer(64 << 20, kind="values")
    digest = xxhash.xxh3_64()
    benchmark.pedantic(sort, (table, batches, buffer, digest, past), rounds=4, warmup_rounds=1)
    report(digest.hexdigest(), ROWS)
