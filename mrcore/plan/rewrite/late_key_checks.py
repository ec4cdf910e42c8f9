"""Moves the check for extra JSON keys toward the scan, so that ``drop()`` can prune the steps before it.

``drop()`` omits keys that are not in the schema, and reports the first such key to the user. That check needs whole
rows, so projection pushdown stops at it. It can move below ``with_columns()`` and sorts, which keep every row, and
still find the same keys.
"""

from __future__ import annotations

from collections import Counter

from mrcore.engine.expr.expressions import columns_in
from mrcore.plan import nodes
from mrcore.plan.json_keys import without_extra_keys
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite.projection_pushdown import column_names, selected
from mrcore.plan.rewrite.row_columns import only_drops_other_keys
from mrcore.plan.rewrite.samples import nodes_below_samples


def push_late_key_checks(plan: nodes.Node) -> nodes.Node:
    """Returns a bounded plan in which each ``drop()`` checks for extra JSON keys as early as possible."""
    plan_nodes = nodes.walk(plan)
    reader_counts = Counter(source for node in plan_nodes for source in node.inputs)
    below_samples = nodes_below_samples(plan_nodes)  # changing these would change which rows are sampled
    rebuilt: dict[nodes.Node, nodes.Node] = {}
    for node in plan_nodes:
        rebuilt[node] = node.with_inputs(tuple([rebuilt[source] for source in node.inputs]))
        if not _is_checked_drop(node) or node in below_samples or reader_counts[node.inputs[0]] > 1:
            continue
        (check,) = node.inputs
        (rows,) = check.inputs
        passed_steps = []
        while reader_counts[rows] == 1 and _may_follow_check(rows):
            passed_steps.append(rows)
            (rows,) = rows.inputs
        if passed_steps:
            checked = without_extra_keys(rebuilt[rows], columns_of(rows) or ())
            rebuilt[node] = nodes.on_top_of(selected(checked, column_names(rows)), [node, *passed_steps])
    return rebuilt[plan]


def _is_checked_drop(node: nodes.Node) -> bool:
    """Whether a node drops columns directly after the check for extra JSON keys."""
    if not isinstance(node, nodes.SelectRemaining) or not only_drops_other_keys(node.input):
        return False
    return len(node.columns) < len(column_names(node.input))


def _may_follow_check(step: nodes.Node) -> bool:
    """Whether a step may be moved after the check for extra JSON keys.

    The step must keep all rows. It must also read no nested field, because those are unknown after the check.
    """
    if type(step) is nodes.Order:
        names_read = {name for name, _ in step.by}
    elif type(step) is nodes.Select and step.keeps:
        names_read = {name for _, value in step.columns for name in columns_in(value)}
    else:
        return False
    input_names = column_names(step.input)
    return bool(input_names) and names_read.issubset(input_names)
