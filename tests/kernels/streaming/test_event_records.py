"""Rows become the events that the grammar describes, and come out of operators as they went in."""

import math
import random

import pytest
from keyed_reference import (
    CHECK,
    NULL_KEY,
    VALUES,
    batches_of,
    block_of,
    damaged_copies,
    event,
    ordered,
    records_of,
    row_bytes,
    rows_of,
    seeds,
    time_word,
    word,
)
from row_batches import json_batches

from mrcore.errors import CorruptionError
from mrcore.kernels.streaming.event_records import INPUTS_MAX, EventWriter, OutputRows
from mrcore.kernels.streaming.keyed_table import KeyedTable
from mrcore.kernels.streaming.sorted_records import RecordBuffer
from mrcore.kernels.streaming.time_joins import AsofJoin
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TIMES = ("int", "int")


def writer_of(types, key=(), row=(), order=(), number=0, side=0, **options):
    """Returns a writer for the batches of rows that have a time, a watermark and these types."""
    columns = [[2 + index for index in indices] for indices in (key, row, order)]
    return EventWriter((*TIMES, *types, "int", "binary"), (0, 1), *columns, number, side, **options)


def written(writer, types, rows, position=0):
    """Returns the sorted records of the rows, and those of their checks."""
    buffers = RecordBuffer(), RecordBuffer()
    for batch in batches_of((*TIMES, *types), rows):
        writer.add(batch, position, *buffers)
    return [records_of(b"".join(buffer.take_sorted(1 << 20))) for buffer in buffers]


def passed_on(types, events):
    return AsofJoin(KeyedTable(1 << 16, None), OutputRows(types)).run(events)


@pytest.mark.parametrize("seed", seeds(30, 100))
def test_events_follow_the_grammar(seed):
    rng = random.Random(seed)
    types = rng.choices(list(VALUES), k=rng.choice([1, 7, 8, 9, 17]))
    key, order = [rng.choices(range(len(types)), k=rng.randint(0, 3)) for _ in range(2)]
    row = rng.sample(range(len(types)), rng.choice([0, len(types) - 1, len(types)]))
    number = rng.choice([0, 1, INPUTS_MAX - 1])
    side = rng.randrange(2)
    position = rng.choice([0, 5, 2**64 - 1])
    after = rng.choice([None, 0, 10, 1 << 60])
    is_taken = after is None or rng.random() < 0.5
    times = [TIME_MIN + 1, -1, 0, 1, TIME_MAX - 1]
    rows = [(rng.choice(times), TIME_MIN, *[rng.choice([None, *VALUES[kind]]) for kind in types]) for _ in range(40)]
    taken = []
    checks = []
    for count, (time, _, *values) in enumerate(rows):
        of_key, of_row, of_order = [
            ([types[at] for at in some], [values[at] for at in some]) for some in (key, row, order)
        ]
        tie = bytes([number]) + (ordered(*of_order) if order else word(position) + count.to_bytes(4))
        kind = side + (NULL_KEY if None in of_key[1] else 0)
        rest = ordered(*of_key), row_bytes(*of_row)
        if is_taken:
            taken.append(event(time, tie, kind, *rest))
        if after is not None:
            checks.append(event(min(time + after, TIME_MAX), b"\xfe" + tie, kind + CHECK, *rest))
    writer = writer_of(types, key, row, order, number, side, is_taken=is_taken, check_after=after)
    assert list(map(sorted, written(writer, types, rows, position))) == [sorted(taken), sorted(checks)]


@pytest.mark.parametrize("kind", [kind for kind in VALUES if kind != "json"])
def test_rows_of_equal_time_are_ordered_by_their_values(kind):
    values = [None, *sorted([value for value in VALUES[kind] if value == value])]
    if kind == "float":
        values.append(math.nan)
    rows = [(0, -1, value, rank) for rank, value in enumerate(values)]
    types = (kind, "int")
    events, _ = written(writer_of(types, row=[1], order=[0, 1]), types, rows[::-1])
    assert [row[0] for row in rows_of(passed_on(["int"], block_of(events)))] == list(range(len(rows)))


