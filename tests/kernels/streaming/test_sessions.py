"""Sessions from pieces in any order, against events taken one by one in theirs."""

from __future__ import annotations

import datetime
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches
from windows_reference import sessions, story_of

from mrcore.errors import CorruptionError
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import GroupTable, SeriesTable, States
from mrcore.kernels.shuffle.merge import Merge, encode_bytes_record
from mrcore.kernels.shuffle.sort_buffer import SortBuffer
from mrcore.kernels.streaming.sessions import Pieces, SessionWriter
from mrcore.windowing.times import CLOSE_DELAY

EPOCH = datetime.datetime(1970, 1, 1)
TYPES = ("string", "int", "int", "int")  # key, value, time, watermark
ROWS = ("rows", "int", 0)
NULLS = ("nulls", "int", 1)
PIECE = States([ROWS, ("min", "int", 5), ("max", "int", 5), NULLS, ("first", "int", 1, 6, 0), ("last", "int", 1, 6, 0)])
SESSION = States([ROWS, NULLS, ("first", "int", 1), ("last", "int", 1)])
RESULTS = [
    ("key", 2, 0), ("key", 1, 0), ("key", 0, 0), ("rows", 0, 0), ("state", 2, 1), ("state", 3, 1),
    ("all", 0, 1, (), "int", 0, 1),
]  # fmt: skip


def runs_of(buffer):
    """The sorted runs of a buffer with one partition, which is then empty."""
    found = []
    while buffer.begin_run():
        found.append([bytes(block) for block in buffer.blocks(0, 4096)])
    buffer.clear()
    return found


def pieces_of(tasks, gap, grace=0):
    """The merged pieces of tasks, each a list of rows of TYPES."""
    step = Pieces(TYPES, (2, 3), (0, 1), gap, grace)
    buffer = SortBuffer(1 << 24, kind="values")
    runs = []
    groups = GroupTable([0, 2, 3, 4], PIECE, 1 << 24, apart=True, inner=3)
    series = SeriesTable([0, 2, 3, 4], [("input", 1)], 1 << 24, inner=3)
    for task, rows in enumerate(tasks):
        step.begin(task)
        for number, columns in enumerate(json_batches(rows, TYPES)):
            found = step.run(columns)
            series.choose(0, task, number << 10)
            assert groups.add(found) == series.add(found) == found.rows
        assert groups.move(buffer) and series.move(buffer)
        runs += runs_of(buffer)
    return [bytes(block) for block in Merge(runs, "records", room=4096, kind="states", states=PIECE)]


def sessions_of(blocks, gap, memory=1 << 22):
    """The sessions of merged pieces by their bounds and key, and how many rows were late."""
    writer = SessionWriter(1, PIECE, gap, memory, apart=True)
    buffer = SortBuffer(1 << 20, kind="values")
    runs = []
    for add in (*[lambda buffer, block=block: writer.read(block, buffer) for block in blocks], writer.finish):
        while not add(buffer):
            runs += runs_of(buffer)
    runs += runs_of(buffer)
    reader = GroupReader(["timestamp", "timestamp", "string"], SESSION, RESULTS, apart=True)
    found = []
    for block in Merge(runs, "records", kind="states", states=SESSION):
        for columns in reader.read(block):
            found += zip(*[columns.values(at) for at in range(7)], strict=True)
    for columns in reader.finish():
        found += zip(*[columns.values(at) for at in range(7)], strict=True)
    assert len(found) == writer.records
    micro = datetime.timedelta(microseconds=1)
    return {
        ((start - EPOCH) // micro, (end - EPOCH) // micro, key): (rows, first, last, values)
        for key, start, end, rows, first, last, values in found
    }, writer.late


def wanted(events, gap, grace, numbers):
    """The same from the reference, given the number of each event in the order of partitions."""
    found = sessions(events, gap, grace)
    held = {(*window, key): sorted([numbers[one] for one in names]) for (window, key), names in found.last.items()}
    return {one: (len(of), of[0], of[-1], of) for one, of in held.items()}, len(found.late)


TIMES = st.lists(st.tuples(st.integers(-9, 60), st.sampled_from(["a", "a\0", "a\0b", ""])), max_size=25)


@given(st.lists(TIMES, min_size=1, max_size=3), st.integers(1, 12), st.integers(0, 20), st.integers(0, 20))
def test_sessions_across_partitions_match_the_reference(partitions, gap, grace, disorder):
    events = story_of({str(at): one for at, one in enumerate(partitions)}, disorder)
    numbers = {(one.partition, one.position): at for at, one in enumerate(sorted(events, key=lambda one: one[1:3]))}
    tasks = [
        [(one.key, numbers[one[1:3]], one.time, one.watermark) for one in sorted(events) if one.partition == str(at)]
        for at in range(len(partitions))
    ]
    assert sessions_of(pieces_of(tasks, gap, grace + CLOSE_DELAY), gap) == wanted(events, gap, grace, numbers)


@pytest.mark.parametrize(("distance", "count"), [(10, 1), (11, 2)])
def test_sessions_split_exactly_at_the_gap(distance, count):
    for start in (-15, 0, 5, 19):  # the rows are in one cell, in neighbours, or in two with another between them
        rows = [("a", 1, start, -(1 << 63)), ("a", 2, start + distance, -(1 << 63))]
        assert len(sessions_of(pieces_of([rows], 10), 10)[0]) == count


def test_a_session_may_have_more_doubtful_rows_than_the_memory_holds():
    draw = random.Random(3)
    rows = []
    for at in range(60_000):
        late = at % 3 == 0
        rows.append(("a", at, at - draw.randrange(200) * late, at - 20 if at else -(1 << 63)))
    blocks = pieces_of([[(key, None, *times) for key, _, *times in rows]], 300)
    found, late = sessions_of(blocks, 300, memory=150_000)
    assert (len(found), late) == (1, 0) and next(iter(found.values()))[0] == 60_000


def test_rows_whose_session_is_not_decided_need_memory():
    rows = [("a", at, -at, 0) for at in range(5000)]  # each joins the one before, so the last ones decide about all
    blocks = pieces_of([rows], 10)
    assert len(sessions_of(blocks, 10)[0]) == 1
    with pytest.raises(MemoryError, match="a key needs more than 100,000 bytes"):
        sessions_of(blocks, 10, memory=100_000)


def test_invalid_session_arguments_are_refused():
    buffer = SortBuffer(1 << 20, kind="values")
    for make in (
        lambda: Pieces(("int", "string"), (0, 1), (), 1),
        lambda: Pieces(("int", "int"), (0, 1), (), 0),
        lambda: SessionWriter(1, SESSION, 1, 1 << 20),
        lambda: SessionWriter(1, PIECE, 0, 1 << 20),
    ):
        with pytest.raises(ValueError):
            make()
    with pytest.raises(ValueError, match="columns of"):
        Pieces(TYPES, (2, 3), (0, 1), 1).run(next(json_batches([(1,)], ("int",))))
    block = b"".join(pieces_of([[("a", 1, 5, 0)]], 10))
    ends = [0, block[0] + block[1 + block[0]] + 2]  # of records
    for broken in (*[block[:at] for at in range(len(block)) if at not in ends], encode_bytes_record(b"a", b"b")):
        with pytest.raises(CorruptionError):
            SessionWriter(1, PIECE, 10, 1 << 20, apart=True).read(broken, buffer)
