"""Decides whether the groups of a pane are in a dense table, and for which keys: by the keys of the pane before it."""

from __future__ import annotations

from typing import NamedTuple

from mrcore.kernels.streaming.dense import DenseTable, dense_bytes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.kernels.groupby.grouping import GroupTable, States

SPARSE = 4
"""A dense table has room for so many keys for each that occurs, because it is read from end to end."""
FEW = 1024
"""Tables for so few keys are always read at once."""


class KeyRange(NamedTuple):
    """The keys of a dense table."""

    first: int
    size: int

    @property
    def last(self) -> int:
        """The greatest one."""
        return self.first + self.size - 1


class KeyRanges:
    """Chooses the keys of dense tables, one pane after the other.

    Args:
        bytes_max: most bytes of a table.
    """

    def __init__(self, states: States, bytes_max: int) -> None:
        self._states = states
        self._bytes_max = bytes_max
        self._begun = 0
        self._chosen: KeyRange | None = None

    def choose(self, dense: DenseTable | None, others: GroupTable | None) -> KeyRange | None:
        """Returns the keys for a new pane; None: its groups need another table.

        To look at all keys takes time. So this happens for the 1st, 2nd, 4th, 8th, ... pane, and when keys did not fit.

        Args:
            dense, others: tables of the pane before.
        """
        self._begun += 1
        is_asked = self._begun & (self._begun - 1) == 0 or (dense is not None and others is not None)
        if is_asked and (dense is not None or others is not None):
            self._chosen = self._look(dense, others)
        return self._chosen

    def _look(self, dense: DenseTable | None, others: GroupTable | None) -> KeyRange | None:
        found = [(0, 0, 0) if dense is None else dense.count(), (0, 0, 0) if others is None else others.bounds()]
        if not (known := [one for one in found if one[0]]):
            return None
        groups = sum(one[0] for one in known)
        least = min(one[1] for one in known)
        most = max(one[2] for one in known)
        size = most - least + 1
        if size > SPARSE * groups + FEW:
            return None
        chosen = self._chosen
        if chosen is not None and chosen.first <= least and most <= chosen.last and chosen.size <= 2 * size + FEW:
            return chosen  # so that tables can be used again
        spare = size // 8 + FEW // 16
        wanted = KeyRange(max(least - spare, -1 << 62), size + 2 * spare)
        return wanted if dense_bytes(self._states, wanted.size) <= self._bytes_max and most < 1 << 62 else None
