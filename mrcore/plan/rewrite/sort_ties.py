"""Adds tie-breaking keys to a sort, so that the joins below it need not preserve any order.

A sort is stable, so its ties expose the order of the joins below it: by key, then by left row, then by right row. To
deliver that order, every join would have to sort its rows, and none could be reordered. Instead, the rows carry the
values that define the order: the keys of joins and aggregations, and each row's position in its files. The joins can
then be reordered and broadcast, like joins that feed a sum.

The rule does not handle JSON lines, nested columns, right and full joins, sorts that write an output directory, or jobs
with ``skip_bad``.
"""

from __future__ import annotations

import itertools

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Expression, Lit
from mrcore.engine.expr.predicates import disjunction
from mrcore.formats.discovery.paths import messages_of
from mrcore.formats.row_form import POSITION_BITS, POSITION_PATH, Column, Columnar, Csv
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.ordering import Required, has_unique_right_keys, required_orders
from mrcore.plan.properties import below_native_steps, can_materialize, columns_of, has_all_columns
from mrcore.plan.rewrite.join_order import has_large_input
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

VISITS_MAX = 96  # nodes visited below one sort; bounds the number of new keys, which doubles with each self-join


def break_sort_ties(plan: Node) -> Node:
    """Returns a bounded plan with tie-breaking keys added to its sorts. Must run before ``state_columns()``."""
    if isinstance(plan, nodes.Ends):  # each sink must write the same bytes as if it ran alone
        return plan.with_inputs(tuple(map(break_sort_ties, plan.inputs)))
    plan_nodes = nodes.walk(plan)
    required = required_orders(plan_nodes)
    rebuilt: dict[Node, Node] = {}
    for node in plan_nodes:
        new = node.with_inputs(tuple([rebuilt[source] for source in node.inputs]))
        # Leave a sort into part files unchanged, because its key also determines the file of each row.
        if type(new) is nodes.Order and required[node.digest] >= Required.ARRIVAL:
            new = _without_ties(new)
        rebuilt[node] = new
    return rebuilt[plan]


def _without_ties(sort: nodes.Order) -> Node:
    """Returns the sort with temporary tie-breaking keys, or unchanged if the rule does not apply."""
    ordered = _order_defining_nodes(sort.input)
    if not ordered:
        return sort
    rows, tie_keys = _Rewriter(ordered).run(sort.input)
    return selected(nodes.PositionOrder(rows, (*sort.by, *[(name, False) for name in tie_keys])), column_names(sort))


def _order_defining_nodes(rows: Node) -> list[Node]:
    """Returns the nodes that determine the order of ``rows``, or ``[]`` if the rule cannot apply or does not pay."""
    visited = [rows]
    for node in visited:  # breadth first: the list grows during the loop
        inputs = _ordered_inputs(node)
        if inputs is None or len(visited) > VISITS_MAX:
            return []
        visited += inputs
    if not any(isinstance(node, nodes.Join) and node.left_on for node in visited) or not _is_plain(rows):
        return []
    return visited if has_large_input(rows) else []


def _ordered_inputs(node: Node) -> Sequence[Node] | None:
    """Returns the inputs whose order affects the node's order, or None if columns cannot express that order."""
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
    """Whether the table's reader can add the position of each row as a column."""
    reads_files = type(table) is nodes.Table and messages_of(table.paths) is None
    fits = table.size is not None and table.size < 1 << POSITION_BITS
    return reads_files and fits and isinstance(table.form, Csv | Columnar)


def _is_plain(rows: Node) -> bool:
    """Whether all columns are known and can be stored in column files."""
    columns = columns_of(rows)
    return columns is not None and has_all_columns(rows) and can_materialize(columns)


def _has_plain_sides(join: nodes.Join) -> bool:
    """Whether the join runs natively and has equal key types, so that it sorts like its left keys alone."""
    left, right = [{column.name: column.type for column in columns_of(side) or ()} for side in join.inputs]
    has_equal_types = list(map(left.get, join.left_on)) == list(map(right.get, join.right_on))
    return has_equal_types and all(map(_is_plain, join.inputs))


def _sort_key_of(node: nodes.Join | nodes.GroupBy | nodes.Best) -> Sequence[Expression]:
    """Returns the expressions by which a node's shuffle sorts. A join treats all keys containing a null as equal."""
    keys = list(map(Col, node.left_on if isinstance(node, nodes.Join) else node.by))
    if not isinstance(node, nodes.Join) or node.how not in ("left", "anti") or len(keys) == 1:
        return keys
    has_null = disjunction([Call("is_null", (key,)) for key in keys])
    return [Call("choose", (has_null, Lit(None), key)) for key in keys]


class _Keyed(NamedTuple):
    """A plan with extra columns ``keys``, such that sorting by them restores its logical order."""

    rows: Node
    keys: tuple[str, ...]


class _Rewriter:
    """Adds tie-breaking columns to the nodes that :func:`_order_defining_nodes` has found."""

    def __init__(self, ordered: list[Node]) -> None:
        self._ordered = set(ordered)
        reserved_names = {name for node in ordered for name in column_names(node)}
        self._names = (unused_name(f"tie {number}", reserved_names) for number in itertools.count(1))

    def run(self, rows: Node) -> _Keyed:
        """Returns the plan with tie-breaking columns added, and their names."""
        keyed: dict[Node, _Keyed] = {}
        unkeyed: dict[Node, Node] = {}  # for the readers that do not need the order
        for node in nodes.walk(rows):
            inputs = [_Keyed(unkeyed[source], ()) for source in node.inputs]
            if node in self._ordered:
                for index, source in enumerate(_ordered_inputs(node) or ()):
                    inputs[index] = keyed[source]
                keyed[node] = self._with_keys(node, inputs)
            # Reuse the keyed version, so that the join still runs only once.
            if node in self._ordered and isinstance(below_native_steps(node), nodes.Join | nodes.Over):
                unkeyed[node] = selected(keyed[node].rows, column_names(node))
            else:
                unkeyed[node] = node.with_inputs(tuple([unkeyed[source] for source in node.inputs]))
        return keyed[rows]

    def _with_keys(self, node: Node, inputs: list[_Keyed]) -> _Keyed:
        """Returns the node rewritten to pass its inputs' tie-breaking columns through, and to add its own."""
        if isinstance(node, nodes.Table):
            position = Column(next(self._names), "int", path=POSITION_PATH, in_path=True)
            return _Keyed(replace(node, columns=(*node.columns, position)), (position.name,))
        if isinstance(node, nodes.Join) and not set(inputs[0].keys).isdisjoint(inputs[1].keys):
            renamed = self._copied(inputs[1].rows, list(map(Col, inputs[1].keys)))
            inputs[1] = _Keyed(selected(renamed.rows, [*column_names(node.right), *renamed.keys]), renamed.keys)
        rows = node.with_inputs(tuple([source.rows for source in inputs]))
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
        """Returns ``rows`` with ``values`` copied to new columns, which no later step can drop or overwrite."""
        copies = {next(self._names): value for value in values}
        return _Keyed(nodes.Select(rows, tuple(copies.items()), keeps=True) if copies else rows, tuple(copies))
