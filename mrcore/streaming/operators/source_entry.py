"""Where the batches of a source enter the graph of operators."""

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
    """Gives a source's batches to all of its readers, and turns their clocks to one partition at a time.

    Each reader runs its own native steps, and so may have its own clock. All clocks of a source see the same rows.

    Attributes:
        take: takes a batch of rows, or lines of text; see
            :meth:`mrcore.streaming.operators.base.StatefulOperator.take`.
        is_forked: whether it has several readers, so that one cannot stop before a row which another has taken.
    """

    def __init__(self, source: Source, program: Program) -> None:
        self._source = source
        self._program = program
        self._clocks: list[Clock | PartitionClock] = []
        self._named: list[Any] = []
        self._readers: list[Take] = []
        self._ids: KnownIds | None = None
        self._times: tuple[int, ...] = (TIME_MIN, TIME_MIN, TIME_MIN)  # of a source without a clock
        self.take: Take = self._take
        self.is_forked = False

    # ---- building

    def add_clock(self, clock: Clock | PartitionClock) -> None:
        """Takes the clock of a reader."""
        if isinstance(clock, Clock):
            clock.tracks_latest = self._program.has_timers
        self._clocks.append(clock)

    def add_named(self, reader: Any) -> None:
        """Takes a reader whose attribute ``source`` is to have the name of the partition."""
        self._named.append(reader)

    def keep_ids(self, within: int, memory: int, folder: bytes) -> KnownIds:
        """Returns the state of the clocks, which leave out events that come again."""
        self._ids = KnownIds([clock for clock in self._clocks if isinstance(clock, Clock)], within, memory, folder)
        return self._ids

    def connect(self, readers: list[Take]) -> None:
        """Takes all readers."""
        self._readers = readers
        self.is_forked = len(readers) > 1
        if len(readers) == 1 and self._ids is None:  # each call shows in the throughput of native windows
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
        """Of the same partition: no row up to this time is expected any more."""
        return self._clocks[0].watermark if self._clocks else TIME_MIN

    @property
    def latest(self) -> int:
        """The greatest time of a row that was too far ahead of the others to move the watermark, or of any other."""
        return max([clock.latest for clock in self._clocks if isinstance(clock, Clock)], default=TIME_MIN)

    def turn(self, partition: str) -> None:
        """Says which partition is read next, by the name that it has again when it is found again."""
        for reader in self._named:
            reader.source = partition
        if self._ids is not None:
            self._ids.turn(partition)

    def _take(self, batch: Any, partition: int, first: int) -> None:
        for take in self._readers:
            take(batch, partition, first)
        if self._ids is not None:
            self._ids.write_full_blocks()

    def failing_rows(self, batch: Columns) -> list[tuple[int, str]]:
        """Returns the index of each row on which the first steps of a reader fail, ascending, and the error's text."""
        return sorted({at: reason for failing in self.failing for at, reason in failing.find(batch)}.items())

    @functools.cached_property
    def failing(self) -> list[FailingRows]:
        """What finds these rows, for each reader that can have any."""
        rows = self._source.rows
        if rows is None:
            return []
        inputs = [given for one in self._program.operators for given in one.inputs if given.origin == self._source.name]
        return [failing for given in inputs if (failing := FailingRows(rows.columns, given.steps)).is_possible]

    def counters(self) -> dict[str, int]:
        """Returns what the first clock has counted since the last call, and resets all clocks."""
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
