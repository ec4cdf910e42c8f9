"""The optimizer: rewrites a logical plan with rules that may change how it is computed, but never its result.

Each rule is a function from plan to plan. The reference interpreter in ``tests/support/plan_reference.py`` must give
the same result before and after it. :mod:`mrcore.plan.physical` then lowers the rewritten plan to stages.

Start with :func:`prepare`, which applies the rules in order. The modules, by topic:

- Rules for every plan: ``rules``, ``row_columns``, ``limits``, ``samples``, ``caches``.
- Pushdown: ``predicate_pushdown``, ``purity``, ``projection_pushdown``, ``checked_columns``, ``late_key_checks``.
- Joins: ``join_order``, ``join_graph``, ``join_context``, ``semi_join_reduction``, ``broadcast_joins``,
  ``build_sides``, ``ordered_joins``, ``shared_joins``, ``loop_inputs``.
- Order and part files: ``sort_enforcement``, ``sort_ties``, ``stream_order``, ``part_counts``.
- Faster equivalents: ``line_tables``, ``column_values``, ``row_counts``, ``shifted_sums``.
- Nested, wide and JSON values: ``cells``, ``cell_expressions``, ``cell_aggregates``, ``json_columns``,
  ``typed_fields``, ``over_encodings``, ``keyed_inputs``.
- Exact output: ``output_types``, ``number_spellings``, ``carried_columns``, ``kept_keys``.
- Choosing native or Python operators, during lowering: ``tiers``, ``python_tier``, ``row_shuffles``,
  ``element_shuffles``, ``timed_stages``.
- CLI options: ``raw_texts``, ``without_combiners``.
"""

from __future__ import annotations

from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.plan import nodes
from mrcore.plan.nodes import Write, rebuild, walk
from mrcore.plan.properties import reads_json, schema_of
from mrcore.plan.rewrite.caches import use_caches
from mrcore.plan.rewrite.row_columns import state_columns, type_expressions
from mrcore.plan.rewrite.rules import RULES, forget_times, share

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Node

_TEXT_NODES = nodes.Scan | nodes.Tokens | nodes.Group | nodes.Distinct | nodes.Sort | nodes.End
"""The row rules cannot change a plan made only of these nodes, so they are not imported for it."""
_LOSE_ORDER = {nodes.Join, nodes.GroupBy, nodes.Best, nodes.Distinct}


