"""Semi-join reduction: an aggregation that feeds a join computes only the groups that can have a match.

``few.join(many.group_by("k").agg(...), "k")``, the form that a correlated subquery takes in a data frame, becomes
``few.join(many.join(few, "k", "semi").group_by("k").agg(...), "k")``. ``few`` is computed once, and stored.

The semi join is a filter on the keys. It passes only pure steps (:mod:`mrcore.plan.rewrite.purity`), so the rows that
``skip_bad`` skips stay the same.

The semi join has one key, so that the scan can test it before it decodes other columns. The search for a join order
counts this saving, and so joins such aggregations late.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.engine.operators.row_spec import columns_used
from mrcore.formats.row_form import Columnar
from mrcore.plan import nodes
from mrcore.plan.joins import FILTERABLE_SIDES
from mrcore.plan.ordering import depends_on_arrival_order
from mrcore.plan.properties import can_materialize, columns_of, has_all_columns
from mrcore.plan.rewrite.join_context import expressions_of
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.plan.cardinality import Estimator
    from mrcore.plan.nodes import Node
    from mrcore.plan.rewrite.join_context import JoinContext

# The maximum fraction of groups that remain, and the other side's maximum size relative to the aggregated rows.
SHARE_MAX = 0.25
ROWS_MIN = 100_000  # aggregating fewer rows takes no longer than the added steps
SPARSENESS_MAX = 16  # a key's range is assumed to hold at most this many ints per distinct value
STEPS_MAX = 16  # filters and projections that are searched, above an aggregation and below it


class Reducible(NamedTuple):
    """An input of a join that comes from an aggregation.

    Attributes:
        steps: the filters and projections above the aggregation, from the join down.
        keys: for each join key that is also a grouping key, its name in the aggregation's input.
    """

    steps: tuple[Node, ...]
    groups: nodes.GroupBy
    keys: dict[str, str]


class PrivateSelect(nodes.Select, frozen=True, eq=False, kw_only=True):
    """A projection that is not merged with an equal projection elsewhere in the plan.

    This lets an aggregation scan its table itself. Steps shared with another consumer would be materialized instead.
    """

    reader: bytes


def reduce_aggregations(context: JoinContext) -> Node:
    """Returns the plan with semi joins added where they pay off. The caller must run ``state_columns()`` on it."""
    rebuilt: dict[bytes, Node] = {}
    for position, node in enumerate(context.nodes):
        rebuilt[node.digest] = node.with_inputs(tuple([rebuilt[source.digest] for source in node.inputs]))
        # A broadcast join's right input is small, and its left one must not be stored.
        if not isinstance(node, nodes.Join) or node.held or node.maintain_order or any(node.floats):
            continue
        for side, role in ((1, "right"), (0, "left")):
            if role not in FILTERABLE_SIDES.get(node.how, ()) or not context.may_replan_input(node.inputs[1 - side]):
                continue
            reducible = find_reducible(node.inputs[side], _keys_of(node, side), context)
            if reducible is None:
                continue
            # The groups will arrive in a different order, which an ordered join exposes if several share a join key.
            is_order_safe = node.digest in context.hidden or set(reducible.keys.values()).issuperset(
                reducible.groups.by
            )
            key = _most_selective_key(node, side, reducible, context.estimator) if is_order_safe else None
            if key is not None:
                rebuilt[node.digest] = _reduced(node, side, reducible, key, position, rebuilt)
                break
    return rebuilt[context.nodes[-1].digest]


def find_reducible(rows: Node, keys: Iterable[str], context: JoinContext) -> Reducible | None:
    """Returns the aggregation that feeds a join input if dropping its unmatched groups is safe, otherwise None."""
    names = {key: key for key in keys}
    steps: list[Node] = []
    while isinstance(rows, nodes.Where | nodes.Select) and not context.is_shared(rows) and len(steps) < STEPS_MAX:
        if isinstance(rows, nodes.Select):
            sources = {key: dict(rows.columns).get(name, Col(name)) for key, name in names.items()}
            names = {key: source.name for key, source in sources.items() if isinstance(source, Col)}
        steps.append(rows)
        rows = rows.input
    if type(rows) is not nodes.GroupBy or context.is_shared(rows) or depends_on_arrival_order(rows):
        return None
    types = _types_of(rows.input)
    names = {key: name for key, name in names.items() if name in rows.by and types.get(name, "float") != "float"}
    if not names or not _has_plain_input(rows, context) or not all(map(context.is_pure, steps)):
        return None
    return Reducible(tuple(steps), rows, names)


def _has_plain_input(groups: nodes.GroupBy, context: JoinContext) -> bool:
    """Whether a semi join can be inserted below an aggregation without changing which rows are read or skipped.

    An aggregation leaves out the columns that it does not use, and skips the rows on which its steps fail. A join in
    between must read and check the input in the same way.
    """
    needed_names = set(columns_used(groups.by, groups.aggregates))
    columns = [column for column in columns_of(groups.input) or () if column.name in needed_names]
    if len(columns) < len(needed_names) or not can_materialize(columns):
        return False
    rows = groups.input
    has_unused = False
    for _ in range(STEPS_MAX):
        if isinstance(rows, nodes.Table):
            is_flat = needed_names.issubset(column.name for column in rows.columns)
            return is_flat and (isinstance(rows.form, Columnar) or not has_unused)
        if not isinstance(rows, nodes.Where | nodes.Select):
            return isinstance(rows, nodes.Join | nodes.GroupBy)
        if not context.is_pure(rows):
            return False
        if isinstance(rows, nodes.Where):
            needed_names.update(columns_in(rows.condition))
        else:
            expressions = dict(rows.columns)
            has_unused |= not needed_names.issuperset(expressions)
            needed_names = needed_names.difference(expressions).union(*map(columns_in, expressions.values()))
        rows = rows.input
    return False


def _types_of(rows: Node) -> dict[str, str]:
    return {column.name: column.type for column in columns_of(rows) or ()}


def _keys_of(join: nodes.Join, side: int) -> tuple[str, ...]:
    return join.right_on if side else join.left_on


def _most_selective_key(
    join: nodes.Join, side: int, reducible: Reducible, estimator: Estimator
) -> tuple[str, str] | None:
    """Returns the most selective join key as ``(name in the aggregation's input, name on the other side)``.

    Returns None if no key removes enough groups. Only one key is used, because a scan can test only one before it
    decodes the other columns.
    """
    other = join.inputs[1 - side]
    group_input = reducible.groups.input
    grouped_rows = estimator.rows(group_input)
    other_rows = estimator.rows(other)
    if grouped_rows is None or other_rows is None or grouped_rows < ROWS_MIN or other_rows > SHARE_MAX * grouped_rows:
        return None
    if not has_all_columns(other) or not can_materialize(columns_of(other) or ()):
        return None
    group_types = _types_of(group_input)
    other_types = _types_of(other)
    shares = {}
    for group_key, other_key in zip(_keys_of(join, side), _keys_of(join, 1 - side), strict=True):
        name = reducible.keys.get(group_key)
        if name is not None and group_types[name] == other_types.get(other_key):
            other_estimate = estimator.values(other, other_key)
            # Sparse keys have far fewer values than their range suggests, which the domain of the other side shows.
            domain = estimator.values(group_input, name).domain
            shares[name, other_key] = other_estimate.distinct / min(
                domain, max(other_estimate.domain, domain / SPARSENESS_MAX)
            )
    best = min(shares, key=shares.__getitem__, default=None)
    return best if best is not None and shares[best] <= SHARE_MAX else None


def _reduced(
    join: nodes.Join, side: int, reducible: Reducible, key: tuple[str, str], position: int, rebuilt: dict[bytes, Node]
) -> Node:
    """Returns the join with a semi join inserted below the aggregation on input ``side``.

    ``position`` is the join's index in the plan, used to make a column name unique.
    """
    group_key, other_key = key
    groups = reducible.groups
    # A projection with two readers is stored. A table alone would be scanned twice.
    other = _projected(rebuilt[join.inputs[1 - side].digest], None)
    used_names = list(columns_used(groups.by, groups.aggregates))
    group_input = _projected(_with_own_scan(rebuilt[groups.input.digest], used_names, groups.digest), used_names)
    # Use a unique key name. Otherwise two such semi joins would share a table's shuffle, and with it the scan.
    key_copy = unused_name(f"{group_key} {position}", used_names)
    keyed = nodes.Select(group_input, ((key_copy, Col(group_key)),), keeps=True)
    matching_rows = nodes.Join(
        keyed, _projected(other, [other_key]), (key_copy,), (other_key,), "semi", is_unordered=True
    )
    reduced_groups = nodes.on_top_of(replace(groups, input=matching_rows, columns=()), reducible.steps)
    return join.with_inputs((other, reduced_groups) if side else (reduced_groups, other))


def _with_own_scan(rows: Node, used_names: Sequence[str], reader: bytes) -> Node:
    """Returns an equivalent plan with a table scan of its own, which is not shared with other consumers.

    The plan has at least the columns ``used_names``. It is unchanged unless it only filters and projects a table.
    """
    steps = []
    needed_names = set(used_names)
    below = rows
    while isinstance(below, nodes.Where | nodes.Select):
        needed_names.update(*map(columns_in, expressions_of(below)))
        steps.append(below)
        below = below.input
    if not isinstance(below, nodes.Table):
        return rows
    columns = [(column.name, Col(column.name)) for column in below.columns if column.name in needed_names]
    return nodes.on_top_of(PrivateSelect(below, tuple(columns), reader=reader), steps)


def _projected(rows: Node, names: Sequence[str] | None) -> Node:
    """Returns a projection onto the columns ``names``, or onto all columns if that is None."""
    columns = [column.name for column in columns_of(rows) or () if names is None or column.name in names]
    return nodes.Select(rows, tuple([(name, Col(name)) for name in columns]))
