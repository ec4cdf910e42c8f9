"""Semi-join reduction: an aggregation that is then joined computes only the groups that can find a partner.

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
from mrcore.plan.joins import SPARED
from mrcore.plan.ordering import shows_arrival_order
from mrcore.plan.properties import can_materialize, columns_of, has_all_columns
from mrcore.plan.rewrite.join_context import expressions_of
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.plan.cardinality import Estimator
    from mrcore.plan.nodes import Node
    from mrcore.plan.rewrite.join_context import JoinContext

SHARE_MAX = 0.25  # of the groups that may be left, and of the aggregation's rows that the other side may have
ROWS_MIN = 100_000  # fewer are aggregated in the time that the further steps take
SPARSENESS_MAX = 16  # ints in the range of a key for each of its values, at most
STEPS_MAX = 16  # filters and projections that are searched, above an aggregation and below it


class Reducible(NamedTuple):
    """An input of a join that comes from an aggregation.

    Attributes:
        steps: the filters and projections above the aggregation, from the join down.
        keys: the name in the aggregation's input of each join key that is one of its keys.
    """

    steps: tuple[Node, ...]
    groups: nodes.GroupBy
    keys: dict[str, str]


class PrivateSelect(nodes.Select, frozen=True, eq=False, kw_only=True):
    """A projection that stays apart from an equal one elsewhere in the plan.

    An aggregation scans its table itself. Steps that it shared with another reader would be stored instead.
    """

    reader: bytes


def reduce_aggregations(context: JoinContext) -> Node:
    """Returns the plan with the semi joins that pay. The new nodes do not state their columns yet."""
    rebuilt: dict[bytes, Node] = {}
    for position, node in enumerate(context.nodes):
        rebuilt[node.digest] = node.reading(tuple([rebuilt[source.digest] for source in node.inputs]))
        # A broadcast join's right input is small, and its left one must not be stored.
        if not isinstance(node, nodes.Join) or node.held or node.maintain_order or any(node.floats):
            continue
        for side, role in ((1, "right"), (0, "left")):
            if role not in SPARED.get(node.how, ()) or not context.may_join_otherwise(node.inputs[1 - side]):
                continue
            reducible = find_reducible(node.inputs[side], _keys_of(node, side), context)
            if reducible is None:
                continue
            # The groups come in another order, which an ordered join shows if several have one key.
            is_hidden = node.digest in context.hidden or set(reducible.keys.values()).issuperset(reducible.groups.by)
            key = _most_selective_key(node, side, reducible, context.estimator) if is_hidden else None
            if key is not None:
                rebuilt[node.digest] = _reduced(node, side, reducible, key, position, rebuilt)
                break
    return rebuilt[context.nodes[-1].digest]


def find_reducible(rows: Node, keys: Iterable[str], context: JoinContext) -> Reducible | None:
    """Returns the aggregation from which an input of a join comes, if nobody can tell that it gets fewer groups."""
    names = {key: key for key in keys}
    steps: list[Node] = []
    while isinstance(rows, nodes.Where | nodes.Select) and not context.is_shared(rows) and len(steps) < STEPS_MAX:
        if isinstance(rows, nodes.Select):
            sources = {key: dict(rows.columns).get(name, Col(name)) for key, name in names.items()}
            names = {key: source.name for key, source in sources.items() if isinstance(source, Col)}
        steps.append(rows)
        rows = rows.input
    if type(rows) is not nodes.GroupBy or context.is_shared(rows) or shows_arrival_order(rows):
        return None
    types = _types_of(rows.input)
    names = {key: name for key, name in names.items() if name in rows.by and types.get(name, "float") != "float"}
    if not names or not _has_plain_input(rows, context) or not all(map(context.is_pure, steps)):
        return None
    return Reducible(tuple(steps), rows, names)


def _has_plain_input(groups: nodes.GroupBy, context: JoinContext) -> bool:
    """Whether a join would read and check the input of an aggregation as the aggregation itself does.

    An aggregation leaves out the columns that it does not use, and skips the rows on which its steps fail.
    """
    needed = set(columns_used(groups.by, groups.aggregates))
    columns = [column for column in columns_of(groups.input) or () if column.name in needed]
    if len(columns) < len(needed) or not can_materialize(columns):
        return False
    rows = groups.input
    has_unused = False
    for _ in range(STEPS_MAX):
        if isinstance(rows, nodes.Table):
            is_flat = needed.issubset(column.name for column in rows.columns)
            return is_flat and (isinstance(rows.form, Columnar) or not has_unused)
        if not isinstance(rows, nodes.Where | nodes.Select):
            return isinstance(rows, nodes.Join | nodes.GroupBy)
        if not context.is_pure(rows):
            return False
        if isinstance(rows, nodes.Where):
            needed.update(columns_in(rows.condition))
        else:
            computed = dict(rows.columns)
            has_unused |= not needed.issuperset(computed)
            needed = needed.difference(computed).union(*map(columns_in, computed.values()))
        rows = rows.input
    return False


def _types_of(rows: Node) -> dict[str, str]:
    return {column.name: column.type for column in columns_of(rows) or ()}


def _keys_of(join: nodes.Join, side: int) -> tuple[str, ...]:
    return join.right_on if side else join.left_on


def _most_selective_key(
    join: nodes.Join, side: int, reducible: Reducible, estimator: Estimator
) -> tuple[str, str] | None:
    """Returns a key in the aggregation's input and in the join's other side; None if none leaves out enough.

    It is a single one, because a scan can test only that before it decodes the other columns.
    """
    other = join.inputs[1 - side]
    grouped = reducible.groups.input
    grouped_rows = estimator.rows(grouped)
    other_rows = estimator.rows(other)
    if grouped_rows is None or other_rows is None or grouped_rows < ROWS_MIN or other_rows > SHARE_MAX * grouped_rows:
        return None
    if not has_all_columns(other) or not can_materialize(columns_of(other) or ()):
        return None
    own_types = _types_of(grouped)
    other_types = _types_of(other)
    shares = {}
    for own_key, other_key in zip(_keys_of(join, side), _keys_of(join, 1 - side), strict=True):
        name = reducible.keys.get(own_key)
        if name is not None and own_types[name] == other_types.get(other_key):
            partners = estimator.values(other, other_key)
            # Sparse keys have far fewer values than their range suggests, which the domain of the other side shows.
            domain = estimator.values(grouped, name).domain
            shares[name, other_key] = partners.distinct / min(domain, max(partners.domain, domain / SPARSENESS_MAX))
    best = min(shares, key=shares.__getitem__, default=None)
    return best if best is not None and shares[best] <= SHARE_MAX else None


def _reduced(
    join: nodes.Join, side: int, reducible: Reducible, key: tuple[str, str], position: int, rebuilt: dict[bytes, Node]
) -> Node:
    """Returns a join whose aggregation is behind a semi join. ``position`` is that of the join in its plan."""
    own_key, other_key = key
    groups = reducible.groups
    # A projection with two readers is stored. A table alone would be scanned twice.
    other = _projected(rebuilt[join.inputs[1 - side].digest], None)
    used = list(columns_used(groups.by, groups.aggregates))
    grouped = _projected(_with_own_scan(rebuilt[groups.input.digest], used, groups.digest), used)
    # With equal keys, two of these joins would share the shuffle of a table, and its scan.
    copy = unused_name(f"{own_key} {position}", used)
    keyed = nodes.Select(grouped, ((copy, Col(own_key)),), keeps=True)
    wanted = nodes.Join(keyed, _projected(other, [other_key]), (copy,), (other_key,), "semi", is_unordered=True)
    fewer = nodes.on_top_of(replace(groups, input=wanted, columns=()), reducible.steps)
    return join.reading((other, fewer) if side else (fewer, other))


def _with_own_scan(rows: Node, used: Sequence[str], reader: bytes) -> Node:
    """Returns the same rows, which have at least the used columns, and share no step on a table with other nodes."""
    steps = []
    named = set(used)
    below = rows
    while isinstance(below, nodes.Where | nodes.Select):
        named.update(*map(columns_in, expressions_of(below)))
        steps.append(below)
        below = below.input
    if not isinstance(below, nodes.Table):
        return rows
    columns = [(column.name, Col(column.name)) for column in below.columns if column.name in named]
    return nodes.on_top_of(PrivateSelect(below, tuple(columns), reader=reader), steps)


def _projected(rows: Node, names: Sequence[str] | None) -> Node:
    """Returns some columns of rows, or all."""
    columns = [column.name for column in columns_of(rows) or () if names is None or column.name in names]
    return nodes.Select(rows, tuple([(name, Col(name)) for name in columns]))
