"""Decides from the previous pane's keys whether a pane uses a dense table, and for which key range."""

from __future__ import annotations

from typing import NamedTuple

from mrcore.kernels.streaming.dense import DenseTable, dense_bytes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.kernels.groupby.grouping import GroupTable, States

SLOTS_PER_KEY_MAX = 4
"""The maximum number of slots per distinct key in a dense table, which is always scanned in full."""
SMALL_TABLE_SLOTS = 1024
"""A dense table with this many slots is quick to scan, however sparse it is."""


class KeyRange(NamedTuple):
    """The range of integer keys that a dense table covers."""

    first: int
    size: int

    @property
    def last(self) -> int:
        """The greatest key in the range."""
        return self.first + self.size - 1


class KeyRanges:
    """Chooses the key range of each successive pane's dense table.

    Args:
        bytes_max: the maximum size of a table in bytes.
    """

    def __init__(self, states: States, bytes_max: int) -> None:
        self._states = states
        self._bytes_max = bytes_max
        self._pane_count = 0
        self._chosen: KeyRange | None = None

    def choose(self, dense: DenseTable | None, others: GroupTable | None) -> KeyRange | None:
        """Returns the key range for a new pane, or None if it should use a hash table.

        Scanning all keys is slow, so the range is recomputed only for the 1st, 2nd, 4th, 8th, ... pane, and after keys
        fell outside it.

        Args:
            dense, others: the previous pane's dense table and hash table.
        """
        self._pane_count += 1
        should_scan = self._pane_count & (self._pane_count - 1) == 0 or (dense is not None and others is not None)
        if should_scan and (dense is not None or others is not None):
            self._chosen = self._compute_range(dense, others)
        return self._chosen

    def _compute_range(self, dense: DenseTable | None, others: GroupTable | None) -> KeyRange | None:
        """Returns a padded range around the keys of both tables, or None if it would be too sparse or too large."""
        # Each summary is (number of groups, least key, greatest key).
        summaries = [(0, 0, 0) if dense is None else dense.count(), (0, 0, 0) if others is None else others.bounds()]
        if not (non_empty := [summary for summary in summaries if summary[0]]):
            return None
        groups = sum(summary[0] for summary in non_empty)
        min_key = min(summary[1] for summary in non_empty)
        max_key = max(summary[2] for summary in non_empty)
        size = max_key - min_key + 1
        if size > SLOTS_PER_KEY_MAX * groups + SMALL_TABLE_SLOTS:
            return None
        current = self._chosen
        if (
            current is not None
            and current.first <= min_key
            and max_key <= current.last
            and current.size <= 2 * size + SMALL_TABLE_SLOTS
        ):
            return current  # so that tables can be reused
        spare = size // 8 + SMALL_TABLE_SLOTS // 16
        padded = KeyRange(max(min_key - spare, -1 << 62), size + 2 * spare)
        return padded if dense_bytes(self._states, padded.size) <= self._bytes_max and max_key < 1 << 62 else None
