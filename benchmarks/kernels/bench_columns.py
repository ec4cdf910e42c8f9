"""Writes batches of rows as lines: ns a row of an int, a float and a string.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_columns.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.values.columns import BATCH, FORMS, Columns, LineWriter

TIMES = 200


def write(columns: Columns, form: str) -> str:
    writer = LineWriter(form, ["a", "b", "c"])
    digest = xxhash.xxh3_64()
    for _ in range(TIMES):
        for chunk in writer.write(columns):
            digest.update(chunk)
    for chunk in writer.finish():
        digest.update(chunk)
    return digest.hexdigest()


@pytest.mark.parametrize("form", FORMS)
def test_write(benchmark, report, form: str) -> None:
    benchmark.group = "write rows"
    draw = random.Random(1949)
    text = "".join(f"{draw.randrange(9999)},{draw.random():.9f},word{number}\n" for number in range(BATCH)).encode()
    columns = Columns(("int", "float", "string"))
    reader = CsvReader(columns, 3, (0, 1, 2))
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == BATCH
    report(benchmark.pedantic(write, (columns, form), rounds=4, warmup_rounds=1), BATCH * TIMES)
