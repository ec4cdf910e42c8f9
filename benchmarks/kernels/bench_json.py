"""Reads JSON lines on every CPU path: ns a row of an int, a float and a string, and the same with the structure alone.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_json.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.base import cpu
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import Columns

ROWS = 200_000


@pytest.fixture(scope="module")
def text() -> bytes:
    draw = random.Random(1949)
    return "".join(
        f'{{"k":{draw.randrange(100_000)},"v":{draw.normalvariate(100, 40):.3f},"s":"w{draw.randrange(1_000_000)}"}}\n'
        for _ in range(ROWS)
    ).encode()


def read(reader: JsonReader, text: bytes) -> int:
    rows = 0
    reader.begin(text)
    while found := reader.read(len(text), len(text), True):
        rows += found
    return rows


@pytest.mark.parametrize("level", cpu.available())
@pytest.mark.parametrize("types", [(), ("int", "float", "string")], ids=["structure", "values"])
def test_read(benchmark, report, text: bytes, types: tuple[str, ...], level: str) -> None:
    benchmark.group = "read JSON lines"
    columns = Columns(types)
    with cpu.forced(level):
        reader = JsonReader(columns, [(b"k",), (b"v",), (b"s",)][: len(types)])
        assert benchmark.pedantic(read, (reader, text), rounds=4, warmup_rounds=1) == ROWS
    digest = xxhash.xxh3_64()
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        digest.update(repr([columns.values(index) for index in range(len(types))]).encode())
    report(digest.hexdigest(), ROWS)
