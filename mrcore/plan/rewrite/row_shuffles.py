"""Expands a logical join, sort or top-N into physical nodes: keyed inputs, a shuffle and a merge operator."""

from __future__ import annotations

import sys

import msgspec

from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.operators.row_shuffles import GroupTopN, KeyColumn, RowSort, ShuffleKey, SortMergeJoin, cells_among
from mrcore.plan.joins import right_output_names
from mrcore.plan.nodes import Best, FirstOfOrder, Group, Join, Operate, Order, PositionOrder, Union, walk
from mrcore.plan.properties import columns_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from mrcore.plan.nodes import Node


def plan_row_shuffle(node: Join | Order | Best, mixed: Collection[str]) -> Node:
    """Returns the physical nodes that replace a logical join, sort or top-N.

    Args:
        mixed: the keys that may hold both ints and floats; see :func:`mixed_keys`.
    """

    def key_of(name: str, descends: bool = False) -> KeyColumn:
        return KeyColumn(name, descends, name in mixed)

    if isinstance(node, Join):
        keys = zip(node.floats, node.left_on, node.right_on, strict=True)
        floats = tuple([is_float or left in mixed or right in mixed for is_float, left, right in keys])
        join = join_operator_of(msgspec.structs.replace(node, floats=floats))
        # The right side comes first, because the reducer holds a key's right rows while its left rows stream past.
        records = Union((Operate(node.right, join.right), Operate(node.left, join.left)))
        return Operate(Group(records), join)
    limit = min(node.limit, sys.maxsize) if isinstance(node, Best | FirstOfOrder) else None  # must fit a C integer
    cells = cells_among(node.columns or columns_of(node.input) or node.known)
    if isinstance(node, Best):
        order = tuple([key_of(*column) for column in node.order])
        key = ShuffleKey("grouped", tuple(map(key_of, node.by)), node.names, node.columns, order, limit, cells)
        groups = Group(Operate(node.input, key), Builtin("aggregate", "TopN", (limit,)), early=True)
        return Operate(groups, GroupTopN(key))
    by = tuple([key_of(*column) for column in node.by])
    key = ShuffleKey("sorted", by, node.names, node.columns, limit=limit, cells=cells)
    return Operate(Group(Operate(node.input, key)), RowSort(key, isinstance(node, PositionOrder)))


def join_operator_of(node: Join) -> SortMergeJoin:
    """Returns the operator of a logical join whose columns are resolved."""
    assert node.columns is not None
    keys = []
    sides = zip(("left", "right"), (node.left_on, node.right_on), node.columns, node.whole, strict=True)
    for role, on, columns, is_whole in sides:
        by = tuple([KeyColumn(name, as_float=is_float) for name, is_float in zip(on, node.floats, strict=True)])
        names = tuple([column.name for column in columns])
        keys.append(ShuffleKey(role, by, names, columns if is_whole else (), cells=cells_among(columns)))
    left, right = keys
    right_columns = () if node.how in ("semi", "anti") else right_output_names(node, left.names, right.names)
    return SortMergeJoin(node.how, left, right, right_columns, node.suffix, node.first, node.is_unordered)


def mixed_keys(plan: Node) -> set[str]:
    """Returns the shuffle keys that are float fields of JSON objects, where Python may parse some values as ints."""
    mixed: set[str] = set()
    for node in walk(plan):
        for rows, names in zip(node.inputs, _key_names(node), strict=False):
            schema = schema_of(rows)
            for field in () if schema is None else schema.inner:
                # The fields of Parquet and Arrow are optional, and have one type.
                if field.name in names and field.type == "float" and not field.optional:
                    mixed.add(field.name)
    return mixed


def _key_names(node: Node) -> list[Iterable[str]]:
    """Returns the columns by which a node shuffles each of its inputs."""
    if isinstance(node, Join):
        return [node.left_on, node.right_on]
    if isinstance(node, Best):
        return [(*node.by, *dict(node.order))]
    return [dict(node.by)] if isinstance(node, Order) else []
