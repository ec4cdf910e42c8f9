"""Lets native windows group rows whose columns are unknown at planning time, or whose values are Python objects.

Such rows become the hidden columns of :mod:`mrcore.engine.functions.untyped_columns`.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, HIDDEN, TIMES
from mrcore.engine.expr.expressions import Col
from mrcore.engine.functions.row_functions import value_of_column, wide_names
from mrcore.engine.functions.untyped_columns import UntypedGroups
from mrcore.engine.functions.window_functions import id_of, time_of
from mrcore.engine.operators.row_spec import Where, columns_used
from mrcore.formats.row_form import Column
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.engine.operators.row_spec import Clock, RowAggregate, RowStep
    from mrcore.plan.nodes import GroupBy
    from mrcore.streaming.planner.python_steps import Run

IS_KEPT = f"{HIDDEN}is kept"
_ID = f"{HIDDEN}id"


class _TypedGroups:
    """Replaces ``UntypedGroups`` when the stored state has typed columns. A row with other types is a bad row."""

    def __init__(self, by: tuple[str, ...], aggregates: tuple[RowAggregate, ...], types: Mapping[str, str]) -> None:
        self.by = by
        self.aggregates = aggregates
        self.columns = [Column(name, types[name]) for name in columns_used(by, aggregates)]

    def encode(self, row: dict[str, Any], number: int, before: tuple[Any, ...]) -> tuple[Any, ...]:
        return (*before, *[value_of_column(row, column.name) for column in self.columns])

    def decode(self, group: dict[str, Any]) -> dict[str, Any]:
        return group


class EncodedRows:
    """Encodes rows as hidden columns: event time, id, whether the row passed the filters, and the grouped values.

    Args:
        between: runs the steps between the event-time clock and the windows, if there are any.
        types: the types of the grouped columns in the stored state, or None if values may have any type.

    Attributes:
        steps: the native steps to run on the encoded columns.
        by, shown, aggregates: the native grouping of the encoded columns.
    """

    def __init__(self, clock: Clock, between: Run | None, groups: GroupBy, types: Mapping[str, str] | None) -> None:
        self._clock = clock
        self._between = between
        key = groups.by[len(BOUNDS) :]
        self._groups: UntypedGroups | _TypedGroups
        if types is None:
            self._groups = UntypedGroups(key, groups.aggregates, wide_names(groups.columns))
        else:
            self._groups = _TypedGroups(key, groups.aggregates, types)
        time = clock.time if types is None else f"{HIDDEN}event time"  # a typed group may read that column, too
        self.columns = (Column(time, "int"), Column(_ID, "binary"), Column(IS_KEPT, "bool"), *self._groups.columns)
        self._nulls = (None,) * len(self._groups.columns)
        native_clock = replace(clock, time=time, multiply=1, divide=1, ids=(_ID,) if clock.ids else ())
        self.steps: tuple[RowStep, ...] = (native_clock, Where(Col(IS_KEPT)))
        self.by = (*groups.by[: len(BOUNDS)], *self._groups.by)
        self.shown = (*BOUNDS, *self._groups.by) if groups.shown else ()
        self.aggregates = self._groups.aggregates

    def encode(self, row: dict[str, Any], number: int) -> tuple[Any, ...]:
        """Returns a row's hidden column values, after extracting its event time and id and running the steps."""
        clock = self._clock
        value = row[clock.time] if clock.time in row else value_of_column(row, clock.time)
        time = value * clock.multiply // clock.divide if type(value) is int else time_of(value, clock)
        if time is None or not EVENT_MIN <= time <= EVENT_MAX:
            return self.encode_timed(None, None, None, number)
        event = id_of(row, clock) if clock.ids else None
        if self._between is not None:  # these steps only pass the time columns through
            results = self._between({**row, **dict.fromkeys(TIMES, time)})
            return self.encode_timed(time, event, results[0] if results else None, number)
        return self._groups.encode(row, number, (time, event, True))

    def encode_timed(self, time: int | None, event: bytes | None, row: Any, number: int) -> tuple[Any, ...]:
        if row is None:
            return time, event, False, *self._nulls
        return self._groups.encode(row, number, (time, event, True))

    def decode(self, group: dict[str, Any]) -> dict[str, Any]:
        """Converts a group's native result row back to the user's columns."""
        start, end = BOUNDS
        return {start: group[start], end: group[end], **self._groups.decode(group)}
