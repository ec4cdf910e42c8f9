"""The operators that the row kernels run, called row steps, and plain data about groups of rows.

They are a part of plans, of task specs (:mod:`mrcore.engine.spec`) and of the stored programs of streams.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
from collections.abc import Mapping
from typing import cast

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.engine.column_names import BOUNDS, HIDDEN, PIECE_KEY, PIECES, TIMES
from mrcore.engine.expr.expressions import Call, Col, Expression, columns_in, is_native, show
from mrcore.engine.operators import Operator
from mrcore.errors import type_error
from mrcore.formats.discovery.paths import HELD, INTERMEDIATE
from mrcore.formats.row_form import PLAIN_TYPES, Column
from mrcore.kernels.values.cell_types import list_layout, logical_type, nested_type
from mrcore.windowing.times import TIME_MAX, UNITS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from mrcore.engine.aggregates.registry import Definition
    from mrcore.engine.expr.expressions import Lit


class RowAggregate(msgspec.Struct, frozen=True, array_like=True):
    """An aggregate of a column.

    Attributes:
        name: the name of the result column.
        function: a key of :data:`mrcore.engine.aggregates.registry.AGGREGATES`.
        column: the input column; empty for a ``count`` of rows. A column whose name is empty is read through a copy.
        argument: the fraction of a quantile, such as ``0.95``; the count of ``top``; or the second column of ``corr``.
        as_cells: whether list results are binary cells rather than JSON; see :mod:`mrcore.plan.rewrite.cells`.
    """

    name: str
    function: str
    column: str = ""
    argument: str = ""
    as_cells: bool = False

    @property
    def definition(self) -> Definition:
        """The aggregate's registry entry. The registry is imported lazily, because text jobs do not need it."""
        from mrcore.engine.aggregates.registry import AGGREGATES

        return AGGREGATES[self.function]

    @property
    def columns(self) -> tuple[str, ...]:
        """The columns that it reads."""
        if self.definition.takes_two_columns:
            return self.column, self.argument
        return (self.column,) if self.column else ()

    @property
    def is_long_top(self) -> bool:
        """Whether this is a ``top`` of more values than a native aggregate state can hold."""
        from mrcore.kernels.groupby.grouping import TOP_MAX

        return self.definition.native.result == "top" and int(self.argument) > TOP_MAX

    @property
    def needs_series(self) -> bool:
        """Whether it needs each group's values as an ordered series (``csrc/aggregates/mr_series.h``)."""
        return bool(self.definition.native.series) or self.is_long_top

    @property
    def buckets(self) -> str:
        """For an approximate quantile, the hidden column of buckets that the kernels read instead; otherwise ""."""
        return f"{HIDDEN}bucket {self.column}" if self.function == "approx_quantile" else ""

    def __str__(self) -> str:
        # Strip the prefix of hidden columns, so that the user's own column names are shown.
        arguments = [argument.rpartition(HIDDEN)[2] for argument in (self.column, self.argument) if argument]
        return f"{self.name}={self.function}({', '.join(arguments)})"


def columns_used(by: tuple[str, ...], aggregates: tuple[RowAggregate, ...]) -> dict[str, None]:
    """Returns the names of the columns that a grouping reads: its keys and the inputs of its aggregates."""
    return dict.fromkeys([*by, *[name for aggregate in aggregates for name in aggregate.columns]])


