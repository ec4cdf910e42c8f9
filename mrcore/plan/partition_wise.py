"""Marks a sequence of steps that processes each partition of rows independently, as ``unique()`` does.

Such a method expands to row numbers, aggregations, joins and sorts. No rule could deduce from those steps that a
predicate on the partition keys can be pushed below them. The two marker nodes do not change any row, and
:mod:`mrcore.plan.rewrite.predicate_pushdown` removes them.
"""

from __future__ import annotations

from mrcore.plan.digests import digest_of
from mrcore.plan.nodes import Node, Select

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


class PartitionsBegin(Select, frozen=True, eq=False, kw_only=True):
    """Marks the input of partition-wise steps, its only consumers. ``label`` matches its :class:`PartitionsEnd`."""

    label: bytes


class PartitionsEnd(Select, frozen=True, eq=False, kw_only=True):
    """Marks the output of partition-wise steps, in which the columns ``keys`` still have their input values."""

    label: bytes
    keys: tuple[str, ...]


def partition_wise(rows: Node, keys: Iterable[str], purpose: object, add_steps: Callable[[Node], Node]) -> Node:
    """Returns ``add_steps(rows)`` between a :class:`PartitionsBegin` and a :class:`PartitionsEnd`.

    Args:
        keys: the partition columns. Removing a partition from the input must remove its results and change no others.
        purpose: any value that distinguishes calls which add different steps to the same rows.
    """
    label = digest_of([rows, purpose])
    begin = PartitionsBegin(rows, (), keeps=True, label=label)
    return PartitionsEnd(add_steps(begin), (), keeps=True, label=label, keys=tuple(keys))
