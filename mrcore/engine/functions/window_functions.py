"""Python functions that assign rows to windows, like ``csrc/streaming/mr_windows.h``, and to sessions.

They follow the rules of :mod:`mrcore.windowing`. A function that tracks a watermark must get the rows of a file in
order.
"""

from __future__ import annotations

import datetime
import functools
from operator import itemgetter
from typing import Any

from mrcore.base.findings import example_of
from mrcore.engine.column_names import BOUNDS, HIDDEN, TIMES
from mrcore.engine.expr.conversions import failures_of, report_failures
from mrcore.engine.expr.expressions import OPERATIONS, Col, show
from mrcore.engine.functions.row_functions import KeyOfRow, Packed, value_of_column
from mrcore.engine.operators.time_zones import days_of
from mrcore.engine.rows.untimed import report_timed, report_untimed
from mrcore.kernels.values.columns import encode_key
from mrcore.windowing.lattice import Lattice, Layout
from mrcore.windowing.panes import place_of
from mrcore.windowing.seen_ids import SeenIds
from mrcore.windowing.sessions import Sessions
from mrcore.windowing.times import DAY, EVENT_MAX, EVENT_MIN, TIME_MAX, TIME_MIN
from mrcore.windowing.watermarks import PartitionClock
from mrcore.windowing.windows import Window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.context import Context
    from mrcore.engine.operators.row_spec import Clock, Windows

    Row = dict[str, Any]

_EPOCH = datetime.datetime(1970, 1, 1)
_MICROSECOND = datetime.timedelta(microseconds=1)


class ClockOfRows:
    """Adds to each row its event time and the watermark before it. Drops rows without a time, and duplicate events."""

    def __init__(self, step: Clock) -> None:
        self.step = step
        self._input: object = None  # identifies the file being read
        self._partition: object = None
        self._clock = PartitionClock(None)
        self._seen = SeenIds(step.within)
        self._has_time = False  # whether any row of this file had a time

    def __reduce__(self) -> tuple[type[ClockOfRows], tuple[Clock]]:
        return ClockOfRows, (self.step,)

    def __call__(self, row: Row, ctx: Context) -> tuple[Row, ...]:
        # A new file starts a new clock, which continues the previous one if both files belong to the same partition.
        if self._input is not ctx.input:
            self._input = ctx.input
            disorder, future = [None if bound < 0 else bound for bound in (self.step.disorder, self.step.future)]
            horizon, later = self.step.horizons_of(ctx.input.path)
            times = self._clock.state[:3]
            self._has_time = False
            self._clock = PartitionClock(disorder, future, TIME_MIN, horizon, later)
            if self._partition is ctx.partition():
                self._clock.state = (*times, *self._clock.state[3:])
            else:
                self._partition = ctx.partition()
                self._seen = SeenIds(self.step.within, forgets=disorder is not None)
        value = value_of_column(row, self.step.time)
        time = time_of(value, self.step)
        watermark = self._clock.watermark
        if time is None:
            ctx.count("rows_untimed", 1)
            report_untimed(self.step.time, lambda: "" if value is None else example_of(value))
            return ()
        if not self._has_time:
            self._has_time = True
            report_timed(self.step.time)
        self._clock.take(time)
        now = time if self.step.disorder < 0 else watermark
        if self.step.ids and not (is_new := self._seen.take(id_of(row, self.step), time, now)):
            ctx.count("rows_late" if is_new is None else "rows_repeated", 1)
            return ()
        return ({**row, **dict(zip(TIMES, (time, watermark), strict=True))},)


def id_of(row: Row, step: Clock) -> bytes | None:
    """Returns the key by which an event is deduplicated, or None if there are no id columns or one is null."""
    id_values = [value_of_column(row, name) for name in step.ids]
    return None if None in id_values or not id_values else encode_key(id_values)


def time_of(value: Any, step: Clock) -> int | None:
    """Converts a column value to microseconds since 1970, or returns None if it is not a valid event time."""
    if isinstance(value, str) and step.multiply != step.divide and value.isascii() and value.isdigit():
        value = int(value[:30])  # an epoch number in an untyped row, in the unit that the user gave
    if isinstance(value, str):
        text = value
        value = OPERATIONS["to_timestamp"].compute(value)
        if value is None:
            report_failures(failures_of("to_timestamp", [show(Col(step.time))]), 1, text)
    if value is None:
        return None
    if isinstance(value, datetime.datetime):
        time = (value - _EPOCH) // _MICROSECOND
    elif isinstance(value, datetime.date):
        time = (value - _EPOCH.date()).days * DAY
    elif isinstance(value, float):
        microseconds = value * step.multiply / step.divide
        time = round(microseconds) if abs(microseconds) < 1e18 else TIME_MAX
    else:
        time = value * step.multiply // step.divide
    return time if EVENT_MIN <= time <= EVENT_MAX else None


