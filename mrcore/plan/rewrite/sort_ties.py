"""Frees the joins below a sort from keeping their order, by giving the sort further keys that break all ties.

A sort is stable, so its ties show the order of the joins below it: by key, then by left row, then by right row. To
deliver that order, each join would have to sort its rows, and none could move. Instead the rows carry the values that
define it: the keys of joins and groups, and the position of each row in its files. The joins can then be reordered and
broadcast like those before a sum.
"""

from __future__ import annotations

import itertools

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Expression, Lit
from mrcore.engine.expr.predicates import disjunction
from mrcore.formats.row_form import POSITION_BITS, POSITION_PATH, Column, Columnar, Csv
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import Required, has_unique_right_keys, required_orders
from mrcore.plan.properties import before_steps, can_materialize, columns_of, has_all_columns
from mrcore.plan.rewrite.join_order import has_large_input
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

VISITS_MAX = 96  # of nodes below one sort. It bounds the new keys, which double with each join of rows with themselves.


def break_sort_ties(plan: Node) -> Node:
    """Returns a bounded plan with the longer sort keys. Its nodes must not state their columns yet."""
    if isinstance(plan, nodes.Ends):  # each end writes the same bytes as if it ran alone
        return plan.reading(tuple(map(break_sort_ties, plan.inputs)))
    plan_nodes = nodes.walk(plan)
    required = required_orders(plan_nodes)
    rebuilt: dict[Node, Node] = {}
    for node in plan_nodes:
        new = node.reading(tuple([rebuilt[source] for source in node.inputs]))
        # A sort into part files stays, because its key also chooses the file of each row.
        if type(new) is nodes.Order and required[node.digest] >= Required.ARRIVAL:
            new = _without_ties(new)
        rebuilt[node] = new
    return rebuilt[plan]


def _without_ties(sort: nodes.Order) -> Node:
    ordered = _nodes_to_free(sort.input)
    if not ordered:
        return sort
    rows, tie_keys = _Rewriter(ordered).run(sort.input)
    return selected(nodes.PositionOrder(rows, (*sort.by, *[(name, False) for name in tie_keys])), column_names(sort))


def _nodes_to_free(rows: Node) -> list[Node]:
    """Returns the nodes that decide the order of some rows; none if the rule cannot apply, or does not pay."""
    visited = [rows]
    for node in visited:  # which grows
        inputs = _ordered_inputs(node)
        if inputs is None or len(visited) > VISITS_MAX:
            return []
        visited += inputs
    if not any(isinstance(node, nodes.Join) and node.left_on for node in visited) or not _is_plain(rows):
        return []
    return visited if has_large_input(rows) else []


def _ordered_inputs(node: Node) -> Sequence[Node] | None:
    """Returns the inputs whose order shows in that of a node; None if columns cannot express its order."""
    match node:
        case nodes.Table() if _has_positions(node):
            return ()
        case nodes.GroupBy() | nodes.Best(limit=1) if _is_plain(node):
            return () if set(node.by).issubset(column_names(node)) else None
        case nodes.Where() | nodes.Select():
            return node.inputs
        case nodes.Over() if node.step.joins_groups and _is_plain(node):
            return node.inputs[:1]
        case nodes.Join(how="inner" | "left" | "semi" | "anti" | "cross", maintain_order="") if _has_plain_sides(node):
            return node.inputs[:1] if node.how in ("semi", "anti") or has_unique_right_keys(node) else node.inputs
    return None


def _has_positions(table: nodes.Table) -> bool:
    """Whether its reader can add the position of each row."""
    is_of_files = type(table) is nodes.Table and getattr(table.paths, "messages", None) is None
    fits = table.size is not None and table.size < 1 << POSITION_BITS
    return is_of_files and fits and isinstance(table.form, Csv | Columnar)


def _is_plain(rows: Node) -> bool:
    columns = columns_of(rows)
    return columns is not None and has_all_columns(rows) and can_materialize(columns)


