"""Keeps a group table within the CPU cache while equal keys arrive close together, like the clicks of one visit.

With such clustered keys, a small table combines nearly as many rows as a large table. A large table costs cache misses
and fresh memory for each group, which together cost about as much as shuffling one more record.

The input is measured in trials of ``TRIAL_ROWS`` rows:

1. Record the miss rate (new groups per row) of the trial that starts with an empty table.
2. Once the table is large, compare its miss rate with that initial rate. If the empty table already combined rows and
   the large table does little better, treat the keys as clustered.
3. From then on, flush the table after every trial that ends with at least ``CACHED_GROUPS`` groups.
4. Count the flushed keys in a distinct-count sketch. If too many recur, stop flushing early for the rest of the task.
"""

from __future__ import annotations

from mrcore.engine.rows.grouper import TRIAL_ROWS
from mrcore.kernels.groupby.group_shuffle import KeySketch

CACHED_GROUPS = 24 << 10  # a table of clustered keys is flushed at this many groups, to stay in the CPU cache
COMPARED_GROUPS_MIN = 64 << 10  # groups that a table needs before its miss rate is compared with the initial rate
# Unclustered keys never satisfy both of the next two limits, whatever their cardinality.
INITIAL_MISS_RATE_MAX = 0.8  # maximum miss rate (new groups per row), starting with an empty table
MISS_RATE_RATIO_MIN = 0.75  # minimum miss rate of the large table, as a fraction of the initial rate
# Minimum fraction of distinct keys among the flushed groups. Below it, a large table would have been faster.
DISTINCT_MIN = 0.7


class ClusterTrial:
    """Detects clustered keys in one task's rows, and decides when to flush the group table early.

    Attributes:
        sketch: a distinct-count sketch, to which the caller must add the key of every flushed group. It is None unless
            the keys are considered clustered.
    """

    def __init__(self) -> None:
        self.sketch: KeySketch | None = None
        # Set once the sketch has shown that the keys are not clustered after all.
        self._is_refuted = False
        self._initial_miss_rate = 0.0  # new groups per row in the trial that began with an empty table
        self._rows = 0  # rows in the current trial
        self._groups_before = 0

    def should_empty(self, rows: int, groups: int) -> bool:
        """Records that ``rows`` rows were added to a table that now has ``groups`` groups.

        Returns whether the caller should flush the table.
        """
        self._rows += rows
        if self._rows < TRIAL_ROWS or self._is_refuted:
            return False
        # A trial has ended. The keys are clustered if a large table misses nearly as often as an empty table did.
        miss_rate = (groups - self._groups_before) / self._rows
        if not self._groups_before:
            self._initial_miss_rate = miss_rate
        is_clustered = (
            self._initial_miss_rate <= INITIAL_MISS_RATE_MAX
            and miss_rate >= MISS_RATE_RATIO_MIN * self._initial_miss_rate
        )
        if self.sketch is None and self._groups_before >= COMPARED_GROUPS_MIN and is_clustered:
            self.sketch = KeySketch()
        self._rows = 0
        self._groups_before = groups
        if self.sketch is None or groups < CACHED_GROUPS:
            return False
        # If flushed keys often recur, a large table would have combined them, so stop flushing early.
        if self.sketch.distinct < DISTINCT_MIN * self.sketch.keys:
            self.sketch = None
            self._is_refuted = True
        return not self._is_refuted

    def note_emptied(self) -> None:
        """Restarts the measurement of new groups per row. The caller must call this after every flush of the table."""
        self._rows = 0
        self._groups_before = 0