@functools.lru_cache(64)
def layout_of(step: Windows) -> Layout:
    """Returns the layout of the windows: calendar-based if they have a time zone, otherwise a regular grid."""
    return days_of(step) if step.zone else Lattice(step.size, step.every, step.offset)


class RowsInWindows:
    """Yields a copy of a row for each of its windows, with the window bounds in place of its hidden time columns."""

    def __init__(self, step: Windows) -> None:
        self.step = step

    def __call__(self, row: Row, ctx: Context) -> Iterator[Row]:
        time, watermark = [row[name] for name in TIMES]
        columns = {name: value for name, value in row.items() if name not in (*TIMES, *BOUNDS)}
        layout = layout_of(self.step)
        placement = place_of(layout, self.step.grace, time, watermark)
        if placement is None:
            ctx.count("rows_late", 1)
            return
        end = placement.kept
        last = layout.last_end(placement.pane)
        yield {**columns, **bounds_of(layout.window(end))}
        while end < last:
            end = layout.end_after(end)
            yield {**columns, **bounds_of(layout.window(end))}


class IsLate:
    """Whether a row comes too late for all of its windows."""

    def __init__(self, step: Windows) -> None:
        self.step = step

    def __call__(self, row: Row) -> bool:
        time, watermark = [row[name] for name in TIMES]
        return place_of(layout_of(self.step), self.step.grace, time, watermark) is None


class SessionPair:
    """Returns a pair of the key of a row, and the packed row."""

    def __init__(self, by: tuple[str, ...], names: tuple[str, ...]) -> None:
        self._key = KeyOfRow(by)
        self._packed = Packed(names)

    def __call__(self, row: Row) -> tuple[bytes, Any]:
        return self._key(row), self._packed.pack(row)


class RowsInSessions:
    """Yields the rows of a key, session by session, with the session bounds in place of their hidden time columns.

    All rows of the key are held in memory, because a session can grow until it closes.
    """

    def __init__(self, gap: int, grace: int, close_delay: int, names: tuple[str, ...]) -> None:
        self.gap = gap
        self.grace = grace
        self.close_delay = close_delay
        self._packed = Packed(names)

    def __call__(self, group: tuple[bytes, Iterable[Any]], ctx: Context) -> Iterator[Row]:
        sessions = Sessions[None](self.gap, self.grace, self.close_delay)
        session_rows: dict[Window, list[tuple[int, Row]]] = {}  # each row with its position in the input
        rows = map(self._packed.unpack, group[1])
        # Replay the rows in watermark order, emitting the sessions that each watermark closes.
        for number, row in sorted(enumerate(rows), key=lambda numbered: numbered[1][TIMES[1]]):
            time = row.pop(TIMES[0])
            watermark = row.pop(TIMES[1])
            sessions.advance(watermark)
            for _, closed in sessions.forget(watermark):
                yield from _rows_of(closed, session_rows.pop(closed))
            change = sessions.take(None, time, watermark)
            if change is None:
                ctx.count("rows_late", 1)
                continue
            # A row may bridge several sessions. Append the shorter row lists to the longest one.
            merged_sessions = sorted([session_rows.pop(old_session) for old_session in change.before], key=len)
            merged_rows = merged_sessions.pop() if merged_sessions else []
            for other_rows in merged_sessions:
                merged_rows += other_rows
            merged_rows.append((number, row))
            session_rows[change.session] = merged_rows
        for _, closed in sessions.forget(TIME_MAX):
            yield from _rows_of(closed, session_rows.pop(closed))


class RowsTooLate:
    """Yields the rows of a key that are too late for its sessions. Arguments are as for :class:`RowsInSessions`."""

    def __init__(self, gap: int, grace: int, close_delay: int, names: tuple[str, ...]) -> None:
        self.gap = gap
        self.grace = grace
        self.close_delay = close_delay
        self._packed = Packed(names)

    def __call__(self, group: tuple[bytes, Iterable[Any]]) -> Iterator[Row]:
        sessions = Sessions[None](self.gap, self.grace, self.close_delay)
        for row in sorted(map(self._packed.unpack, group[1]), key=itemgetter(TIMES[1])):
            time, watermark = [row[name] for name in TIMES]
            sessions.advance(watermark)
            sessions.forget(watermark)
            if sessions.take(None, time, watermark) is None:
                yield visible(row)


def visible(row: Row) -> Row:
    """Returns a row without hidden columns."""
    return {name: value for name, value in row.items() if not name.startswith(HIDDEN)}


def _rows_of(session: Window, rows: list[tuple[int, Row]]) -> Iterator[Row]:
    """Yields the rows of a session in input order, with the session's start and end added."""
    bounds = bounds_of(session)
    for _, row in sorted(rows, key=itemgetter(0)):
        yield {**row, **bounds}


def bounds_of(window: Window) -> Row:
    """Returns the start and end columns of a window, clamped to the years 1 to 9999."""
    times = [min(max(time, EVENT_MIN), EVENT_MAX) for time in window]
    return {name: _EPOCH + time * _MICROSECOND for name, time in zip(BOUNDS, times, strict=True)}
