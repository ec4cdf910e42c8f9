"""The order of elements as a property of the plan: what each node requires of its inputs, and what it delivers.

Every node has a *logical order*: the order in which ``collect()`` returns its elements. A stage need not store its
output in that order. A hash shuffle sorts each partition separately, and a broadcast join keeps the order of one input
instead of sorting by key. :func:`required_orders` determines where that is allowed, and :func:`delivered_order`
describes the logical order. :mod:`mrcore.plan.rewrite.sort_enforcement` uses both to insert and remove sorts.

Unrecognized nodes are handled conservatively: they deliver no known order, and may expose the order of their input.

*Arrival order*, which ``first()`` and the ties of a sort depend on, is weaker than logical order. The ties of a sort
after a large aggregation therefore follow the aggregation's partitions instead of its keys. Earlier releases gave these
results, and a top-N over groups would otherwise have to sort all groups first. Likewise, a sort that is written to part
files is not made total, because part files are a stored result.
"""

from __future__ import annotations

import enum

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.plan import nodes
from mrcore.plan.nodes import Node

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

SortKey = tuple[tuple[str, bool], ...]
"""Pairs of a column and whether it is descending, most significant first."""

SHUFFLES = (nodes.Group, nodes.GroupBy, nodes.Distinct, nodes.Sort, nodes.SortLines, nodes.Repartition)
"""The nodes that end a stage with a shuffle. Sorts and joins of rows are expanded to one of them before lowering."""


# ---- what a node requires


class Required(enum.IntEnum):
    """How strongly the results depend on the order of a node's elements. Each level implies the lower ones."""

    NOTHING = 0  # any order gives the same results
    REPEATABLE = 1  # any order that is determined by the plan and the input alone, as in part files
    ARRIVAL = 2  # repeatable and respecting the program's sorts, because values such as first() depend on it
    LOGICAL = 3  # the order of collect()


def required_orders(plan_nodes: Sequence[Node]) -> dict[bytes, Required]:
    """Returns the strictest order that any consumer requires of each node, keyed by node digest.

    Args:
        plan_nodes: as :func:`mrcore.plan.nodes.walk` returns them.
    """
    required = {node.digest: Required.NOTHING for node in plan_nodes}
    required[plan_nodes[-1].digest] = Required.REPEATABLE
    for node in reversed(plan_nodes):
        for source, requirement in zip(node.inputs, required_of_inputs(node, required[node.digest]), strict=True):
            required[source.digest] = max(required[source.digest], requirement)
    return required


def nodes_with_hidden_order(plan_nodes: Sequence[Node]) -> set[bytes]:
    """Returns the digests of the nodes whose order cannot affect any result.

    Args:
        plan_nodes: as :func:`mrcore.plan.nodes.walk` returns them.
    """
    return {digest for digest, required in required_orders(plan_nodes).items() if required is Required.NOTHING}


def required_of_inputs(node: Node, output_order: Required) -> tuple[Required, ...]:
    """Returns the order that a node requires of each input, given the order required of its output."""
    if isinstance(node, nodes.Join):
        return _required_of_sides(node, output_order)
    # Each row matches one group, so the order of the groups is irrelevant.
    if isinstance(node, nodes.Over) and node.step.joins_groups:
        return Required.LOGICAL if output_order else Required.NOTHING, Required.NOTHING
    return (_required_of_each_input(node, output_order),) * len(node.inputs)


def _required_of_each_input(node: Node, output_order: Required) -> Required:
    """Returns the order that a node other than a join requires of all its inputs."""
    match node:
        case nodes.Where() | nodes.Select() | nodes.Explode() | nodes.Union():
            return output_order
        case nodes.Collect() | nodes.Cache() | nodes.Limit() | nodes.Slice() | nodes.RowIndex() | nodes.SortedRows():
            return Required.LOGICAL
        case nodes.Write(single=True) | nodes.Over() | nodes.Keyed():
            return Required.LOGICAL
        case nodes.SortBy() | nodes.Enumerate() | nodes.CoGroup(how="cross"):
            return Required.LOGICAL
        case nodes.InLogicalOrder() | nodes.EvenParts():
            return Required.LOGICAL
        case nodes.Reduce():
            return Required.REPEATABLE if getattr(node.aggregate, "commutative", False) else Required.LOGICAL
        case nodes.CoGroup():
            return Required.ARRIVAL
        case nodes.GroupBy():
            return Required.ARRIVAL if depends_on_arrival_order(node) else Required.NOTHING
        case nodes.Best() if not output_order and _has_only_keys(node, node.by):  # as in unique(keys).size()
            return Required.NOTHING
        case nodes.Order():
            return Required.ARRIVAL if output_order and depends_on_arrival_order(node) else Required.NOTHING
        case _ if isinstance(node, (*SHUFFLES, nodes.Best)):
            return Required.ARRIVAL if depends_on_arrival_order(node) else Required.REPEATABLE
    return max(output_order, Required.REPEATABLE)


def _required_of_sides(join: nodes.Join, output_order: Required) -> tuple[Required, Required]:
    """Returns the orders that a join requires of its left and right inputs."""
    if output_order is Required.NOTHING:
        return output_order, output_order
    if join.maintain_order:
        left_order = Required.LOGICAL
        right_order = left_order
    elif join.how == "cross":  # the program's sorts are visible in part files too
        left_order = max(output_order, Required.ARRIVAL)
        right_order = Required.LOGICAL
    else:
        # the rows of one key stay in their order of arrival
        left_order = min(output_order, Required.ARRIVAL)
        right_order = left_order
    ignores_right_order = join.how in ("semi", "anti") or (
        has_unique_right_keys(join) and join.maintain_order != "right"
    )
    return left_order, Required.NOTHING if ignores_right_order else right_order