class Grouping(msgspec.Struct, frozen=True, array_like=True, dict=True):
    """A group-by: its key columns and its aggregates.

    Attributes:
        columns: the input columns.
        by: the names of the key columns, in the order by which groups are sorted.
        shown: the key columns in the order in which they start the result; empty for the order of ``by``.
    """

    columns: tuple[Column, ...]
    by: tuple[str, ...]
    aggregates: tuple[RowAggregate, ...]
    shown: tuple[str, ...] = ()

    @property
    def is_of_pieces(self) -> bool:
        """Whether the groups are partial sessions ("pieces"). All pieces of a key are in one partition."""
        return self.by[-len(PIECE_KEY) :] == PIECE_KEY

    def index_of(self, name: str) -> int:
        """Returns the index of an input column."""
        return self._indices[name]

    @functools.cached_property
    def _indices(self) -> dict[str, int]:
        return {column.name: index for index, column in reversed(list(enumerate(self.columns)))}

    def type_of(self, name: str) -> str:
        """Returns the type of an input column."""
        return self.columns[self.index_of(name)].type

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the result."""
        keys = [_copy_of(self.columns[self.index_of(name)], name) for name in self.shown or self.by]
        return (*keys, *map(self._result_of, self.aggregates))

    def _result_of(self, aggregate: RowAggregate) -> Column:
        """Returns an aggregate's result column. It has the input's type unless the function has a fixed result type."""
        definition = aggregate.definition
        if aggregate.as_cells:
            return Column(aggregate.name, nested_type(list_layout(self.type_of(aggregate.column))))
        if fixed_type := {"int": "int", "float": "float", "list": "json"}.get(definition.returns):
            return Column(aggregate.name, fixed_type)
        column = self.columns[self.index_of(aggregate.column)]
        return _copy_of(column, aggregate.name) if definition.takes == "any" else Column(aggregate.name, column.type)


def _copy_of(column: Column, name: str) -> Column:
    """Returns a renamed column that keeps the facts about its values, but not those about its storage in a file."""
    return Column(name, column.type, numbers=column.numbers, markers=column.markers, separators=column.separators)


class Sampling(msgspec.Struct, frozen=True, array_like=True):
    """A sample of the records of files, chosen by a hash of their positions.

    Attributes:
        fraction: the approximate fraction of records to keep.
        seed: from 0 to 2**64 - 1.
    """

    fraction: float
    seed: int

    def salt(self, path: bytes) -> int:
        """Returns the per-file salt for :func:`mrcore.kernels.base.hash.draw`."""
        return xxh3_64_intdigest(path.rpartition(HELD)[2].removeprefix(INTERMEDIATE), self.seed)


class Where(Operator, msgspec.Struct, frozen=True, array_like=True, tag="where"):
    """Keeps the rows for which the condition is true, and not null."""

    condition: Expression

    @property
    def method(self) -> str:
        is_internal = isinstance(self.condition, Col) and self.condition.name.startswith(HIDDEN)
        return "" if is_internal else "filter"

    @property
    def columns_read(self) -> Collection[str]:
        return columns_in(self.condition)

    def describe(self) -> str:
        return f"filter({_show_expression(self.condition)})"

    def native_step(self, columns: Mapping[str, Column]) -> Where | None:
        return self if is_native_step(self) else None


class Select(
    Operator, msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, repr_omit_defaults=True, tag="select"
):
    """A projection: computes each output column from an expression on the input columns.

    With ``keeps``, the other columns pass through without being listed, so that the size of a chain of projections is
    proportional to what it computes. The last step of a chain still lists all columns (:func:`with_last_named`), which
    fixes their order after :func:`prune` has removed some.
    """

    columns: tuple[tuple[str, Expression], ...]
    keeps: bool = False

    @property
    def method(self) -> str:
        if all(isinstance(value, Col) or name.startswith(HIDDEN) for name, value in self.columns):
            return ""
        copies = any(isinstance(value, Col) for _, value in self.columns)  # the last step of a chain names all columns
        return "with_columns" if self.keeps or copies else "select"

    @property
    def columns_read(self) -> Collection[str]:
        return {name: None for _, value in self.columns for name in columns_in(value)}

    @property
    def keeps_columns(self) -> bool:
        return self.keeps

    def describe(self) -> str:
        """Returns the columns that it computes or renames. The scan shows which ones are read."""
        changed = [(name, value) for name, value in self.columns if value != Col(name)]
        if not changed:
            return ""
        assignments = ", ".join([f"{name.rpartition(HIDDEN)[2]}={_show_expression(value)}" for name, value in changed])
        return f"{'with_columns' if self.keeps or len(changed) < len(self.columns) else 'select'}({assignments})"

    def native_step(self, columns: Mapping[str, Column]) -> Select | None:
        return self if is_native_step(self) else None


def selection_of(columns: Iterable[Column]) -> Select:
    """Returns the step that keeps these columns, in this order."""
    return Select(tuple([(column.name, Col(column.name)) for column in columns]))


def _show_expression(expression: Expression) -> str:
    text = show(expression).replace(HIDDEN, "")
    is_infix = text.startswith("(") and text.endswith(")")  # show() puts each such operation in parentheses
    return text[1:-1] if is_infix else text


class Explode(Operator, msgspec.Struct, frozen=True, array_like=True, tag="explode"):
    """Emits one row per element of the lists in some columns. The lists of one row must have equal lengths.

    Attributes:
        columns: the list columns, each with its element type.
        empty_as_null: whether a row whose first list is empty gives a row with nulls, rather than no row.
        keep_nulls: the same choice for a row whose first list is null.
    """

    columns: tuple[Column, ...]
    empty_as_null: bool = False
    keep_nulls: bool = True

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the list columns."""
        return tuple([column.name for column in self.columns])

    def __str__(self) -> str:
        options = ", empty_as_null=True" if self.empty_as_null else ""
        if not self.keep_nulls:
            options += ", keep_nulls=False"
        columns = [f"{column.name} {logical_type(column.type)}" for column in self.columns]
        return f"explode({', '.join(columns)}{options})"

    @property
    def method(self) -> str:
        return "explode"

    @property
    def columns_read(self) -> Collection[str]:
        return self.names

    def describe(self) -> str:
        return str(self)

    def native_step(self, columns: Mapping[str, Column]) -> Explode:
        return self


