"""Finds the trees of joins whose order is free, and describes each as a query graph.

A tree consists of inner, semi and anti joins whose rows come in no order that a result shows, and of the pure filters
and plain projections between them. It ends at a node with several readers, at a computed column, and at a join whose
keys are floats, of two types, or inside objects. What it reads are its *relations*.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.plan import nodes
from mrcore.plan.joins import renamed
from mrcore.plan.properties import can_materialize, columns_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node
    from mrcore.plan.rewrite.join_context import JoinContext

RELATIONS_MAX = 16  # of one tree. Ordering takes cubic time, so a longer chain is ordered piece by piece.

Attribute = tuple[int, str]
"""The number of a relation, and the name of one of its columns."""


class Relation(NamedTuple):
    """An input of a tree of joins.

    Attributes:
        how: ``inner``; or ``semi`` or ``anti`` for the right input of such a join, which only filters.
        on: of these two, the attribute that each of its keys is compared with.
    """

    rows: Node
    how: str = "inner"
    on: tuple[tuple[Attribute, str], ...] = ()


class Predicate(NamedTuple):
    """A filter between joins, and the attribute for each name in it."""

    condition: Expression
    attributes: dict[str, Attribute]


class JoinGraph(NamedTuple):
    """A tree of joins. Relations are numbered in the whole plan, so that the graphs of subtrees combine as they are.

    Attributes:
        equalities: the pairs of keys of its inner joins.
        output: the attribute for each column of the result, in order.
        written: the joins of the program, inputs first. Each names a relation of its left input and one of its right.
    """

    relations: dict[int, Relation]
    equalities: list[tuple[Attribute, Attribute]]
    predicates: list[Predicate]
    output: dict[str, Attribute]
    written: list[tuple[int, int]]


def find_join_graphs(context: JoinContext) -> dict[bytes, JoinGraph]:
    """Returns the graphs by the digests of their last joins."""
    graphs: dict[bytes, JoinGraph] = {}

    def graph_of_input(rows: Node, number: int, relations_max: int) -> JoinGraph:
        """Takes the graph of a subtree out of ``graphs``, or else returns that of a single relation."""
        steps = []
        below = rows
        while not context.is_shared(below) and (isinstance(below, nodes.Where) or _only_copies(below)):
            steps.append(below)
            below = below.inputs[0]
        is_subtree = not context.is_shared(below) and below.digest in graphs
        is_subtree = is_subtree and len(graphs[below.digest].relations) <= relations_max
        if is_subtree and all(map(context.is_pure, steps)):
            return _after_steps(graphs.pop(below.digest), steps[::-1])
        output = {column.name: (number, column.name) for column in columns_of(rows) or ()}
        return JoinGraph({number: Relation(rows)}, [], [], output, [])

    for position, join in enumerate(context.nodes):
        if not isinstance(join, nodes.Join) or join.digest not in context.hidden or not _is_movable(join):
            continue
        left = graph_of_input(join.left, 2 * position, RELATIONS_MAX - 1)
        left_keys = [left.output[name] for name in join.left_on]
        if join.how == "inner":
            right = graph_of_input(join.right, 2 * position + 1, RELATIONS_MAX - len(left.relations))
            equalities = list(zip(left_keys, [right.output[name] for name in join.right_on], strict=True))
        else:
            relation = Relation(join.right, join.how, tuple(zip(left_keys, join.right_on, strict=True)))
            right = JoinGraph({2 * position + 1: relation}, [], [], {}, [])
            equalities = []
        taken = renamed(join, left.output, right.output)
        graphs[join.digest] = JoinGraph(
            left.relations | right.relations,
            [*left.equalities, *right.equalities, *equalities],
            [*left.predicates, *right.predicates],
            left.output | {new: right.output[old] for new, old in taken},
            [*left.written, *right.written, (min(left.relations), min(right.relations))],
        )
    return graphs


def _is_movable(join: nodes.Join) -> bool:
    """Whether the keys of a join are interchangeable, and native code can store its inputs in any combination."""
    if join.how not in ("inner", "semi", "anti") or join.columns is None or not all(join.whole):
        return False
    left, right = [{column.name: column.type for column in columns} for columns in join.columns]
    keys = zip(join.left_on, join.right_on, strict=True)
    # Equal floats may differ in the sign of a zero, so it shows which side a key comes from.
    has_plain_keys = all(left.get(own) == right.get(other) not in (None, "float") for own, other in keys)
    return has_plain_keys and all(map(can_materialize, join.columns))


def _only_copies(node: Node) -> bool:
    return isinstance(node, nodes.Select) and all(isinstance(value, Col) for _, value in node.columns)


def _after_steps(graph: JoinGraph, steps: Sequence[Node]) -> JoinGraph:
    output = graph.output
    for step in steps:
        if isinstance(step, nodes.Where):
            attributes = {name: output[name] for name in columns_in(step.condition)}
            graph.predicates.append(Predicate(step.condition, attributes))
        elif isinstance(step, nodes.Select):
            copies = {name: output[value.name] for name, value in step.columns if isinstance(value, Col)}
            output = output | copies if step.keeps else copies
    return graph._replace(output=output)
