"""Finds which readers want elements sorted by key, and which want them in part files, as a hash has partitioned them.

Where readers of several kinds follow one shuffle through the same functions, the job calls these functions once for
each kind. So the output of an end is the same whatever other ends the job has.

Event time wants rows in the order of their files, too; see :func:`below_clocks`.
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


class _Use(NamedTuple):
    """What a reader wants: elements in order, or in part files, perhaps in a certain number of them."""

    ordered: bool
    parts: int | None = None


def part_orders(plan: Node) -> Node:
    """Returns the plan in which no chain of functions behind a shuffle serves readers of two kinds."""
    nodes = walk(plan)
    uses = _uses(nodes)
    if not any(isinstance(node, SHUFFLES) and len(uses[node.digest]) > 1 for node in nodes):
        return plan
    rebuilt: dict[tuple[bytes, _Use | None], Node] = {}
    for node in nodes:
        here = list(uses[node.digest])
        # One kind has the shuffle as it is, and so have readers of no kind.
        first = min((use for use in here if not use.ordered), key=lambda use: use.parts or 0, default=None)
        for use in (None, *here):
            takes = _passed_on(node, use)
            new = node.reading(tuple([rebuilt[child.digest, takes] for child in node.inputs]))
            if isinstance(node, SHUFFLES) and len(here) > 1 and use is not None and use != first:
                new = InOrder(new) if use.ordered else _in_parts(new, use.parts)
            rebuilt[node.digest, use] = new
    return rebuilt[plan.digest, None]


def _in_parts(shuffle: Node, parts: int | None) -> Node:
    """Returns a shuffle of its own for part files in this number."""
    if isinstance(shuffle, Group | Repartition) and not is_native(shuffle):
        return shuffle if shuffle.partitions else msgspec.structs.replace(shuffle, partitions=parts)
    return InParts(shuffle, parts)


def _uses(nodes: Sequence[Node]) -> dict[bytes, dict[_Use, None]]:
    """Returns for each node what its readers want of it, without another shuffle in between."""
    uses: dict[bytes, dict[_Use, None]] = {node.digest: {} for node in nodes}
    for node in reversed(nodes):
        for use in (None, *uses[node.digest]):
            if (takes := _passed_on(node, use)) is not None:
                for child in node.inputs:
                    uses[child.digest][takes] = None
    return uses


def _passed_on(node: Node, use: _Use | None) -> _Use | None:
    """Returns what a node wants of its inputs if its own readers have this use for it."""
    if isinstance(node, (*SHUFFLES, Ends)) or is_native(node):  # native readers have stages of their own
        return None
    if Required.LOGICAL in required_of_inputs(node, Required.REPEATABLE):
        return _Use(True)
    if isinstance(node, End):
        return _Use(False, node.partitions) if isinstance(node, Write) else None
    return use


def below_clocks(nodes: list[Node]) -> set[bytes]:
    """Returns the digests of nodes whose files must be known behind them, because event time moves file by file.

    Each of their readers reads the files again, instead of rows that a stage has left.
    """
    digests: set[bytes] = set()
    for node in nodes:
        step = operator_of(node) if isinstance(node, Clocked | Operate) else None
        if isinstance(step, Clock) and step.is_ordered:
            digests |= {below.digest for below in walk(node)[:-1]}
    return digests
