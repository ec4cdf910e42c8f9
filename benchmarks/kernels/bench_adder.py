"""Pairs of a number and a float into the sort buffer, with the table before it and without: ns a pair.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_adder.py
"""

import random

import pytest

from mrcore.kernels.python.adder import AccumulatorTable, FloatAdder
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import TAG_INT, KeyCodec, ValueCodec
from mrcore.kernels.python.pairs import PairWriter
from mrcore.kernels.shuffle.sort_buffer import SortBuffer

PAIRS = 200_000


@pytest.mark.parametrize("adds", [True, False], ids=["table", "buffer"])
@pytest.mark.parametrize("distinct", [1000, 1_000_000])
def test_adder(benchmark, report, distinct: int, adds: bool) -> None:
    benchmark.group = f"{distinct} keys"
    draw = random.Random(6)
    found = []
    pairs = [(draw.randrange(distinct), draw.random()) for _ in range(PAIRS)]

    def run() -> None:
        buffer = SortBuffer(32 << 20, kind="values", tag=TAG_INT)
        drain = PairWriter(None, KeyCodec(), ValueCodec(None, None), buffer, fold="mean")
        adder = FloatAdder(drain, AccumulatorTable(), 32 << 20)
        Chain([], adder if adds else drain).push_all(pairs, "pairs")
        adder.finish()
        found[:] = [drain.pairs, drain.added]

    benchmark.pedantic(run, rounds=4, warmup_rounds=1)
    assert found[0] == PAIRS
    report(str(found), PAIRS)
