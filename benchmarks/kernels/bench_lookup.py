"""Rows joined with 100,000 others that are held in memory: ns a row.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_lookup.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.join.lookup import Lookup, build_table
from mrcore.kernels.values.columns import BATCH, Columns

HELD = 100_000
KEYS = {"int": str, "string": "id{:010}".format}


def batches(kind: str, keys: list[int]) -> list[Columns]:
    found = []
    for first in range(0, len(keys), BATCH):
        text = "".join(f"{KEYS[kind](key)},{key / 8}\n" for key in keys[first : first + BATCH]).encode()
        columns = Columns((kind, "float"))
        reader = CsvReader(columns, 2, range(2), [False] * 2, delimiter=b",", quote=b'"', nulls=[])
        reader.begin(text)
        assert reader.read(len(text), len(text), True)
        found.append(columns)
    return found


@pytest.mark.parametrize("kind", KEYS)
def test_lookup(benchmark, report, kind: str) -> None:
    benchmark.group = "rows looked up"
    draw = random.Random(1019)
    held = batches(kind, list(range(HELD)))
    table = build_table(lambda with_values: held, (kind, "float"), (0,), (1,), "inner", 1 << 30)
    rows = batches(kind, [draw.randrange(2 * HELD) for _ in range(64 * BATCH)])
    lookup = Lookup(table, (kind, "float"), (0,), "inner")

    def join() -> int:
        return sum(lookup.run(columns).rows for columns in rows)

    found = benchmark.pedantic(join, rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(str(found).encode()), 64 * BATCH)
