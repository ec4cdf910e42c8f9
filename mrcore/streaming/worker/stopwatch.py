"""Measures where a stream's process spends its time. It is always in exactly one stage, so the times add up.

Switching stages reads the clock once. That happens a few times per batch, and never per row.
"""

from __future__ import annotations

from time import perf_counter_ns
from typing import NamedTuple

STAGES = ("source", "operator", "exchange", "sink", "journal", "snapshot", "blocked", "idle")
"""The stages, in the order in which rows pass them. A worker is blocked while it waits for an epoch to end."""
SOURCE, OPERATOR, EXCHANGE, SINK, JOURNAL, SNAPSHOT, BLOCKED, IDLE = range(len(STAGES))


class Spent(NamedTuple):
    """Nanoseconds in each stage, and the rows and bytes that were read in them."""

    ns: tuple[int, ...] = (0,) * len(STAGES)
    rows: int = 0
    size: int = 0

    def plus(self, other: Spent, sign: int = 1) -> Spent:
        """Returns the sum; with ``sign=-1``, the difference."""
        ns = tuple([own_ns + sign * other_ns for own_ns, other_ns in zip(self.ns, other.ns, strict=True)])
        return Spent(ns, self.rows + sign * other.rows, self.size + sign * other.size)


class Stopwatch:
    """Accumulates time by stage. One thread switches stages, and any thread may read the totals.

    Attributes:
        rows, size: the numbers of rows and bytes read.
    """

    def __init__(self, stage: int = OPERATOR) -> None:
        self._ns = [0] * len(STAGES)
        self._stage = stage
        self._since = perf_counter_ns()
        self.rows = 0
        self.size = 0

    def switch_to(self, stage: int) -> int:
        """Charges the time from now on to ``stage``, and returns the previous stage."""
        now = perf_counter_ns()
        before = self._stage
        self._ns[before] += now - self._since
        self._stage = stage
        self._since = now
        return before

    @property
    def last_turn(self) -> tuple[int, int]:
        """The current stage, and when it began."""
        return self._stage, self._since

    def read(self) -> Spent:
        """Returns the totals including the current stage, so that a function that never returns is visible too."""
        # These three reads contain no call, so no other thread can run between them.
        ns = self._ns[:]
        stage = self._stage
        since = self._since
        ns[stage] += perf_counter_ns() - since
        return Spent(tuple(ns), self.rows, self.size)
