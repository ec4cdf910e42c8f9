"""Sessions of 1,000 keys, whose rows are up to 5 s out of order: ns a row to find its piece, and ns a merged piece.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_sessions.py
"""

import random

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.groupby.grouping import GroupTable, States
from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.shuffle.sort_buffer import SortBuffer
from mrcore.kernels.streaming.sessions import Pieces, SessionWriter
from mrcore.kernels.values.columns import BATCH, Columns

S = 1_000_000
ROWS = 256 * BATCH
TYPES = ("int", "int", "int")  # key, time and watermark
PIECE = States([("rows", "int", 0), ("min", "int", 4), ("max", "int", 4), ("sum", "int", 0)])


def batches() -> list[Columns]:
    """Rows 100 ms apart, of which a few are doubtful."""
    draw = random.Random(1022)
    found = []
    greatest = 5 * S
    for first in range(0, ROWS, BATCH):
        lines = []
        for row in range(first, first + BATCH):
            time = max(0, row * S // 10 - draw.randrange(5 * S))
            lines.append(f"{draw.randrange(1000)},{time},{greatest - 4 * S}\n")
            greatest = max(greatest, time)
        text = "".join(lines).encode()
        columns = Columns(TYPES)
        reader = CsvReader(columns, 3, range(3), [False] * 3, delimiter=b",", quote=b'"', nulls=[])
        reader.begin(text)
        assert reader.read(len(text), len(text), True)
        found.append(columns)
    return found


def written(buffer: SortBuffer) -> list[bytes]:
    blocks = []
    while buffer.begin_run():
        blocks += [bytes(block) for block in buffer.blocks(0, 64 << 10)]
    buffer.clear()
    return blocks


def pieces(gap: int) -> tuple[list[bytes], int]:
    """Merged pieces, and how many there are."""
    step = Pieces(TYPES, (1, 2), (0,), gap)
    groups = GroupTable([0, 1, 2, 3], PIECE, 256 << 20, inner=3)
    for columns in batches():
        assert groups.add(step.run(columns)) == columns.rows
    buffer = SortBuffer(256 << 20, kind="values")
    assert groups.move(buffer)
    merge = Merge([written(buffer)], "records", kind="states", states=PIECE)
    return [bytes(block) for block in merge], merge.records_out


def test_pieces(benchmark, report) -> None:
    benchmark.group = "pieces of sessions"
    step = Pieces(TYPES, (1, 2), (0,), 60 * S)
    rows = batches()
    found = benchmark.pedantic(lambda: sum(step.run(columns).rows for columns in rows), rounds=9, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(str(found).encode()), ROWS)


@pytest.mark.parametrize("gap", [60, 600])
def test_sessions(benchmark, report, gap: int) -> None:
    benchmark.group = f"sessions with a gap of {gap} s"
    (blocks, count) = pieces(gap * S)
    buffer = SortBuffer(64 << 20, kind="values")

    def find() -> SessionWriter:
        buffer.clear()
        writer = SessionWriter(1, PIECE, gap * S, 16 << 20)
        assert all(writer.read(block, buffer) for block in blocks) and writer.finish(buffer)
        return writer

    assert benchmark.pedantic(find, rounds=9, warmup_rounds=1).records
    report(xxhash.xxh3_64_hexdigest(b"".join(written(buffer))), count)