def _has_plain_sides(join: nodes.Join) -> bool:
    """Whether native code joins the inputs, and sorts their keys as it would sort the left ones alone."""
    left, right = [{column.name: column.type for column in columns_of(side) or ()} for side in join.inputs]
    has_equal_types = list(map(left.get, join.left_on)) == list(map(right.get, join.right_on))
    return has_equal_types and all(map(_is_plain, join.inputs))


def _sort_key_of(node: nodes.Join | nodes.GroupBy | nodes.Best) -> Sequence[Expression]:
    """Returns the values by which the shuffle of a node sorts. To a join, all keys that have a null are one key."""
    keys = list(map(Col, node.left_on if isinstance(node, nodes.Join) else node.by))
    if not isinstance(node, nodes.Join) or node.how not in ("left", "anti") or len(keys) == 1:
        return keys
    has_null = disjunction([Call("is_null", (key,)) for key in keys])
    return [Call("choose", (has_null, Lit(None), key)) for key in keys]


class _Keyed(NamedTuple):
    """Rows with further columns, by which a sort restores their logical order."""

    rows: Node
    keys: tuple[str, ...]


class _Rewriter:
    """Adds these columns to the nodes that :func:`_nodes_to_free` has found."""

    def __init__(self, ordered: list[Node]) -> None:
        self._ordered = set(ordered)
        taken = {name for node in ordered for name in column_names(node)}
        self._names = (unused_name(f"tie {number}", taken) for number in itertools.count(1))

    def run(self, rows: Node) -> _Keyed:
        keyed: dict[Node, _Keyed] = {}
        unkeyed: dict[Node, Node] = {}  # for the readers that do not need the order
        for node in nodes.walk(rows):
            inputs = [_Keyed(unkeyed[source], ()) for source in node.inputs]
            if node in self._ordered:
                for index, source in enumerate(_ordered_inputs(node) or ()):
                    inputs[index] = keyed[source]
                keyed[node] = self._with_keys(node, inputs)
            if node in self._ordered and isinstance(before_steps(node), nodes.Join | nodes.Over):  # it still runs once
                unkeyed[node] = selected(keyed[node].rows, column_names(node))
            else:
                unkeyed[node] = node.reading(tuple([unkeyed[source] for source in node.inputs]))
        return keyed[rows]

    def _with_keys(self, node: Node, inputs: list[_Keyed]) -> _Keyed:
        if isinstance(node, nodes.Table):
            position = Column(next(self._names), "int", path=POSITION_PATH, in_path=True)
            return _Keyed(replace(node, columns=(*node.columns, position)), (position.name,))
        if isinstance(node, nodes.Join) and not set(inputs[0].keys).isdisjoint(inputs[1].keys):
            renamed = self._copied(inputs[1].rows, list(map(Col, inputs[1].keys)))
            inputs[1] = _Keyed(selected(renamed.rows, [*column_names(node.right), *renamed.keys]), renamed.keys)
        rows = node.reading(tuple([source.rows for source in inputs]))
        keys = tuple([name for source in inputs for name in source.keys])
        if isinstance(rows, nodes.Join | nodes.GroupBy | nodes.Best):
            rows, own_keys = self._copied(rows, _sort_key_of(rows))
            keys = (*own_keys, *keys)
        elif isinstance(rows, nodes.Over):
            rows = replace(rows, step=replace(rows.step, kept=(*rows.step.kept, *keys)))
        elif isinstance(rows, nodes.Select) and not rows.keeps:
            rows = replace(rows, columns=(*rows.columns, *[(name, Col(name)) for name in keys]))
        return _Keyed(rows, keys)

    def _copied(self, rows: Node, values: Sequence[Expression]) -> _Keyed:
        """Returns rows with copies of some values, which no later step can drop or overwrite."""
        copies = {next(self._names): value for value in values}
        return _Keyed(nodes.Select(rows, tuple(copies.items()), keeps=True) if copies else rows, tuple(copies))
