"""Event times and windows of rows that are up to 5 s out of order, 10,000 of them a second: ns a row.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_windows.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.streaming.windows import Clock, Windows
from mrcore.kernels.values.columns import BATCH, Columns

S = 1_000_000
WINDOWS = {"tumbling 10 s": (10 * S, 10 * S), "sliding 60 s every 10 s": (60 * S, 10 * S)}


def batches(rows: int) -> list[Columns]:
    draw = random.Random(1020)
    found = []
    for first in range(0, rows, BATCH):
        times = [max(0, row * 100 - draw.randrange(5 * S)) for row in range(first, first + BATCH)]
        text = "".join([f"{time},{time % 1000}\n" for time in times]).encode()
        columns = Columns(("int", "int"))
        reader = CsvReader(columns, 2, range(2), [False] * 2, delimiter=b",", quote=b'"', nulls=[])
        reader.begin(text)
        assert reader.read(len(text), len(text), True)
        found.append(columns)
    return found


@pytest.mark.parametrize("kind", WINDOWS)
def test_windows(benchmark, report, kind: str) -> None:
    benchmark.group = "rows in windows"
    rows = batches(256 * BATCH)

    def place() -> int:
        clock = Clock(("int", "int"), 0, disorder=5 * S)
        windows = Windows(("int",) * 4, (2, 3), (0, 1), *WINDOWS[kind])
        return sum(made.rows for columns in rows for made in windows.run(clock.run(columns)))

    found = benchmark.pedantic(place, rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(str(found).encode()), 256 * BATCH)
