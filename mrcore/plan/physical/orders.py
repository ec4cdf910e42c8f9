"""Separates the consumers of a shuffle that need sorted output from those that need hash-partitioned part files.

If consumers with different needs read one shuffle through the same user functions, the job runs those functions once
per need. The output of a sink therefore does not depend on the job's other sinks.

Event time also constrains the order, because it needs rows in file order; see :func:`below_clocks`.
"""

from __future__ import annotations

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.row_spec import Clock
from mrcore.plan.nodes import (
    Clocked,
    End,
    Ends,
    Group,
    InOrder,
    InParts,
    Node,
    Operate,
    Repartition,
    Write,
    walk,
)
from mrcore.plan.ordering import SHUFFLES, Required, required_of_inputs
from mrcore.plan.physical.operator_choice import operator_of
from mrcore.plan.properties import is_native

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class _Layout(NamedTuple):
    """The layout that a consumer needs: elements in order, or part files, optionally a given number of them."""

    ordered: bool
    parts: int | None = None


def separate_shuffle_consumers(plan: Node) -> Node:
    """Returns a plan in which the steps after a shuffle are duplicated for each layout that their consumers need."""
    nodes = walk(plan)
    layouts_by_node = _required_layouts(nodes)
    if not any(isinstance(node, SHUFFLES) and len(layouts_by_node[node.digest]) > 1 for node in nodes):
        return plan
    rebuilt: dict[tuple[bytes, _Layout | None], Node] = {}
    for node in nodes:
        layouts = list(layouts_by_node[node.digest])
        # One layout uses the shuffle unchanged, as do consumers without a requirement.
        default_layout = min(
            (layout for layout in layouts if not layout.ordered), key=lambda layout: layout.parts or 0, default=None
        )
        for layout in (None, *layouts):
            input_layout = _input_layout(node, layout)
            new = node.with_inputs(tuple([rebuilt[child.digest, input_layout] for child in node.inputs]))
            if isinstance(node, SHUFFLES) and len(layouts) > 1 and layout is not None and layout != default_layout:
                new = InOrder(new) if layout.ordered else _in_parts(new, layout.parts)
            rebuilt[node.digest, layout] = new
    return rebuilt[plan.digest, None]


def _in_parts(shuffle: Node, parts: int | None) -> Node:
    """Returns a separate copy of a shuffle that produces ``parts`` part files."""
    if isinstance(shuffle, Group | Repartition) and not is_native(shuffle):
        return shuffle if shuffle.partitions else msgspec.structs.replace(shuffle, partitions=parts)
    return InParts(shuffle, parts)


def _required_layouts(nodes: Sequence[Node]) -> dict[bytes, dict[_Layout, None]]:
    """Returns, by node digest, the layouts required by the node's consumers up to the next shuffle."""
    layouts: dict[bytes, dict[_Layout, None]] = {node.digest: {} for node in nodes}
    for node in reversed(nodes):
        for layout in (None, *layouts[node.digest]):
            if (input_layout := _input_layout(node, layout)) is not None:
                for child in node.inputs:
                    layouts[child.digest][input_layout] = None
    return layouts


def _input_layout(node: Node, output_layout: _Layout | None) -> _Layout | None:
    """Returns the layout that a node requires of its inputs, given the layout required of its output, or None."""
    if isinstance(node, (*SHUFFLES, Ends)) or is_native(node):  # native readers have stages of their own
        return None
    if Required.LOGICAL in required_of_inputs(node, Required.REPEATABLE):
        return _Layout(True)
    if isinstance(node, End):
        return _Layout(False, node.partitions) if isinstance(node, Write) else None
    return output_layout


def below_clocks(nodes: list[Node]) -> set[bytes]:
    """Returns the digests of the nodes upstream of a ``with_time()`` step that tracks event time per file.

    Each consumer of such a node must read the files again, because materialized rows lose their file boundaries.
    """
    digests: set[bytes] = set()
    for node in nodes:
        step = operator_of(node) if isinstance(node, Clocked | Operate) else None
        if isinstance(step, Clock) and step.is_ordered:
            digests |= {below.digest for below in walk(node)[:-1]}
    return digests
