"""Groups rows by an int in a dense table, and makes rows of the groups: ns a row of count and a sum of ints.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_dense.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.streaming.dense import DenseTable
from mrcore.kernels.values.columns import BATCH, Columns

ROWS = 100 * BATCH
STATES = States([("rows", "int", 0), ("nulls", "int", 1), ("sum", "int", 1)])


def read(keys: int) -> list[tuple[Columns, CsvReader]]:
    """Batches of an int below ``keys`` and another int, with what owns their text."""
    draw = random.Random(1949)
    batches = []
    for _ in range(ROWS // BATCH):
        text = "".join(f"{draw.randrange(keys)},{draw.randrange(1000)}\n" for _ in range(BATCH))
        columns = Columns(("int", "int"))
        reader = CsvReader(columns, 2, (0, 1))
        reader.begin(text.encode())
        assert reader.read(len(text), len(text), True) == BATCH
        batches.append((columns, reader))
    return batches


@pytest.mark.parametrize("keys", [1000, 100_000])
def test_add(benchmark, report, keys: int) -> None:
    benchmark.group = f"group rows by one of {keys:,} ints that lie close together"
    table = DenseTable(0, STATES, 0, keys)
    batches = read(keys)

    def fill() -> None:
        table.clear()
        for columns, _ in batches:
            assert table.add(columns)

    benchmark.pedantic(fill, rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(b"".join(table.records())), ROWS)


def test_results(benchmark, report) -> None:
    benchmark.group = "rows of the groups in a dense table"
    table = DenseTable(0, STATES, 0, 100_000)
    for columns, _ in read(100_000):
        table.add(columns)
    results = [*[("key", at, 0) for at in range(3)], ("state", 2, 1)]
    reader = GroupReader(["timestamp", "timestamp", "int"], STATES, results)
    rows = benchmark.pedantic(lambda: sum(made.rows for made in reader.results(table, 0, 1)), rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(str(rows).encode()), rows)
