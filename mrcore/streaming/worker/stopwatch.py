"""Says where the time of a process of a stream goes. At any moment the process is in one stage, so all add up.

A turn reads the clock once. There are a few for each batch of rows, and none for a row.
"""

from __future__ import annotations

from time import perf_counter_ns
from typing import NamedTuple

STAGES = ("source", "operator", "exchange", "sink", "journal", "snapshot", "blocked", "idle")
"""In the order in which rows pass them. A worker is blocked while it may not read, because an epoch ends."""
SOURCE, OPERATOR, EXCHANGE, SINK, JOURNAL, SNAPSHOT, BLOCKED, IDLE = range(len(STAGES))


class Spent(NamedTuple):
    """Nanoseconds in each stage, and the rows and bytes that were read in them."""

    ns: tuple[int, ...] = (0,) * len(STAGES)
    rows: int = 0
    size: int = 0

    def plus(self, other: Spent, sign: int = 1) -> Spent:
        """Returns the sum; with ``sign=-1``, the difference."""
        ns = tuple([own + sign * its for own, its in zip(self.ns, other.ns, strict=True)])
        return Spent(ns, self.rows + sign * other.rows, self.size + sign * other.size)


class Stopwatch:
    """One thread turns it, and any may read it.

    Attributes:
        rows, size: how many rows and bytes were read.
    """

    def __init__(self, stage: int = OPERATOR) -> None:
        self._ns = [0] * len(STAGES)
        self._stage = stage
        self._since = perf_counter_ns()
        self.rows = 0
        self.size = 0

    def turn(self, stage: int) -> int:
        """Counts the time from now on for a stage; returns the one before."""
        now = perf_counter_ns()
        before = self._stage
        self._ns[before] += now - self._since
        self._stage = stage
        self._since = now
        return before

    @property
    def last_turn(self) -> tuple[int, int]:
        """The present stage, and when it began."""
        return self._stage, self._since

    def read(self) -> Spent:
        """Returns all up to now, so that a function which never returns shows, too."""
        # no call, so no other thread comes between
        ns = self._ns[:]
        stage = self._stage
        since = self._since
        ns[stage] += perf_counter_ns() - since
        return Spent(tuple(ns), self.rows, self.size)
