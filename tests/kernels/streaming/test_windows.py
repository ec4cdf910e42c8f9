"""Event time and windows of batches, against :mod:`mrcore.windowing`, one event at a time."""

from __future__ import annotations

import datetime
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from row_batches import json_batches

from mrcore.kernels.streaming.windows import Clock, LateForDays, RowNumberer, Windows
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.windowing import calendar_days
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.panes import place_of
from mrcore.windowing.times import DAY, EVENT_MAX, EVENT_MIN, TIME_MAX, TIME_MIN
from mrcore.windowing.watermarks import PartitionClock

OTHERS = st.sampled_from([None, 2**63 - 1, EVENT_MAX + 1, EVENT_MIN - 1, 10**15, -(10**15)])
TIMES = st.lists(st.integers(-30, 60) | OTHERS, max_size=40)
TYPES = ("int", "string")


def rows_of(columns):
    return [*zip(*[columns.values(at) for at in range(columns.count)], strict=True)]


def clocked(times, disorder, future):
    """The rows with their times and watermarks, and how many have none."""
    clock = PartitionClock(disorder, future)
    rows = []
    left_out = 0
    for time in times:
        if time is None or not EVENT_MIN <= time <= EVENT_MAX:
            left_out += 1
            continue
        rows.append((time, str(time), time, clock.watermark))
        clock.take(time)
    return rows, left_out


def windows(rows, layout, grace):
    """Pairs of a row and a window, and the number of late rows."""
    found = []
    late = 0
    for time, text, _, watermark in rows:
        place = place_of(layout, grace, time, watermark)
        end, last = (1, 0) if place is None else (place.kept, layout.last_end(place.pane))
        late += place is None
        while end <= last:
            found.append((time, text, *layout.window(end)))
            end = layout.end_after(end)
    return found, late


@given(
    TIMES,
    st.none() | st.integers(0, 20),
    st.none() | st.integers(0, 20),
    st.integers(1, 12),
    st.integers(1, 12),
    st.integers(0, 12),
    st.integers(0, 20),
)
def test_rows_are_assigned_to_their_windows(times, disorder, future, size, every, offset, grace):
    size = max(size, every)
    clock = Clock(TYPES, 0, 1, 1, -1 if disorder is None else disorder, -1 if future is None else future)
    made = Windows((*TYPES, "int", "int"), (2, 3), (0, 1), size, every, offset, grace)
    rows = []
    found = []
    for columns in json_batches([(time, str(time)) for time in times], TYPES):
        taken = clock.run(columns)
        rows += rows_of(taken)
        for batch in made.run(taken):
            bounds = [count_of(batch, at) for at in (2, 3)]
            found += zip(batch.values(0), batch.values(1), *bounds, strict=True)
    wanted, left_out = clocked(times, disorder, future)
    assert (rows, clock.left_out) == (wanted, left_out)
    assert (found, made.late) == windows(wanted, Lattice(size, every, offset), grace)


def test_lateness_does_not_depend_on_the_batch_size():
    draw = random.Random(1)
    found = []
    times = [(2 * at - draw.choice((0, 0, 5, 900)), "") for at in range(3 * BATCH)]
    for size in (1, 7, 1024, BATCH, len(times)):
        clock = Clock(TYPES, 0, disorder=20)
        made = Windows((*TYPES, "int", "int"), (2, 3), (0, 1), 10, 10)
        ends = []
        for at in range(0, len(times), size):
            for columns in json_batches(times[at : at + size], TYPES):
                for batch in made.run(clock.run(columns)):
                    ends += zip(batch.values(0), batch.values(3), strict=True)
        found.append((ends, made.late))
    assert found == 5 * found[:1]
    assert 0 < found[0][1] < len(times) // 2


@given(TIMES, st.integers(1, 12), st.integers(1, 12), st.integers(0, 20), st.integers(0, 30))
def test_closed_mode_gives_the_windows_that_a_late_row_missed(times, size, every, disorder, grace):
    size = max(size, every)
    rows = clocked(times, disorder, None)[0]
    made = Windows((*TYPES, "int", "int"), (2, 3), (0, 1), size, every, 0, grace, closed=True)
    found = []
    for columns in json_batches(rows, (*TYPES, "int", "int")):
        for batch in made.run(columns):
            found += zip(batch.values(0), count_of(batch, 3), strict=True)
    wanted = [
        (row[0], end)
        for row in rows
        for _, _, _, end in windows([row], Lattice(size, every), grace)[0]
        if end - 1 <= row[3]
    ]
    assert found == wanted
    assert made.due == min([end - 1 for _, end in wanted], default=TIME_MAX)


