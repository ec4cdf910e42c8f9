"""Plans the window functions and aggregates that occur in per-row expressions.

Each becomes a temporary column. Window functions with the same keys share one :class:`~mrcore.plan.nodes.Over` node.
Aggregates with the same keys share a node too, which joins each row with its group's result, so that they give exactly
the results of ``group_by().agg()``.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.operands import call
from mrcore.dataflow.expr.placeholders import (
    Aggregated,
    Ordered,
    WindowOptions,
    placeholders_in,
    with_all_leaves,
    with_leaves,
)
from mrcore.dataflow.expr.selection import is_bool
from mrcore.dataflow.methods.operand_columns import OperandColumns, as_timestamps, parsed_times
from mrcore.dataflow.methods.row_methods import column, with_parsed_numbers
from mrcore.engine.analytic.steps import Over, SingleJoin, SortKey, WindowFunction
from mrcore.engine.expr.expressions import TIMES, Col, compact
from mrcore.errors import UsageError, type_error
from mrcore.formats.row_form import NUMBERS, WIDE_TYPES
from mrcore.plan import nodes
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA
from mrcore.plan.text_numbers import (
    as_number,
    column_value,
    numbers_of,
    original_text,
    sortable_numbers,
    without_markers,
)
from mrcore.windowing.times import parse_period, show_period

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.expr.placeholders import OrderKey
    from mrcore.engine.expr.expressions import Expression, Lit
    from mrcore.plan.logical_types import Value

    Rows = Dataset[Any]
    Keys = tuple[str, ...]

# Aggregate methods; "of" is any aggregate object, which may be mr.first().
_ORDER_SENSITIVE = ("first", "last", "implode", "of")
NAME_CHARACTERS_MAX = 60  # limits the names of temporary columns, which explain() and errors show


def with_windows(rows: Rows, expressions: Mapping[str, Any]) -> tuple[Rows, dict[str, Any], list[str]]:
    """Adds a column for each window function and aggregate in ``expressions``. UDFs among them are left unchanged.

    Returns:
        The extended rows in their original order, the expressions rewritten to read the new columns, and the original
        column names.
    """
    leaves = [leaf for value in expressions.values() for leaf in placeholders_in(value)]
    first = next(leaf for leaf in leaves if isinstance(leaf, Aggregated))
    if not rows.plan.is_bounded:
        raise UsageError(f"{first.name} needs all rows, but a stream is unbounded: use group_by().agg().changes()")
    operands = OperandColumns(first.method, rows, expressions)
    windows = _WindowPlanner(operands)
    inner_fields = {field.name for field in (schema_of(rows.plan) or NO_COLUMNS).inner}

    def flattened(leaf: Col | Lit) -> Expression:
        """Copies a nested field to a temporary column, because fields do not survive a projection."""
        return Col(operands.column_for(Expr(leaf))) if type(leaf) is Col and leaf.name in inner_fields else leaf

    def computed(leaf: Col | Lit) -> Expression:
        return windows.result_of(leaf).unresolved if isinstance(leaf, Aggregated) else leaf

    results = {
        name: value if callable(value) else Expr(with_leaves(with_all_leaves(value, flattened), computed))
        for name, value in expressions.items()
    }
    return windows.added_to(operands.projected()), results, operands.names


class _WindowPlanner:
    """Collects window functions and aggregates by their partition keys, and builds their plan nodes."""

    def __init__(self, operands: OperandColumns) -> None:
        self._operands = operands
        self._functions: dict[Keys, list[WindowFunction]] = {}
        self._aggregates: dict[tuple[Keys, tuple[SortKey, ...]], dict[str, Expr]] = {}
        self._results: dict[str, Expr] = {}

    def result_of(self, window: Aggregated) -> Expr:
        """Registers a window function or an aggregate, and returns an expression that reads its future column."""
        identity = repr(window)  # unlike ==, repr() distinguishes 1, 1.0 and True
        if identity in self._results:
            return self._results[identity]
        keys = tuple(dict.fromkeys([self._partition_key(key) for key in window.keys]))
        if window.method in ("first", "last") and window.order and len(window.arguments) == 1:
            options = WindowOptions(is_reversed=window.method == "last")
            window = Ordered(window.name, "first", window.arguments, options, window.keys, window.order)
        result = self._function(window, keys) if isinstance(window, Ordered) else self._aggregate(window, keys)
        self._results[identity] = result
        return result

    def added_to(self, rows: Rows) -> Rows:
        """Adds the columns of all registered results to ``rows``, which must already have the operand columns."""
        plan = rows.plan
        for keys, functions in self._functions.items():
            plan = nodes.Over((plan,), Over(_names_of(plan), keys, tuple(functions)))
        for (keys, order), aggregates in self._aggregates.items():
            # Only a scan can report the line of a text that is not a number, so such groups get their own scan.
            group_input = self._operands.rows if any(map(self._reads_numbers_of_text, aggregates.values())) else rows
            if order:
                group_input = group_input.sort(
                    [column(key.column) for key in order],
                    descending=[key.descends for key in order],
                    nulls_last=[key.nulls_last for key in order],
                )
            results = [value.alias(name) for name, value in aggregates.items()]
            groups = group_input.group_by(*map(column, keys)).agg(results) if keys else group_input.agg(results)
            joined_columns = tuple([(name, name) for name in aggregates])
            plan = nodes.Over((plan, groups.plan), SingleJoin(_names_of(plan), keys, keys, joined_columns))
        return type(rows)(plan)

    def _reads_numbers_of_text(self, aggregate: Expr) -> bool:
        """Whether an argument of the aggregate is a text column of numbers."""
        window = aggregate.unresolved
        assert isinstance(window, Aggregated)
        schema = schema_of(self._operands.rows.plan) or NO_COLUMNS
        names = [argument.name for argument in window.arguments if type(argument) is Col]
        return any(schema[name].numbers for name in names if name in schema)

    # ---- keys

    def _partition_key(self, key: Expression) -> str:
        """Returns the name of the column that holds a partition key, with timedeltas as microseconds."""
        return self._operands.column_for(self._as_number(self._operands.column_for(Expr(key))))

    def _sort_keys(self, order: Sequence[OrderKey]) -> tuple[SortKey, ...]:
        sort_key = self._operands.sort_key
        return tuple([SortKey(sort_key(Expr(key.values)), key.descends, key.nulls_last) for key in order])

    def _as_number(self, name: str) -> Expr:
        """Returns a column, converted to microseconds if it holds timedeltas."""
        return call("dt.to_microseconds", column(name)) if self._is_timedelta(name) else column(name)

    def _is_timedelta(self, name: str) -> bool:
        return self._operands.field(name).logical.unit == TIMEDELTA

    # ---- results

    def _aggregate(self, window: Aggregated, keys: Keys) -> Expr:
        """Registers an aggregate over the partitions of ``keys``, and returns its result column."""
        order = self._sort_keys(window.order) if window.method in _ORDER_SENSITIVE else ()
        name = self._operands.new_name(window.name[:NAME_CHARACTERS_MAX])
        self._aggregates.setdefault((keys, order), {})[name] = Expr(replace(window, keys=(), order=()))
        return column(name)

    def _function(self, window: Ordered, keys: Keys) -> Expr:
        """Registers an order-dependent window function over the partitions of ``keys``, and returns its result."""
        operands = self._operands
        options: WindowOptions = window.option
        method = window.method
        function = WindowFunction(
            window.name[:NAME_CHARACTERS_MAX], method, "", (), options.is_reversed, options.size, options.min_count
        )
        if method in ("len", "row_number"):  # these count rows, regardless of their values
            order = self._sort_keys(window.order) if method == "row_number" else ()
            return self._add(keys, replace(function, function="len" if method == "len" else "cum_count", order=order))
        argument = operands.column_for(with_parsed_numbers(operands.rows.plan, window.arguments[0]))
        text = column_value(operands.rows.plan, argument)
        numbers = None if method == "shift" else numbers_of(operands.rows.plan, text)
        if numbers is not None and method.endswith(("min", "max")) and numbers.output_type in NUMBERS:
            argument = self._planned_column(as_number(operands.rows.plan, text, numbers))
        elif numbers is not None and numbers.markers:
            argument = self._planned_column(without_markers(operands.rows.plan, text, numbers))
        if method.startswith("rank"):
            return self._add(keys, self._rank(function, argument, window))
        if options.period is None:
            function = replace(function, order=self._sort_keys(window.order))
        else:
            function = self._with_time_frame(function, window)
        if method.endswith(("min", "max")) and operands.field(argument).column.type == "string":
            from mrcore.plan.text_notes import note_text_order
            from mrcore.plan.text_times import sortable_times

            rows = operands.rows.plan
            keyed = (
                sortable_numbers(rows, text, numbers) if numbers else sortable_times(rows, text, in_any_spelling=True)
            )
            if keyed is not None:
                extremes = self._add(keys, replace(function, argument=self._planned_column(keyed)))
                return Expr(original_text(extremes.unresolved))
            note_text_order(rows, text)
        is_timedelta = self._is_timedelta(argument)
        values = self._as_number(argument)
        if method.endswith(("sum", "mean")):
            result = self._sum(keys, function, operands.column_for(values))
        else:
            result = self._add(keys, replace(function, argument=operands.column_for(values)))
        return call("dt.from_microseconds", result) if is_timedelta and method != "cum_count" else result

    def _planned_column(self, value: Value) -> str:
        """Returns the name of a temporary column for a value whose text is already coerced."""
        return self._operands.column_for(Expr(compact(value.expression)), is_planned=True)

    def _rank(self, function: WindowFunction, argument: str, window: Ordered) -> WindowFunction:
        """Returns the rank function, sorted by the ranked values, and for ordinal ranks then by ``order_by``."""
        descends = function.is_reversed
        key = self._operands.sort_key(column(argument))
        order = [SortKey(key, descends, nulls_last=descends)]
        if key != argument and self._operands.field(argument).column.type == "string":
            # Text that is not a valid time needs a rank too.
            order.append(SortKey(argument, descends, nulls_last=descends))
        else:
            argument = key
        ties = self._sort_keys(window.order) if function.function == "rank_ordinal" else ()
        return replace(function, argument=argument, order=(*order, *ties), is_reversed=False)

    def _sum(self, keys: Keys, function: WindowFunction, argument: str) -> Expr:
        """Registers a cumulative or rolling sum or mean of the column ``argument``, and returns its result."""
        operands = self._operands
        numbers = column(argument)
        if is_bool(operands.rows.plan, numbers.made):
            argument = operands.column_for((numbers & True).cast(int))
        elif operands.field(argument).column.type not in ("int", "float"):
            argument = operands.column_for(numbers + 0)  # + 0 rejects non-numbers, and parses a text column of numbers
        kind = operands.field(argument).column.type
        if kind in TIMES:
            raise type_error(function.name, f"needs numbers, got {kind}: subtract a time first, or use dt.epoch()")
        function = replace(function, argument=argument, is_wide=kind in WIDE_TYPES)
        if not function.is_wide or function.function != "rolling_mean":
            return self._add(keys, function)
        total = self._add(keys, replace(function, function="rolling_sum"))
        return total.cast(float) / self._add(keys, replace(function, function="rolling_count"))

    def _with_time_frame(self, function: WindowFunction, window: Ordered) -> WindowFunction:
        """Returns the function with the time frame of ``rolling_*_by()``: a fixed length, or a start time per row."""
        operands = self._operands
        period = window.option.period
        times = operands.column_for(Expr(window.arguments[1]))
        times = as_timestamps(operands, operands.sort_key(parsed_times(operands, times)))
        field = operands.field(times)
        function = replace(function, times=times, order=(SortKey(times),), closed=window.option.closed)
        expected_type = "int" if isinstance(period, int) else "timestamp"
        if field.column.type != expected_type:
            remedy = "dates and timestamps take a duration such as '2h', and ints a size such as '3i'"
            raise type_error(window.name, f"cannot measure its window in values of type {field.column.type}: {remedy}")
        if isinstance(period, int):
            return replace(function, size=period)
        size = parse_period(period, "window_size")
        has_zone = field.logical.zone and not field.logical.is_zone_ignored
        if not size.months and not (has_zone and size.days):
            return replace(function, size=size.length)
        # Months, and days in a time zone, vary in length, so compute the start of each row's frame.
        starts = column(times).dt.offset_by(f"-{show_period(size)}")
        return replace(function, frame_starts=operands.column_for(starts))

    def _add(self, keys: Keys, function: WindowFunction) -> Expr:
        """Registers a window function under an unused column name, and returns that column."""
        function = replace(function, name=self._operands.new_name(function.name))
        self._functions.setdefault(keys, []).append(function)
        return column(function.name)


def _names_of(rows: nodes.Node) -> tuple[str, ...]:
    return tuple([column.name for column in columns_of(rows) or ()])
