"""Marks the steps that compute something for each partition of rows on its own, as ``unique()`` does.

Such a method expands to row numbers, groups, joins and sorts, and no rule could tell from these that a predicate on the
partition keys may be applied before them. The two markers change no row, and
:mod:`mrcore.plan.rewrite.predicate_pushdown` removes them.
"""

from __future__ import annotations

from mrcore.plan.digests import digest_of
from mrcore.plan.nodes import Node, Select

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


class PartitionsBegin(Select, frozen=True, eq=False, kw_only=True):
    """The input of the steps. Nothing else reads it, and ``label`` pairs it with its :class:`PartitionsEnd`."""

    label: bytes


class PartitionsEnd(Select, frozen=True, eq=False, kw_only=True):
    """The output of the steps, in which the columns ``keys`` have the values that they had in the input."""

    label: bytes
    keys: tuple[str, ...]


def partition_wise(rows: Node, keys: Iterable[str], purpose: object, add_steps: Callable[[Node], Node]) -> Node:
    """Returns ``add_steps(rows)`` between markers.

    Args:
        keys: removing all rows with some values of these columns must remove their results, and change no others.
        purpose: differs between calls that add different steps to the same rows.
    """
    label = digest_of([rows, purpose])
    begin = PartitionsBegin(rows, (), keeps=True, label=label)
    return PartitionsEnd(add_steps(begin), (), keeps=True, label=label, keys=tuple(keys))
