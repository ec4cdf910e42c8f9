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
        name: of the column that it makes.
        function: a key of :data:`mrcore.engine.aggregates.registry.AGGREGATES`.
        column: the column that it reads; empty for ``count``, which then counts rows instead of values.
        argument: of a quantile its place, as ``0.95``; of ``top`` how many values; of ``corr`` the other column.
        as_cells: its lists are cells, and not JSON; see :mod:`mrcore.plan.rewrite.cells`.
    """

    name: str
    function: str
    column: str = ""
    argument: str = ""
    as_cells: bool = False

    @property
    def definition(self) -> Definition:
        """Its entry in the table of aggregates, which jobs on text do not import."""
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
        """Whether so many of the largest values are wanted that a state cannot have them."""
        from mrcore.kernels.groupby.grouping import TOP_MAX

        return self.definition.native.result == "top" and int(self.argument) > TOP_MAX

    @property
    def needs_series(self) -> bool:
        """Whether it needs the values of each group in an order (``csrc/aggregates/mr_series.h``)."""
        return bool(self.definition.native.series) or self.is_long_top

    @property
    def buckets(self) -> str:
        """The column that native code reads instead if it only counts buckets of numbers; else an empty text."""
        return f"{HIDDEN}bucket {self.column}" if self.function == "approx_quantile" else ""

    def __str__(self) -> str:
        shown = [one.rpartition(HIDDEN)[2] for one in (self.column, self.argument) if one]  # see plan.text_numbers
        return f"{self.name}={self.function}({', '.join(shown)})"


def columns_used(by: tuple[str, ...], aggregates: tuple[RowAggregate, ...]) -> dict[str, None]:
    """Returns the names of the columns that groups read."""
    return dict.fromkeys([*by, *[name for one in aggregates for name in one.columns]])


class Grouping(msgspec.Struct, frozen=True, array_like=True, dict=True):
    """Groups of rows: the columns that make their key, and their aggregates.

    Attributes:
        columns: of the rows.
        by: names of the columns in the key, by which groups are sorted.
        shown: the same in their order in the result, where they come first; empty: it is that of ``by``.
    """

    columns: tuple[Column, ...]
    by: tuple[str, ...]
    aggregates: tuple[RowAggregate, ...]
    shown: tuple[str, ...] = ()

    @property
    def is_of_pieces(self) -> bool:
        """Whether the groups are pieces of sessions. All pieces of a key are in one partition."""
        return self.by[-len(PIECE_KEY) :] == PIECE_KEY

    def index_of(self, name: str) -> int:
        """Returns the index of a column of the rows."""
        return self._indices[name]

    @functools.cached_property
    def _indices(self) -> dict[str, int]:
        return {column.name: index for index, column in reversed(list(enumerate(self.columns)))}

    def type_of(self, name: str) -> str:
        """Returns the type of a column of the rows."""
        return self.columns[self.index_of(name)].type

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the result."""
        keys = [_copy_of(self.columns[self.index_of(name)], name) for name in self.shown or self.by]
        return (*keys, *map(self._result_of, self.aggregates))

    def _result_of(self, aggregate: RowAggregate) -> Column:
        """Returns the column of a result; if the function does not decide its type, that of the values."""
        definition = aggregate.definition
        if aggregate.as_cells:
            return Column(aggregate.name, nested_type(list_layout(self.type_of(aggregate.column))))
        if fixed := {"int": "int", "float": "float", "list": "json"}.get(definition.returns):
            return Column(aggregate.name, fixed)
        column = self.columns[self.index_of(aggregate.column)]
        return _copy_of(column, aggregate.name) if definition.takes == "any" else Column(aggregate.name, column.type)


def _copy_of(column: Column, name: str) -> Column:
    """Returns a column with the values of another: what is known of these holds, but not how a file has them."""
    return Column(name, column.type, numbers=column.numbers, markers=column.markers, separators=column.separators)


