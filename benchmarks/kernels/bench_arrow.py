"""Takes columns from buffers of Arrow: ns a row of an int, a float and a string, with and without nulls.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_arrow.py
"""

import numpy as np
import pytest
import xxhash

from mrcore.kernels.values.arrow import ArrowReader
from mrcore.kernels.values.columns import Columns

ROWS = 65_536


def read(reader: ArrowReader, arrays: list[tuple[int, int, int, int]], owner: object) -> int:
    rows = 0
    reader.begin(ROWS, arrays, owner)
    while found := reader.read():
        rows += found
    return rows


@pytest.mark.parametrize("has_nulls", [False, True], ids=["whole", "nulls"])
def test_take(benchmark, report, has_nulls: bool) -> None:
    benchmark.group = "take columns of Arrow"
    numbers = np.arange(ROWS)
    floats = np.arange(ROWS) / 8
    starts = np.arange(ROWS + 1, dtype=np.int32) * 5
    text = np.frombuffer(b"words" * ROWS, np.uint8)
    valid = np.packbits(numbers % 7 > 0, bitorder="little")
    null = valid.ctypes.data if has_nulls else 0
    arrays = [
        (0, null, numbers.ctypes.data, 0),
        (0, null, floats.ctypes.data, 0),
        (0, null, starts.ctypes.data, text.ctypes.data),
    ]
    columns = Columns(("int", "float", "string"))
    reader = ArrowReader(columns)
    owner = [numbers, floats, starts, text, valid]
    assert benchmark.pedantic(read, (reader, arrays, owner), rounds=9, warmup_rounds=1) == ROWS
    reader.begin(ROWS, arrays, owner)
    digest = xxhash.xxh3_64()
    while reader.read():
        digest.update(repr(columns.dicts(("a", "b", "c"))).encode())
    report(digest.hexdigest(), ROWS)
