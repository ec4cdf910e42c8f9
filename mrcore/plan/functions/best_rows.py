"""Python functions that find the best rows of each group; see :mod:`mrcore.plan.functions`.

A row becomes a pair: the key of its group, and its sort key with its values. The aggregate keeps the first of these, in
map tasks already, so no group is ever in memory. Native code does the same where it reads or writes the rows.
"""

from __future__ import annotations

import heapq
import operator
from typing import Any

from mrcore.engine.aggregates import Several
from mrcore.plan.functions.row_functions import KeyOfRow, Packed, SortKey

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.formats.row_form import Column
    from mrcore.kernels.codec import ValueCodec
    from mrcore.kernels.fold import Folder

_sort_key = operator.itemgetter(0)


class GroupedPair:
    """Returns the pair of a row. ``columns`` are those of rows that have no others."""

    def __init__(
        self, by: tuple[str, ...], order: tuple[tuple[str, bool], ...], names: tuple[str, ...],
        columns: tuple[Column, ...] = (),
    ) -> None:  # fmt: skip
        self.key, self.order, self.packed, self.columns = KeyOfRow(by), SortKey(order), Packed(names), columns

    def __call__(self, row: dict[str, Any]) -> tuple[bytes, tuple[bytes, Any]]:
        return self.key(row), (self.order(row), self.packed.pack(row))


class BestOf(Several):
    """Keeps the first values of each key, by their sort keys; equal ones stay in their order."""

    def __init__(self, limit: int) -> None:
        self.limit = limit

    def folder(self, codec: ValueCodec) -> Folder:
        """Returns native code that does the same."""
        from mrcore.kernels.best import BestRows

        return BestRows(self.limit, codec)

    def fold(self, values: Iterable[tuple[bytes, Any]]) -> list[tuple[bytes, Any]]:
        """Returns the values that are kept."""
        return heapq.nsmallest(self.limit, values, key=_sort_key)

    result = fold

    def __repr__(self) -> str:
        return f"top {self.limit}"


class RowsOfBest:
    """Yields the rows of a group that were kept."""

    def __init__(self, names: tuple[str, ...]) -> None:
        self.packed = Packed(names)

    def __call__(self, group: tuple[bytes, Iterable[tuple[bytes, Any]]]) -> Iterable[dict[str, Any]]:
        return [self.packed.unpack(packed) for _, packed in group[1]]
