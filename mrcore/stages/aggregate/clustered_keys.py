"""Keeps a group table inside the cache while its keys are clustered, as those of the clicks of a visit are.

If equal keys are close to each other, a small table combines nearly as many rows as a large one. The large one costs
cache misses and fresh memory for each group, together about as much as a record in the shuffle does.
"""

from __future__ import annotations

from mrcore.engine.rows.grouper import TRIAL_ROWS
from mrcore.kernels.groupby.group_shuffle import KeySketch

CACHED_GROUPS = 24 << 10  # a table of clustered keys is emptied when it has this many groups
COMPARED_GROUPS_MIN = 64 << 10  # a table needs this many groups before it is compared with the empty one
# Keys without any clusters never meet both of these, whatever their number.
FIRST_NEW_MAX = 0.8  # new groups per row in the empty table
STILL_NEW_MIN = 0.75  # the same in the large table, as a share of that
DISTINCT_MIN = 0.7  # share of distinct keys among the groups sent; below it, a large table would have been faster


class ClusterTrial:
    """Decides from the rows of one task when a table is emptied early.

    Attributes:
        sketch: must count the keys of all groups that leave the table; None: the keys are not known to be clustered.
    """

    def __init__(self) -> None:
        self.sketch: KeySketch | None = None
        self._is_refuted = False
        self._first_new = 0.0  # groups per row in the trial that began with an empty table
        self._rows = 0  # rows in the current trial
        self._groups_before = 0

    def should_empty(self, rows: int, groups: int) -> bool:
        """Records that the table took ``rows`` rows and now has ``groups`` groups; returns whether to empty it."""
        self._rows += rows
        if self._rows < TRIAL_ROWS or self._is_refuted:
            return False
        new_per_row = (groups - self._groups_before) / self._rows
        if not self._groups_before:
            self._first_new = new_per_row
        is_clustered = self._first_new <= FIRST_NEW_MAX and new_per_row >= STILL_NEW_MIN * self._first_new
        if self.sketch is None and self._groups_before >= COMPARED_GROUPS_MIN and is_clustered:
            self.sketch = KeySketch()
        self._rows = 0
        self._groups_before = groups
        if self.sketch is None or groups < CACHED_GROUPS:
            return False
        if self.sketch.distinct < DISTINCT_MIN * self.sketch.keys:
            self.sketch = None
            self._is_refuted = True
        return not self._is_refuted

    def note_emptied(self) -> None:
        """Notes that the table is empty, for whatever reason."""
        self._rows = 0
        self._groups_before = 0
