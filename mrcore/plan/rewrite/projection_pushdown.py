"""Projection pushdown: keeps columns that no result needs out of scans, shuffles and the files between stages.

The plan is traversed from the sink to the scans with the set of required columns. Expressions, aggregates and sorts
whose results are not required are removed, along with any errors that they would raise. Where rows are about to be
shuffled or stored, a projection onto the required columns is inserted. A scan then reads only the columns used by the
steps up to its first projection. Python functions, caches and checkpoints require all columns.

In a job that skips bad rows, removing errors would bring those rows back. :mod:`mrcore.plan.rewrite.checked_columns`
has the rule for such jobs.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.engine.operators.row_spec import RowAggregate, columns_used
from mrcore.formats.row_form import Column
from mrcore.plan import nodes, ordering
from mrcore.plan.json_keys import may_have_extra_keys, select_with_keys
from mrcore.plan.nodes import Node
from mrcore.plan.properties import below_native_steps, columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.row_columns import only_drops_other_keys
from mrcore.plan.rewrite.samples import draws_from_tables, nodes_below_samples
from mrcore.plan.schemas import NO_COLUMNS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

Required = set[str] | None
"""The names of the columns needed from a node. None means all, including JSON keys outside the schema."""
Projection = list[str] | None
"""The columns to select, in order, followed by their required nested fields. None means no projection."""

_ROW_STEPS = nodes.Where | nodes.Select | nodes.Explode
_SHUFFLES = nodes.Join | nodes.Order | nodes.Best | nodes.InSessions | nodes.Over
_STORES = nodes.Union | nodes.Limit | nodes.Slice | nodes.RowIndex


class ProjectionPushdown:
    """Removes the columns that no result depends on from a bounded plan. Must run before ``state_columns()``."""

    def __init__(self, plan: Node) -> None:
        self._nodes = nodes.walk(plan)
        self._reader_counts = Counter(source for node in self._nodes for source in node.inputs)
        self._hidden_orders = ordering.nodes_with_hidden_order(self._nodes)
        self._below_samples = nodes_below_samples(self._nodes)
        # After two sorts, a sample is drawn by content if the second sort has ties, which depends on its columns.
        # Pruning could therefore change the sample.
        has_two_sorts = sum(isinstance(node, nodes.Order) for node in self._below_samples) > 1
        self._unpruned = self._below_samples if has_two_sorts else set()
        self._wanted_whole = _nodes_wanted_whole(self._nodes)
        self._with_keys = _nodes_with_kept_keys(self._nodes)
        self._without_effects = _nodes_without_effects(self._nodes)
        self._shows_stages = any(map(_shows_stages, self._nodes))

    def run(self) -> Node:
        """Returns the rewritten plan.

        The first pass, from the sink down, finds the required columns and prunes each node. The second pass rebuilds
        the plan and inserts the projections.
        """
        required: dict[Node, Required] = {self._nodes[-1]: None}  # the union over all consumers of a node
        pruned: dict[Node, Node] = {}
        projections: dict[Node, list[Projection]] = {}  # one per input, for nodes that store or shuffle rows
        shared_projections: dict[Node, Projection] = {}
        for node in reversed(self._nodes):
            if node not in required:  # all its consumers were removed
                continue
            # The set is passed down without copying, so columns that only pass through a step cost nothing.
            names = required.pop(node)
            # A join renames the extra keys that a column of the other side hides, so it needs all columns.
            if schema_of(node) is None or (node in self._with_keys and _joins_columns(node)):
                names = None
            if names is not None and self._is_stored_for_readers(node):
                names = names or _any_column(node)
                shared_projections[node] = _projection_with_fields(node, names)
            step = node
            if names is not None and node not in self._unpruned:
                step = self._pruned(node, _with_outer_columns(node, names))
            pruned[node] = step
            input_requirements = self._required_of_inputs(step, names)
            if self._projects_inputs(step):
                project = _projection_with_fields if self._keeps_fields(step) else _projection
                projections[node] = list(map(project, step.inputs, input_requirements))
            for source, input_names in zip(step.inputs, input_requirements, strict=True):
                if source in required:
                    other_names = required[source]
                    input_names = None if other_names is None or input_names is None else other_names | input_names
                required[source] = input_names

        rebuilt: dict[Node, Node] = {}
        for node, step in reversed(pruned.items()):
            inputs = [rebuilt[source] for source in step.inputs]
            # Native code can number rows only if they have no extra JSON keys.
            drops_other_keys = isinstance(step, nodes.RowIndex) or bool(getattr(step, "maintain_order", ""))
            for index, projection in enumerate(projections.get(node, ())):
                keeps_keys = node in self._with_keys and step.inputs[index] in self._with_keys
                inputs[index] = self._projected(
                    inputs[index], projection, drops_other_keys=drops_other_keys, keeps_keys=keeps_keys
                )
            is_removed = step is not node and isinstance(step, nodes.Select) and step.keeps and not step.columns
            rows = inputs[0] if is_removed else step.with_inputs(tuple(inputs))
            rebuilt[node] = self._projected(rows, shared_projections.get(node), keeps_keys=node in self._with_keys)
        return rebuilt[self._nodes[-1]]

    def _projects_inputs(self, node: Node) -> bool:
        """Whether a projection onto the required columns is inserted before an operator."""
        return isinstance(node, _SHUFFLES | _STORES) or _columns_consumed(node) is not None

    def _keeps_fields(self, node: Node) -> bool:
        """Whether the inputs of an operator are projected even if fields inside objects are required."""
        return isinstance(node, nodes.Join | nodes.Order | nodes.Best | nodes.Limit | nodes.Slice | nodes.RowIndex)

    def _is_stored_for_readers(self, node: Node) -> bool:
        """Whether a node is a shared row step, whose output gets one projection for all its consumers."""
        return isinstance(node, _ROW_STEPS) and self._reader_counts[node] > 1

    def _pruned(self, node: Node, names: set[str]) -> Node:
        """Returns the operator reduced to the work that is needed to output the columns ``names``."""
        if self._is_unused(node, names):
            projection = _projection(node, names) if isinstance(node, nodes.Over) else None
            return selected(node.inputs[0], projection) if projection else nodes.Select(node.inputs[0], (), keeps=True)
        if isinstance(node, nodes.Select):
            columns = [(name, value) for name, value in node.columns if name in names]
            if not columns and not node.keeps:  # rows cannot be without columns
                columns = list(node.columns[:1])
            return replace(node, columns=tuple(columns))
        if isinstance(node, nodes.Over) and _are_columns(node, names):
            from mrcore.plan.analytic import pruned_step

            return replace(node, step=pruned_step(node.step, names))
        if isinstance(node, nodes.GroupBy):
            aggregates = [aggregate for aggregate in node.aggregates if aggregate.name in names]
            if node.aggregates and not aggregates:  # windows need an aggregate, and this one reads no column
                aggregates = [RowAggregate(node.aggregates[0].name, "count")]
            return replace(node, aggregates=tuple(aggregates))
        # This step reads whole rows only to report an extra JSON key that is missing from the result.
        if only_drops_other_keys(node) and node not in self._wanted_whole and node not in self._below_samples:
            return selected(node.inputs[0], _projection(node, names or _any_column(node)) or column_names(node))
        return node

    def _is_unused(self, node: Node, names: set[str]) -> bool:
        """Whether an operator only sorts its input or adds columns, and no result needs that order or those columns."""
        if isinstance(node, nodes.Order):
            return node.digest in self._hidden_orders
        if not isinstance(node, nodes.Over | nodes.RowIndex) or self._shows_stages or node in self._below_samples:
            return False
        is_asof_join = isinstance(node, nodes.Over) and getattr(node.step, "asof", None) is not None
        # Removing the join would also remove that input's side effects.
        if is_asof_join and node.inputs[1] not in self._without_effects:
            return False
        input_names = node.step.kept if isinstance(node, nodes.Over) else column_names(node.input)
        # After a shuffle, the operator also restores the logical order, which affects the ties of a later sort.
        keeps_order = node.digest in self._hidden_orders or ordering.arrives_in_order(node.inputs[0])
        return keeps_order and names.issubset(input_names)

    def _required_of_inputs(self, node: Node, names: Required) -> list[Required]:
        """Returns the columns that an operator needs from each input to output ``names``.

        May modify ``names`` in place and return it.
        """
        if isinstance(node, nodes.GroupBy):
            return [set(columns_used(node.by, node.aggregates))]
        if isinstance(node, nodes.Join):
            return _required_of_sides(node, names, keeps_fields=self._keeps_fields(node))
        if isinstance(node, nodes.Over):
            from mrcore.plan.analytic import columns_required

            input_requirements = zip(node.inputs, columns_required(node.step), strict=True)
            return [required or _any_column(rows) for rows, required in input_requirements]
        if self._projects_inputs(node) and (consumed := _columns_consumed(node)) is not None:
            return [consumed]
        if isinstance(node, nodes.Select) and not node.keeps:
            names = set()
        if names is None:
            return [None] * len(node.inputs)
        if isinstance(node, nodes.Union) and self._projects_inputs(node) and _are_columns(node, names):
            return [set(names or _any_column(node)) for _ in node.branches]
        if isinstance(node, nodes.Select):
            names.difference_update([name for name, _ in node.columns])
            names.update(*[columns_in(value) for _, value in node.columns])
        elif isinstance(node, nodes.Where):
            names.update(columns_in(node.condition))
        elif isinstance(node, nodes.Explode):
            names.difference_update([field.name for field in node.inner])
            names.update(node.step.names)
        elif isinstance(node, nodes.Order):
            names.update(dict(node.by))
        elif isinstance(node, nodes.Best):
            names.update(node.by, dict(node.order))
        elif isinstance(node, nodes.InSessions):
            names.difference_update(BOUNDS)
            names.update(node.by, TIMES)
        elif isinstance(node, nodes.InWindows) and _follows_join(node):
            names.difference_update(BOUNDS)
            names.update(TIMES)
        elif isinstance(node, nodes.Clocked) and _follows_join(node):
            names.difference_update(TIMES)
            names.update([node.step.time, *node.step.ids])
        elif isinstance(node, nodes.RowIndex) and self._projects_inputs(node):
            names.discard(node.name)
        elif not self._reads_no_column(node):
            return [None] * len(node.inputs)
        return [names if names or isinstance(node, _ROW_STEPS) else _any_column(node.inputs[0])]

    def _reads_no_column(self, node: Node) -> bool:
        """Whether an operator passes rows through, selecting them without inspecting their values."""
        if isinstance(node, nodes.Sample):
            return not self._unpruned and draws_from_tables(node)
        return isinstance(node, nodes.Limit | nodes.Slice | nodes.SortedRows)

    def _projected(
        self, rows: Node, projection: Projection, *, keeps_keys: bool, drops_other_keys: bool = False
    ) -> Node:
        """Returns ``rows`` with the projection applied, unless it would change nothing.

        Args:
            keeps_keys: a later step needs the JSON keys outside the schema.
            drops_other_keys: otherwise, drop those keys even if all columns are required.
        """
        if projection is None:
            return rows
        all_columns = column_names(rows)
        fields = set(projection).difference(all_columns)
        columns = [name for name in projection if name not in fields]
        if columns == all_columns and (has_all_columns(rows) or keeps_keys or not drops_other_keys):
            return rows
        projected = selected(rows, columns)
        if keeps_keys:
            return rows if fields else select_with_keys(rows, projected.columns)
        return nodes.SelectWithFields(rows, projected.columns) if fields else projected


def _nodes_without_effects(plan_nodes: Sequence[Node]) -> set[Node]:
    """Returns the nodes that are free of side effects: no user function, cache or checkpoint at or below them."""
    without_effects: set[Node] = set()
    for node in plan_nodes:
        is_plain = isinstance(node, nodes.Table | nodes.GroupBy | _ROW_STEPS | _SHUFFLES | _STORES)
        if is_plain and without_effects.issuperset(node.inputs):
            without_effects.add(node)
    return without_effects


def _nodes_wanted_whole(plan_nodes: Sequence[Node]) -> set[Node]:
    """Returns the nodes whose whole rows, including any extra column, would reach a result or a user function."""
    whole_nodes = {plan_nodes[-1]}
    for node in reversed(plan_nodes):
        if isinstance(node, nodes.GroupBy) or _columns_consumed(node) is not None:
            continue
        is_function = isinstance(node, nodes.Apply | nodes.RowBatches) and not only_drops_other_keys(node)
        if is_function or (node in whole_nodes and not chooses_columns(node)):
            whole_nodes.update(node.inputs)
    return whole_nodes


def _nodes_with_kept_keys(plan_nodes: Sequence[Node]) -> set[Node]:
    """Returns the nodes whose extra JSON keys a later projection passes on."""
    with_keys: set[Node] = set()
    for node in reversed(plan_nodes):
        if isinstance(node, nodes.SelectWithKeys) or node in with_keys:
            inputs = node.inputs[:1] if isinstance(node, nodes.Join) and not _joins_columns(node) else node.inputs
            with_keys.update(filter(may_have_extra_keys, inputs))
    return with_keys


def _joins_columns(node: Node) -> bool:
    """Whether a node is a join that outputs columns of both sides."""
    return isinstance(node, nodes.Join) and node.how not in ("semi", "anti")


def chooses_columns(node: Node) -> bool:
    """Whether a node is a projection in which the user explicitly selects fewer columns than its input has."""
    if not isinstance(node, nodes.Select) or node.keeps or isinstance(node, nodes.SelectRemaining):
        return False
    return len(node.columns) < len(columns_of(node.input) or ())


def _with_outer_columns(rows: Node, names: set[str]) -> set[str]:
    """Returns ``names`` plus the top-level column of each nested field among them."""
    outer = [field.path[0] for field in _inner_fields(rows) if field.name in names]
    return names.union(outer) if outer else names


def _inner_fields(rows: Node) -> tuple[Column, ...]:
    return (schema_of(rows) or NO_COLUMNS).inner


def _shows_stages(node: Node) -> bool:
    """Whether removing a stage below this node could change its result.

    That is so for a sink with a requested number of part files, and for event time, which is tracked per file.
    """
    return isinstance(node, nodes.Clocked) or (isinstance(node, nodes.Write) and node.partitions is not None)


def _follows_join(step: nodes.InWindows | nodes.Clocked) -> bool:
    """Whether an event-time step reads the output of a join. Otherwise it is fused into the scan."""
    below = below_native_steps(step.input)
    return _follows_join(below) if isinstance(below, nodes.Clocked) else isinstance(below, nodes.Join)


def _required_of_sides(join: nodes.Join, names: Required, *, keeps_fields: bool) -> list[Required]:
    """Returns the columns that a join needs from its left and right inputs to output ``names``."""
    from mrcore.plan.joins import right_output_names

    if join.how in ("semi", "anti"):
        return [None if names is None else names.union(join.left_on), set(join.right_on)]
    if names is None or (_projection_with_fields if keeps_fields else _projection)(join, names) is None:
        return [None, None]
    has_fields = not _are_columns(join, names)
    names = _with_outer_columns(join, names)
    left = column_names(join.left)
    right_sources = {new: old for new, old in right_output_names(join, left, column_names(join.right)) if new in names}
    # A right column has the suffix only as long as the left side has a column of its name.
    clashing_names = [old for new, old in right_sources.items() if new != old]
    left_names = names.intersection(left).union(clashing_names, join.left_on)
    right_names = {*right_sources.values(), *join.right_on}
    if has_fields:
        for rows, side_names in ((join.left, left_names), (join.right, right_names)):
            side_names.update([field.name for field in _inner_fields(rows) if field.path[0] in side_names])
    return [left_names or _any_column(join.left), right_names or _any_column(join.right)]  # a cross join has no keys


def _columns_consumed(node: Node) -> Required:
    """Returns the columns that ``size()`` or ``field()`` needs; None for any other node."""
    if not isinstance(node, nodes.Size | nodes.Apply) or schema_of(node.input) is None:
        return None
    if isinstance(node.input, nodes.Apply):  # the function has already built whole rows
        return None
    if isinstance(node, nodes.Size):
        return _any_column(node.input)
    from mrcore.engine.functions.row_functions import ColumnOf

    return {node.code.name} if isinstance(node.code, ColumnOf) else None


def _any_column(rows: Node) -> set[str]:
    """Returns a set with the first column's name, since even counting rows needs one column."""
    return set(column_names(rows)[:1])


