"""Decides which shuffles are fused stages, and expands the others into operators around a shuffle of pairs.

Both ways give the same elements in the same order; tests run each chain in both.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from mrcore.formats.row_form import CARRIED_KEYS, Column
from mrcore.plan.nodes import (
    Apply,
    Best,
    Clocked,
    CoGroup,
    Distinct,
    Enumerate,
    Explode,
    Group,
    GroupBy,
    InSessions,
    InWindows,
    Join,
    Keyed,
    LateForSessions,
    Limit,
    Materialized,
    Node,
    Operate,
    Order,
    Over,
    Reduce,
    RowIndex,
    Select,
    Size,
    Slice,
    Sort,
    SortBy,
    SortLines,
    Table,
    Tokens,
    Union,
    Where,
    cached_in_nodes,
    rebuild,
    walk,
)
from mrcore.plan.properties import below_native_steps, can_materialize, columns_of, has_all_columns, is_native

_OF_BOTH_TIERS = Tokens | Group | GroupBy | Distinct | Sort | SortLines | Size | InSessions | LateForSessions
_MAKES_ROWS = Where | Select | Explode | Join | Order | Best | Union


def choose_tiers(plan: Node, *, native: bool = True) -> Node:
    """Returns a plan in which each node is either one physical operator or a stage boundary.

    Args:
        native: if False, no stage is fused, and no join is a broadcast hash join.
    """
    mixed: set[str] = set()
    if native and any(isinstance(node, Clocked | InWindows | InSessions) for node in walk(plan)):
        from mrcore.plan.rewrite.timed_stages import materialize_around_times

        plan = materialize_around_times(plan)
    if any(isinstance(node, Join | Order | Best) for node in walk(plan)):
        from mrcore.plan.rewrite.row_shuffles import mixed_keys

        if not native:
            from mrcore.plan.rewrite.ordered_joins import expand_ordered_joins

            plan = expand_ordered_joins(plan, may_broadcast=False)
        mixed = mixed_keys(plan)

    def change(node: Node) -> Node:
        if isinstance(node, Join) and native and node.held:
            return node
        if isinstance(node, Join | Order | Best):
            from mrcore.plan.rewrite.row_shuffles import plan_row_shuffle

            return plan_row_shuffle(node, mixed)
        if isinstance(node, SortBy | CoGroup | Enumerate | Reduce):
            from mrcore.plan.rewrite.element_shuffles import expand_element_shuffle

            return expand_element_shuffle(node)
        if isinstance(node, Over):
            from mrcore.plan.rewrite.over_encodings import with_native_columns

            return with_native_columns(node)
        if isinstance(node, Keyed):
            from mrcore.plan.rewrite import keyed_inputs

            return keyed_inputs.with_native_columns(node)
        if isinstance(node, RowIndex | Slice) and not (node.columns and can_materialize(node.columns)):
            from mrcore.plan.row_index import through_pickles

            return through_pickles(node)
        if (native and is_native(node)) or not isinstance(node, _OF_BOTH_TIERS):
            return node
        from mrcore.plan.rewrite.python_tier import in_python

        return in_python(node)

    return rebuild(_materialize_shared(plan) if native else plan, change)


def _materialize_shared(plan: Node) -> Node:
    """Returns a plan that stores shared rows in column files instead of as Python objects.

    This also applies to limits, row indexes, and joins or sorts that feed a union, since each gets its own stage.
    """
    nodes = walk(plan)
    readers = Counter(below.digest for node in nodes for below in node.inputs)
    shared = {node.digest for node in nodes if readers[node.digest] > 1 and isinstance(node, _MAKES_ROWS)}
    branches = [branch for node in nodes if isinstance(node, Union) and columns_of(node) for branch in node.branches]
    shared |= {branch.digest for branch in branches if isinstance(below_native_steps(branch), Join | Order | Best)}
    limits = {node.digest for node in nodes if isinstance(node, Limit | RowIndex)}
    # Event time must know each row's input file.
    if not (shared or limits) or any(isinstance(node, Clocked) for node in nodes):
        return plan
    rebuilt: dict[bytes, Node] = {}
    for node in nodes:
        new = node.with_inputs(tuple([rebuilt[child.digest] for child in node.inputs]))
        should_materialize = (
            (node.digest in shared or node.digest in limits)
            and has_all_columns(node)
            and not _has_passed_through_python(node)
        )
        if isinstance(new, Limit | RowIndex) and not has_all_columns(node):
            new = _with_other_keys(new, node.inputs[0])
        elif (
            should_materialize
            and not isinstance(new, RowIndex)
            and (columns := columns_of(node))
            and can_materialize(columns)
        ):
            new = Limit(new.input, new.limit, columns) if isinstance(new, Limit) else Materialized(new, columns)
        rebuilt[node.digest] = new
    return rebuilt[plan.digest]


def _with_other_keys(node: Limit | RowIndex, rows: Node) -> Node:
    """Returns a limit or row index over JSON rows that carries their extra keys in an additional column."""
    columns = columns_of(rows)
    is_scanned = (
        isinstance(below_native_steps(rows), Table) if isinstance(node, Limit) else not _has_passed_through_python(rows)
    )
    if not (columns and is_scanned and can_materialize(columns)):
        return node
    from mrcore.engine.operators.row_conversions import PackOtherKeys, RestoreOtherKeys

    packed = (*columns, CARRIED_KEYS)
    rows = Operate(node.input, PackOtherKeys(packed, is_reversible=True))
    restored = (Column(node.name, "int"), *columns) if isinstance(node, RowIndex) else columns
    return Operate(msgspec.structs.replace(node, input=rows, columns=packed), RestoreOtherKeys(restored))


@cached_in_nodes()
def _has_passed_through_python(node: Node) -> bool:
    """Whether the rows have passed through a Python function, which may have modified them."""
    if isinstance(node, Apply):
        from mrcore.engine.functions.known_columns import KnownColumns
        from mrcore.engine.functions.other_keys import KeysAsText, MatchedKeys, RestoredKeys

        # These only drop, pack or unpack extra JSON keys.
        if not isinstance(node.code, KnownColumns | KeysAsText | MatchedKeys | RestoredKeys):
            return not getattr(node.code, "is_implied", False)
    return isinstance(node, SortBy) or (
        not isinstance(node, GroupBy) and any(map(_has_passed_through_python, node.inputs))
    )
