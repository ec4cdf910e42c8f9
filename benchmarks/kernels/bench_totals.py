"""Changes of words added to their running totals, whose table does not fit the cache: ns a change.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_totals.py
"""

import random

import reference
import xxhash

from mrcore.kernels.streaming.totals import Totals

WORDS = 1_000_000
CHANGED = 100_000


def test_totals(benchmark, report) -> None:
    draw = random.Random(907)
    words = sorted({b"%x" % draw.getrandbits(4 * draw.randrange(1, 12)) for _ in range(WORDS)})
    totals = Totals(1 << 28, lines=True)
    assert totals.put(reference.encode_records((word, 1) for word in words))
    pairs = [(word, 1) for word in sorted(draw.sample(words, CHANGED))]
    blocks = [reference.encode_records(pairs[at : at + 4096]) for at in range(0, CHANGED, 4096)]

    def add() -> int:
        return sum(len(lines) for block in blocks for lines in totals.add(block))

    benchmark.pedantic(add, rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(str(len(totals)).encode()), CHANGED)
