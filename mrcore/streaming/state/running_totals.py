"""What each key of a stream has so far: in memory as far as it fits, and in sorted runs.

A snapshot writes only the totals that have changed since the last one, as a sorted run: of several runs with a key, the
newest has its total. A run is merged with the next older one as soon as that is not much larger. So there are few runs,
and each total is written again only a few times (O'Neil et al., "The log-structured merge-tree", Acta Informatica 33,
1996).

When the memory is full, the totals in it are written down and forgotten. From then on, the totals of keys that change
are looked up in the runs first. Changes are sorted by key, so this reads each run from its beginning to its end, and
skips the blocks in which nothing has changed.

Totals change only when an epoch ends. So a snapshot has until then to copy what has changed, in slices between rows; it
merges and writes that even later.
"""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from typing import Generic, Protocol, TypeVar

from mrcore.errors import BudgetError
from mrcore.kernels.shuffle.merge import Merge
from mrcore.kernels.streaming.totals import SORTED, Totals, leave_out, match
from mrcore.storage.epochs.epoch_records import StateRun
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter
from mrcore.streaming.state.sorted_runs import spill_path
from mrcore.streaming.state.stored_totals import StoredTotals

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from typing_extensions import Buffer

    from mrcore.kernels.groupby.grouping import States

GROWTH = 2
"""A run that is at most so many times larger than what is newer is merged with that."""
COPIED = 1 << 13
"""How many totals a snapshot copies and sorts in a slice."""


class Table(Protocol):
    """The part of the keys that is in memory, as :class:`mrcore.kernels.streaming.totals.Totals` has it."""

    @property
    def changed(self) -> int:
        """How many keys have changed since :meth:`write` gave them."""

    def put(self, block: Buffer) -> bool:
        """Takes records that were written down, unless their keys are there. Returns False if there is no room."""

    def write(self, block_size: int, most: int) -> Iterator[list[bytes]]:
        """Yields the records that have changed, in sorted runs of at most so many."""

    def clear(self) -> None:
        """Forgets all keys."""


T = TypeVar("T", bound=Table)


class TableAndRuns(ABC, Generic[T]):
    """A table in front of sorted runs: its spills and its snapshots.

    Args:
        kind: of the records, as :mod:`mrcore.storage.intermediate.runfile` names kinds.
        folder: takes what does not fit, in files that have no name once they are written.
    """

    def __init__(self, table: T, kind: str, folder: bytes) -> None:
        self._table = table
        self._kind = kind
        self._spill_path = spill_path(folder)
        self._runs: list[StoredTotals] = []  # the newest first
        self._spills = 0  # how many of the first ones have no name
        self._is_whole = True  # whether the table has all totals
        self._slices: Iterator[None] | None = None  # of the snapshot that is being written
        self._is_copying = False  # whether it needs the table as it is
        self._named: list[StateRun] = []  # by the last snapshot

    @abstractmethod
    def _newest(self, runs: list[Iterable[Buffer]]) -> tuple[Iterable[bytes | memoryview], Callable[[], int]]:
        """Returns blocks with the record of each key from the first run that has it, and what counts them at last."""

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        """Writes what has changed into a new run file, in slices, and yields None behind each. Then it yields all runs
        that have the totals, the newest first."""
        self._go_on()
        if self._table.changed or self._spills:
            self._slices = self._write(path, COPIED)
            self._is_copying = True
            slices = self._slices
            while slices is self._slices:
                yield None
                self._take_slice()
        yield from self._named

    def _take_slice(self) -> None:
        if self._slices is not None and next(self._slices, "end") == "end":
            self._slices = None

    def _go_on(self, *, until_copied: bool = False) -> None:
        """Writes the rest of a snapshot, or copies the rest of the table for it."""
        while self._slices is not None and (self._is_copying or not until_copied):
            self._take_slice()

    def restore(self, path: bytes, segment: int) -> None:
        """Takes back a run; they come in the order in which :meth:`write` returned them."""
        run = StoredTotals(path, segment)
        self._runs.append(run)
        self._named.append(StateRun(run.name, run.number))
        if self._is_whole and not all(map(self._table.put, run.blocks())):
            self._table.clear()
            self._is_whole = False

    def _spill(self) -> None:
        """Empties the table."""
        self._go_on()
        if self._table.changed:
            for _ in self._write(self._spill_path, SORTED, spills=True):
                pass
            os.unlink(self._spill_path)  # it is open; after a crash, snapshots and the input have all of it
            self._spills += 1
        self._table.clear()
        self._is_whole = False

    def _write(self, path: bytes, most: int, *, spills: bool = False) -> Iterator[None]:
        """Writes what has changed as a run, together with those runs that are to be merged with it; in slices."""
        new = list[list[bytes]]()
        for copied in self._table.write(BLOCK_SIZE, most):
            new.append(copied)
            yield
        self._is_copying = False
        size = sum(len(block) for run in new for block in run)
        count = 0
        for run in self._runs:
            if run.size > GROWTH * size and (spills or count >= self._spills):
                break
            size = size + run.size
            count = count + 1
        old = self._runs[:count]
        merge, records = self._newest([*new, *[run.blocks() for run in old]])
        with RunWriter(path, 1, kind=self._kind, sync=False) as writer:
            writer.begin()
            for block in merge:
                writer.block(block)
                yield
            writer.end(0, records())
        self._runs[:count] = [StoredTotals(path, 0)]
        self._spills = max(0, self._spills - count)
        for run in old:
            run.close()
        if not spills:
            self._named = [StateRun(run.name, run.number) for run in self._runs]


