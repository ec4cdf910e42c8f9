"""Limit pushdown: a step produces no more elements than its consumer reads."""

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
from mrcore.plan.properties import below_native_steps

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection


def push_limit(plan: Node) -> Node:
    """Returns a plan in which ``top()``, ``limit()``, ``slice()`` and sorts produce only the rows that are read."""
    nodes = walk(plan)
    consumer_counts = Counter(source.digest for node in nodes for source in node.inputs)
    rebuilt_nodes: dict[bytes, Node] = {}
    unshared = set[bytes]()  # only nodes with a single consumer may be limited
    for node in nodes:
        new = node.with_inputs(tuple([rebuilt_nodes[source.digest] for source in node.inputs]))
        if isinstance(new, Slice):
            new = _limited_slice(new, unshared)
        elif isinstance(new, Sort | Collect | Limit):
            new = _limited(new, unshared)
        rebuilt_nodes[node.digest] = new
        if consumer_counts[node.digest] == 1:
            unshared.add(new.digest)
    return rebuilt_nodes[plan.digest]


def _limited(node: Any, unshared: Collection[bytes]) -> Node:
    """Returns a ``top``, ``collect`` or ``limit`` node with its limit merged with, or pushed into, its input.

    ``unshared`` holds the digests of the nodes with a single consumer.
    """
    below = node.input
    if isinstance(below, Limit) and below.digest in unshared and not isinstance(node, Sort):
        limit = below.limit if node.limit is None else min(node.limit, below.limit)
        node = msgspec.structs.replace(node, input=below.input, limit=limit)
        below = node.input
    if node.limit is None:
        return node  # type: ignore[no-any-return]
    if isinstance(below, Sort):
        top = msgspec.structs.replace(below, limit=max(1, min(node.limit, below.limit)))
        return top if isinstance(node, Sort) else node.with_inputs((top,))
    limited_input = None if isinstance(node, Sort) else _with_limit_pushed(below, node.limit, unshared)
    return node if limited_input is None else node.with_inputs((limited_input,))  # type: ignore[no-any-return]


def _limited_slice(node: Slice, unshared: Collection[bytes]) -> Node:
    """Returns a slice whose input sort has become a top-N, if only its first or last rows are needed."""
    if node.rows_read is not None:
        first = _with_limit_pushed(node.input, node.rows_read, unshared)
        return node if first is None else node.with_inputs((first,))
    steps, sort = _one_by_one_steps(node.input, unshared)
    if node.start >= 0 or sort.digest not in unshared or type(sort) is not Order or not sort.columns:
        return node
    # After a shuffle, the reversed rows would arrive in logical order, and ties would differ from the full sort.
    if not isinstance(below_native_steps(sort.input), Table) or not all(map(_only_selects, steps)):
        return node
    # The last rows of a stable sort are the first ones of the opposite sort of the reversed input.
    backward = Slice(sort.input, is_reversed=True, columns=sort.columns)
    opposite = tuple([(name, not descends) for name, descends in sort.by])
    top = FirstOfOrder(input=backward, by=opposite, names=sort.names, columns=sort.columns, limit=-node.start)
    last = on_top_of(Slice(top, 0, -node.start, is_reversed=True, columns=sort.columns), steps)
    return last if node.stop is None and not node.is_reversed else node.with_inputs((last,))


def _only_selects(step: Node) -> bool:
    """Whether a step only copies columns, so that giving it fewer rows cannot hide an error or change a count."""
    return isinstance(step, Select) and all(isinstance(value, Col) for _, value in step.columns)


def _one_by_one_steps(node: Node, unshared: Collection[bytes]) -> tuple[list[Node], Node]:
    """Returns the unshared one-to-one steps that end at ``node``, last step first, and the node below them."""
    steps = []
    while node.digest in unshared and _is_one_to_one(node):
        steps.append(node)
        node = node.inputs[0]
    return steps, node


def _with_limit_pushed(node: Node, limit: int, unshared: Collection[bytes]) -> Node | None:
    """Returns the plan with ``limit`` pushed into a sort, slice or row index below it, or None if there is none."""
    steps, node = _one_by_one_steps(node, unshared)
    if node.digest in unshared and isinstance(node, Slice):
        return on_top_of(_limited_slice(_first_of_slice(node, limit), unshared), steps)
    if node.digest in unshared and isinstance(node, RowIndex):
        return on_top_of(_limited(Limit(node.input, limit), unshared), [*steps, node])
    if node.digest in unshared and isinstance(node, SortBy):
        return on_top_of(msgspec.structs.replace(node, limit=limit), steps)
    if node.digest not in unshared or not isinstance(node, Order):
        return None
    first = FirstOfOrder(input=node.input, by=node.by, names=node.names, columns=node.columns, limit=limit)
    return on_top_of(first, steps)


def _first_of_slice(node: Slice, limit: int) -> Slice:
    """Returns the slice narrowed to its first ``limit`` rows, or unchanged if that depends on the input size."""
    limit = min(limit, 1 << 62)
    if node.is_reversed:
        is_whole = node.start == 0 and node.stop is None
        return msgspec.structs.replace(node, start=-limit) if is_whole and limit else node
    if node.start < 0 or (node.stop is not None and node.stop < 0):
        return node
    stop = min(node.start + limit, 1 << 62 if node.stop is None else node.stop)
    return msgspec.structs.replace(node, stop=stop)


def _is_one_to_one(node: Node) -> bool:
    """Whether a step outputs exactly one element for each input element, in order."""
    if isinstance(node, Apply):
        return node.kind in ("map", "key_by") and node.hooks == Hooks()
    return isinstance(node, Select | SortedRows | Verify)
