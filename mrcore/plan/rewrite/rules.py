"""The rewrite rules that apply to every plan, whether it runs natively or in Python."""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.row_spec import RowStep
from mrcore.plan import nodes
from mrcore.plan.nodes import Node, walk
from mrcore.plan.properties import partitioned_by, producer_of
from mrcore.plan.rewrite.limits import push_limit
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.plan.rewrite.samples import place_samples


def forget_times(plan: Node) -> Node:
    """Removes the ``with_time()`` and ``changes()`` nodes, which have no effect without windows or a stream."""
    if not any(isinstance(node, nodes.EventTime | nodes.Changes) for node in walk(plan)):
        return plan
    from mrcore.plan.clocks import apply_event_deduplication

    plan = apply_event_deduplication(plan)
    return nodes.rebuild(plan, lambda node: node.input if isinstance(node, nodes.EventTime | nodes.Changes) else node)


def share(plan: Node) -> Node:
    """Makes equal nodes one object, so that lowering the plan computes their elements once."""
    return nodes.rebuild(plan, lambda node: node)


def prune(plan: Node) -> Node:
    """Removes work that the result does not need, such as counting each word when only ``size()`` is requested.

    ``verify()`` applies to the whole plan wherever it was called, so it is moved to the root.
    """

    def change(node: Node) -> Node:
        below = node.inputs[0] if node.inputs else node
        if isinstance(node, nodes.Union) and len(node.branches) == 1:
            return below
        if isinstance(node, nodes.Distinct) and isinstance(below, nodes.Distinct) and not below.approx:
            return below
        if isinstance(node, nodes.Verify):
            return below
        if isinstance(node, nodes.Size) and isinstance(below, nodes.Group):
            if below.aggregate == nodes.Counting(1):
                return node.with_inputs((nodes.Distinct(below.input),))
            if isinstance(below.aggregate, nodes.Postings) and isinstance(below.input, nodes.Tokens):
                return node.with_inputs((nodes.Distinct(nodes.Tokens(below.input.input, below.input.keys)),))
        return node

    pruned = nodes.rebuild(plan, change)
    return nodes.Verify(pruned) if any(isinstance(node, nodes.Verify) for node in walk(plan)) else pruned


def skip_lines(plan: Node) -> Node:
    """Tokenizes a text directly instead of line by line, which gives the same words and can run natively."""

    def change(node: Node) -> Node:
        if isinstance(node, nodes.Tokens) and not node.keys.cross_lines:
            lines = node.input
            if isinstance(lines, nodes.Tokens) and lines.keys == nodes.LINES and not lines.document:
                return node.with_inputs(lines.inputs)
        return node

    return nodes.rebuild(plan, change)


def read_column(plan: Node) -> Node:
    """Replaces tokenizing a table column's values with a text scan of that column, which can run natively."""

    def change(node: Node) -> Node:
        column = node.input if isinstance(node, nodes.Tokens) else None
        if not isinstance(column, nodes.Apply):
            return node
        from mrcore.engine.functions.row_functions import ColumnOf

        if not isinstance(column.code, ColumnOf):
            return node
        table = column.input
        column_name = column.code.name
        while isinstance(table, nodes.Select) and not table.keeps and len(table.columns) == 1:
            ((name, value),) = table.columns
            if name != column_name or not isinstance(value, Col):
                return node
            column_name = value.name
            table = table.input
        if type(table) is not nodes.Table:
            return node
        text_column = next((field for field in (*table.columns, *table.inner) if field.name == column_name), None)
        if text_column is None or text_column.type != "string":
            return node
        return node.with_inputs((nodes.Scan(table.paths, "utf-8", table.raw, table.form, text_column, table.cut),))

    return nodes.rebuild(plan, change)


_ROW_STEPS = nodes.Select | nodes.Where | nodes.Clocked | nodes.InWindows | nodes.LateForDays | nodes.Explode


def absorb_row_steps(plan: Node) -> Node:
    """Fuses the native row steps between a table and its aggregation or ``map_batches`` into the scan."""

    def change(node: Node) -> Node:
        if not isinstance(node, nodes.GroupBy | nodes.RowBatches):
            return node
        below = node.input
        steps = list[RowStep]()
        if isinstance(below, nodes.InSessions):
            if not isinstance(node, nodes.GroupBy):
                return node
            steps = [row_spec.Sessions(below.by, below.gap, below.grace, below.close_delay)]
            below = below.input
        while isinstance(below, _ROW_STEPS):
            if isinstance(below, nodes.Where):
                steps.append(row_spec.Where(below.condition))
            elif isinstance(below, nodes.Clocked | nodes.InWindows | nodes.LateForDays | nodes.Explode):
                steps.append(below.step)
            # Skip it: a scan treats nested fields as columns, so the projection would drop them.
            elif not isinstance(below, nodes.SelectWithFields):
                steps.append(row_spec.Select(below.columns, below.keeps))
            below = below.input
        is_native = below is not node.input and all(map(row_spec.is_native_step, steps))
        if not is_native or not isinstance(below, nodes.Table) or below.steps:
            return node
        fused_steps = row_spec.with_last_named((*below.columns, *below.inner), steps[::-1])
        return node.with_inputs((msgspec.structs.replace(below, steps=fused_steps),))

    return nodes.rebuild(plan, change)


def keep_partitions(plan: Node) -> Node:
    """Removes a shuffle whose input is already partitioned by the same key, with each key occurring once."""

    def change(node: Node) -> Node:
        if isinstance(node, nodes.Distinct) and partitioned_by(node.input) == "element":
            return node.input
        if isinstance(node, nodes.Group) and partitioned_by(node.input) == "key":
            producer = producer_of(node.input)
            is_count = isinstance(producer, nodes.Group) and isinstance(producer.aggregate, nodes.Counting)
            has_no_options = nodes.Group(node.input, node.aggregate) == node
            if is_count and has_no_options and _keeps_one(node.aggregate):
                return node.input
        return node

    return nodes.rebuild(plan, change)


def _keeps_one(aggregate: object) -> bool:
    """Whether an aggregate over a single int returns that int unchanged."""
    from mrcore.engine.aggregates import First, Max, Min, Sum

    return type(aggregate) in (Sum, Min, Max, First)


def keeps_all(aggregate: object) -> bool:
    """Whether an aggregate retains all its values, so that a combiner would gain nothing."""
    if aggregate is None or isinstance(aggregate, nodes.Counting | nodes.Postings):
        return False
    from mrcore.engine.aggregates.list_aggregates import Collect
    from mrcore.engine.aggregates.value_aggregates import Quantile
    from mrcore.plan.rewrite.without_combiners import Late

    return isinstance(aggregate, Collect | Late) or (isinstance(aggregate, Quantile) and not aggregate.approx)


def enable_combiners(plan: Node) -> Node:
    """Returns a plan whose map tasks pre-aggregate before the shuffle, wherever an aggregate or combiner allows."""

    def change(node: Node) -> Node:
        if not isinstance(node, nodes.Group) or keeps_all(node.aggregate):
            return node
        folds = node.aggregate is not None or node.combine is not None
        return msgspec.structs.replace(node, early=True) if folds and not node.early else node

    return nodes.rebuild(plan, change)


RULES = (
    state_columns,
    place_samples,
    prune,
    skip_lines,
    read_column,
    absorb_row_steps,
    push_limit,
    keep_partitions,
    enable_combiners,
)
