"""Plans the native part of a stream whose rows come from Python functions; see
:mod:`mrcore.streaming.operators.fed_rows`.

If the columns of these rows are known, native code reads them as if they were a table's. Otherwise it gets the hidden
columns of :mod:`mrcore.engine.functions.untyped_columns`.
"""

from __future__ import annotations

import functools
from typing import Any

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, HIDDEN, TIMES
from mrcore.engine.expr.expressions import Col
from mrcore.engine.expr.pruning import may_fail
from mrcore.engine.functions.row_functions import value_of_column, wide_names
from mrcore.engine.functions.row_makers import Named
from mrcore.engine.functions.untyped_columns import UntypedGroups
from mrcore.engine.functions.window_functions import id_of, time_of
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import PLAIN_TYPES, Column, Csv
from mrcore.plan.nodes import (
    Apply,
    Clocked,
    Explode,
    GroupBy,
    InSessions,
    Node,
    Select,
    Table,
    Where,
    Write,
    rebuild,
    walk,
)
from mrcore.plan.properties import before_steps, columns_of, fields_of
from mrcore.streaming.operators.fed_rows import Feeding
from mrcore.streaming.operators.group_functions import FunctionsBehind
from mrcore.streaming.planner.row_streams import run_steps, step_of
from mrcore.streaming.planner.row_writes import may_write
from mrcore.streaming.planner.stream_reading import reading_of
from mrcore.streaming.worker import bad_rows
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.streaming.operators.element_input import Reading
    from mrcore.streaming.planner.row_streams import RowSteps
    from mrcore.streaming.program import FedProgram

_IS_KEPT, _ID = f"{HIDDEN}is kept", f"{HIDDEN}id"


def feeding_of(steps: RowSteps, reading: Reading, line: Callable[[Any], bytes], program: FedProgram) -> Feeding:
    """Returns what feeds a native program of these steps.

    Args:
        reading: has all steps before the clock.
        line: makes the text of a row that comes out.
    """
    if any(one.name == _IS_KEPT for one in program.source.columns):
        rows = UntypedRows(steps)
        return Feeding(reading, _converted, FunctionsBehind(rows.decode, line), rows)
    fed = fed_node(steps)
    reading = reading if fed is steps.before else reading_of(fed)
    native = [node for node in walk(steps.windows)[len(walk(fed)) :] if isinstance(node, Where | Select)]
    computed = [node.condition for node in native if isinstance(node, Where)]
    computed += [one for node in native if isinstance(node, Select) for _, one in node.columns]
    if any(map(may_fail, computed)):
        check = ("filter", functools.partial(_tried, [step_of(node) for node in native]))
        reading = reading._replace(program=reading.program._replace(steps=(*reading.program.steps, check)))
    behind = FunctionsBehind(functools.partial(run_steps, steps.after), line) if program.functions else None
    return Feeding(reading, _converted, behind)


def _tried(steps: list[Any], row: dict[str, Any]) -> bool:
    """Takes native steps in Python first if bad rows are skipped: only here is it known of which input a row is."""
    if bad_rows.current().is_careful:
        run_steps(steps, {**row, **dict.fromkeys(TIMES, 0)})
    return True


def fed_node(steps: RowSteps) -> Node:
    """Returns the last node that Python runs, if the columns are known: native code takes the steps behind it."""
    fed = before_steps(steps.before) or steps.before
    behind = walk(steps.before)[len(walk(fed)) :]
    return next((node for node in reversed(behind) if isinstance(node, Explode)), fed)  # its rows need numbers


def typed_end(end: Node, steps: RowSteps) -> Write | None:
    """Returns an end that reads a table in the place of :func:`fed_node`; None: its columns are not known.

    Args:
        end: of which ``steps`` are a part.
    """
    fed = fed_node(steps)
    fields = fields_of(fed)
    is_table = getattr(end, "format", "") in COLUMNAR  # whose columns cannot take other types
    if fields is None or (not is_table and _may_change_types(fed)):
        return None
    table = _table_of([Column(one.name, one.type) for one in fields])
    made = rebuild(end, lambda node: table if node.digest == fed.digest else node)
    assert isinstance(made, Write)
    return made