class Lookup(Operator, msgspec.Struct, frozen=True, array_like=True, tag="lookup"):
    """Joins each row with the rows of a table in memory: a broadcast hash join, or a runtime filter.

    Attributes:
        side: the source of the build side, as an index into :attr:`mrcore.engine.spec.RowSource.sides`.
        columns: the columns of the build side.
        on: the probe-side and the build-side name of each key column.
        how: one of :data:`mrcore.kernels.join.lookup.HOWS`, or :data:`mrcore.kernels.join.lookup.FILTER`; or ``cross``,
            which has no key and needs no table (:mod:`mrcore.engine.rows.cross_sides`).
        taken: ``(output name, input name)`` for each build-side column in the output.
    """

    side: int
    columns: tuple[Column, ...]
    on: tuple[tuple[str, str], ...]
    how: str = "inner"
    taken: tuple[tuple[str, str], ...] = ()

    @property
    def method(self) -> str:
        return "join"

    @property
    def columns_read(self) -> Collection[str]:
        return [name for name, _ in self.on]

    def describe(self) -> str:
        return "broadcast cross join" if self.how == "cross" else f"broadcast hash {show_join(self.how, self.on)}"

    def native_step(self, columns: Mapping[str, Column]) -> Lookup:
        return self


def show_join(how: str, on: Iterable[tuple[str, str]]) -> str:
    """Returns a join as text: ``join (inner on id=user)``."""
    keys = [left if left == right else f"{left}={right}" for left, right in on]
    return f"join ({how} on {', '.join(keys)})"


class EventTimeStep(Operator):
    """A step on event time. The kernels run it only inside an aggregation, so it has no native step by itself."""

    __slots__ = ()

    @property
    def method(self) -> str:
        return "window"

    def describe(self) -> str:
        return "assign windows"


MAX_AHEAD = 15 * UNITS["h"]
"""Local times that are read as UTC are up to 14 hours ahead, and must still move the watermark."""


