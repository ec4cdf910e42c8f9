"""Joins of sorted events give what nested loops do, whatever the hashes, and wherever the kept rows are."""

import collections
import random

import pytest
from keyed_reference import (
    CHECK,
    NULL_KEY,
    block_of,
    damaged_copies,
    event,
    interval_join,
    ordered,
    records_of,
    row_bytes,
    rows_of,
    run_folder,
    seeds,
    sized,
    time_word,
    word,
)

from mrcore.engine.keyed import steps
from mrcore.engine.keyed.stores import JoinRows, KeyedValues
from mrcore.errors import CorruptionError
from mrcore.kernels.streaming.event_records import OutputRows
from mrcore.kernels.streaming.hashed_runs import HashedRun
from mrcore.kernels.streaming.keyed_table import KeyedTable
from mrcore.kernels.streaming.sorted_records import cut_blocks
from mrcore.kernels.streaming.time_joins import AsofJoin, IntervalJoin, KeptRows, StoredRows, rows_from
from mrcore.windowing.times import DURATION_MAX, EVENT_MAX, EVENT_MIN, TIME_MAX, TIME_MIN

TYPES = ("int", "binary", "int", "binary")  # a time, a key, a unique number, and padding
NULLS = (None,) * len(TYPES)
HOWS = ("inner", "left", "right", "outer", "semi", "anti")
BOUNDS = [(0, 0), (5, 0), (0, 5), (3, 20), (-2, 9), (9, -2), (DURATION_MAX, DURATION_MAX)]
HASHES = [lambda key: None, lambda key: 2**64 - 1, len]  # the real one, and two with collisions


def some_rows(rng, count, start=0):
    keys = [None, b"", b"\0", b"k" * 200, *[b"%d" % number for number in range(rng.choice([1, 30]))]]
    times = [start + rng.randrange(100) for _ in range(count)]
    return [(time, rng.choice(keys), at, bytes(rng.choice([0, 0, 900]))) for at, time in enumerate(times)]


def event_of(row, side, hash_of=HASHES[0], number=None, check_after=None):
    key = ordered(["binary"], [row[1]])
    order = bytes([side if number is None else number]) + word(row[2])
    kind = side + (NULL_KEY if row[1] is None else 0)
    if check_after is not None:
        return event(row[0] + check_after, b"\xfe" + order, kind + CHECK, key, row_bytes(TYPES, row), hash_of(key))
    return event(row[0], order, kind, key, row_bytes(TYPES, row), hash_of(key))


def events_of(left, right, step, hash_of=HASHES[0]):
    events = []
    for side, rows in enumerate((left, right)):
        if side or step.how not in ("semi", "anti"):
            events += [event_of(row, side, hash_of) for row in rows]
        if (after := step.check_after(side)) is not None:
            events += [event_of(row, side, hash_of, check_after=after) for row in rows]
    return block_of(sorted(events))


def step_of(how, before, after):
    return steps.IntervalJoin(how, before, after, sides=(), input_sides=(0, 1))


def in_memory(step):
    sides = [KeptRows(step.keep(side), 1 << 30, None) for side in range(2)]
    return IntervalJoin(*sides, OutputRows(TYPES, TYPES), step.before, step.after, step.how == "semi"), *sides


def expected_of(left, right, step):
    results = interval_join(left, right, step.how, step.before, step.after)
    return collections.Counter([(*(one or NULLS), *(other or NULLS), time) for time, one, other in results])


@pytest.mark.parametrize("seed", seeds(1, 4))
@pytest.mark.parametrize("how", HOWS)
def test_an_interval_join_equals_nested_loops(how, seed, tmp_path):
    rng = random.Random(f"{how} {seed}")
    folder = run_folder(tmp_path, is_lasting=False)
    for bounds in BOUNDS:
        step = step_of(how, *bounds)
        start = rng.choice([EVENT_MIN, -50, EVENT_MAX - 99])
        left = some_rows(rng, 120, start)
        right = some_rows(rng, 120, start)
        events = events_of(left, right, step, rng.choice(HASHES))
        found = rows_of(in_memory(step)[0].run(events))
        assert collections.Counter([row[:-1] for row in found]) == expected_of(left, right, step), bounds
        assert len({row[-2:] for row in found}) == len(found)
        stores = [JoinRows(0, step.keep(side), rng.choice([32 << 10, 64 << 10]), folder) for side in range(2)]
        join = IntervalJoin(stores[0].rows, stores[1].rows, OutputRows(TYPES, TYPES), *bounds, how == "semi")
        with_spills = []
        for block in cut_blocks(events, 8000)[0]:
            with_spills += rows_of(join.run(block))
            list(rng.choice(stores).checkpoint())
        assert with_spills == found, bounds


def test_pairs_of_one_time_are_ordered_by_their_left_and_then_their_right_rows():
    rng = random.Random(0)
    left, right = [[(rng.randrange(5), b"", at, b"") for at in range(20)] for _ in range(2)]
    step = step_of("inner", 2, 2)
    found = rows_of(in_memory(step)[0].run(events_of(left, right, step)))
    assert found and sorted(found, key=lambda row: row[-2:]) == sorted(found)


