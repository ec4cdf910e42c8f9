"""Rewrites aggregations of cell columns as aggregations of ints and bytes; see :mod:`mrcore.plan.rewrite.cells`.

The sum of a wide number is computed as five sums of 26-bit limbs. The kernels add these exactly and in any order, for
up to 2**37 rows, without needing a new kind of aggregate state.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.cells_operations import LIMBS
from mrcore.engine.expr.expressions import Call, Col, Lit, compact, fold
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.kernels.values.cell_types import (
    Layout,
    is_cell,
    is_nested,
    is_wide_cell,
    layout_in,
    list_layout,
    logical_type,
    nested_type,
    wide_cell_type,
)
from mrcore.plan.nodes import GroupBy, Select

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

_OF_ANY_CELLS = ("count", "first", "last")
_OF_WIDE_KEYS = ("min", "max", "quantile", "distinct")
_WITH_NULLS = "list.with_nulls"
_OF_LIMBS = ("sum", "mean")


def to_bytes(name: str, kind: str) -> Expression:
    """Returns the expression that encodes a column as bytes. For numbers and UUIDs, the bytes sort like the values."""
    return Call("cells.to_bytes", (Col(name), Lit(kind), Lit("binary")))


def from_bytes(name: str, kind: str) -> Expression:
    """Returns the expression that decodes the bytes from :func:`to_bytes` back to type ``kind``."""
    return Call("cells.from_bytes", (Col(name), Lit(kind)))


def can_aggregate(groups: GroupBy, types: Mapping[str, str]) -> bool:
    """Whether :func:`aggregate_cells` supports every key and aggregate that uses a cell (nested or wide) column."""
    if any(is_cell(types[name]) and not is_wide_cell(types[name]) for name in groups.by):
        return False
    for aggregate in groups.aggregates:
        for kind in filter(is_cell, [types[name] for name in aggregate.columns]):
            functions: tuple[str, ...] = _OF_ANY_CELLS
            if is_wide_cell(kind):
                functions += _OF_WIDE_KEYS if logical_type(kind) == "uuid" else _OF_WIDE_KEYS + _OF_LIMBS
            elif is_nested(kind):
                functions += ("collect",)
            if aggregate.function not in functions:
                return False
    return True


def null_flags(groups: GroupBy, readers: Sequence[Node], types: Mapping[str, str]) -> dict[str, str]:
    """Returns the pairs of list aggregates that can be merged, as ``{name of values: name of null flags}``.

    A list aggregate skips nulls, so the API collects null flags in a second list and reinserts the nulls afterwards. If
    the two lists have no other use, collecting a single list of nullable members halves the work.
    """
    if len(readers) != 1 or not isinstance(readers[0], Select) or readers[0].keeps:
        return {}
    pairs: dict[tuple[str, ...], None] = {}
    other_uses: set[str] = set()  # names that are used in another way

    def of_call(call: Call, names: list[str]) -> str:
        if call.operation == _WITH_NULLS and all(names):
            pairs[tuple(names)] = None
        else:
            other_uses.update(names)
        return ""

    for _, value in readers[0].columns:
        other_uses.add(fold(value, lambda leaf: leaf.name if isinstance(leaf, Col) else "", of_call))
    collected_types = {
        aggregate.name: types[aggregate.column] for aggregate in groups.aggregates if aggregate.function == "collect"
    }
    use_counts = Counter([name for pair in pairs for name in pair])
    native_lists = [name for name, kind in collected_types.items() if kind in PLAIN_TYPES or is_nested(kind)]
    eligible = {name for name in native_lists if use_counts[name] == 1} - other_uses
    return {values: flags for values, flags in pairs if values in eligible and flags in eligible}


def without_flags(expression: Expression, flags: Mapping[str, str]) -> Expression:
    """Returns the expression without the calls that reinsert nulls into lists merged by :func:`null_flags`."""

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        values = arguments[0]
        has_nulls = call.operation == _WITH_NULLS and isinstance(values, Col) and values.name in flags
        return values if has_nulls else Call(call.operation, tuple(arguments))

    def of_leaf(leaf: Col | Lit) -> Expression:
        return leaf

    return compact(fold(expression, of_leaf, of_call))


def aggregate_cells(groups: GroupBy, types: Mapping[str, str], flags: Mapping[str, str]) -> Node:
    """Rewrites an aggregation of cells (encoded nested or wide values): convert to ints or bytes, aggregate, decode.

    Args:
        flags: the result of :func:`null_flags`. These lists are collected with their nulls, and their flag lists are
            dropped.
    """
    columns = {aggregate.name: aggregate.column for aggregate in groups.aggregates}
    input_projection = {name: to_bytes(name, types[name]) for name in groups.by if is_cell(types[name])}
    output_projection = {
        name: from_bytes(name, types[name]) if name in input_projection else Col(name)
        for name in groups.shown or groups.by
    }
    aggregates: dict[str, RowAggregate] = {}

    def hidden(label: str, column: str, value: Expression) -> str:
        """Adds a hidden input column that computes ``value``, and returns its name."""
        name = f"{HIDDEN}{label}{HIDDEN}{column}"
        input_projection[name] = value
        return name

    def partial(function: str, column: str) -> Col:
        """Adds a partial aggregate, which the sum and the mean of a column share, and returns its column."""
        name = f"{HIDDEN}{function}{column}"
        aggregates[name] = RowAggregate(name, function, column)
        return Col(name)

    for aggregate in groups.aggregates:
        column = aggregate.column
        kind = types[column] if column else ""
        if aggregate.name in flags.values():
            continue
        if aggregate.function == "collect" and is_nested(kind):
            member = _nested_member(column, kind, columns.get(flags.get(aggregate.name, "")))
            aggregates[aggregate.name] = replace(aggregate, column=hidden("member", aggregate.name, member))
            list_type = nested_type(Layout("list", children=(layout_in(kind),)))
            output_projection[aggregate.name] = Call("cells.of_members", (Col(aggregate.name), Lit(list_type)))
        elif aggregate.name in flags:
            member = Call("cells.member", (Col(column), Col(columns[flags[aggregate.name]]), Lit(kind), Lit("binary")))
            aggregates[aggregate.name] = replace(aggregate, column=hidden("member", aggregate.name, member))
            output_projection[aggregate.name] = Call(
                "cells.of_members", (Col(aggregate.name), Lit(nested_type(list_layout(kind))))
            )
        elif not is_cell(kind):
            aggregates[aggregate.name] = aggregate
            output_projection[aggregate.name] = Col(aggregate.name)
        elif aggregate.function in _OF_LIMBS:
            limbs = [
                hidden(f"limb {number}", column, Call("cells.limb", (Col(column), Lit(number), Lit(kind), Lit("int"))))
                for number in reversed(range(LIMBS))
            ]
            total = _total([partial("sum", limb) for limb in limbs], kind)
            if aggregate.function == "mean":
                total = Call("cells.mean", (total, partial("count", limbs[0]), Lit("float")))
            output_projection[aggregate.name] = total
        else:
            aggregates[aggregate.name] = replace(aggregate, column=hidden("bytes", column, to_bytes(column, kind)))
            is_count = aggregate.definition.returns == "int"
            output_projection[aggregate.name] = Col(aggregate.name) if is_count else from_bytes(aggregate.name, kind)
    rows = Select(groups.input, tuple(input_projection.items()), keeps=True)
    return Select(
        replace(groups, input=rows, aggregates=tuple(aggregates.values()), columns=()), tuple(output_projection.items())
    )


def _nested_member(name: str, kind: str, null_flag: str | None) -> Expression:
    """Returns the expression that encodes a nested column as list members. Without ``null_flag``, nulls stay null."""
    cell = to_bytes(name, kind)
    if null_flag is None:
        return Call("cells.member", (cell, Lit(0), Lit("binary"), Lit("binary")))
    filled = Call("choose", (Call("is_null", (cell,)), Lit("", "binary"), cell))
    return Call("cells.member", (filled, Col(null_flag), Lit("binary"), Lit("binary")))


def _total(sums: list[Col], kind: str) -> Expression:
    """Returns the expression that reassembles a wide number from the sums of its limbs (26-bit parts).

    ``sums`` lists the most significant limb first.
    """
    high = Call("cells.of_limbs", (*sums[:3], Lit(wide_cell_type("uint64"))))
    return Call("cells.of_limbs", (high, *sums[3:], Lit(kind)))
