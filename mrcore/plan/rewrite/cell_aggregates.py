"""Rewrites aggregations of cells as aggregations of ints and bytes; see :mod:`mrcore.plan.rewrite.cells`."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.cells_operations import LIMBS
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.row_spec import RowAggregate
from mrcore.kernels.values.cell_types import is_cell, is_wide_cell, logical_type, wide_cell_type
from mrcore.plan.nodes import GroupBy, Select

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

_OF_ANY_CELLS = ("count", "first", "last")
_OF_WIDE_KEYS = ("min", "max", "quantile", "distinct")
_OF_LIMBS = ("sum", "mean")


def to_bytes(name: str, kind: str) -> Expression:
    """Returns the cells of a column as bytes. Those of wide and narrow numbers, and of UUIDs, sort as these do."""
    return Call("cells.to_bytes", (Col(name), Lit(kind), Lit("binary")))


def from_bytes(name: str, kind: str) -> Expression:
    """Undoes :func:`to_bytes`."""
    return Call("cells.from_bytes", (Col(name), Lit(kind)))


def can_aggregate(groups: GroupBy, types: Mapping[str, str]) -> bool:
    """Whether :func:`aggregate_cells` takes all keys and aggregates that have cells."""
    if any(is_cell(types[name]) and not is_wide_cell(types[name]) for name in groups.by):
        return False
    for aggregate in groups.aggregates:
        for kind in filter(is_cell, [types[name] for name in aggregate.columns]):
            functions: tuple[str, ...] = _OF_ANY_CELLS
            if is_wide_cell(kind):
                functions += _OF_WIDE_KEYS if logical_type(kind) == "uuid" else _OF_WIDE_KEYS + _OF_LIMBS
            if aggregate.function not in functions:
                return False
    return True


def aggregate_cells(groups: GroupBy, types: Mapping[str, str]) -> Node:
    """Returns the same groups, made by an aggregation without cells between two projections."""
    before = {name: to_bytes(name, types[name]) for name in groups.by if is_cell(types[name])}
    after = {name: from_bytes(name, types[name]) if name in before else Col(name) for name in groups.shown or groups.by}
    aggregates: dict[str, RowAggregate] = {}

    def hidden(label: str, column: str, value: Expression) -> str:
        name = f"{HIDDEN}{label}{HIDDEN}{column}"
        before[name] = value
        return name

    def partial(function: str, column: str) -> Col:
        """Returns the result of an aggregate that a sum and a mean of one column share."""
        name = f"{HIDDEN}{function}{column}"
        aggregates[name] = RowAggregate(name, function, column)
        return Col(name)

    for aggregate in groups.aggregates:
        column = aggregate.column
        kind = types[column] if column else ""
        if not is_cell(kind):
            aggregates[aggregate.name] = aggregate
            after[aggregate.name] = Col(aggregate.name)
        elif aggregate.function in _OF_LIMBS:
            limbs = [
                hidden(f"limb {number}", column, Call("cells.limb", (Col(column), Lit(number), Lit(kind), Lit("int"))))
                for number in reversed(range(LIMBS))
            ]
            total = _total([partial("sum", limb) for limb in limbs], kind)
            if aggregate.function == "mean":
                total = Call("cells.mean", (total, partial("count", limbs[0]), Lit("float")))
            after[aggregate.name] = total
        else:
            aggregates[aggregate.name] = replace(aggregate, column=hidden("bytes", column, to_bytes(column, kind)))
            is_count = aggregate.definition.returns == "int"
            after[aggregate.name] = Col(aggregate.name) if is_count else from_bytes(aggregate.name, kind)
    rows = Select(groups.input, tuple(before.items()), keeps=True)
    return Select(replace(groups, input=rows, aggregates=tuple(aggregates.values()), columns=()), tuple(after.items()))


def _total(sums: list[Col], kind: str) -> Expression:
    """Returns the number that the sums of the limbs make, which come from the highest on."""
    high = Call("cells.of_limbs", (*sums[:3], Lit(wide_cell_type("uint64"))))
    return Call("cells.of_limbs", (high, *sums[3:], Lit(kind)))
