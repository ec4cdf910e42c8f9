"""Rewrites a plan with rules that may change how it is computed, but never what comes out.

Each rule is a function that obeys one law: ``tests/sharing/plan_reference.py`` gives the plan the same meaning before
and after it.
"""

from __future__ import annotations

from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.plan import nodes
from mrcore.plan.nodes import Write, rebuild, walk
from mrcore.plan.properties import schema_of
from mrcore.plan.rewrite.caches import use_caches
from mrcore.plan.rewrite.rules import RULES, forget_times, share

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Node

_TEXT_NODES = nodes.Scan | nodes.Tokens | nodes.Group | nodes.Distinct | nodes.Sort | nodes.End
"""No rule on rows changes a plan of these nodes alone, so such a plan does not load those rules."""


def prepare(plan: Node, memory: int | None = None) -> Node:
    """Returns the optimized logical plan, from which the physical plan is built.

    The rules on rows run first. Each looks at the whole plan and depends on the results of those before it: which rows
    and columns are needed, which types they have, and which sides of joins are small.

    Args:
        memory: the job's memory budget in bytes, or None if the user has set none.
    """
    if any(isinstance(node, nodes.Slice | nodes.Join | nodes.SortBy | nodes.SortLines) for node in walk(plan)):
        from mrcore.plan.rewrite.part_counts import keep_part_counts

        plan = keep_part_counts(plan)
    plan = keep_types(plan)
    if all(isinstance(node, _TEXT_NODES) for node in walk(plan)):
        return rewrite(use_caches(plan))
    from mrcore.plan.rewrite.projection_pushdown import prune_columns

    _note_lost_sorts(plan)
    plan = _optimize_rows(_normalize_rows(plan), memory)
    if plan.is_bounded and any(map(_makes_objects, walk(plan))):
        from mrcore.plan.rewrite.cells import use_cells

        plan = use_cells(plan)
    plan = rewrite(use_caches(plan))
    # Only now is it known which rows are stored for several readers, and which steps each scan repeats instead.
    return prune_columns(plan) if plan.is_bounded else plan


def _note_lost_sorts(plan: Node) -> None:
    kinds = set(map(type, walk(plan)))
    has_sort = bool(kinds & {nodes.Order, nodes.SortLines, nodes.SortBy})
    if has_sort and kinds & {nodes.Join, nodes.GroupBy, nodes.Best, nodes.Distinct}:
        from mrcore.plan.lost_sorts import note_lost_sorts

        note_lost_sorts(plan)


def _normalize_rows(plan: Node) -> Node:
    """Rewrites nodes as typed row steps where possible, because the optimizer understands only those."""
    from mrcore.plan.rewrite.column_values import group_values
    from mrcore.plan.rewrite.json_columns import key_json_values
    from mrcore.plan.rewrite.row_columns import type_expressions

    kinds = set(map(type, walk(plan)))
    if nodes.Scan in kinds and plan.is_bounded:  # for a stream it depends on the stored state; see code_like()
        from mrcore.plan.rewrite.line_tables import read_line_tables

        plan = read_line_tables(plan)
    plan = group_values(forget_times(plan))
    if nodes.Keyed in kinds:
        from mrcore.plan.rewrite.keyed_inputs import with_last_events

        plan = with_last_events(plan)
    if nodes.Explode in kinds:
        from mrcore.plan.lists import read_fields

        plan = read_fields(plan)
    plan = type_expressions(key_json_values(plan))
    if any(isinstance(node, nodes.GroupBy) and not node.by and len(node.aggregates) > 1 for node in walk(plan)):
        from mrcore.plan.rewrite.shifted_sums import share_shifted_sums

        plan = share_shifted_sums(plan)
    return plan


def _optimize_rows(plan: Node, memory: int | None) -> Node:
    """Pushes filters and projections down, and chooses how sorts and joins run."""
    from mrcore.plan.rewrite.predicate_pushdown import push_filters_below_shuffles, push_predicates
    from mrcore.plan.rewrite.projection_pushdown import project_before_shuffles
    from mrcore.plan.rewrite.row_columns import state_columns
    from mrcore.plan.rewrite.row_counts import count_rows

    plan = project_before_shuffles(count_rows(push_filters_below_shuffles(plan)))
    kinds = set(map(type, walk(plan)))
    plan = state_columns(plan)
    if kinds & {nodes.Order, nodes.PositionOrder, nodes.Join}:
        from mrcore.plan.rewrite.sort_enforcement import enforce_orders

        plan = enforce_orders(plan)
    if nodes.Join in kinds:
        from mrcore.plan.rewrite.broadcast_joins import choose_broadcast_joins

        plan = choose_broadcast_joins(plan, memory)
    # A broadcast changes which rows go to which part file, so further pushdown, which could sway it, comes afterwards.
    if plan.is_bounded:  # the stored state of a stream depends on its steps, so these must not move
        plan = push_predicates(plan)
    if nodes.Join not in kinds:
        return plan
    from mrcore.plan.rewrite.build_sides import choose_build_sides
    from mrcore.plan.rewrite.ordered_joins import expand_ordered_joins

    if plan.is_bounded:
        from mrcore.plan.rewrite.join_order import optimize_joins

        plan = optimize_joins(plan)
    plan = choose_build_sides(expand_ordered_joins(plan))
    joined = [below.digest for node in walk(plan) if isinstance(node, nodes.Join) for below in node.inputs]
    if len(set(joined)) == len(joined):  # no node is an input of several joins
        return plan
    from mrcore.plan.rewrite.loop_inputs import partition_loop_inputs

    return partition_loop_inputs(plan)


def _makes_objects(node: Node) -> bool:
    """Whether a node reads or computes a column that has no plain type."""
    if isinstance(node, nodes.Cached):
        return not all(column.type in PLAIN_TYPES for column in node.stored.columns)
    is_source = isinstance(node, nodes.Table | nodes.RowBatches | nodes.Select | nodes.GroupBy)
    schema = schema_of(node) if is_source else None
    if schema is None:
        return False
    names = dict(node.columns) if isinstance(node, nodes.Select) else schema
    return not all(schema[name].type in PLAIN_TYPES for name in names)


def keep_types(plan: Node) -> Node:
    """Returns the plan with the types of its Parquet and Arrow output; see :mod:`mrcore.plan.rewrite.output_types`."""

    def is_table(node: Node) -> bool:
        return isinstance(node, Write) and node.format in COLUMNAR

    if not any(map(is_table, walk(plan))):
        return plan
    from mrcore.plan.rewrite.output_types import with_output_types

    return rebuild(plan, lambda node: with_output_types(node) if isinstance(node, Write) and is_table(node) else node)


def rewrite(plan: Node) -> Node:
    """Returns the plan after all rules, each applied once, from the inputs to the end."""
    for rule in RULES:
        plan = rule(plan)
    return share(plan)
