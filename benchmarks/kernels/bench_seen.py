"""Leaves out events that come again, one of ten, out of those of an hour: ns a row, with the clock of the rows.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_seen.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.streaming.seen import SeenIds
from mrcore.kernels.streaming.windows import Clock
from mrcore.kernels.values.columns import BATCH, Columns

HOUR = 3600_000_000
SIZE = BATCH // 2  # rows of a batch, because the reader takes 2,048 fields at a time
TYPES = ("int", "int", "string")


def batches(rows: int, every: int) -> list[tuple[Columns, CsvReader]]:
    """Rows with a time, a number and a text of 36 bytes, with what owns their text."""
    draw = random.Random(1978)
    found = []
    for first in range(0, rows, SIZE):
        ids = [row if draw.random() < 0.9 else draw.randrange(row + 1) for row in range(first, first + SIZE)]
        text = "".join([f"{one * every},{one},{one * 0x9E3779B97F4A7C15 % 2**64:036x}\n" for one in ids]).encode()
        columns = Columns(TYPES)
        reader = CsvReader(columns, 3, (0, 1, 2))
        reader.begin(text)
        assert reader.read(len(text), len(text), True) == SIZE
        found.append((columns, reader))
    return found


@pytest.mark.parametrize("by", [(1,), (2,), (1, 2)], ids=["int", "text", "both"])
@pytest.mark.parametrize("every", [200_000, 2_000], ids=["18 k ids", "500 k ids"])
def test_take(benchmark, report, every: int, by: tuple[int, ...]) -> None:
    benchmark.group = "leave out events that come again"
    rows = batches(512 * BATCH, every)

    def take() -> int:
        clock = Clock(TYPES, 0, disorder=0, seen=SeenIds(by, HOUR))
        return sum([clock.run(columns).rows for columns, _ in rows])

    found = benchmark.pedantic(take, rounds=5, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(str(found).encode()), 512 * BATCH)