def test_there_is_one_zero_and_one_nan_among_keys():
    rows = [(0, -1, value) for value in (0.0, -0.0, math.nan, -math.nan, math.inf)]
    values = [value for _, value in written(writer_of(["float"], key=[0]), ["float"], rows)[0]]
    assert [values.index(value) for value in values] == [0, 0, 2, 2, 4]


def test_rows_up_to_their_watermark_are_late():
    writer = writer_of([], check_after=0)
    rows = [(4, 5), (5, 5), (6, 5), (TIME_MIN, TIME_MIN), (TIME_MAX, TIME_MAX), (3, 2)]
    for records in written(writer, [], rows):
        assert [key[:8] for key, _ in records] == [time_word(3), time_word(6)]
    assert writer.late == 4


def test_batches_of_one_position_continue_counting():
    writer = writer_of([])
    keys = [key for position in (7, 7, 9) for key, _ in written(writer, [], [(0, -1)] * 2, position)[0]]
    places = [(7, 0), (7, 1), (7, 2), (7, 3), (9, 0), (9, 1)]
    assert keys == [time_word(0) + b"\0" + word(position) + count.to_bytes(4) for position, count in places]


def test_rows_of_a_reader_come_out_as_they_went_in():
    types = ("int", "int", "string", "float")
    rows = [(at, -1, [None, "", f"é{at}"][at % 3], None if at < BATCH else at / 4) for at in range(2 * BATCH + 1)]
    writer = EventWriter(types, (0, 1), [2], range(4), (), 0)
    buffer = RecordBuffer()
    for batch in json_batches(rows, types):
        writer.add(batch, 0, buffer, RecordBuffer())
    found = rows_of(passed_on(types, b"".join(buffer.take_sorted(1 << 20))))
    assert [row[:-1] for row in found] == [(*row, row[0]) for row in rows]


def test_values_of_all_types_come_out_as_they_went_in():
    rng = random.Random(0)
    rows = [tuple([rng.choice([None, *values]) for values in VALUES.values()]) for _ in range(300)]
    assert [repr(row[:-2]) for row in rows_of(batches_of(list(VALUES), rows))] == list(map(repr, rows))


def test_a_writer_refuses_what_it_cannot_encode():
    with pytest.raises(IndexError):
        EventWriter(TIMES, (0, 1), [2], (), (), 0)
    with pytest.raises(IndexError):
        EventWriter(TIMES, (0, 1), (), [-1], (), 0)
    for types, number, side in [(("int", "string"), 0, 0), (TIMES, INPUTS_MAX, 0), (TIMES, 0, 2)]:
        with pytest.raises(ValueError, match="input"):
            EventWriter(types, (0, 1), (), (), (), number, side)
    with pytest.raises(ValueError, match="columns of"):
        EventWriter(TIMES, (0, 1), (), (), (), 0).add(Columns(["int"]), 0, RecordBuffer(), RecordBuffer())


def test_an_event_that_does_not_parse_is_an_error():
    types = ("int", "binary")
    row = row_bytes(types, (1, b"abc"))
    key, value = event(0, b"\0", 0, b"key", row)
    records = [
        (key[:8], value),
        (key, value + b"\0"),
        event(0, b"\0", 6, b"key", row),
        event(0, b"\0", 5, b"key", row[:7]),  # a late version without its time
        *[(key, value[:size]) for size in range(len(value)) if size != len(value) - len(row)],  # no row: nulls
    ]
    for record in records:
        with pytest.raises(CorruptionError):
            rows_of(passed_on(types, block_of([record])))


def test_damage_raises_nothing_but_corruption_errors():
    types = ("binary", "int", "binary")
    events = block_of([event(at, b"\0", 0, b"key", row_bytes(types, (b"abc", at, None))) for at in range(4)])
    errors = 0
    for block in damaged_copies(events, random.Random(0), 1000):
        try:
            rows_of(passed_on(types, block))
        except CorruptionError:
            errors += 1
    assert errors > 100
