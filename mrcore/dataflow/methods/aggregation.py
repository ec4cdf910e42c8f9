"""Plans expressions with aggregates in them: columns to aggregate, a grouping, and expressions of its results."""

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
    misplaced,
    placeholders_in,
    top_k_list,
    with_all_leaves,
    with_leaves,
)
from mrcore.dataflow.expr.selection import expressions_of, is_bool
from mrcore.dataflow.methods.column_checks import has_truth_values
from mrcore.dataflow.methods.row_methods import (
    apart_from_nulls,
    as_read,
    column,
    new_name,
    restored,
)
from mrcore.engine.aggregates.registry import AGGREGATES, identify
from mrcore.engine.expr.expression_types import type_of
from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in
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

_OF_ROWS_REMEDY = "use it in with_columns(), or aggregate it, as implode() does to a list"


def aggregates_in(expression: Any) -> list[Aggregated]:
    """Returns the aggregates of an expression; a UDF has none."""
    return [one for one in placeholders_in(expression) if isinstance(one, Aggregated)]


def aggregate(
    rows: Rows,
    keys: Sequence[str],
    results: Mapping[str, Any],
    group: Callable[[Rows, dict[str, Any]], Rows],
    *,
    is_whole: bool = True,
) -> Rows:
    """Returns a row for each group, with its keys and a column for each result.

    Args:
        results: expressions of aggregates and keys.
        group: groups rows, given objects such as ``mr.sum("v")`` by name.
        is_whole: the keys alone make the groups, without windows.
    """
    results = with_lists(results, implodes=bool(keys) and is_whole)
    for name, result in results.items():
        if callable(result) or not (placeholders_in(result) or columns_in(result)):
            given = result if callable(result) else result.object if isinstance(result, Lit) else Expr(result)
            raise UsageError(f"{name}={given!r} is not a column aggregate, such as mr.len() or mr.col('v').sum()")
        if loose := [one for one in columns_in(result) if one not in keys or not aggregates_in(result)]:
            raise UsageError(f"{name}: column {loose[0]!r} needs an aggregate, as in mr.col({loose[0]!r}).sum()")
        for one in [one for one in placeholders_in(result) if not isinstance(one, Aggregated)]:
            raise misplaced(one)
        for one in [one for one in aggregates_in(result) if one.is_window]:
            raise UsageError(f"{name}: {one.name} has a value for each row: {_OF_ROWS_REMEDY}")
    rows, results = _with_inner(rows, keys, results, is_whole=is_whole)
    parts = _Parts(rows, [*keys, *results])
    made = {name: parts.result_of(name, result) for name, result in results.items()}
    groups = group(rows.with_columns(**parts.inputs) if parts.inputs else rows, parts.aggregates)
    if list(parts.aggregates) == list(made) and all(one == Col(name) for name, one in made.items()):
        return groups
    shown = [one.name for one in columns_of(groups.plan) or () if one.name not in parts.aggregates] or keys
    return groups.select(*[Expr(Col(name)) for name in shown], **{name: Expr(one) for name, one in made.items()})


def with_lists(results: Mapping[str, Any], *, implodes: bool) -> dict[str, Any]:
    """Returns the results of ``agg()`` with an aggregate in place of each one that stands for a list."""
    return {name: top_k_list(result) or (_listed(result) if implodes else result) for name, result in results.items()}


def _listed(result: Any) -> Any:
    """Returns a result of ``agg()``. One that has a value for each row stands for the list of these."""
    is_of_rows = isinstance(result, Filtered) or (not placeholders_in(result) and columns_in(result))
    return aggregated("implode", result) if is_of_rows else result


def _with_inner(
    rows: Rows, keys: Sequence[str], results: Mapping[str, Any], *, is_whole: bool
) -> tuple[Rows, dict[str, Any]]:
    """Makes columns of the arguments of aggregates that have aggregates themselves, as ``v.diff().mean()`` has."""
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

    made = {name: with_leaves(one, change) for name, one in results.items()}
    return rows.with_columns(**columns) if columns else rows, made


def before_keys(
    rows: Rows, keys: Mapping[str, Any], results: Mapping[str, Any], released: Collection[str] | None = None
) -> tuple[Rows | None, dict[str, Any]]:
    """Lets aggregates read the columns that computed keys replace. A name that is no column means the key.

    Args:
        released: plans as mrcore 0.11.0 did, where objects such as ``mr.max("v")`` read these keys.

    Returns:
        The rows with the keys and with copies of such columns, or None if none is read; and results of these rows.
    """
    schema = schema_of(rows.plan)
    key_inputs = {name for key in keys.values() if not callable(key) for name in columns_in(key.unresolved)}
    copies = dict[str, Expr]()
    optional = dict[str, str]()  # the copies of columns that rows without a schema may lack

    def inside(leaf: Col | Lit, *, is_object: bool) -> Expression:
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
    copies = {name: row.get(source) for name, source in sources.items()}
    return {**row, **copies, **{f"has {name}": source in row for name, source in sources.items()}}


