"""Expands the joins that must keep the order of an input, but cannot do so by broadcasting their right side.

A shuffle sorts joined rows by key. The rows of both inputs are therefore numbered before the join, and the result is
sorted by these numbers. Rows with no match on the side that determines the order come last, as in Polars.

At run time, the right side may turn out to fit in memory (:mod:`mrcore.stages.operators.presorted_joins`). Both
strategies write the same parts, because output must not depend on memory.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.plan import nodes
from mrcore.plan.json_keys import may_have_extra_keys, select_with_keys
from mrcore.plan.nodes import Join, Node
from mrcore.plan.ordering import has_unique_right_keys
from mrcore.plan.properties import can_materialize, columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_AFTER_ALL_ROWS = Lit(1 << 62)
_PADDED_SIDES = {"left": (1,), "right": (0,), "outer": (0, 1)}  # the sides whose columns are null in unmatched rows


def expand_ordered_joins(plan: Node, *, may_broadcast: bool = True) -> Node:
    """Returns a plan in which cross joins and ``maintain_order`` joins are expanded, unless they are broadcast.

    Args:
        may_broadcast: if False, broadcast joins are expanded too.
    """

    def needs_expansion(node: Node) -> bool:
        return isinstance(node, Join) and node.keeps_an_order and not (may_broadcast and node.held)

    if not any(map(needs_expansion, nodes.walk(plan))):
        return plan

    def expanded(node: Node) -> Node:
        if not isinstance(node, Join) or not needs_expansion(node):
            return node
        if node.how == "cross" and node.maintain_order != "right":
            rows = _on_constant_key(node)
        else:
            rows = _sorted_by_position(node, may_broadcast=may_broadcast)
        return nodes.SortedRows(rows) if node.maintain_order else rows  # so that part files are in order, too

    return state_columns(nodes.rebuild(plan, expanded))


def can_broadcast_cross(join: Join) -> bool:
    """Whether the kernels can run a cross join: all columns of both inputs are known and have native types."""
    return all(has_all_columns(side) and can_materialize(columns_of(side) or ()) for side in join.inputs)


def _on_constant_key(join: Join) -> Node:
    """Returns a cross join as an inner join on a constant key, which keeps the rows in arrival order."""
    key = _temporary_name("join key", join)
    left, right = [nodes.SortedRows(nodes.Select(side, ((key, Lit(1)),), keeps=True)) for side in join.inputs]
    return _without(Join(left, right, (key,), (key,), "inner", join.suffix), [key])


def _sorted_by_position(join: Join, *, may_broadcast: bool) -> Node:
    """Returns an order-preserving join as: number the input rows, join in any order, sort by the numbers."""
    sides = [1, 0] if join.maintain_order == "right" else [0, 1]  # in the order of the sort's keys
    if join.how in ("semi", "anti") or (sides[0] == 0 and has_unique_right_keys(join)):
        sides = [0]  # no left row occurs twice
    positions = {side: _temporary_name(("left position", "right position")[side], join) for side in sides}
    left, right = [
        nodes.RowPosition(rows, positions[side]) if side in positions else rows for side, rows in enumerate(join.inputs)
    ]
    numbered = replace(join, left=left, right=right, columns=None, maintain_order="", held=False, is_unordered=True)
    rows: Node = numbered
    if join.how == "cross":
        is_broadcast = may_broadcast and can_broadcast_cross(numbered)
        rows = replace(numbered, held=True, is_unordered=False) if is_broadcast else _on_constant_key(numbered)
    padded = [name for side, name in positions.items() if side in _PADDED_SIDES.get(join.how, ())]
    if padded:
        rows = nodes.Select(rows, tuple([(name, _with_nulls_last(Col(name))) for name in padded]), keeps=True)
    by = tuple([(name, False) for name in positions.values()])
    return _without(nodes.PositionOrder(rows, by), list(positions.values()))


def _with_nulls_last(position: Col) -> Call:
    return Call("choose", (Call("is_null", (position,)), _AFTER_ALL_ROWS, position))


def _temporary_name(name: str, join: Join) -> str:
    return unused_name(name, [column.name for rows in (join, *join.inputs) for column in columns_of(rows) or ()])


def _without(rows: Node, names: Sequence[str]) -> Node:
    """Returns a plan that drops the named columns, but keeps nested fields and JSON keys outside the schema."""
    schema = schema_of(rows)
    assert schema is not None
    kept_columns = tuple([column for column in schema.columns if column.name not in names])
    if not schema.inner and (has_all_columns(rows) or may_have_extra_keys(rows)):
        return select_with_keys(rows, tuple([(column.name, Col(column.name)) for column in kept_columns]))
    from mrcore.engine.functions.known_columns import WithoutColumns

    return nodes.Apply(rows, "map", WithoutColumns(kept_columns, schema.inner, tuple(names)))
