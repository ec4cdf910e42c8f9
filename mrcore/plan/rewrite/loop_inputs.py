"""Partitions the constant input of a loop once, by the key of the groups that each round makes of it.

A round such as ``edges.join(ranks, on="source").group_by("target")`` then finds all rows of a group in one partition.
If the join is a broadcast join, the round needs no shuffle (:mod:`mrcore.stages.aggregate.partitioned_groups`).
"""

from __future__ import annotations

from collections import Counter

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.rows.group_layout import has_series
from mrcore.plan.joins import renamed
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

INPUT_BYTES_MIN = 4 << 20  # the groups of a smaller input are shuffled in less time than its partitions take
DEPTH_MAX = 16  # of the nodes between an aggregation and a join


class _Candidate(NamedTuple):
    """An input of a join, and those of its columns that are keys of a later aggregation."""

    join: Join
    side: int
    by: tuple[str, ...]

    @property
    def key(self) -> tuple[bytes, tuple[str, ...]]:
        """What is the same in each round."""
        return self.join.inputs[self.side].digest, self.by


def partition_loop_inputs(plan: Node) -> Node:
    """Returns the plan in which each large join input that several aggregations group alike is partitioned."""
    nodes = walk(plan)
    unordered = nodes_with_hidden_order(nodes)
    readers = Counter(below.digest for node in nodes for below in node.inputs)
    found = {node.digest: list(_candidates(node, readers)) for node in nodes if _may_finish_in_place(node)}
    uses = Counter(key for candidates in found.values() for key in dict.fromkeys(one.key for one in candidates))
    chosen: dict[bytes, _Candidate] = {}  # by its join
    grouped = set[bytes]()
    for digest, candidates in found.items():
        repeated = [one for one in candidates if uses[one.key] > 1]
        if repeated:
            best = max(repeated, key=lambda one: _input_bytes(one.join.inputs[one.side]))
            chosen[best.join.digest] = best
            grouped.add(digest)
    if not chosen:
        return plan
    made: dict[bytes, Node] = {}
    for node in nodes:
        inputs = [made[one.digest] for one in node.inputs]
        if (one := chosen.get(node.digest)) is not None:
            assert one.join.columns is not None
            inputs[one.side] = Materialized(inputs[one.side], one.join.columns[one.side], one.by)
        new = node.reading(tuple(inputs))
        if isinstance(new, GroupBy) and node.digest in grouped and node.digest in unordered:
            new = UnorderedGroupBy(new.input, new.by, new.aggregates, new.columns, new.shown)
        made[node.digest] = new
    return made[plan.digest]


def _may_finish_in_place(node: Node) -> bool:
    if not isinstance(node, GroupBy) or not is_native(node) or has_series(node.aggregates):
        return False
    return not any(one.definition.is_order_sensitive for one in node.aggregates)


def _candidates(group: Node, readers: Counter[bytes]) -> Iterator[_Candidate]:
    """Yields the join inputs from which keys reach an aggregation unchanged, in rows that nothing else reads."""
    assert isinstance(group, GroupBy)
    node = group.input
    names = list(group.by)
    for _ in range(DEPTH_MAX):
        if not names or readers[node.digest] > 1:
            return
        if isinstance(node, Select):
            made = dict(node.columns)
            sources = [made.get(name, Col(name)) for name in names]
            names = [one.name for one in sources if isinstance(one, Col)]
        elif isinstance(node, Join) and node.columns is not None and node.how not in ("right", "outer"):
            left, right = [[column.name for column in columns] for columns in node.columns]
            if node.how == "inner" and not node.held:
                old = dict(renamed(node, left, right))
                yield from _candidate(node, 1, [old[name] for name in names if name in old])
            names = [name for name in names if name in left]
            yield from _candidate(node, 0, names)
        elif not isinstance(node, Where):
            return
        node = node.inputs[0]


def _candidate(join: Join, side: int, names: list[str]) -> Iterator[_Candidate]:
    assert join.columns is not None
    columns = join.columns[side]
    by = tuple([one.name for one in columns if one.name in names and one.type != "float"])  # 0.0 and -0.0 are one key
    if by and join.whole[side] and can_materialize(columns) and _input_bytes(join.inputs[side]) >= INPUT_BYTES_MIN:
        yield _Candidate(join, side, by)


@cached_in_nodes()
def _input_bytes(node: Node) -> int:
    """Returns the size of the largest table or cached dataset from which a node is computed."""
    if isinstance(node, Cached):
        return sum(part.raw_bytes or part.payload for part in node.stored.parts)
    return node.size or 0 if isinstance(node, Table) else max(map(_input_bytes, node.inputs), default=0)