def select_aggregated(rows: Rows, columns: Mapping[str, Any], *, keeps: bool) -> Rows:
    """Implements ``select()`` and ``with_columns()`` for expressions with aggregates."""
    (name, only), *others = columns.items()
    if not keeps and not others and isinstance(only, Reshaped):
        found: Rows = getattr(rows.select(**{name: Expr(only.arguments[0])}), only.method)(**dict(only.option))
        return found
    if not keeps and not others and isinstance(only, Filtered):
        both = rows.select(value=Expr(only.arguments[0]), kept=Expr(only.arguments[1]))
        return both.filter(column("kept")).select(column("value").alias(name))
    for one in [one for each in columns.values() for one in placeholders_in(each) if not isinstance(one, Aggregated)]:
        raise misplaced(one)
    if not keeps and all(map(_is_of_all_rows, columns.values())):
        results = {name: Expr(one) for name, one in columns.items() if placeholders_in(one)}
        constants = {name: Expr(one) for name, one in columns.items() if name not in results}
        row = rows.agg(**results)
        return restored(row.with_columns(**constants), [*columns]) if constants else row
    rows, expressions, before = _with_windows(rows, columns)
    if not keeps:
        return rows.select(**expressions)
    return restored(rows.with_columns(**expressions), [*dict.fromkeys(before) | expressions])


def where_aggregated(rows: Rows, condition: Expr) -> Rows:
    """Implements ``filter()`` for a condition with aggregates, or of several columns."""
    parts = expressions_of("filter", rows.plan, [condition]) or _conjuncts(rows, condition._calls)
    if not any(map(aggregates_in, parts)):
        return rows.filter([Expr(Expr(one).made) for one in parts])  # which refuses other placeholders
    rows, expressions, before = _with_windows(rows, {str(at): one for at, one in enumerate(parts)})
    return restored(rows.filter([*expressions.values()]), before)


def _conjuncts(rows: Rows, condition: Expression) -> list[Expression]:
    """Expands each operand of ``&`` alone, so that a set without columns does not remove the other conditions."""
    if isinstance(condition, Call) and condition.operation == "and":
        return [part for operand in condition.arguments for part in _conjuncts(rows, operand)]
    return expressions_of("filter", rows.plan, [Expr(condition, EACH)])


def _is_of_all_rows(expression: Any) -> bool:
    """Whether an expression has the same value for all rows."""
    is_of_row = any(one.is_window for one in aggregates_in(expression))
    return not (callable(expression) or columns_in(expression) or is_of_row)


def _with_windows(rows: Rows, expressions: Mapping[str, Any]) -> tuple[Rows, dict[str, Any], list[str]]:
    from mrcore.dataflow.methods.window_columns import with_windows  # which plain aggregations do not load

    return with_windows(rows, expressions)