class RunningTotals(TableAndRuns[Totals]):
    """The totals of all keys.

    Args:
        memory: bytes that they may take.
        folder: takes what does not fit.
        states: what totals consist of; None: they are sums, and come as lines.
        least: smaller sums are kept, but not given.
    """

    def __init__(self, memory: int, folder: bytes, *, states: States | None = None, least: int = 0) -> None:
        kind = "sum" if states is None else "states"
        self._states = states
        super().__init__(Totals(memory, kind, states=states, lines=states is None, least=least), kind, folder)

    def add(self, changes: Buffer) -> Iterator[tuple[int, memoryview]]:
        """Adds a block of sorted records to the totals of their keys. Yields the new totals, and how many they are.

        Raises:
            BudgetError: the totals of a few keys do not fit the memory.
        """
        self._go_on(until_copied=True)
        table = self._table
        start = 0
        block = memoryview(changes)
        has_spilled = False
        while start < len(block):
            before = start
            count = table.records
            if self._is_whole or self._load(block[start:]):
                for totals in table.add(block, start):
                    yield table.records - count, totals
                    count = table.records
                start = table.added
            if start < len(block):
                if has_spilled and start == before:
                    raise BudgetError("the aggregates of a few keys do not fit in memory: give the stream more")
                has_spilled = True
                self._spill()

    def leave_out_known(self, changes: Buffer) -> bytes:
        """Returns those records of a sorted block whose keys have no total yet."""
        self._go_on(until_copied=True)
        wanted = self._table.missing(changes)
        for run in () if self._is_whole else self._runs:
            if not wanted:
                break
            known = b"".join(run.find(wanted))
            self._table.put(known)  # for the next blocks; what has no room is looked up again
            wanted = leave_out(wanted, match(wanted, known, self._kind), self._kind)
        return wanted

    def _load(self, changes: memoryview) -> bool:
        """Fetches the totals of keys that are about to change. Returns False if there is no room for them."""
        wanted = self._table.missing(changes)
        for run in self._runs:
            if not wanted:
                break
            if not all(map(self._table.put, run.find(wanted))):
                return False
            wanted = self._table.missing(wanted)
        return True

    def _newest(self, runs: list[Iterable[Buffer]]) -> tuple[Merge, Callable[[], int]]:
        merge = Merge(runs, "records", room=BLOCK_SIZE, kind=self._kind, states=self._states, keeps_first=True)
        return merge, lambda: merge.records_out