def prepare(plan: Node, memory: int | None = None, *, skips_bad: bool = False) -> Node:
    """Returns the optimized logical plan, from which the physical plan is built.

    Each rule runs once, over the whole plan. Its module is imported only if the plan has a node that it can change,
    because imports take most of the time of a small job.

    Args:
        memory: the job's memory budget in bytes, or None if the user has set none.
        skips_bad: the job skips malformed rows, and rows on which a step fails.
    """
    kinds = set(map(type, walk(plan)))
    # A stream's stored state depends on its steps, so the rules that move or replace steps are for batch jobs alone.
    is_batch = plan.is_bounded
    has_joins = nodes.Join in kinds

    # ---- Rules that need the plan as the program wrote it.
    if is_batch and any(isinstance(node, Write) and node.partitions for node in walk(plan)):
        from mrcore.plan.rewrite.part_counts import keep_part_counts

        plan = keep_part_counts(plan)
    plan = keep_types(plan)
    if all(isinstance(node, _TEXT_NODES) for node in walk(plan)):
        return rewrite(use_caches(plan))
    if kinds & {nodes.Order, nodes.SortLines, nodes.SortBy} and kinds & _LOSE_ORDER:
        from mrcore.plan.lost_sorts import note_lost_sorts

        note_lost_sorts(plan)

    # ---- Convert nodes to typed row steps where possible, because the later rules understand only those.
    from mrcore.plan.rewrite.column_values import group_values
    from mrcore.plan.rewrite.json_columns import key_json_values
    from mrcore.plan.rewrite.row_counts import count_rows

    # For a stream, this depends on its stored state; see mrcore.dataflow.unbounded.resumed_streams.
    if nodes.Scan in kinds and is_batch:
        from mrcore.plan.rewrite.line_tables import read_line_tables

        plan = read_line_tables(plan)
    plan = forget_times(plan)
    if is_batch and any(map(_concerns_json_keys, walk(plan))) and reads_json(plan):
        from mrcore.plan.rewrite.kept_keys import keep_extra_keys

        plan = keep_extra_keys(plan, skips_bad=skips_bad)
    plan = group_values(plan)
    if nodes.Keyed in kinds:
        from mrcore.plan.rewrite.keyed_inputs import with_last_events

        plan = with_last_events(plan)
    if nodes.Explode in kinds:
        from mrcore.plan.lists import read_fields

        plan = read_fields(plan)
    plan = key_json_values(plan)
    plan = type_expressions(plan)
    if any(isinstance(node, nodes.GroupBy) and not node.by and len(node.aggregates) > 1 for node in walk(plan)):
        from mrcore.plan.rewrite.shifted_sums import share_shifted_sums

        plan = share_shifted_sums(plan)
    plan = count_rows(plan, skips_bad=skips_bad)

    # ---- Push filters before projections, so that a column that only a filter reads is dropped right after it.
    if is_batch:
        from mrcore.plan.rewrite.predicate_pushdown import push_predicates
        from mrcore.plan.rewrite.projection_pushdown import ProjectionPushdown

        plan = push_predicates(plan, skips_bad=skips_bad)
        if skips_bad:
            from mrcore.plan.rewrite.checked_columns import CheckingProjectionPushdown

            plan = CheckingProjectionPushdown(plan).run()
        else:
            if has_joins:
                from mrcore.plan.rewrite.shared_joins import copy_shared_joins

                if (with_copies := copy_shared_joins(plan)) != plan:
                    plan = push_predicates(with_copies)
            if nodes.SelectRemaining in kinds and nodes.Apply in kinds:
                from mrcore.plan.rewrite.late_key_checks import push_late_key_checks

                plan = push_late_key_checks(plan)
            plan = ProjectionPushdown(plan).run()
            if has_joins and nodes.Order in kinds:
                from mrcore.plan.rewrite.sort_ties import break_sort_ties

                plan = break_sort_ties(plan)
        if any(isinstance(node, nodes.Table) and node.inner for node in walk(plan)):
            from mrcore.plan.rewrite.typed_fields import parse_typed_fields

            plan = parse_typed_fields(plan)  # for the steps that could not move into a scan
    plan = state_columns(plan)  # the columns are final, and the rules below read them

    # ---- Sorts come before joins, because a join whose order does not matter has more strategies.
    if has_joins or kinds & {nodes.Order, nodes.PositionOrder}:
        from mrcore.plan.rewrite.sort_enforcement import enforce_orders

        plan = enforce_orders(plan)
    if has_joins:
        from mrcore.plan.rewrite.broadcast_joins import choose_broadcast_joins
        from mrcore.plan.rewrite.build_sides import choose_build_sides
        from mrcore.plan.rewrite.join_order import optimize_joins
        from mrcore.plan.rewrite.ordered_joins import expand_ordered_joins

        plan = choose_broadcast_joins(plan, memory)  # uses the sizes after projection pushdown
        if is_batch:
            plan = optimize_joins(plan)  # uses the row counts after predicate pushdown
        plan = expand_ordered_joins(plan)  # only joins that are not broadcast
        plan = choose_build_sides(plan)  # includes the joins that the rules above added
        if _has_input_of_several_joins(plan):
            from mrcore.plan.rewrite.loop_inputs import partition_loop_inputs

            plan = partition_loop_inputs(plan)

    # ---- Cells come after the rules above, which do not support them, and before caches, which hide the schema.
    if is_batch and any(map(_makes_objects, walk(plan))):
        from mrcore.plan.rewrite.cells import use_cells

        plan = use_cells(plan)
    return rewrite(use_caches(plan))


def _concerns_json_keys(node: Node) -> bool:
    """Whether a node is a projection that may pass on extra JSON keys, or may be a marker for them."""
    return isinstance(node, nodes.SelectRemaining) or (isinstance(node, nodes.Select) and not node.columns)


def _has_input_of_several_joins(plan: Node) -> bool:
    joined = [source.digest for node in walk(plan) if isinstance(node, nodes.Join) for source in node.inputs]
    return len(set(joined)) < len(joined)


def _makes_objects(node: Node) -> bool:
    """Whether a node reads or computes a nested or wide column, which would hold Python objects."""
    if isinstance(node, nodes.Cached):
        return not all(column.type in PLAIN_TYPES for column in node.stored.columns)
    is_source = isinstance(node, nodes.Table | nodes.RowBatches | nodes.Select | nodes.GroupBy)
    schema = schema_of(node) if is_source else None
    if schema is None:
        return False
    names = dict(node.columns) if isinstance(node, nodes.Select) else schema
    return not all(schema[name].type in PLAIN_TYPES for name in names)


def keep_types(plan: Node) -> Node:
    """Returns a plan whose Parquet and Arrow output keeps the input's exact types; see ``output_types``."""

    def is_table(node: Node) -> bool:
        return isinstance(node, Write) and node.format in COLUMNAR

    if not any(map(is_table, walk(plan))):
        return plan
    from mrcore.plan.rewrite.output_types import with_output_types

    return rebuild(plan, lambda node: with_output_types(node) if isinstance(node, Write) and is_table(node) else node)


def rewrite(plan: Node) -> Node:
    """Returns the plan after applying each of ``RULES`` once, from the scans to the sink."""
    for rule in RULES:
        plan = rule(plan)
    return share(plan)