class _Parts:
    """Collects what a grouping needs for some results.

    Attributes:
        inputs: the columns to compute before it.
        aggregates: objects such as ``mr.sum("v")``, by the name of their column.
    """

    def __init__(self, rows: Rows, taken: Sequence[str]) -> None:
        self._plan = rows.plan
        self._schema = schema_of(rows.plan)
        self._taken = (*taken, *(self._schema or ()))
        self.inputs: dict[str, Expr] = {}
        self.aggregates: dict[str, Any] = {}
        self._names: dict[Any, str] = {}  # of the inputs and the aggregates so far
        self._free = ""  # the name of the current result, until an aggregate has it

    def result_of(self, name: str, result: Expression) -> Expression:
        """Returns a result as an expression of the grouping's columns."""
        self._free = name
        return with_leaves(result, lambda leaf: self._lowered(leaf).made if isinstance(leaf, Aggregated) else leaf)

    def _lowered(self, found: Aggregated) -> Expr:
        """Returns what Polars computes, of aggregates that ignore nulls."""
        if found.method == "of":
            return self._given(found)
        method = found.method
        values = as_read(self._plan, found.arguments[0])
        unfiltered = values
        is_null = values.is_null()
        for condition in map(Expr, found.arguments[1:]):
            values = when(condition).then(values)
            is_null = when(condition).then(is_null)
        kind = self._type_of(values)
        if method == "implode" and kind is None:
            raise UsageError(f"{found.name} needs a column of a known type: write mr.collect(), which leaves out nulls")
        if method in ("sum", "mean", "median", "quantile", "std", "var") and is_bool(self._plan, values.made):
            values = (values & True).cast(int)
        match method:
            case "len":
                return self._of("count", is_null.cast(int) if found.arguments[1:] else None)
            case "sum":
                return self._of("sum", values).fill_null(0)
            case "max" if kind == "float":  # NaN exceeds all numbers, but is the result only if there are no others
                return -self._of("min", -values)
            case "first" | "last":
                has_value = when(self._of(method, is_null.cast(int)) == 0)
                if kind != "json" or self._is_valid(when(is_null).then(values)):
                    return has_value.then(self._of(method, values))
                if not self._plan.is_bounded:
                    remedy = f"mr.{method}(COLUMN) takes values of JSON, and skips nulls"
                    raise UsageError(f"{found.name} is not defined for lists and objects in a stream: {remedy}")
                return call("list.if_present", self._of(method, values), has_value.then(0))
            case "implode":
                flags, filled = apart_from_nulls(unfiltered, kind or "")
                if kind == "json" and not self._is_valid(filled):  # no nested value can stand in for a null
                    filled = unfiltered
                for condition in map(Expr, found.arguments[1:]):
                    flags = when(condition).then(flags)
                    filled = when(condition).then(filled)
                return call("list.with_nulls", self._of("collect", filled), self._of("collect", flags))
            case "top_k":
                count = self._of("count", is_null.cast(int) if found.arguments[1:] else None)
                largest = self._of("top", values, str(max(found.option, 1)))
                return call("list.padded_slice", largest, 0, count.clip(upper_bound=found.option), "")
            case "null_count":
                return self._of("sum", is_null.cast(int)).fill_null(0)
            case "n_unique" | "approx_n_unique":
                function = "distinct" if method == "n_unique" else "approx_distinct"
                return self._of(function, values) + self._of("max", is_null.cast(int)).fill_null(0)
            case "any":
                return self._of("max", (values & True).cast(int)).fill_null(0) == 1
            case "all":
                return self._of("min", (values & True).cast(int)).fill_null(1) == 1
            case "quantile":
                return self._of(found.option[0], values, found.option[1])
            case "std" | "var" if found.option != 1:
                count = self._of("count", values)
                share = when(count > found.option).then((count - 1) / (count - found.option))
                return self._of(method, values).fill_null(0.0) * (share if method == "var" else share.sqrt())
        return self._of(method, values)

    def _given(self, found: Aggregated) -> Expr:
        """Returns the column of an object such as ``mr.sum("v")``, which may have expressions for its columns."""
        import copy

        made = copy.copy(found.option)
        function = identify(made)
        takes_numbers = function is not None and AGGREGATES[function[0]].takes == "numbers"
        for attribute, argument in zip(("column", "other"), found.arguments, strict=False):
            values = Expr(argument)
            if takes_numbers and self._has_truth_values(values):
                values = (values & True).cast(int)
            setattr(made, attribute, self._column_of(values))
        return Expr(Col(self._add(made)))

    def _of(self, function: str, values: Expr | None, argument: str = "") -> Expr:
        key = function, None if values is None else self._column_of(values), argument
        if key not in self._names:
            self._names[key] = self._add(AGGREGATES[function].build(key[1], argument))
        return Expr(Col(self._names[key]))

    def _add(self, made: Any) -> str:
        name = self._free or unused_name(f"aggregate {len(self.aggregates) + 1}", self._taken)
        self._free = ""
        self.aggregates[name] = made
        return name

    def _column_of(self, values: Expr) -> str:
        made = values.made
        if isinstance(made, Col):
            return made.name
        key = repr(made)  # in which 1, 1.0 and True differ
        if key not in self._names:
            name = unused_name(f"value {len(self.inputs) + 1}", self._taken)
            self._names[key] = name
            self.inputs[name] = values
        return self._names[key]

    def _has_truth_values(self, values: Expr) -> bool:
        expression = values.made
        return (
            has_truth_values(self._plan, expression.name)
            if isinstance(expression, Col)
            else self._type_of(values) == "bool"
        )

    def _is_valid(self, values: Expr) -> bool:
        try:
            return self._type_of(values) is not None
        except UsageError:
            return False

    def _type_of(self, values: Expr) -> str | None:
        if self._schema is None:
            return None
        return type_of(fit_expression(self._plan, values.made), TypesOf(self._schema))