class Clock(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="clock"):
    """Adds to each row its event time and its file's watermark before it. Drops rows without a time.

    Attributes:
        time: the event-time column.
        multiply, divide: the time in microseconds is ``value * multiply / divide``.
        disorder, future: see :class:`mrcore.windowing.watermarks.PartitionClock`; -1 for no limit.
        idle: the microseconds after which a followed file that does not grow stops holding back the watermark; -1 for
            never.
        ids: the columns that identify duplicate events, which are dropped; empty for no deduplication.
        within: the deduplication period in microseconds; see :mod:`mrcore.windowing.seen_ids`.
        max_ahead: in a stream, a row further than this ahead of the wall clock does not advance the watermark; -1 for
            no limit.
        horizon: in a batch job up to a stream's source offsets, a row later than this does not advance the watermark.
        horizons: for each file that the stream read under earlier horizons, its inode and pairs of a count of
            future-dated rows and the horizon after them.
    """

    time: str
    multiply: int = 1
    divide: int = 1
    disorder: int = -1
    future: int = -1
    idle: int = -1
    ids: tuple[str, ...] = ()
    within: int = 0
    max_ahead: int = MAX_AHEAD
    horizon: int = TIME_MAX
    horizons: tuple[tuple[int, tuple[tuple[int, int], ...]], ...] = ()

    @property
    def is_ordered(self) -> bool:
        """Whether a task must read whole files, because a row depends on those before it."""
        return self.disorder >= 0 or self.future >= 0 or bool(self.ids)

    def horizons_of(self, path: bytes | str | None) -> tuple[int, tuple[tuple[int, int], ...]]:
        """Returns a file's first horizon and its later ones, as ``(count of future-dated rows, new horizon)`` pairs.

        A horizon is the latest event time that may advance the watermark; see
        :class:`mrcore.windowing.watermarks.PartitionClock`.
        """
        if self.horizons and path and (horizons := dict(self.horizons).get(xxh3_64_intdigest(os.fsencode(path)))):
            return horizons[0][1], horizons[1:]  # a topic partition uses the hash of its URL as its inode
        with contextlib.suppress(OSError):  # the file's reader reports this error
            if self.horizons and path and (horizons := dict(self.horizons).get(os.stat(path).st_ino)):
                return horizons[0][1], horizons[1:]
        return self.horizon, ()

    @property
    def method(self) -> str:
        return "with_time"

    def describe(self) -> str:
        return f"with_time({self.time.rpartition(HIDDEN)[2]})"


class ExcludingClock(Clock, frozen=True, array_like=True, tag="excluding clock"):
    """The clock of ``exclude_idle=``: ``idle`` excludes silent partitions, but time never follows the wall clock.

    This is a subclass rather than a new field, because stored programs and job identities include a clock's fields.
    """


class Windows(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="windows"):
    """Assigns the rows from a :class:`Clock` to windows, emitting one row per window with its start and end.

    Attributes:
        size, every, offset, grace: in microseconds; see :mod:`mrcore.windowing`.
        zone: the time zone of calendar days; empty for UTC.
        early: in a stream, the interval of early firings for open windows that have changed; 0 for none.
    """

    size: int
    every: int
    offset: int = 0
    grace: int = 0
    zone: str = ""
    early: int = 0

    @property
    def first_month(self) -> int | None:
        """The ``month`` of :class:`MonthWindows`; None if the windows do not count months."""
        return None


class MonthWindows(Windows, frozen=True, array_like=True, tag="months"):
    """Windows whose ``size`` and ``every`` count months. They always have a ``zone``, which may be ``UTC``.

    Attributes:
        month: a month in which a window starts, counted from January 1970. ``offset`` is relative to its start.
    """

    month: int = 0

    @property
    def first_month(self) -> int:
        return self.month


class TooLate(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="late"):
    """Keeps the rows from a :class:`Clock` that are too late for their calendar windows."""

    windows: Windows | MonthWindows

    def describe(self) -> str:
        return "late rows"