def _projection(rows: Node, names: Required) -> Projection:
    """Returns the required columns in schema order, or None if no plain projection is possible.

    Schema order keeps the branches of a union aligned, whatever is pruned below them.
    """
    if names is None or not _are_columns(rows, names):  # a projection would lose the fields inside objects
        return None
    return [name for name in column_names(rows) if name in names]


def _projection_with_fields(rows: Node, names: Required) -> Projection:
    """Returns the required columns in schema order followed by the required nested fields, or None to keep all."""
    if names is None:
        return None
    fields = [field.name for field in _inner_fields(rows) if field.name in names]
    columns = _projection(rows, _with_outer_columns(rows, names).difference(fields))
    return None if columns is None else [*columns, *fields]


def _are_columns(rows: Node, names: set[str]) -> bool:
    """Whether every name is a known top-level column, as opposed to a nested field."""
    return bool(columns_of(rows)) and names.issubset(column_names(rows))


def column_names(rows: Node) -> list[str]:
    """Returns the column names of a plan, or ``[]`` if they are unknown."""
    return [column.name for column in columns_of(rows) or ()]


def selected(rows: Node, projection: list[str]) -> nodes.Select:
    """Returns a projection of ``rows`` onto the named columns."""
    return nodes.Select(rows, tuple([(name, Col(name)) for name in projection]))
