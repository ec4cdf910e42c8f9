"""Groups of a pane to which no rows come any more, and how they get into a run file while others do.

A snapshot takes the tables of all panes as they are, and rows go on in new ones. What was set aside is sorted, merged
and written in slices. It can be read all the time: first from the tables, and then from the file. So a snapshot writes
only what has come since the last one, and names the runs of older ones that still count.

Each run has the records of one pane, and its partition in the file says which: that of a pane which begins at time 0
is :data:`ORIGIN`. If a pane has many runs, some are merged into the next one: :data:`FAN` runs of a level make one of
the next level. So each group is written as many times as there are levels (O'Neil et al., "The log-structured
merge-tree", Acta Informatica 33, 1996).
"""

from __future__ import annotations

from typing import NamedTuple, TypeVar

from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter
from mrcore.streaming.state.sorted_runs import RunFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterable, Iterator, Sequence

    from mrcore.kernels.groupby.grouping import GroupTable, States
    from mrcore.kernels.shuffle.sort_buffer import SortBuffer
    from mrcore.kernels.streaming.dense import DenseTable

T = TypeVar("T")
ORIGIN = 1 << 63
PARTITIONS = (1 << 64) - 1
FAN = 32


class PaneRun(NamedTuple):
    """Sorted records of a pane.

    Attributes:
        number: of the segment.
        level: see above.
    """

    file: RunFile
    number: int
    level: int = 0

    @property
    def start(self) -> int:
        """The beginning of the pane."""
        return self.file.reader.segment(self.number).partition - ORIGIN

    def blocks(self) -> Iterator[bytes]:
        """Yields all records."""
        return map(bytes, self.file.reader.blocks(self.file.reader.segment(self.number)))


class PanePart:
    """Some groups of a pane. They are in tables and sorted blocks, or in a run, or in both.

    Attributes:
        dense: tables that have all of them; or some, if there is no run.
        table, blocks: have some of them as long as there is no run.
        run: has all of them.
        is_busy: whether it is being written, so that its tables must stay as they are.
    """

    def __init__(
        self,
        dense: Iterable[DenseTable] = (),
        table: GroupTable | None = None,
        blocks: Iterable[list[bytes]] = (),
        run: PaneRun | None = None,
    ) -> None:
        self.dense = [*dense]
        self.table = table
        self.blocks = [*blocks]
        self.run = run
        self.is_busy = False

    @property
    def has_only_dense(self) -> bool:
        """Whether dense tables have all groups."""
        return bool(self.dense) and self.table is None and not self.blocks

    @property
    def has_spare_tables(self) -> bool:
        """Whether its tables can be taken away, because a run has their groups, too."""
        return self.run is not None and bool(self.dense) and not self.is_busy

    def sources(self, buffer: SortBuffer) -> Generator[None, None, list[Iterable[bytes]]]:
        """Returns sorted runs of blocks with all groups. It sorts what is not sorted yet, in slices."""
        if self.run is not None and not self.dense:
            return [self.run.blocks()]
        found: list[Iterable[bytes]] = [*self.blocks, *[table.records(BLOCK_SIZE) for table in self.dense]]
        if self.table is not None:
            found += yield from sort_table(self.table, buffer)
        return found


def sort_table(table: GroupTable, buffer: SortBuffer) -> Generator[None, None, list[list[bytes]]]:
    """Returns the groups of a table as sorted blocks, and leaves the table as it is. Each item ends a slice."""
    found = list[list[bytes]]()
    slot = 0
    table.choose_ranges(buffer, table.distinct)
    yield
    while True:
        slot, is_full = table.copy(buffer, slot)
        yield
        if is_full or not slot:
            while buffer.begin_run():
                run = list[bytes]()
                for block in buffer.blocks(0, BLOCK_SIZE):
                    run.append(bytes(block))
                    yield
                found.append(run)
            buffer.clear()
        if not slot:
            return found


def at_once(slices: Generator[None, None, T]) -> T:
    """Takes all slices, and returns the result."""
    while True:
        try:
            next(slices)
        except StopIteration as done:
            found: T = done.value
            return found


def choose_parts(parts: Sequence[PanePart]) -> tuple[int, int]:
    """Returns how many of the last parts are to be merged into a run, of which the last one has none yet; and the run's
    level."""
    count = 1
    level = 0
    while True:
        before = [one.run is not None and one.run.level == level for one in parts[:-count]]
        if sum(before) < FAN - 1:
            return count, level
        count = count + sum(before)
        level = level + 1


class PaneWriting:
    """Writes parts of panes into a run file, in slices.

    Args:
        parts: what becomes a run, by the beginning of the pane, and the level of this run.
        named: all parts that a snapshot needs.
        buffer: to sort with.

    Attributes:
        written: the run of each pane.
        runs: those that the snapshot names; its owner sets them when all is written.
    """

    def __init__(
        self,
        path: bytes,
        parts: dict[int, tuple[list[PanePart], int]],
        named: Sequence[PanePart],
        states: States,
        buffer: SortBuffer,
    ) -> None:
        self.parts = parts
        self.named = named
        self._states = states
        self._buffer = buffer
        self.written = dict[int, PaneRun]()
        self.runs: list[StateRun] = []
        self._slices = self._write(path)
        for chosen, _ in parts.values():
            for part in chosen:
                part.is_busy = True

    def go_on(self) -> bool:
        """Writes the next slice. Returns whether there are more."""
        try:
            next(self._slices)
        except StopIteration:
            return False
        return True

    def _write(self, path: bytes) -> Generator[None, None, None]:
        if not self.parts:
            return
        with RunWriter(path, PARTITIONS, kind="states", sync=False) as run:
            for start in sorted(self.parts):
                sources: list[Iterable[bytes]] = []
                for part in self.parts[start][0]:
                    sources += yield from part.sources(self._buffer)
                merge = Merge(sources, "records", room=BLOCK_SIZE, kind="states", states=self._states)
                run.begin()
                for block in merge:
                    run.block(block)
                    yield
                run.end(start + ORIGIN, merge.records_out)
        file = RunFile(path)
        for number, start in enumerate(sorted(self.parts)):
            self.written[start] = PaneRun(file, number, self.parts[start][1])

    def name_runs(self) -> None:
        """Notes what the snapshot names. It must happen before any part gets another run."""
        runs = dict.fromkeys([part.run for part in self.named if part.run is not None])
        self.runs = [StateRun(run.file.name, run.number) for run in runs]
