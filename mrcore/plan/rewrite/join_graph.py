"""Finds the trees of joins that may be reordered, and describes each as a query graph.

A tree consists of inner, semi and anti joins whose row order affects no result, and of the pure filters and plain
projections between them. It ends at a node with several consumers, at a computed column, and at a join whose keys are
floats, nested fields or of two different types. The inputs of a tree are its *relations*.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.plan import nodes
from mrcore.plan.joins import right_output_names
from mrcore.plan.properties import can_materialize, columns_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node
    from mrcore.plan.rewrite.join_context import JoinContext

RELATIONS_MAX = 16  # per tree; ordering takes cubic time, so a longer chain is ordered piece by piece

Attribute = tuple[int, str]
"""The number of a relation, and the name of one of its columns."""


class Relation(NamedTuple):
    """An input of a tree of joins.

    Attributes:
        how: ``inner``; or ``semi`` or ``anti`` for the right input of such a join, which only filters.
        on: for a semi or anti join, each left attribute with the key column that it is compared with.
    """

    rows: Node
    how: str = "inner"
    on: tuple[tuple[Attribute, str], ...] = ()


class Predicate(NamedTuple):
    """A filter between joins, and the attribute for each name in it."""

    condition: Expression
    attributes: dict[str, Attribute]


class JoinGraph(NamedTuple):
    """The query graph of a tree of joins.

    Relations are numbered across the whole plan, so that the graphs of subtrees can be merged without renumbering.

    Attributes:
        equalities: the key pairs of the inner joins.
        output: the attribute for each column of the result, in order.
        written: the joins in the user's order, inputs first. Each is a relation from its left input and one from its
            right input.
    """

    relations: dict[int, Relation]
    equalities: list[tuple[Attribute, Attribute]]
    predicates: list[Predicate]
    output: dict[str, Attribute]
    written: list[tuple[int, int]]


def find_join_graphs(context: JoinContext) -> dict[bytes, JoinGraph]:
    """Returns the graph of each reorderable tree, keyed by the digest of its topmost join."""
    graphs: dict[bytes, JoinGraph] = {}

    def graph_of_input(rows: Node, number: int, relations_max: int) -> JoinGraph:
        """Removes and returns the graph of a mergeable subtree, or else returns a graph of one relation."""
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
        right_names = right_output_names(join, left.output, right.output)
        graphs[join.digest] = JoinGraph(
            left.relations | right.relations,
            [*left.equalities, *right.equalities, *equalities],
            [*left.predicates, *right.predicates],
            left.output | {new: right.output[old] for new, old in right_names},
            [*left.written, *right.written, (min(left.relations), min(right.relations))],
        )
    return graphs


def _is_movable(join: nodes.Join) -> bool:
    """Whether the keys of a join are interchangeable, and native code can store its inputs in any combination."""
    if join.how not in ("inner", "semi", "anti") or join.columns is None or not all(join.whole):
        return False
    left, right = [{column.name: column.type for column in columns} for columns in join.columns]
    keys = zip(join.left_on, join.right_on, strict=True)
    # Float keys are not interchangeable: 0.0 equals -0.0, so the result would reveal which side a key came from.
    has_plain_keys = all(
        left.get(left_key) == right.get(right_key) not in (None, "float") for left_key, right_key in keys
    )
    return has_plain_keys and all(map(can_materialize, join.columns))


def _only_copies(node: Node) -> bool:
    """Whether a node is a projection that only selects or renames columns."""
    return isinstance(node, nodes.Select) and all(isinstance(value, Col) for _, value in node.columns)


def _after_steps(graph: JoinGraph, steps: Sequence[Node]) -> JoinGraph:
    """Returns the graph with the filters in ``steps`` added as predicates, and their projections applied."""
    output = graph.output
    for step in steps:
        if isinstance(step, nodes.Where):
            attributes = {name: output[name] for name in columns_in(step.condition)}
            graph.predicates.append(Predicate(step.condition, attributes))
        elif isinstance(step, nodes.Select):
            copies = {name: output[value.name] for name, value in step.columns if isinstance(value, Col)}
            output = output | copies if step.keeps else copies
    return graph._replace(output=output)