@pytest.mark.parametrize("rows", [0, 1, BATCH - 1, BATCH, BATCH + 1])
def test_rows_have_numbers(rows):
    found = []
    numbers = RowNumberer(TYPES)
    first = 7
    for columns in json_batches([(at, "a") for at in range(rows)], TYPES):
        made = numbers.run(columns, 3, first)
        assert made.values(0) == columns.values(0)
        found += made.values(2)
        first += made.rows
    assert found == [(3 << 40) + 7 + at for at in range(rows)]


def shift_at(time):
    """Clocks that are set back once, and later forward by a whole day, which then does not exist."""
    return DAY // 3 if time < 9 * DAY else -DAY // 3 if time < 500 * DAY else DAY * 2 // 3


@pytest.mark.parametrize("kind", [(1, 0), (2, DAY // 5), (1, 1, 0, 0), (5, 2, 1, -DAY)])
def test_rows_are_assigned_to_calendar_days_and_months(kind, monkeypatch):
    monkeypatch.setattr(calendar_days, "BLOCKS_MAX", 3)
    draw = random.Random(7)
    behind = (3 if len(kind) == 2 else 150) * DAY
    times = [draw.choice((0, 8, 100, 499, 20_000, 2_000_000)) * DAY + draw.randrange(3 * DAY) for _ in range(3000)]
    rows = [(time, str(time), time, draw.choice((TIME_MIN, time + draw.randrange(behind)))) for time in times]
    layout = calendar_days.CalendarDays if len(kind) == 2 else calendar_days.CalendarMonths
    days = layout(*kind, shift_at)
    grace = DAY // 3
    types = ("int", "string", "int", "int")
    made = Windows(types, (2, 3), (0, 1), days.span, days.stride, 0, grace, days=calendar_days.DayTable(days))
    found = []
    for columns in json_batches(rows, types):
        for batch in made.run(columns):
            found += zip(batch.values(0), batch.values(1), count_of(batch, 2), count_of(batch, 3), strict=True)
    assert (found, made.late) == windows(rows, days, grace) and 0 < made.late < len(rows)
    late = LateForDays(types, (2, 3), calendar_days.DayTable(days), grace)
    left = [row for columns in json_batches(rows, types) for row in rows_of(late.run(columns))]
    assert left == [row for row in rows if place_of(days, grace, row[0], row[3]) is None]


def count_of(columns, at):
    """The microseconds of a column of timestamps."""
    start = datetime.datetime(1970, 1, 1)
    return [(one - start) // datetime.timedelta(microseconds=1) for one in columns.values(at)]


def test_a_row_may_be_in_more_windows_than_a_batch_has_rows():
    columns = next(json_batches([(5, "a"), (7, "b")], TYPES))
    made = Windows((*TYPES, "int", "int"), (2, 3), (0, 1), BATCH + 10, 1)
    found = [(batch.rows, batch.values(1)[0]) for batch in made.run(Clock(TYPES, 0).run(columns))]
    assert found == [(BATCH, "a"), (BATCH, "a"), (20, "b")]


@pytest.mark.parametrize(
    ("kind", "unit", "values", "times"),
    [
        ("int", (1000, 1), [1, -1], [1000, -1000]),
        ("int", (1, 1000), [1999, -1, 2000], [1, -1, 2]),
        ("float", (1_000_000, 1), [0.0000015, -1.25, 1e300], [2, -1_250_000]),
        ("int", (1_000_000, 1), [2**62], []),
        ("date", (86_400_000_000, 1), ["1970-01-02"], [86_400_000_000]),
        ("timestamp", (1, 1), ["1970-01-01T00:00:01"], [1_000_000]),
    ],
)
def test_the_clock_converts_time_units(kind, unit, values, times):
    columns = next(json_batches([(value,) for value in values], (kind,)))
    assert Clock((kind,), 0, *unit).run(columns).values(1) == times


def test_a_clock_begins_anew_with_each_file():
    columns = next(json_batches([(50, ""), (10, "")], TYPES))
    clock = Clock(TYPES, 0, disorder=0)
    assert clock.run(columns).values(3) == [TIME_MIN, 49]
    assert clock.run(columns).values(3) == [49, 49]
    clock.begin()
    assert clock.run(columns).values(3) == [TIME_MIN, 49]


def test_invalid_clock_and_window_arguments_are_refused():
    for make in (
        lambda: Clock(("string",), 0),
        lambda: Clock(("int",), 1),
        lambda: Clock(("int",), 0, 0),
        lambda: Windows(("int", "string"), (0, 1), (), 1, 1),
        lambda: Windows(("int", "int"), (0, 1), (), 0, 1),
    ):
        with pytest.raises(ValueError):
            make()
    with pytest.raises(ValueError, match="columns of"):
        Clock(("int",), 0).run(Columns(("float",)))
    with pytest.raises(ValueError, match="columns of"):
        next(Windows(("int", "int"), (0, 1), (), 1, 1).run(Columns(("float",))))
