"""Partitions the constant input of a loop once, by the key on which each iteration aggregates it.

An iteration such as ``edges.join(ranks, on="source").group_by("target")`` then finds all rows of a group in one
partition. If the join is a broadcast join, the iteration needs no shuffle
(:mod:`mrcore.stages.aggregate.partitioned_groups`).
"""

from __future__ import annotations

from collections import Counter

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.rows.group_layout import has_series
from mrcore.plan.joins import right_output_names
from mrcore.plan.nodes import (
    Cached,
    GroupBy,
    Join,
    Materialized,
    Node,
    Select,
    Table,
    UnorderedGroupBy,
    Where,
    cached_in_nodes,
    walk,
)
from mrcore.plan.ordering import nodes_with_hidden_order
from mrcore.plan.properties import can_materialize, is_native

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

INPUT_BYTES_MIN = 4 << 20  # for a smaller input, shuffling the groups is faster than partitioning
DEPTH_MAX = 16  # the number of nodes searched between an aggregation and a join


class _Candidate(NamedTuple):
    """An input of a join, and those of its columns that are keys of a later aggregation."""

    join: Join
    side: int
    by: tuple[str, ...]

    @property
    def key(self) -> tuple[bytes, tuple[str, ...]]:
        """The input's digest and key columns, which identify the candidate across iterations."""
        return self.join.inputs[self.side].digest, self.by


def partition_loop_inputs(plan: Node) -> Node:
    """Returns a plan that pre-partitions each large join input which several aggregations group by the same key."""
    nodes = walk(plan)
    unordered = nodes_with_hidden_order(nodes)
    readers = Counter(below.digest for node in nodes for below in node.inputs)
    candidates_by_group = {
        node.digest: list(_candidates(node, readers)) for node in nodes if _may_finish_in_place(node)
    }
    use_counts = Counter(
        key
        for candidates in candidates_by_group.values()
        for key in dict.fromkeys(candidate.key for candidate in candidates)
    )
    choice_by_join: dict[bytes, _Candidate] = {}
    affected_groups = set[bytes]()
    for digest, candidates in candidates_by_group.items():
        repeated = [candidate for candidate in candidates if use_counts[candidate.key] > 1]
        if repeated:
            best = max(repeated, key=lambda candidate: _input_bytes(candidate.join.inputs[candidate.side]))
            choice_by_join[best.join.digest] = best
            affected_groups.add(digest)
    if not choice_by_join:
        return plan
    rebuilt_nodes: dict[bytes, Node] = {}
    for node in nodes:
        inputs = [rebuilt_nodes[source.digest] for source in node.inputs]
        if (choice := choice_by_join.get(node.digest)) is not None:
            assert choice.join.columns is not None
            inputs[choice.side] = Materialized(inputs[choice.side], choice.join.columns[choice.side], choice.by)
        new = node.with_inputs(tuple(inputs))
        if isinstance(new, GroupBy) and node.digest in affected_groups and node.digest in unordered:
            new = UnorderedGroupBy(new.input, new.by, new.aggregates, new.columns, new.shown)
        rebuilt_nodes[node.digest] = new
    return rebuilt_nodes[plan.digest]


def _may_finish_in_place(node: Node) -> bool:
    """Whether a node is a native aggregation that could skip its shuffle if its input were partitioned by key."""
    if not isinstance(node, GroupBy) or not is_native(node) or has_series(node.aggregates):
        return False
    return not any(aggregate.definition.is_order_sensitive for aggregate in node.aggregates)


def _candidates(group: Node, readers: Counter[bytes]) -> Iterator[_Candidate]:
    """Yields the join inputs whose columns reach the aggregation unchanged as keys, through unshared nodes."""
    assert isinstance(group, GroupBy)
    node = group.input
    names = list(group.by)
    for _ in range(DEPTH_MAX):
        if not names or readers[node.digest] > 1:
            return
        if isinstance(node, Select):
            expressions = dict(node.columns)
            sources = [expressions.get(name, Col(name)) for name in names]
            names = [source.name for source in sources if isinstance(source, Col)]
        elif isinstance(node, Join) and node.columns is not None and node.how not in ("right", "outer"):
            left, right = [[column.name for column in columns] for columns in node.columns]
            if node.how == "inner" and not node.held:
                input_names = dict(right_output_names(node, left, right))
                yield from _candidate(node, 1, [input_names[name] for name in names if name in input_names])
            names = [name for name in names if name in left]
            yield from _candidate(node, 0, names)
        elif not isinstance(node, Where):
            return
        node = node.inputs[0]


def _candidate(join: Join, side: int, names: list[str]) -> Iterator[_Candidate]:
    """Yields one side of a join as a candidate, if it is large and can be partitioned by some of ``names``."""
    assert join.columns is not None
    columns = join.columns[side]
    # 0.0 and -0.0 are one key.
    by = tuple([column.name for column in columns if column.name in names and column.type != "float"])
    if by and join.whole[side] and can_materialize(columns) and _input_bytes(join.inputs[side]) >= INPUT_BYTES_MIN:
        yield _Candidate(join, side, by)


@cached_in_nodes()
def _input_bytes(node: Node) -> int:
    """Returns the size of the largest table or cached dataset from which a node is computed."""
    if isinstance(node, Cached):
        return sum(part.raw_bytes or part.payload for part in node.stored.parts)
    return node.size or 0 if isinstance(node, Table) else max(map(_input_bytes, node.inputs), default=0)
