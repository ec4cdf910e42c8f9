"""Reads rows of CSV on every CPU path: ns a row of an int, a float and an int, and the same with the fields alone.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_csv.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.base import cpu
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.values.columns import Columns

ROWS = 200_000


@pytest.fixture(scope="module")
def text() -> bytes:
    draw = random.Random(1949)
    return "".join(
        f"{draw.randrange(100_000)},{draw.normalvariate(100, 40):.3f},{draw.randrange(1_000_000)}\n"
        for _ in range(ROWS)
    ).encode()


def read(reader: CsvReader, text: bytes) -> int:
    rows = 0
    reader.begin(text)
    while found := reader.read(len(text), len(text), True):
        rows += found
    return rows


@pytest.mark.parametrize("level", cpu.available())
@pytest.mark.parametrize("types", [(), ("int", "float", "int"), ("string",) * 3], ids=["fields", "numbers", "strings"])
def test_read(benchmark, report, text: bytes, types: tuple[str, ...], level: str) -> None:
    benchmark.group = "read rows of CSV"
    columns = Columns(types)
    with cpu.forced(level):
        reader = CsvReader(columns, 3, range(len(types)))
        assert benchmark.pedantic(read, (reader, text), rounds=4, warmup_rounds=1) == ROWS
    digest = xxhash.xxh3_64()
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        digest.update(repr([columns.values(index) for index in range(len(types))]).encode())
    report(digest.hexdigest(), ROWS)
