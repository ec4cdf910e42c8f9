"""The entry point of a source's batches into the operator graph."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.engine.rows.failing_rows import FailingRows
from mrcore.kernels.streaming.windows import Clock
from mrcore.streaming.operators.repeated_rows import KnownIds
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.operators.base import Take
    from mrcore.streaming.program import Program, Source
    from mrcore.windowing.watermarks import PartitionClock


class SourceEntry:
    """Passes a source's batches to all of its readers, and switches their event-time clocks between partitions.

    Each reader runs its own native steps, and so may have its own clock. All clocks of a source see the same rows.

    Attributes:
        take: consumes a batch of rows or lines of text; see
            :meth:`mrcore.streaming.operators.base.StatefulOperator.take`.
        is_forked: whether there are several readers. One reader then cannot stop before a row that another has already
            consumed.
    """

    def __init__(self, source: Source, program: Program) -> None:
        self._source = source
        self._program = program
        self._clocks: list[Clock | PartitionClock] = []
        self._named: list[Any] = []
        self._readers: list[Take] = []
        self._ids: KnownIds | None = None
        self._times: tuple[int, ...] = (TIME_MIN, TIME_MIN, TIME_MIN)  # used if the source has no clock
        self.take: Take = self._take
        self.is_forked = False

    # ---- building

    def add_clock(self, clock: Clock | PartitionClock) -> None:
        """Registers a reader's event-time clock."""
        if isinstance(clock, Clock):
            clock.tracks_latest = self._program.has_timers
        self._clocks.append(clock)

    def add_named(self, reader: Any) -> None:
        """Registers a reader whose ``source`` attribute must be set to the current partition's name."""
        self._named.append(reader)

    def keep_ids(self, within: int, memory: int, folder: bytes) -> KnownIds:
        """Creates and returns the checkpointed state with which the clocks drop repeated events."""
        self._ids = KnownIds([clock for clock in self._clocks if isinstance(clock, Clock)], within, memory, folder)
        return self._ids

    def connect(self, readers: list[Take]) -> None:
        """Sets the functions that receive the source's batches."""
        self._readers = readers
        self.is_forked = len(readers) > 1
        if len(readers) == 1 and self._ids is None:  # avoid an extra call, which measurably slows native windows
            self.take = readers[0]

    # ---- reading

    @property
    def times(self) -> tuple[int, ...]:
        """The :attr:`mrcore.windowing.watermarks.PartitionClock.state` of the partition that is being read."""
        return self._clocks[0].state if self._clocks else self._times

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        self._times = times
        for clock in self._clocks:
            clock.state = times

    @property
    def watermark(self) -> int:
        """The watermark of the partition that is being read."""
        return self._clocks[0].watermark if self._clocks else TIME_MIN

    @property
    def latest(self) -> int:
        """The greatest event time seen, including rows that were too far ahead to advance the watermark."""
        return max([clock.latest for clock in self._clocks if isinstance(clock, Clock)], default=TIME_MIN)

    def switch_partition(self, partition: str) -> None:
        """Selects the partition that is read next, by its name, which stays the same if it is rediscovered."""
        for reader in self._named:
            reader.source = partition
        if self._ids is not None:
            self._ids.switch_partition(partition)

    def _take(self, batch: Any, partition: int, first: int) -> None:
        for take in self._readers:
            take(batch, partition, first)
        if self._ids is not None:
            self._ids.write_full_blocks()

    def failing_rows(self, batch: Columns) -> list[tuple[int, str]]:
        """Returns (index, error text) for each row on which a reader's first steps fail, in row order."""
        return sorted({index: str(error) for failing in self.failing for index, error in failing.find(batch)}.items())

    @functools.cached_property
    def failing(self) -> list[FailingRows]:
        """A detector of failing rows for each reader whose first steps can fail."""
        rows = self._source.rows
        if rows is None:
            return []
        inputs = [
            edge for operator in self._program.operators for edge in operator.inputs if edge.origin == self._source.name
        ]
        return [failing for edge in inputs if (failing := FailingRows(rows.columns, edge.steps)).is_possible]

    def counters(self) -> dict[str, int]:
        """Returns the first clock's counts since the last call, and resets the counts of all clocks."""
        counts = {} if self._ids is None else self._ids.counters()
        for clock in reversed(self._clocks):
            if isinstance(clock, Clock) and clock.left_out:
                counts["rows_untimed"] = clock.left_out
                clock.left_out = 0
        return counts and {name: count for name, count in counts.items() if count}

    def forget(self, watermark: int) -> None:
        """Forgets the ids that no row after a watermark can repeat."""
        if self._ids is not None:
            self._ids.forget(watermark)