class Sessions(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="sessions"):
    """Assigns the rows from a :class:`Clock` to per-key sessions. Only a group-by on session and key may follow.

    A separate stage computes the sessions; see :mod:`mrcore.stages.aggregate.session_stages`.

    Attributes:
        by: the columns of the key.
        gap, grace, close_delay: microseconds; see :class:`mrcore.windowing.sessions.Sessions`.
    """

    by: tuple[str, ...]
    gap: int
    grace: int
    close_delay: int


class Pieces(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="pieces"):
    """Adds the columns by which the rows from a :class:`Clock` are grouped into partial sessions ("pieces").

    Attributes:
        gap, grace, close_delay: see :class:`Sessions`. Stored programs of releases up to 0.10.0 lack ``close_delay``.
    """

    gap: int
    grace: int = 0
    close_delay: int = 0


RowStep = (
    Where | Select | Lookup | Clock | ExcludingClock | Windows | MonthWindows | TooLate | Sessions | Pieces | Explode
)


def is_native_step(step: RowStep) -> bool:
    """Whether the kernels can run a step."""
    if isinstance(step, Where):
        return is_native(step.condition)
    if isinstance(step, Select):
        return all(is_native(expression) for _, expression in step.columns)
    return True


class TypesOf(Mapping[str, str]):
    """A view of the types of columns, by name."""

    def __init__(self, columns: Mapping[str, Column]) -> None:
        self.columns = columns

    def __getitem__(self, name: str) -> str:
        return self.columns[name].type

    def __contains__(self, name: object) -> bool:
        return name in self.columns

    def __iter__(self) -> Iterator[str]:
        return iter(self.columns)

    def __len__(self) -> int:
        return len(self.columns)


def columns_after(columns: tuple[Column, ...], steps: Sequence[RowStep]) -> tuple[Column, ...]:
    """Returns the columns that rows have after some steps.

    Raises:
        UsageError: a column does not exist or has the wrong type; see
            :func:`mrcore.engine.expr.expression_types.type_of`.
    """
    schema = {column.name: column for column in columns}
    for step in steps:
        apply_to_schema(schema, step)
    return columns if all(isinstance(step, Where | TooLate) for step in steps) else tuple(schema.values())


def apply_to_schema(schema: dict[str, Column], step: RowStep) -> None:
    """Updates ``schema`` in place to the output schema of a step. Errors are as for :func:`columns_after`."""
    new_columns: Iterable[Column] = ()
    if isinstance(step, Where):
        check_condition(step.condition, TypesOf(schema))
    elif isinstance(step, Lookup):
        build_columns = {column.name: column for column in step.columns}
        new_columns = [_copy_of(build_columns[old], new) for new, old in step.taken]
    elif isinstance(step, Explode):
        new_columns = step.columns
    elif isinstance(step, Clock):
        new_columns = [Column(name, "int") for name in TIMES]
    elif isinstance(step, Windows | Sessions | Pieces):
        for name in (*TIMES, *BOUNDS):
            schema.pop(name, None)
        names, kind = (PIECES, "int") if isinstance(step, Pieces) else (BOUNDS, "timestamp")
        new_columns = [Column(name, kind) for name in names]
    elif isinstance(step, Select):
        new_columns = projected_columns(schema, step.columns)
        if not step.keeps:
            schema.clear()
    schema.update([(column.name, column) for column in new_columns])


def projected_columns(schema: Mapping[str, Column], assignments: Iterable[tuple[str, Expression]]) -> list[Column]:
    """Returns the output column of each ``(name, expression)``. Errors are as for :func:`columns_after`."""
    from mrcore.engine.expr.expression_types import type_of

    types = TypesOf(schema)
    columns = []
    for name, expression in assignments:
        if isinstance(expression, Col) and (source := schema.get(expression.name)) is not None:
            columns.append(msgspec.structs.replace(source, name=name, path=source.path or (source.name,)))
        else:
            columns.append(_computed(name, expression, type_of(expression, types)))
    return columns


