"""The rule for limits: a step makes no more elements than the next one takes."""

from __future__ import annotations

from collections import Counter
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.plan.nodes import (
    Apply,
    Collect,
    FirstOfOrder,
    Hooks,
    Limit,
    Node,
    Order,
    RowIndex,
    Select,
    Slice,
    Sort,
    SortBy,
    SortedRows,
    Table,
    Verify,
    on_top_of,
    walk,
)
from mrcore.plan.properties import before_steps

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection


def push_limit(plan: Node) -> Node:
    """Lowers the limits of ``top()``, ``limit()``, ``slice()`` and ``sort_by()`` to what the next step takes."""
    nodes = walk(plan)
    readers = Counter(one.digest for node in nodes for one in node.inputs)
    made: dict[bytes, Node] = {}
    alone = set[bytes]()  # nodes with one reader; others keep what their other readers want
    for node in nodes:
        new = node.reading(tuple([made[one.digest] for one in node.inputs]))
        if isinstance(new, Slice):
            new = _limited_slice(new, alone)
        elif isinstance(new, Sort | Collect | Limit):
            new = _limited(new, alone)
        made[node.digest] = new
        if readers[node.digest] == 1:
            alone.add(new.digest)
    return made[plan.digest]


def _limited(node: Any, alone: Collection[bytes]) -> Node:
    """Returns a node with a limit of its own, and with a limit below it."""
    below = node.input
    if isinstance(below, Limit) and below.digest in alone and not isinstance(node, Sort):
        limit = below.limit if node.limit is None else min(node.limit, below.limit)
        node = msgspec.structs.replace(node, input=below.input, limit=limit)
        below = node.input
    if node.limit is None:
        return node  # type: ignore[no-any-return]
    if isinstance(below, Sort):
        best = msgspec.structs.replace(below, limit=max(1, min(node.limit, below.limit)))
        return best if isinstance(node, Sort) else node.reading((best,))
    found = None if isinstance(node, Sort) else _first_of(below, node.limit, alone)
    return node if found is None else node.reading((found,))  # type: ignore[no-any-return]


def _limited_slice(node: Slice, alone: Collection[bytes]) -> Node:
    """Returns a slice below which a sort is a top-N, if only its first or its last rows are wanted."""
    if node.rows_read is not None:
        first = _first_of(node.input, node.rows_read, alone)
        return node if first is None else node.reading((first,))
    steps, sort = _one_by_one_steps(node.input, alone)
    if node.start >= 0 or sort.digest not in alone or type(sort) is not Order or not sort.columns:
        return node
    # Behind a shuffle, reversed rows would arrive in their logical order, and so tie otherwise than in the whole sort.
    if not isinstance(before_steps(sort.input), Table) or not all(map(_only_selects, steps)):
        return node
    # The last rows of a stable sort are the first ones of the opposite sort of the reversed input.
    backward = Slice(sort.input, is_reversed=True, columns=sort.columns)
    opposite = tuple([(name, not descends) for name, descends in sort.by])
    top = FirstOfOrder(input=backward, by=opposite, names=sort.names, columns=sort.columns, limit=-node.start)
    last = on_top_of(Slice(top, 0, -node.start, is_reversed=True, columns=sort.columns), steps)
    return last if node.stop is None and not node.is_reversed else node.reading((last,))


def _only_selects(step: Node) -> bool:
    """Whether a step can neither fail nor count anything in the rows that it no longer gets."""
    return isinstance(step, Select) and all(isinstance(value, Col) for _, value in step.columns)


def _one_by_one_steps(node: Node, alone: Collection[bytes]) -> tuple[list[Node], Node]:
    """Returns the steps that end in a node and make one element of each, last first, and the node below them."""
    steps = []
    while node.digest in alone and _is_one_by_one(node):
        steps.append(node)
        node = node.inputs[0]
    return steps, node


def _first_of(node: Node, limit: int, alone: Collection[bytes]) -> Node | None:
    """Returns the node over rows of which only so many are sorted or numbered; None if it takes no such rows."""
    steps, node = _one_by_one_steps(node, alone)
    if node.digest in alone and isinstance(node, Slice):
        return on_top_of(_limited_slice(_first_of_slice(node, limit), alone), steps)
    if node.digest in alone and isinstance(node, RowIndex):
        return on_top_of(_limited(Limit(node.input, limit), alone), [*steps, node])
    if node.digest in alone and isinstance(node, SortBy):
        return on_top_of(msgspec.structs.replace(node, limit=limit), steps)
    if node.digest not in alone or not isinstance(node, Order):
        return None
    first = FirstOfOrder(input=node.input, by=node.by, names=node.names, columns=node.columns, limit=limit)
    return on_top_of(first, steps)


def _first_of_slice(node: Slice, limit: int) -> Slice:
    """Returns a slice that begins with the same ``limit`` rows, and has no more if that can be known in advance."""
    limit = min(limit, 1 << 62)
    if node.is_reversed:
        is_whole = node.start == 0 and node.stop is None
        return msgspec.structs.replace(node, start=-limit) if is_whole and limit else node
    if node.start < 0 or (node.stop is not None and node.stop < 0):
        return node
    stop = min(node.start + limit, 1 << 62 if node.stop is None else node.stop)
    return msgspec.structs.replace(node, stop=stop)


def _is_one_by_one(node: Node) -> bool:
    if isinstance(node, Apply):
        return node.kind in ("map", "key_by") and node.hooks == Hooks()
    return isinstance(node, Select | SortedRows | Verify)
