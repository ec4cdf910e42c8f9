"""Rows into a shuffle, and out of it as sorted or joined ones: ns a row.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_rows.py
"""

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.shuffle.buckets import BucketReader, BucketWriter
from mrcore.kernels.shuffle.flat_rows import RowLayout, RowPacker, ShuffledRows
from mrcore.kernels.values.columns import BATCH, Columns

TYPES = ("int", "float", "string")
TIMES = 64


class Run(list):
    """The blocks of one run."""

    def begin(self) -> None:
        self.clear()

    def block(self, block: memoryview) -> None:
        self.append(bytes(block))

    def end(self, partition: int, records: int) -> None:
        self.records = records


def layout(use: str) -> RowLayout:
    return RowLayout(TYPES, use, [(0, False, False)])


def shuffled(*uses: str) -> list[bytes]:
    text = "".join(f"{row * 7919 % 1000},{row / 8},words{row % 7}\n" for row in range(BATCH)).encode() + b"\n" * 200
    columns = Columns(TYPES)
    reader = CsvReader(columns, 3, range(3), [False] * 3, delimiter=b",", quote=b'"', nulls=[])
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == BATCH
    run = Run()
    writer = BucketWriter((1, 32 << 20))
    writer.begin(run)
    for use in uses:
        packer = RowPacker(writer, layout(use))
        for _ in range(1 if use == "right" else TIMES):
            packer.add(columns)
    writer.finish()
    return run


@pytest.mark.parametrize("use", ["sorted", "left"])
def test_into_a_shuffle(benchmark, report, use: str) -> None:
    benchmark.group = "rows in a shuffle"
    found = benchmark.pedantic(shuffled, (use,), rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(b"".join(found)), BATCH * TIMES)


@pytest.mark.parametrize("how", ["", "inner"])
def test_out_of_a_shuffle(benchmark, report, how: str) -> None:
    benchmark.group = "rows in a shuffle"
    blocks = shuffled("right", "left") if how else shuffled("sorted")

    def read() -> int:
        reader = BucketReader([blocks], max(map(len, blocks)), 512 << 10, 0)
        inputs = (layout("left"), layout("right"), how, (1, 2)) if how else (layout("sorted"),)
        groups = ShuffledRows(reader, *inputs)
        rows = 0
        while found := groups.read():
            rows += found
        return rows

    report("none", benchmark.pedantic(read, rounds=9, warmup_rounds=1))