def test_the_partners_of_one_row_may_fill_many_batches(tmp_path):
    right = [(at // 10, b"hot", at, bytes(200)) for at in range(3000)]
    left = [(300, b"hot", at, b"") for at in range(2)]
    stores = [JoinRows(0, 300, 128 << 10, run_folder(tmp_path, is_lasting=False)) for _ in range(2)]
    join = IntervalJoin(stores[0].rows, stores[1].rows, OutputRows(TYPES, TYPES), 300, 0)
    found = rows_of(join.run(events_of(left, right, step_of("inner", 300, 0))))
    assert [row[:8] for row in found] == [(*one, *other) for one in left for other in right]


def test_many_keys_find_their_partners():
    rows = [(0, b"%d" % at, at, b"") for at in range(3000)]
    step = step_of("inner", 0, 0)
    found = rows_of(in_memory(step)[0].run(events_of(rows, rows, step)))
    assert [row[:8] for row in found] == [row * 2 for row in rows]


def test_memory_holds_little_more_than_the_rows_that_can_be_found():
    step = step_of("inner", 0, 10)
    join, left, _ = in_memory(step)
    assert rows_of(join.run(events_of([(at, b"", at, bytes(1000)) for at in range(5000)], [], step))) == []
    assert 10_000 < left.size < 1 << 20
    left.advance(4999 + 10)
    assert (left.size > 0, left.expired) == (True, 4999)
    left.advance(4999 + 11)
    left.advance(0)
    assert (left.size, left.expired) == (0, 5000)


def test_the_time_of_expiry_stays_in_its_range():
    rows = KeptRows(DURATION_MAX, 1 << 20, None)
    rows.advance(TIME_MIN + 1)
    assert rows.expired == TIME_MIN
    rows.advance(TIME_MAX)
    assert rows.expired == TIME_MAX


def test_rows_are_saved_once_and_without_null_keys():
    step = step_of("inner", 0, 100)
    join, left, _ = in_memory(step)
    for times in ([1, 2, 3], [], [4]):
        rows = [(time, key, time, b"") for time in times for key in (b"key", None)]
        rows_of(join.run(events_of(rows, [], step)))
        entries, size = left.take_unsaved()
        saved = b"".join(entries.blocks(100))
        assert len(saved) == size
        assert [key[-16:-8] for key, _ in records_of(saved)] == list(map(time_word, times))


def test_stored_rows_are_told_apart_by_their_times():
    times = [5, TIME_MIN, -1, 0, 7, 6]
    records = [(word(at) + b"key" + time_word(time) + word(at), sized(b"order")) for at, time in enumerate(times)]
    for least in (TIME_MIN, -1, 0, 7, 8):
        expected = [record for record, time in zip(records, times, strict=True) if time >= least]
        assert records_of(rows_from(block_of(records), least)) == expected
    stored = StoredRows(HashedRun(-1, 0, 0, None))
    stored.add_block(block_of(records))
    assert stored.last_time == 7


@pytest.mark.parametrize("record", [(bytes(23), b"\0"), (bytes(24), b""), (bytes(24), b"\2a")])
def test_a_kept_row_that_does_not_parse_is_an_error(record):
    with pytest.raises(CorruptionError):
        rows_from(block_of([record]), 0)
    with pytest.raises(CorruptionError):
        StoredRows(HashedRun(-1, 0, 0, None)).add_block(block_of([record]))


@pytest.mark.parametrize("seed", seeds(3, 12))
@pytest.mark.parametrize("tolerance", [0, 7, DURATION_MAX, TIME_MAX])
def test_an_asof_join_finds_the_last_right_row(tolerance, seed, tmp_path):
    rng = random.Random(f"{tolerance} {seed}")
    start = rng.choice([EVENT_MIN, -50, EVENT_MAX - 99])
    left = some_rows(rng, 300, start)
    right = some_rows(rng, 300, start)
    is_exact = rng.random() < 0.5
    hash_of = HASHES[seed % 3]
    events = [event_of(row, 0, hash_of, is_exact) for row in left]
    events += [event_of(row, 1, hash_of, not is_exact) for row in right]
    values = KeyedValues(16 << 10, run_folder(tmp_path, is_lasting=False))
    found = rows_of(AsofJoin(values.table, OutputRows(TYPES, TYPES), tolerance).run(block_of(sorted(events))))
    expected = []
    for one in sorted(left, key=lambda row: (row[0], row[2])):
        same_key = [row for row in right if one[1] is not None and row[1] == one[1]]
        earlier = [row for row in same_key if one[0] - tolerance <= row[0] < one[0] + is_exact]
        expected.append((*one, *max(earlier, default=NULLS), one[0]))
    assert [row[:-1] for row in found] == expected


def test_damage_raises_nothing_but_corruption_errors():
    step = step_of("outer", 2, 2)
    rows = [(at, b"key", at, b"") for at in range(3)]
    errors = 0
    for block in damaged_copies(events_of(rows, rows, step), random.Random(0), 500):
        for join in (in_memory(step)[0], AsofJoin(KeyedTable(1 << 16, None), OutputRows(TYPES, TYPES))):
            try:
                rows_of(join.run(block))
            except CorruptionError:
                errors += 1
    assert errors > 100