class Sampling(msgspec.Struct, frozen=True, array_like=True):
    """Some of the records of files, chosen by their places.

    Attributes:
        fraction: how many, about.
        seed: from 0 to 2**64 - 1.
    """

    fraction: float
    seed: int

    def salt(self, path: bytes) -> int:
        """Returns what :func:`mrcore.kernels.base.hash.draw` needs for the records of a file."""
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
    """Makes a row of new columns: pairs of a name and an expression of the columns before.

    With ``keeps``, the other columns stay without being named, so that a chain of such steps is no larger than what it
    computes. The last step of a chain names them all the same (:func:`with_last_named`), because that says in which
    order they stand when :func:`prune` has left some out.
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
        shown = ", ".join([f"{name.rpartition(HIDDEN)[2]}={_show_expression(value)}" for name, value in changed])
        return f"{'with_columns' if self.keeps or len(changed) < len(self.columns) else 'select'}({shown})"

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
    """Makes a row of each element of the lists in some columns, which must have equal lengths in each row.

    Attributes:
        columns: that have the lists, with the types of their elements.
        empty_as_null, keep_nulls: a row whose first list is empty, or null, gives a row with nulls; else none.
    """

    columns: tuple[Column, ...]
    empty_as_null: bool = False
    keep_nulls: bool = True

    @property
    def names(self) -> tuple[str, ...]:
        """Of the columns."""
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
        side: where these rows come from: an index of :attr:`mrcore.engine.spec.RowSource.sides`.
        columns: theirs.
        on: for each column of the key, its names here and there.
        how: one of :data:`mrcore.kernels.join.lookup.HOWS`, or :data:`mrcore.kernels.join.lookup.FILTER`; or ``cross``,
            which has no key and needs no table (:mod:`mrcore.engine.rows.cross_sides`).
        taken: new and old names of the columns that come from them.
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
    """Adds the event time of each row, and how far time had come in its file before it; leaves out rows without a time.

    Attributes:
        time: the column that has it.
        multiply, divide: microseconds are the column's value * multiply / divide.
        disorder, future: as of :class:`mrcore.windowing.watermarks.PartitionClock`; -1: any.
        idle: microseconds after which a followed file that does not grow holds the others up no more; -1: never.
        ids: columns by which an event is known that comes again, and is left out; empty: each row counts.
        within: for so many microseconds; see :mod:`mrcore.windowing.seen_ids`.
        max_ahead: in a stream, a row that is further ahead of the wall clock does not move time; -1: each row may.
        horizon: in a batch job up to a cut, a row with a later time does not move time.
        horizons: of files for which the stream had earlier horizons: the inode, and pairs of a number of future-dated
            rows and the horizon behind them.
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
        """Returns ``horizon`` and ``later`` of a file; see :class:`mrcore.windowing.watermarks.PartitionClock`."""
        if self.horizons and path and (horizons := dict(self.horizons).get(xxh3_64_intdigest(os.fsencode(path)))):
            return horizons[0][1], horizons[1:]  # a partition of messages has the hash of its URL for an inode
        with contextlib.suppress(OSError):  # whoever reads the file reports that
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

    It is a class and not a field, because stored programs and the identities of jobs have the fields of a clock.
    """


class Windows(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="windows"):
    """Puts rows that a :class:`Clock` gives into their windows, of which each gets a row with its start and end.

    Attributes:
        size, every, offset, grace: microseconds; see :mod:`mrcore.windowing`.
        zone: of calendar days; empty: UTC.
        early: of a stream, how often open windows that have changed give rows; 0: never.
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
        month: in which one of them begins, counted from January 1970. The ``offset`` is from the month's start.
    """

    month: int = 0

    @property
    def first_month(self) -> int:
        return self.month


class TooLate(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="late"):
    """Keeps those rows that a :class:`Clock` gives which come too late for their windows of calendar days."""

    windows: Windows | MonthWindows

    def describe(self) -> str:
        return "late rows"


class Sessions(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="sessions"):
    """Puts rows that a :class:`Clock` gives into the sessions of their key. Only groups by these and the key follow.

    A stage of its own finds them; see :mod:`mrcore.stages.aggregate.session_stages`.

    Attributes:
        by: the columns of the key.
        gap, grace, close_delay: microseconds; see :class:`mrcore.windowing.sessions.Sessions`.
    """

    by: tuple[str, ...]
    gap: int
    grace: int
    close_delay: int


class Pieces(EventTimeStep, msgspec.Struct, frozen=True, array_like=True, tag="pieces"):
    """Adds columns to rows that a :class:`Clock` gives, by which they are grouped into pieces of sessions.

    Attributes:
        gap, grace, close_delay: as of :class:`Sessions`. The stored programs of releases up to 0.10.0 lack the last.
    """

    gap: int
    grace: int = 0
    close_delay: int = 0


RowStep = (
    Where | Select | Lookup | Clock | ExcludingClock | Windows | MonthWindows | TooLate | Sessions | Pieces | Explode
)


def is_native_step(step: RowStep) -> bool:
    """Whether native code can take a step."""
    if isinstance(step, Where):
        return is_native(step.condition)
    if isinstance(step, Select):
        return all(is_native(one) for _, one in step.columns)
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
        UsageError: as of :func:`mrcore.engine.expr.expression_types.type_of`.
    """
    known = {column.name: column for column in columns}
    for step in steps:
        take_step(known, step)
    return columns if all(isinstance(step, Where | TooLate) for step in steps) else tuple(known.values())