def depends_on_arrival_order(node: Node) -> bool:
    """Whether the elements that come out of a shuffle depend on the order in which its input arrives."""
    if isinstance(node, nodes.GroupBy):
        return any(aggregate.definition.is_order_sensitive for aggregate in node.aggregates)
    if isinstance(node, nodes.Group):
        return not isinstance(node.aggregate, nodes.Counting) and not getattr(node.aggregate, "commutative", False)
    if isinstance(node, nodes.Order):
        return not _has_no_ties(node)
    return isinstance(node, nodes.Best | nodes.Repartition | nodes.CoGroup)


_IN_INPUT_ORDER = (
    nodes.Scan,
    nodes.Table,
    nodes.Items,
    nodes.Tokens,
    nodes.Apply,
    nodes.Operate,
    nodes.Where,
    nodes.Select,
    nodes.Explode,
    nodes.Union,
)


def in_logical_order(elements: Node) -> Node:
    """Returns the input for a shuffle that needs its elements in their logical order, as a stable sort does."""
    return elements if arrives_in_order(elements) else nodes.InLogicalOrder(elements)


@nodes.cached_in_nodes()
def arrives_in_order(elements: Node) -> bool:
    """Whether no shuffle lies below a node, so that its readers get the elements in their logical order."""
    return isinstance(elements, _IN_INPUT_ORDER) and all(map(arrives_in_order, elements.inputs))


def has_unique_right_keys(join: nodes.Join) -> bool:
    """Whether the right keys are known to be unique, so that each output row comes from a different left row."""
    is_unique = isinstance(join.right, nodes.GroupBy) and set(join.right.by) <= set(join.right_on)
    return is_unique and join.how in ("inner", "left", "cross") and not any(join.floats)


def _has_no_ties(sort: nodes.Order) -> bool:
    """Whether rows with equal sort keys are identical. Float keys do not qualify, because 0.0 equals -0.0."""
    return isinstance(sort, nodes.PositionOrder) or _has_only_keys(sort, dict(sort.by))


def _has_only_keys(rows: nodes.Order | nodes.Best, keys: Collection[str]) -> bool:
    """Whether the columns are known, all are in ``keys``, and none is of type float or json."""
    is_key = [column.name in keys and column.type not in ("float", "json") for column in rows.columns]
    return bool(is_key) and all(is_key)


# ---- what a node delivers


class Ordering(NamedTuple):
    """The known properties of a node's logical order.

    Attributes:
        by: the rows are sorted by these columns, with nulls as the smallest values.
        is_unique: no two rows have equal values in all of these columns.
        is_explicit: the program asked for this order, so order-sensitive shuffles must receive their input in it.
        is_stored: the stage already stores its output in this order.
    """

    by: SortKey = ()
    is_unique: bool = False
    is_explicit: bool = False
    is_stored: bool = False


_ELEMENT_WISE = (
    nodes.Where,
    nodes.Select,
    nodes.Explode,
    nodes.Apply,
    nodes.RowBatches,
    nodes.Sample,
    nodes.Checkpoint,
    nodes.Verify,
    nodes.Union,
)
"""The nodes that keep the order of their input without requiring it."""


def _follows_inputs(node: Node) -> bool:
    """Whether the order that a node delivers is derived from the orders of its inputs."""
    return isinstance(node, (*_ELEMENT_WISE, nodes.Join, nodes.GroupBy, nodes.Best))


@nodes.cached_in_nodes(lambda node: node.inputs if _follows_inputs(node) else ())
def delivered_order(node: Node) -> Ordering:
    """Returns the known properties of a node's logical order."""
    if isinstance(node, nodes.Order):
        return Ordering(node.by, is_explicit=True)
    if not _follows_inputs(node):
        return Ordering()
    input_orders = [delivered_order(source) for source in node.inputs]
    first = input_orders[0]
    match node:
        case nodes.GroupBy() | nodes.Best():
            by = tuple([(name, False) for name in node.by])
            return Ordering(by, isinstance(node, nodes.GroupBy), _is_sorted_by_key(first, node.by))
        case nodes.Join() if node.maintain_order:  # every join strategy already stores these rows in order
            return Ordering()
        case nodes.Join() if node.how != "cross":
            is_explicit = any(map(_is_sorted_by_key, input_orders, (node.left_on, node.right_on)))
            return Ordering(((node.left_on[0], False),), is_explicit=True) if is_explicit else Ordering()
        case nodes.Where():
            return first
        case nodes.Select():
            by = renamed_key(first.by, node)
            return first._replace(by=by, is_unique=first.is_unique and len(by) == len(first.by))
    explicit = [ordering for ordering in input_orders if ordering.is_explicit]
    is_stored = isinstance(node, nodes.SortedRows) or all(ordering.is_stored for ordering in explicit)
    by = first.by if isinstance(node, nodes.Checkpoint) else ()
    return Ordering(by, is_explicit=bool(explicit), is_stored=is_stored)


def _is_sorted_by_key(ordering: Ordering, keys: tuple[str, ...]) -> bool:
    """Whether the program sorted a shuffle's input by the first shuffle key, ascending, so the order must be kept."""
    return ordering.is_explicit and bool(keys) and ordering.by[:1] == ((keys[0], False),)


def renamed_key(by: SortKey, select: nodes.Select) -> SortKey:
    """Returns the leading columns of a sort key that a projection keeps, by their new names."""
    if not by:
        return by
    values = dict(select.columns)
    copies = {value.name: name for name, value in reversed(select.columns) if type(value) is Col}
    renamed = []
    for name, descends in by:
        is_kept = values.get(name) == Col(name) or (select.keeps and name not in values)
        if not is_kept and name not in copies:
            break
        renamed.append((name if is_kept else copies[name], descends))
    return tuple(renamed)