def _computed(name: str, expression: Expression, kind: str) -> Column:
    """Returns the column for a computed expression of logical type ``kind``, with its physical or element type."""
    if isinstance(expression, Call) and expression.operation.startswith("cells."):  # its last option is its type
        return Column(name, str(cast("Lit", expression.arguments[-1]).value))
    if kind != "json" or not is_native(expression):
        return Column(name, kind.replace("null", "string"))
    from mrcore.engine.expr.list_operations import type_of_elements
    from mrcore.formats.arrow.arrow_types import LIST_OF

    element_type = type_of_elements(expression)
    return Column(name, kind, arrow=LIST_OF + element_type if element_type in PLAIN_TYPES else "")


def with_last_named(columns: Iterable[Column], steps: Sequence[RowStep]) -> tuple[RowStep, ...]:
    """Rewrites the last :class:`Select` of each run of projections to list all its output columns.

    The listed columns replace ``keeps``, which passes the other columns through implicitly. Filters do not end a run.
    """
    rewritten = list(steps)
    schema = {column.name: column for column in columns}
    if not any(isinstance(step, Select) and step.keeps for step in steps):
        return tuple(steps)
    non_filters = [index for index, step in enumerate(steps) if not isinstance(step, Where)]
    followed_by_select = {
        index for index, next_index in itertools.pairwise(non_filters) if isinstance(steps[next_index], Select)
    }
    for index in non_filters:
        step = steps[index]
        if isinstance(step, Select) and step.keeps and index not in followed_by_select:
            rewritten[index] = Select(tuple({**{name: Col(name) for name in schema}, **dict(step.columns)}.items()))
        apply_to_schema(schema, step)
    return tuple(rewritten)


def check_condition(condition: Expression, types: Mapping[str, str]) -> None:
    """Checks that a filter condition is boolean.

    Raises:
        UsageError: it has another type.
    """
    from mrcore.engine.expr.expression_types import type_of

    if (condition_type := type_of(condition, types)) not in ("bool", "null"):
        raise type_error(f"where({show(condition)})", f"the condition is {condition_type}, not bool: use a comparison")


def prune(steps: tuple[RowStep, ...], wanted: Collection[str]) -> tuple[tuple[RowStep, ...], dict[str, None]]:
    """Removes unused columns from projections and joins, walking the steps backward.

    Args:
        wanted: the names of the columns that are read after the steps.

    Returns:
        The pruned steps, and the names of the input columns that they need.
    """
    pruned: list[RowStep] = []
    needed = dict.fromkeys(wanted)
    for step in reversed(steps):
        if isinstance(step, Where):
            needed |= columns_in(step.condition)
        elif isinstance(step, Explode):
            needed |= dict.fromkeys(step.names)
        elif isinstance(step, TooLate):
            needed |= dict.fromkeys(TIMES)
        elif isinstance(step, Lookup):
            taken = {new: old for new, old in step.taken if new in needed}
            needed = dict.fromkeys([*[name for name in needed if name not in taken], *[name for name, _ in step.on]])
            step = msgspec.structs.replace(step, taken=tuple(taken.items()))
        elif isinstance(step, Clock):
            needed = dict.fromkeys([*[name for name in needed if name not in TIMES], step.time, *step.ids])
        elif isinstance(step, Windows | Sessions | Pieces):
            key = step.by if isinstance(step, Sessions) else ()
            needed = dict.fromkeys([*[name for name in needed if name not in (*BOUNDS, *PIECES)], *key, *TIMES])
        else:
            step = Select(
                tuple([(name, expression) for name, expression in step.columns if name in needed]), step.keeps
            )
            for name in dict(step.columns) if step.keeps else tuple(needed):
                del needed[name]
            needed |= {name: None for _, expression in step.columns for name in columns_in(expression)}
        pruned.append(step)
    return tuple(reversed(pruned)), needed
