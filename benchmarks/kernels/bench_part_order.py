"""The merge of an epoch's four parts, without their files: ns a row.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_part_order.py
"""

import random

import xxhash

from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.streaming.part_order import interleave_rows, key_records, parts_of

ROWS = 100_000
PARTS = 4


def test_parts_are_merged(benchmark, report) -> None:
    benchmark.group = "the parts of an epoch"
    owners = random.Random(0).choices(range(PARTS), k=ROWS)
    runs = []
    pieces = {}
    for part in range(PARTS):
        numbers = [number for number, owner in enumerate(owners) if owner == part]
        runs.append([key_records([number.to_bytes(24) for number in numbers], part, b"")[0]])
        pieces[part] = [b"".join([b'{"ts":"2026-03-02T10:00:00","n":%d}\n' % number for number in numbers])]

    def merge() -> str:
        digest = xxhash.xxh3_64()
        for text in interleave_rows(pieces, map(parts_of, Merge(runs, "records", kind="values")), is_csv=False):
            digest.update(text)
        return digest.hexdigest()

    report(benchmark.pedantic(merge, rounds=9, warmup_rounds=1), ROWS)
