"""Plans expressions that contain aggregates in three steps: compute their inputs, group, and combine the results."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.dataflow.expr.expressions import Expr, when
from mrcore.dataflow.expr.operands import call
from mrcore.dataflow.expr.placeholders import (
    EACH,
    Aggregated,
    Filtered,
    Reshaped,
    aggregated,
    misplaced_placeholder_error,
    placeholders_in,
    top_k_list,
    with_all_leaves,
    with_leaves,
)
from mrcore.dataflow.expr.selection import expressions_of, is_bool
from mrcore.dataflow.methods.column_checks import has_truth_values
from mrcore.dataflow.methods.row_methods import (
    column,
    new_name,
    restore_columns,
    split_null_flag,
    with_parsed_numbers,
)
from mrcore.dataflow.methods.time_averages import average_time, has_times
from mrcore.engine.aggregates.registry import AGGREGATES, identify
from mrcore.engine.expr.expression_types import type_of
from mrcore.engine.expr.expressions import TIMES, Call, Col, Lit, columns_in
from mrcore.engine.operators.row_spec import TypesOf
from mrcore.errors import UsageError
from mrcore.plan.coercion import fit_expression
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.engine.expr.expressions import Expression

    Rows = Dataset[Any]

_PER_ROW_VALUE_REMEDY = "use it in with_columns(), or aggregate it, for example into a list with implode()"


def aggregates_in(expression: Any) -> list[Aggregated]:
    """Returns the outermost aggregates in an expression. A UDF has none."""
    return [leaf for leaf in placeholders_in(expression) if isinstance(leaf, Aggregated)]


def aggregate(
    rows: Rows,
    keys: Sequence[str],
    results: Mapping[str, Any],
    group: Callable[[Rows, dict[str, Any]], Rows],
    *,
    is_whole: bool = True,
) -> Rows:
    """Plans ``agg()``. Returns one row per group, with its keys and a column for each result.

    Args:
        results: the output expressions by name, built from aggregates and keys.
        group: a function that groups rows, given aggregate objects such as ``mr.sum("v")`` by output name.
        is_whole: true if the groups are defined by the keys alone, and false if they are also split into time windows.
    """
    results = with_lists(results, implodes=bool(keys) and is_whole)
    for name, result in results.items():
        if callable(result) or not (placeholders_in(result) or columns_in(result)):
            offender = result if callable(result) else result.object if isinstance(result, Lit) else Expr(result)
            raise UsageError(f"{name}={offender!r} is not a column aggregate, such as mr.len() or mr.col('v').sum()")
        if unaggregated := [
            column_name for column_name in columns_in(result) if column_name not in keys or not aggregates_in(result)
        ]:
            raise UsageError(
                f"{name}: column {unaggregated[0]!r} needs an aggregate, as in mr.col({unaggregated[0]!r}).sum()"
            )
        for leaf in [leaf for leaf in placeholders_in(result) if not isinstance(leaf, Aggregated)]:
            raise misplaced_placeholder_error(leaf)
        for leaf in [leaf for leaf in aggregates_in(result) if leaf.is_window]:
            raise UsageError(
                f"{name}: {leaf.name} has a value for each row, not for each group: {_PER_ROW_VALUE_REMEDY}"
            )
    rows, results = _extract_nested_aggregates(rows, keys, results, is_whole=is_whole)
    builder = _AggregationBuilder(rows, [*keys, *results])
    outputs = {name: builder.result_of(name, result) for name, result in results.items()}
    groups = group(rows.with_columns(**builder.inputs) if builder.inputs else rows, builder.aggregates)
    if list(builder.aggregates) == list(outputs) and all(output == Col(name) for name, output in outputs.items()):
        return groups
    key_columns = [
        field.name for field in columns_of(groups.plan) or () if field.name not in builder.aggregates
    ] or keys
    return groups.select(
        *[Expr(Col(name)) for name in key_columns], **{name: Expr(output) for name, output in outputs.items()}
    )


def with_lists(results: Mapping[str, Any], *, implodes: bool) -> dict[str, Any]:
    """Returns the output expressions of ``agg()``, with each ``top_k()`` turned into an aggregate that gives a list.

    With ``implodes``, an expression without an aggregate, such as ``col("v")``, also becomes the list of its values.
    """
    return {
        name: top_k_list(result) or (_implode_if_per_row(result) if implodes else result)
        for name, result in results.items()
    }


def _implode_if_per_row(result: Any) -> Any:
    """Wraps a per-row expression in ``implode()``, which lists its values. Other expressions are unchanged."""
    is_per_row = isinstance(result, Filtered) or (not placeholders_in(result) and columns_in(result))
    return aggregated("implode", result) if is_per_row else result


def _extract_nested_aggregates(
    rows: Rows, keys: Sequence[str], results: Mapping[str, Any], *, is_whole: bool
) -> tuple[Rows, dict[str, Any]]:
    """Computes the aggregates nested in other aggregates, as in ``v.diff().mean()``, as temporary columns.

    Returns the rows with those columns, and the results rewritten to read them.
    """
    columns = dict[str, Expr]()

    def argument(inner: Expression) -> Expression:
        if not aggregates_in(inner):
            return inner
        if not is_whole:
            raise UsageError(f"{aggregates_in(inner)[0].name} is inside an aggregate, which windows do not support")
        name = new_name(rows, f"inner {len(columns) + 1}")
        columns[name] = Expr(inner).over(keys) if keys else Expr(inner)
        return Col(name)

    def change(leaf: Col | Lit) -> Expression:
        if not isinstance(leaf, Aggregated):
            return leaf
        return msgspec.structs.replace(leaf, arguments=tuple(map(argument, leaf.arguments)))

    rewritten = {name: with_leaves(result, change) for name, result in results.items()}
    return rows.with_columns(**columns) if columns else rows, rewritten


def preserve_shadowed_columns(
    rows: Rows, keys: Mapping[str, Any], results: Mapping[str, Any], released: Collection[str] | None = None
) -> tuple[Rows | None, dict[str, Any]]:
    """Makes aggregates read the original column when a computed group key has the same name.

    A name that is not an input column still refers to the key.

    Args:
        released: if given, plan as mrcore 0.11.0 did: aggregate objects such as ``mr.max("v")`` read these keys instead
            of the original columns.

    Returns:
        The rows with the keys and with copies of the shadowed columns, or None if no aggregate reads such a column; and
        the results, rewritten to read the copies.
    """
    schema = schema_of(rows.plan)
    key_inputs = {name for key in keys.values() if not callable(key) for name in columns_in(key.unresolved)}
    copies = dict[str, Expr]()
    optional = dict[str, str]()  # the source of each copy, for columns that rows without a schema may lack

    def inside(leaf: Col | Lit, *, is_object: bool) -> Expression:
        """Redirects a column inside an aggregate to a copy of the original, if a key shadows it."""
        if type(leaf) is not Col or leaf.name not in keys or (schema is not None and leaf.name not in schema):
            return leaf
        if is_object and leaf.name in (released or ()):
            return leaf
        name = new_name(rows, f"{leaf.name} of the row")
        if schema is None and leaf.name not in key_inputs and released is None:
            optional[name] = leaf.name
            return when(column(f"has {name}")).then(column(name)).otherwise(Expr(leaf)).made
        copies[name] = Expr(leaf)
        return Col(name)

    def change(leaf: Col | Lit) -> Expression:
        if not isinstance(leaf, Aggregated):
            return leaf
        read = functools.partial(inside, is_object=leaf.method == "of")
        return leaf.with_parts(lambda part: with_all_leaves(part, read))

    results = {name: result if callable(result) else with_leaves(result, change) for name, result in results.items()}
    if optional:
        rows = rows.map(functools.partial(_with_optional_copies, optional))
    return rows.with_columns(**keys, **copies) if copies or optional else None, results


def _with_optional_copies(sources: Mapping[str, str], row: dict[str, Any]) -> dict[str, Any]:
    # Adds a copy of each source column, and a flag "has NAME" for whether the row had that column.
    copies = {name: row.get(source) for name, source in sources.items()}
    return {**row, **copies, **{f"has {name}": source in row for name, source in sources.items()}}


def select_aggregated(rows: Rows, columns: Mapping[str, Any], *, keeps: bool) -> Rows:
    """Implements ``select()``, or ``with_columns()`` if ``keeps`` is true, for expressions with aggregates."""
    (name, first), *others = columns.items()
    if not keeps and not others and isinstance(first, Reshaped):
        reshaped: Rows = getattr(rows.select(**{name: Expr(first.arguments[0])}), first.method)(**dict(first.option))
        return reshaped
    if not keeps and not others and isinstance(first, Filtered):
        flagged = rows.select(value=Expr(first.arguments[0]), kept=Expr(first.arguments[1]))
        return flagged.filter(column("kept")).select(column("value").alias(name))
    for leaf in [
        leaf
        for expression in columns.values()
        for leaf in placeholders_in(expression)
        if not isinstance(leaf, Aggregated)
    ]:
        raise misplaced_placeholder_error(leaf)
    # If all columns are aggregates or constants, the result is a single row.
    if not keeps and all(map(_is_same_for_all_rows, columns.values())):
        results = {name: Expr(expression) for name, expression in columns.items() if placeholders_in(expression)}
        constants = {name: Expr(expression) for name, expression in columns.items() if name not in results}
        row = rows.agg(**results)
        return restore_columns(row.with_columns(**constants), [*columns]) if constants else row
    # Otherwise each aggregate becomes a window column, which has a value in every row.
    rows, expressions, original_names = _with_windows(rows, columns)
    if not keeps:
        return rows.select(**expressions)
    return restore_columns(rows.with_columns(**expressions), [*dict.fromkeys(original_names) | expressions])


def where_aggregated(rows: Rows, condition: Expr) -> Rows:
    """Implements ``filter()`` for a condition that contains aggregates or column selectors."""
    parts = expressions_of("filter", rows.plan, [condition]) or _conjuncts(rows, condition._calls)
    if not any(map(aggregates_in, parts)):
        return rows.filter([Expr(Expr(part).made) for part in parts])  # .made raises for other placeholders
    rows, expressions, original_names = _with_windows(rows, {str(index): part for index, part in enumerate(parts)})
    return restore_columns(rows.filter([*expressions.values()]), original_names)


def _conjuncts(rows: Rows, condition: Expression) -> list[Expression]:
    """Splits a condition at each ``&``, and returns the terms with their column selectors expanded.

    Each term is expanded separately, so that a selector that matches no column does not remove the other terms.
    """
    if isinstance(condition, Call) and condition.operation == "and":
        return [part for operand in condition.arguments for part in _conjuncts(rows, operand)]
    return expressions_of("filter", rows.plan, [Expr(condition, EACH)])


def _is_same_for_all_rows(expression: Any) -> bool:
    """Whether an expression has the same value for all rows."""
    has_window = any(leaf.is_window for leaf in aggregates_in(expression))
    return not (callable(expression) or columns_in(expression) or has_window)


def _with_windows(rows: Rows, expressions: Mapping[str, Any]) -> tuple[Rows, dict[str, Any], list[str]]:
    """Adds a temporary column for each window function and aggregate in ``expressions``.

    Returns the extended rows, the expressions rewritten to read the new columns, and the original column names.
    """
    from mrcore.dataflow.methods.window_columns import with_windows  # plain aggregations do not need it

    return with_windows(rows, expressions)


class _AggregationBuilder:
    """Collects the input columns and primitive aggregates that a ``group_by`` needs to compute some expressions.

    Attributes:
        inputs: the columns to compute before grouping.
        aggregates: aggregate objects such as ``mr.sum("v")``, by output column.
    """

    def __init__(self, rows: Rows, reserved_names: Sequence[str]) -> None:
        self._plan = rows.plan
        self._schema = schema_of(rows.plan)
        self._reserved_names = (*reserved_names, *(self._schema or ()))
        self.inputs: dict[str, Expr] = {}
        self.aggregates: dict[str, Any] = {}
        self._names: dict[Any, str] = {}  # the column of each input and aggregate added so far, for reuse
        self._unclaimed_name = ""  # the current result's name, until its first aggregate claims it

    def result_of(self, name: str, result: Expression) -> Expression:
        """Registers the aggregates of ``result``, and returns it as an expression over their output columns."""
        self._unclaimed_name = name
        return with_leaves(result, lambda leaf: self._lowered(leaf).made if isinstance(leaf, Aggregated) else leaf)

    def _lowered(self, placeholder: Aggregated) -> Expr:
        """Lowers an aggregate with Polars semantics to an expression over primitive aggregates that ignore nulls."""
        if placeholder.method == "of":
            return self._add_aggregate_object(placeholder)
        method = placeholder.method
        values = with_parsed_numbers(self._plan, placeholder.arguments[0])
        unfiltered = values
        is_null = values.is_null()
        # Implement filter() by turning the rejected rows into nulls.
        for condition in map(Expr, placeholder.arguments[1:]):
            values = when(condition).then(values)
            is_null = when(condition).then(is_null)
        kind = self._type_of(values)
        if method == "implode" and kind is None:
            raise UsageError(
                f"{placeholder.name} needs a column of a known type: write mr.collect(), which leaves out nulls"
            )
        if method in ("sum", "mean", "median", "quantile", "std", "var") and is_bool(self._plan, values.made):
            values = (values & True).cast(int)
        match method:
            case "len":
                return self._primitive("count", is_null.cast(int) if placeholder.arguments[1:] else None)
            case "sum":
                return self._primitive("sum", values).fill_null(0)
            case "mean" | "median" if kind in ("string", *TIMES) and has_times(self._plan, values):
                return average_time(self._plan, method, values, self._primitive)
            # NaN compares above all numbers, but must be the result only if all values are NaN.
            case "max" if kind == "float":
                return -self._primitive("min", -values)
            case "first" | "last":
                has_value = when(self._primitive(method, is_null.cast(int)) == 0)
                if kind != "json" or self._is_valid(when(is_null).then(values)):
                    return has_value.then(self._primitive(method, values))
                if not self._plan.is_bounded:
                    remedy = f"use mr.{method}(COLUMN), which accepts JSON values but skips nulls"
                    raise UsageError(f"{placeholder.name} is not defined for lists and objects in a stream: {remedy}")
                return call("list.if_present", self._primitive(method, values), has_value.then(0))
            case "implode":
                # collect skips nulls, so collect the filled values and the null flags, and recombine them.
                flags, filled = split_null_flag(unfiltered, kind or "")
                if kind == "json" and not self._is_valid(filled):  # no nested value can stand in for a null
                    filled = unfiltered
                for condition in map(Expr, placeholder.arguments[1:]):
                    flags = when(condition).then(flags)
                    filled = when(condition).then(filled)
                return call("list.with_nulls", self._primitive("collect", filled), self._primitive("collect", flags))
            case "top_k":
                count = self._primitive("count", is_null.cast(int) if placeholder.arguments[1:] else None)
                largest = self._primitive("top", values, str(max(placeholder.option, 1)))
                return call("list.padded_slice", largest, 0, count.clip(upper_bound=placeholder.option), "")
            case "null_count":
                return self._primitive("sum", is_null.cast(int)).fill_null(0)
            case "n_unique" | "approx_n_unique":
                function = "distinct" if method == "n_unique" else "approx_distinct"
                return self._primitive(function, values) + self._primitive("max", is_null.cast(int)).fill_null(0)
            case "any":
                return self._primitive("max", (values & True).cast(int)).fill_null(0) == 1
            case "all":
                return self._primitive("min", (values & True).cast(int)).fill_null(1) == 1
            case "quantile":
                return self._primitive(placeholder.option[0], values, placeholder.option[1])
            case "std" | "var" if placeholder.option != 1:
                # The primitive divides by n - 1. Rescale it to n - ddof.
                count = self._primitive("count", values)
                correction = when(count > placeholder.option).then((count - 1) / (count - placeholder.option))
                return self._primitive(method, values).fill_null(0.0) * (
                    correction if method == "var" else correction.sqrt()
                )
        return self._primitive(method, values)

    def _add_aggregate_object(self, placeholder: Aggregated) -> Expr:
        """Registers an object such as ``mr.sum("v")``, whose inputs may be expressions. Returns its output column."""
        import copy

        aggregator = copy.copy(placeholder.option)
        function = identify(aggregator)
        takes_numbers = function is not None and AGGREGATES[function[0]].takes == "numbers"
        for attribute, argument in zip(("column", "other"), placeholder.arguments, strict=False):
            values = Expr(argument)
            if takes_numbers and self._has_truth_values(values):
                values = (values & True).cast(int)
            setattr(aggregator, attribute, self._column_of(values))
        return Expr(Col(self._add(aggregator)))

    def _primitive(self, function: str, values: Expr | None, argument: str = "") -> Expr:
        """Returns the output column of the primitive aggregate ``function`` over ``values``, adding it if it is new."""
        key = function, None if values is None else self._column_of(values), argument
        if key not in self._names:
            self._names[key] = self._add(AGGREGATES[function].build(key[1], argument))
        return Expr(Col(self._names[key]))

    def _add(self, aggregator: Any) -> str:
        """Registers an aggregate object, and returns the name of its output column."""
        name = self._unclaimed_name or unused_name(f"aggregate {len(self.aggregates) + 1}", self._reserved_names)
        self._unclaimed_name = ""
        self.aggregates[name] = aggregator
        return name

    def _column_of(self, values: Expr) -> str:
        """Returns the name of the input column that holds ``values``, adding a temporary column if necessary."""
        expression = values.made
        if isinstance(expression, Col) and expression.name:  # to an aggregate, the empty name means no column
            return expression.name
        key = repr(expression)  # unlike ==, repr() distinguishes 1, 1.0 and True
        if key not in self._names:
            name = unused_name(f"value {len(self.inputs) + 1}", self._reserved_names)
            self._names[key] = name
            self.inputs[name] = values
        return self._names[key]

    def _has_truth_values(self, values: Expr) -> bool:
        """Whether an expression is bool, or is a text column of ``true`` and ``false``."""
        expression = values.made
        return (
            has_truth_values(self._plan, expression.name)
            if isinstance(expression, Col)
            else self._type_of(values) == "bool"
        )

    def _is_valid(self, values: Expr) -> bool:
        """Whether an expression passes type checking. It is false if the schema is unknown."""
        try:
            return self._type_of(values) is not None
        except UsageError:
            return False

    def _type_of(self, values: Expr) -> str | None:
        if self._schema is None:
            return None
        return type_of(fit_expression(self._plan, values.made), TypesOf(self._schema))