def _may_change_types(rows: Node) -> bool:
    """Whether a filter may write to the rows, behind the last step that says which types they have."""
    for node in reversed(walk(rows)):
        if isinstance(node, Apply) and (node.kind != "filter" or may_write(node.code)):
            return node.kind == "filter"
    return False


def has_plain_columns(program: FedProgram, steps: RowSteps) -> bool:
    """Whether the program of :func:`typed_end` reads no objects, and nothing inside them."""
    plain = [one.name for one in columns_of(fed_node(steps)) or () if one.type in PLAIN_TYPES]
    return all(one.name in plain for one in program.source.columns)


class _Changed(Named):
    remedy = "a filter must not change the type of a value: do that in map()"


def _converted(column: Column, value: Any) -> Any:
    """Returns a value as the type of its column, such as an int as a float.

    Raises:
        TypeError, OverflowError: it is no such value.
    """
    return _Changed((column,))({column.name: value})[column.name]


class UntypedRows:
    """The rows of a stream as hidden columns: the time, the id, whether steps keep the row, and what groups need."""

    def __init__(self, steps: RowSteps) -> None:
        self._steps, self._clock, groups = steps, steps.clock.step, steps.groups
        by = tuple([name for name in groups.by if name not in BOUNDS])
        self.groups = UntypedGroups(by, groups.aggregates, wide_names(groups.columns))
        own = Column(self._clock.time, "int"), Column(_ID, "binary"), Column(_IS_KEPT, "bool")
        self.columns = (*own, *self.groups.columns)
        self._nulls, self.is_muted = (None,) * len(self.groups.columns), False

    @property
    def end(self) -> Write:
        """The end of a batch job that groups the hidden columns."""
        steps, by = self._steps, self.groups.by
        clock = replace(self._clock, multiply=1, divide=1, ids=(_ID,) if self._clock.ids else ())
        rows = Where(Clocked(_table_of(self.columns), clock), Col(_IS_KEPT))
        if isinstance(steps.windows, InSessions):
            sessions = replace(steps.windows, input=rows, by=by)
            groups = GroupBy(sessions, (*BOUNDS[::-1], *by), self.groups.aggregates, shown=(*BOUNDS, *by))
        else:
            groups = GroupBy(replace(steps.windows, input=rows), (*BOUNDS, *by), self.groups.aggregates)
        return Write(groups, format="jsonl", columns=columns_of(groups) or ())

    def encode(self, row: dict[str, Any], number: int) -> tuple[Any, ...]:
        """See :class:`mrcore.streaming.operators.fed_rows.Encoder`, as for the next method."""
        clock = self._clock
        value = row[clock.time] if clock.time in row else value_of_column(row, clock.time)
        time = value * clock.multiply // clock.divide if type(value) is int else time_of(value, clock)
        if time is None or not EVENT_MIN <= time <= EVENT_MAX:
            return self.encode_timed(None, None, None, number)
        event = id_of(row, clock) if clock.ids else None
        if between := self._steps.between:  # which only hand the times on
            made = run_steps(between, {**row, **dict.fromkeys(TIMES, time)})
            return self.encode_timed(time, event, made[0] if made else None, number)
        return self.groups.encode(row, number, (time, event, True))

    def encode_timed(self, time: int | None, event: bytes | None, row: Any, number: int) -> tuple[Any, ...]:
        if row is None:
            return time, event, False, *self._nulls
        return self.groups.encode(row, number, (time, event, True))

    def decode(self, group: dict[str, Any]) -> list[Any]:
        """Returns the rows that come out of the native row of a group."""
        if self.is_muted:
            return []
        start, end = BOUNDS
        return run_steps(self._steps.after, {start: group[start], end: group[end], **self.groups.decode(group)})


def _table_of(columns: Iterable[Column]) -> Table:
    return Table(("the rows of functions",), Csv(), tuple(columns))