def take_step(known: dict[str, Column], step: RowStep) -> None:
    """Changes the columns of rows, by name, as a step does. Errors are those of :func:`columns_after`."""
    made: Iterable[Column] = ()
    if isinstance(step, Where):
        check_condition(step.condition, TypesOf(known))
    elif isinstance(step, Lookup):
        held = {column.name: column for column in step.columns}
        made = [_copy_of(held[old], new) for new, old in step.taken]
    elif isinstance(step, Explode):
        made = step.columns
    elif isinstance(step, Clock):
        made = [Column(name, "int") for name in TIMES]
    elif isinstance(step, Windows | Sessions | Pieces):
        for name in (*TIMES, *BOUNDS):
            known.pop(name, None)
        names, kind = (PIECES, "int") if isinstance(step, Pieces) else (BOUNDS, "timestamp")
        made = [Column(name, kind) for name in names]
    elif isinstance(step, Select):
        made = columns_made(known, step.columns)
        if not step.keeps:
            known.clear()
    known.update([(column.name, column) for column in made])


def columns_made(known: Mapping[str, Column], made: Iterable[tuple[str, Expression]]) -> list[Column]:
    """Returns the columns that named expressions make of others. Errors are those of :func:`columns_after`."""
    from mrcore.engine.expr.expression_types import type_of

    types = TypesOf(known)
    return [
        msgspec.structs.replace(old, name=name, path=old.path or (old.name,))
        if isinstance(one, Col) and (old := known.get(one.name)) is not None
        else _computed(name, one, type_of(one, types))
        for name, one in made
    ]


def _computed(name: str, expression: Expression, kind: str) -> Column:
    if isinstance(expression, Call) and expression.operation.startswith("cells."):  # its last option is its type
        return Column(name, str(cast("Lit", expression.arguments[-1]).value))
    if kind != "json" or not is_native(expression):
        return Column(name, kind.replace("null", "string"))
    from mrcore.engine.expr.list_operations import type_of_elements
    from mrcore.formats.arrow.arrow_types import LIST_OF

    elements = type_of_elements(expression)
    return Column(name, kind, arrow=LIST_OF + elements if elements in PLAIN_TYPES else "")


def with_last_named(columns: Iterable[Column], steps: Sequence[RowStep]) -> tuple[RowStep, ...]:
    """Returns the same steps on these columns, in which the last :class:`Select` of each chain names all it keeps."""
    made = list(steps)
    known = {column.name: column for column in columns}
    if not any(isinstance(step, Select) and step.keeps for step in steps):
        return tuple(steps)
    others = [at for at, step in enumerate(steps) if not isinstance(step, Where)]
    followed = {at for at, after in itertools.pairwise(others) if isinstance(steps[after], Select)}
    for at in others:
        step = steps[at]
        if isinstance(step, Select) and step.keeps and at not in followed:
            made[at] = Select(tuple({**{name: Col(name) for name in known}, **dict(step.columns)}.items()))
        take_step(known, step)
    return tuple(made)


def check_condition(condition: Expression, types: Mapping[str, str]) -> None:
    """Refuses a condition that is no truth value.

    Raises:
        UsageError: it is none.
    """
    from mrcore.engine.expr.expression_types import type_of

    if (found := type_of(condition, types)) not in ("bool", "null"):
        raise type_error(f"where({show(condition)})", f"the condition is {found}, not bool: use a comparison")


def prune(steps: tuple[RowStep, ...], wanted: Collection[str]) -> tuple[tuple[RowStep, ...], dict[str, None]]:
    """Leaves out what nobody reads.

    Args:
        wanted: names of the columns that are read after the steps.

    Returns:
        The steps, and the names of the columns that they read.
    """
    made: list[RowStep] = []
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
            step = Select(tuple([(name, one) for name, one in step.columns if name in needed]), step.keeps)
            for name in dict(step.columns) if step.keeps else tuple(needed):
                del needed[name]
            needed |= {name: None for _, one in step.columns for name in columns_in(one)}
        made.append(step)
    return tuple(reversed(made)), needed
