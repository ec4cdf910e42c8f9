"""Projection pushdown: keeps columns that no result needs out of scans, shuffles and the files between stages.

The plan is walked from its end to its scans with the set of required columns. Where rows are about to be shuffled or
stored, a projection to that set is inserted. A scan then reads what the steps up to its first projection name.

Like :mod:`mrcore.plan.rewrite.predicate_pushdown`, the rule runs twice:

1. :func:`project_before_shuffles` counts every column that a step names as required. Results show this round, so it
   must not be extended: the width of a join's input decides whether it is broadcast, and CSV and JSON are checked only
   in the columns that are read, which decides which jobs fail and which rows ``skip_bad`` skips.
2. :func:`prune_columns` runs last. It also removes pure expressions (:mod:`mrcore.plan.rewrite.purity`) and aggregates
   whose results are not required. Scans of text read the same columns as before, but shuffle only the required ones.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.expr.expressions import Call, Col, columns_in
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.row_spec import RowAggregate, columns_used
from mrcore.formats.row_form import Columnar, Csv
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import before_steps, columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.purity import PurityProver
from mrcore.plan.rewrite.row_columns import state_columns

Required = set[str] | None
"""The names of the columns that are read of some rows; None: all, including keys of JSON outside the schema."""
Projection = list[str] | None
"""The columns to select, in order; None: the rows stay as they are."""

_SHUFFLES = nodes.Join | nodes.Order | nodes.Best | nodes.InSessions
_ROW_STEPS = nodes.Where | nodes.Select | nodes.Explode
_REMOVABLE_AGGREGATES = ("count", "min", "max", "first", "last", "mean")
"""These cannot overflow, and their presence does not change the encoding of keys, which places groups in part files."""


def project_before_shuffles(plan: Node) -> Node:
    """Returns the plan with projections below joins, sorts, unions, limits and row numbers with unused columns."""
    return _Projections(plan).run()


def prune_columns(plan: Node) -> Node:
    """Returns a bounded and otherwise final plan without the columns that no result depends on."""
    pruned = _PruningProjections(plan).run()
    return plan if pruned == plan else state_columns(pruned)


class _Projections:
    """The walk over the plan, with the changes of the first round."""

    def __init__(self, plan: Node) -> None:
        self._nodes = nodes.walk(plan)

    def run(self) -> Node:
        """Returns the new plan."""
        required: dict[Node, Required] = {self._nodes[-1]: None}  # by all readers of a node together
        pruned: dict[Node, Node] = {}
        projections: dict[Node, list[Projection]] = {}  # of each input of a node that stores or shuffles its rows
        shared_projections: dict[Node, Projection] = {}
        for node in reversed(self._nodes):
            # The walk owns this set and hands it down, so that a step costs nothing for the columns that pass it.
            names = required.pop(node)
            if schema_of(node) is None:
                names = None
            if names is not None and self._is_stored_for_readers(node):
                names = names or _any_column(node)
                shared_projections[node] = _projection(node, names)
            pruned[node] = node if names is None else self._pruned(node, names)
            of_inputs = self._required_of_inputs(pruned[node], names)
            if self._projects_inputs(node):
                projections[node] = list(map(_projection, node.inputs, of_inputs))
            for source, of_input in zip(node.inputs, of_inputs, strict=True):
                if source in required:
                    of_others = required[source]
                    of_input = None if of_others is None or of_input is None else of_others | of_input
                required[source] = of_input

        rebuilt: dict[Node, Node] = {}
        for node in self._nodes:
            inputs = [rebuilt[source] for source in node.inputs]
            drops_other_keys = isinstance(node, nodes.RowIndex)  # native code numbers only rows without them
            for index, projection in enumerate(projections.get(node, ())):
                inputs[index] = self._projected(inputs[index], projection, drops_other_keys=drops_other_keys)
            rows = self._with_inputs(pruned[node], tuple(inputs))
            rebuilt[node] = self._projected(rows, shared_projections.get(node))
        return rebuilt[self._nodes[-1]]

    def _projects_inputs(self, node: Node) -> bool:
        """Whether an operator gets only the required columns. Some have the text below them checked in all columns."""
        if isinstance(node, nodes.Union | nodes.Limit):
            return not _text_forms(node)
        if isinstance(node, nodes.RowIndex | nodes.Slice):
            return Csv not in _text_forms(node)
        return isinstance(node, _SHUFFLES)

    def _is_stored_for_readers(self, node: Node) -> bool:
        """Whether a projection is inserted above a node, for all its readers."""
        return False

    def _pruned(self, node: Node, names: set[str]) -> Node:
        """Returns an operator that computes no more than it must to give some columns."""
        return node

    def _required_of_inputs(self, node: Node, names: Required) -> list[Required]:
        """Returns the columns that an operator needs of each input to give some. May change and return that set."""
        if isinstance(node, nodes.GroupBy):
            return [set(columns_used(node.by, node.aggregates))]
        if isinstance(node, nodes.Join):
            return _required_of_sides(node, names)
        if isinstance(node, nodes.Over):
            from mrcore.plan.analytic import columns_required

            of_inputs = zip(node.inputs, columns_required(node.step), strict=True)
            return [required or _any_column(rows) for rows, required in of_inputs]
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
        elif not isinstance(node, nodes.Limit | nodes.Slice | nodes.SortedRows):
            return [None] * len(node.inputs)
        return [names if names or isinstance(node, _ROW_STEPS) else _any_column(node.inputs[0])]

    def _projected(self, rows: Node, names: Projection, *, drops_other_keys: bool = False) -> Node:
        """Returns rows with only some columns.

        Args:
            drops_other_keys: keys of JSON outside the schema are left out even if all columns are required.
        """
        if names is None or (names == _column_names(rows) and (has_all_columns(rows) or not drops_other_keys)):
            return rows
        return _selected(rows, names)

    def _with_inputs(self, node: Node, inputs: tuple[Node, ...]) -> Node:
        return node.reading(inputs)


class _PruningProjections(_Projections):
    """The second round."""

    def __init__(self, plan: Node) -> None:
        super().__init__(plan)
        self._prover = PurityProver()
        self._reader_counts = Counter(source for node in self._nodes for source in node.inputs)

    def _projects_inputs(self, node: Node) -> bool:
        return super()._projects_inputs(node) or isinstance(node, nodes.Over) or _columns_consumed(node) is not None

    def _is_stored_for_readers(self, node: Node) -> bool:
        return isinstance(node, _ROW_STEPS) and self._reader_counts[node] > 1 and not _is_unprojected_text(node)

    def _pruned(self, node: Node, names: set[str]) -> Node:
        if isinstance(node, nodes.Select) and not _is_unprojected_text(node.input):
            columns = [
                (name, value)
                for name, value in node.columns
                if name in names or not self._prover.is_pure(value, node.input)
            ]
            if not columns and not node.keeps:  # rows cannot be without columns
                columns = list(node.columns[:1])
            return replace(node, columns=tuple(columns))
        if isinstance(node, nodes.Over) and _are_columns(node, names):
            from mrcore.plan.analytic import pruned_step

            return replace(node, step=pruned_step(node.step, names))
        # An aggregation reads and computes only what it uses, so a removed aggregate would take its checks with it.
        if isinstance(node, nodes.GroupBy) and not _text_forms(node) and not _has_computed_columns(node):
            aggregates = [
                aggregate
                for aggregate in node.aggregates
                if aggregate.name in names or not _is_removable(node, aggregate)
            ]
            if node.aggregates and not aggregates:  # windows need an aggregate, and this one reads no column
                aggregates = [RowAggregate(node.aggregates[0].name, "count")]
            return replace(node, aggregates=tuple(aggregates))
        return node

    def _required_of_inputs(self, node: Node, names: Required) -> list[Required]:
        if None in map(schema_of, node.inputs):  # behind a cache, only the node itself still knows its input's columns
            return [None] * len(node.inputs)
        if (consumed := _columns_consumed(node)) is not None:
            return [consumed]
        return super()._required_of_inputs(node, names)

    def _projected(self, rows: Node, names: Projection, *, drops_other_keys: bool = False) -> Node:
        if isinstance(rows, nodes.Materialized):  # its readers depend on its partitions, and read only what they use
            return rows
        projected = super()._projected(rows, names, drops_other_keys=drops_other_keys)
        if projected is rows or not _is_unprojected_text(rows):
            return projected
        return projected.reading((_selected(rows, _column_names(rows)),))  # the scan still checks all columns

    def _with_inputs(self, node: Node, inputs: tuple[Node, ...]) -> Node:
        """Returns a node with new inputs, and without what :func:`state_columns` has recorded of the old ones."""
        if isinstance(node, nodes.Select) and node.keeps and not node.columns:
            return inputs[0]
        if inputs == node.inputs or None in map(schema_of, inputs):
            return node.reading(inputs)
        node = node.reading(inputs)
        if isinstance(node, nodes.Join):
            return replace(node, columns=None)
        if isinstance(node, nodes.Order | nodes.Best):
            return replace(node, names=(), columns=())
        if isinstance(node, nodes.GroupBy | nodes.Over | nodes.RowIndex | nodes.Slice | nodes.SortedRows):
            return replace(node, columns=())
        return node


def _follows_join(step: nodes.InWindows | nodes.Clocked) -> bool:
    """Whether a step on event time gets its rows from a join. Other such steps are given to the scan."""
    below = before_steps(step.input)
    return _follows_join(below) if isinstance(below, nodes.Clocked) else isinstance(below, nodes.Join)


def _required_of_sides(join: nodes.Join, names: Required) -> list[Required]:
    from mrcore.plan.joins import renamed

    if join.how in ("semi", "anti"):
        return [None if names is None else names.union(join.left_on), set(join.right_on)]
    if names is None or not _are_columns(join, names):
        return [None, None]
    left = _column_names(join.left)
    taken = {new: old for new, old in renamed(join, left, _column_names(join.right)) if new in names}
    # A right column has the suffix only as long as the left side has a column of its name.
    namesakes = [old for new, old in taken.items() if new != old]
    of_left = names.intersection(left).union(namesakes, join.left_on)
    of_right = {*taken.values(), *join.right_on}
    return [of_left or _any_column(join.left), of_right or _any_column(join.right)]  # a cross join has no keys


def _columns_consumed(node: Node) -> Required:
    """Returns the columns that ``size()`` or ``field()`` needs of columnar files; None for any other node."""
    if not isinstance(node, nodes.Size | nodes.Apply) or isinstance(node.input, nodes.Apply):
        return None
    if schema_of(node.input) is None or _text_forms(node):
        return None
    if isinstance(node, nodes.Size):
        return _any_column(node.input)
    from mrcore.engine.functions.row_functions import ColumnOf

    return {node.code.name} if isinstance(node.code, ColumnOf) else None


def _is_removable(groups: nodes.GroupBy, aggregate: RowAggregate) -> bool:
    if aggregate.function == "sum":
        return any(column.name == aggregate.name and column.type == "float" for column in columns_of(groups) or ())
    return aggregate.function in _REMOVABLE_AGGREGATES


def _any_column(rows: Node) -> set[str]:
    """Returns a column by which rows can be counted."""
    return set(_column_names(rows)[:1])


def _projection(rows: Node, names: Required) -> Projection:
    """Returns required columns in their order, which all branches of a union must share whatever is pruned below."""
    if names is None or not _are_columns(rows, names):  # a projection would lose the fields inside objects
        return None
    return [name for name in _column_names(rows) if name in names]


def _are_columns(rows: Node, names: set[str]) -> bool:
    """Whether all names are those of known columns, and none that of a field inside an object."""
    return bool(columns_of(rows)) and names.issubset(_column_names(rows))


def _column_names(rows: Node) -> list[str]:
    return [column.name for column in columns_of(rows) or ()]


def _selected(rows: Node, projection: list[str]) -> Node:
    return nodes.Select(rows, tuple([(name, Col(name)) for name in projection]))


@nodes.cached_in_nodes()
def _text_forms(node: Node) -> frozenset[type]:
    """Returns the classes of the forms of all CSV and JSON files from which a node is computed."""
    if isinstance(node, nodes.Table) and not isinstance(node.form, Columnar):
        return frozenset([type(node.form)])
    return frozenset().union(*map(_text_forms, node.inputs))


@nodes.cached_in_nodes()
def _has_computed_columns(node: Node) -> bool:
    """Whether a projection at or below a node does more than to copy columns."""
    steps = node.steps if isinstance(node, nodes.Table) else (node,)
    values = [value for step in steps if isinstance(step, nodes.Select | row_spec.Select) for _, value in step.columns]
    return Call in map(type, values) or any(map(_has_computed_columns, node.inputs))


@nodes.cached_in_nodes()
def _is_unprojected_text(node: Node) -> bool:
    """Whether rows come straight from CSV or JSON files, so that the next projection decides which columns are read."""
    if isinstance(node, nodes.Table):
        return not isinstance(node.form, Columnar)
    passes_on = node.keeps if isinstance(node, nodes.Select) else isinstance(node, _ROW_STEPS | nodes.Union)
    return passes_on and any(map(_is_unprojected_text, node.inputs))
