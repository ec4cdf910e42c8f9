"""The distribution shuffle: ns a record to distribute distinct tokens or lines to buckets, and to sort and write these.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_distribute.py
"""

import random

import pytest
import xxhash

from mrcore.engine.spec import Buckets
from mrcore.formats.text.line_order import LineOrder
from mrcore.kernels.shuffle.bucket_sort import BucketSorter
from mrcore.kernels.shuffle.distribute import Distributor
from mrcore.kernels.shuffle.line_key import LineKeys

TEXT_BYTES = 8 << 20
MEMORY = 64 << 20
KEYS = {"tokens": (b"", 4), "tokens with one prefix": (b"session-id-", 4), "lines": (b"", 50)}  # prefix, random bytes


def distributed(name, ranges):
    draw = random.Random(35)
    (prefix, size) = KEYS[name]
    keys = [prefix + draw.randbytes(size).hex().encode() for _ in range(TEXT_BYTES // (len(prefix) + 2 * size))]
    lines = LineKeys(LineOrder()) if name == "lines" else None
    splitters = tuple(sorted(keys[: 4 * ranges])[4::4])
    buckets = Distributor(MEMORY, Buckets(1, splitters, (), (), MEMORY), lines=lines)
    text = b"\n".join(keys)

    def feed():
        buckets.clear()
        assert buckets.feed(text, 0, len(text), True) == len(text)

    return buckets, lines, feed


def report(benchmark, records):
    if benchmark.stats:  # absent under --benchmark-disable
        benchmark.extra_info["ns a record"] = round(benchmark.stats.stats.min * 1e9 / records, 1)
    print(f"\n{benchmark.name}: {benchmark.extra_info}")


@pytest.mark.parametrize("ranges", [256, 2048])
@pytest.mark.parametrize("name", KEYS)
def test_distribute(benchmark, name, ranges):
    buckets, _, feed = distributed(name, ranges)
    benchmark.pedantic(feed, rounds=5, warmup_rounds=1)
    report(benchmark, buckets.tokens)


@pytest.mark.parametrize("name", KEYS)
def test_sort_and_write(benchmark, name):
    buckets, lines, feed = distributed(name, TEXT_BYTES >> 18)
    feed()
    blocks = list(map(bytes, buckets.blocks(0)))

    def sort():
        sorter = BucketSorter([blocks], MEMORY, 1 << 16, lines=lines)
        digest = xxhash.xxh3_64()
        while sorter.load():
            for chunk in sorter.chunks("lines", 1 << 18):
                digest.update(chunk)
        assert sorter.records_in == buckets.tokens
        benchmark.extra_info["digest"] = digest.hexdigest()

    benchmark.pedantic(sort, rounds=5, warmup_rounds=1)
    report(benchmark, buckets.tokens)
