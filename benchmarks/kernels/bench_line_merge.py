"""Sort keys of lines in each ordering, and the merge: nanoseconds for each line, and a digest of the merged lines.

A merge of one stream computes every key, and does little else.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_line_merge.py
"""

import random

import pytest
import xxhash

from mrcore.formats.text.sort_options import line_order
from mrcore.kernels.shuffle.line_key import LineKeys
from mrcore.kernels.shuffle.line_merge import first_disorder, merge_streams

LINES = 50_000
KEYS = ["1,1", "1,1f", "1,1V", "2,2n", "2,2g", "3,3h", "4,4M"]


@pytest.fixture(scope="module")
def lines() -> list[bytes]:
    draw = random.Random(1971)
    return [
        b"lib%x-%d.%d.tar.gz %d %dK %s"
        % (*(draw.getrandbits(bits) for bits in (16, 3, 6, 20, 10)), draw.choice([b"Jan", b"May", b"Dec"]))
        for _ in range(LINES)
    ]


@pytest.mark.parametrize("streams", [1, 16])
@pytest.mark.parametrize("key", KEYS)
def test_merge(benchmark, report, lines: list[bytes], key: str, streams: int) -> None:
    order = line_order([key])
    ordered = sorted(lines, key=LineKeys(order).full_key)
    inputs = [[b"\n".join(ordered[first::streams])] for first in range(streams)]
    merged = benchmark.pedantic(lambda: b"".join(merge_streams(order, inputs)), rounds=5)
    assert first_disorder(order, [merged]) is None
    report(xxhash.xxh3_64_hexdigest(merged), LINES)
