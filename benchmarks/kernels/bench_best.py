"""The best rows of a large group: ns a value.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_best.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.python.best import BestRows
from mrcore.kernels.python.codec import ValueCodec, encode_values

VALUES = 200_000


@pytest.mark.parametrize("limit", [1, 20, 10_000])
def test_best_values(benchmark, report, limit: int) -> None:
    benchmark.group = "best rows of a group"
    draw = random.Random(1)
    values = encode_values([(draw.randbytes(9), (number, 0.5)) for number in range(VALUES)], None)
    folder = BestRows(limit, ValueCodec(None, None))
    found = benchmark.pedantic(folder.fold, (values,), rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(found), VALUES)
