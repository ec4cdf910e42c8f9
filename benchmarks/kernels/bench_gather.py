"""Makes rows of merged groups: ns a value of a median, which reads all and keeps two, and of a list, which keeps all.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_gather.py
"""

import itertools
import random

import pytest
import xxhash

from mrcore.engine.operators.row_spec import Grouping, RowAggregate
from mrcore.engine.rows.group_layout import layout_of
from mrcore.formats.row_form import Column
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import encode_bytes_record
from mrcore.kernels.values.columns import encode_key

# values of a group
GROUPS = 100
VALUES = 1000
ONCE = b"\x00\x01"


def blocks(place: str) -> list[bytes]:
    """Groups by an int, and a series of floats behind each."""
    draw = random.Random(1949)
    made = []
    for group in range(GROUPS):
        key = encode_key([group])
        values = sorted(draw.random() for _ in range(VALUES))
        states = bytes([VALUES & 0x7F | 0x80, VALUES >> 7, 0])  # rows, and no nulls
        found = [encode_bytes_record(key, states)]
        for number, value in enumerate(values):
            code = encode_key([0, number]) + xxhash.xxh64_digest(b"%d" % number) if place else encode_key([value])
            found.append(encode_bytes_record(key + b"\x18" + code, ONCE))
        made.append(b"".join(found))
    return made


def read(grouping: Grouping, made: list[bytes], digest: xxhash.xxh3_64) -> None:
    layout = layout_of(grouping)
    reader = GroupReader(["int"], States(layout.states), layout.results, apart=True)
    digest.reset()
    for columns in itertools.chain(*(reader.read(block) for block in made), reader.finish()):
        digest.update(columns.text(1) if columns.types[1] == "json" else repr(columns.values(1)).encode())


@pytest.mark.parametrize("function", ["median", "collect"])
def test_read(benchmark, report, function: str) -> None:
    benchmark.group = f"{function} of {VALUES:,} floats in each of {GROUPS} groups"
    grouping = Grouping((Column("k", "int"), Column("v", "float")), ("k",), (RowAggregate("r", function, "v"),))
    made = blocks("row" if function == "collect" else "")
    digest = xxhash.xxh3_64()
    benchmark.pedantic(read, (grouping, made, digest), rounds=4, warmup_rounds=1)
    report(digest.hexdigest(), GROUPS * VALUES)
