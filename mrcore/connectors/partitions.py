"""All that a running stream knows of a source: the lower level of :class:`mrcore.StreamSource`.

The coordinator has a :class:`PartitionEnumerator` for each source. It hands each partition over to the
:class:`PartitionOpener` of a worker, as a *handle* that only these two understand, and they may exchange further
messages. The worker reads rows from a :class:`PartitionReader`. Positions are bytes, which the journal keeps.
"""

from __future__ import annotations

import sys
import time
from typing import Any, Generic, NamedTuple, TypeVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.connectors.files.cut import Cut
    from mrcore.connectors.outages import Outages
    from mrcore.engine.scan.message_rows import MessageFormat
    from mrcore.engine.skipped_rows import SkippedRow
    from mrcore.engine.spec import RowSource
    from mrcore.errors import MrcoreError
    from mrcore.storage.epochs.epoch_records import FutureRows, PartitionCut, Snapshot

B = TypeVar("B")


class Halted(Exception):
    """A read has stopped before a row that may not be skipped; see :mod:`mrcore.streaming.worker.bad_rows`."""


class EnumeratorPlace(NamedTuple):
    """What an enumerator must know of its stream.

    Attributes:
        state: what :meth:`PartitionEnumerator.state` returned for the last checkpoint; empty: there is none.
        is_first_start: whether the stream has never run.
    """

    state: bytes
    outages: Outages
    on_gap: str = "fail"
    is_first_start: bool = False


class WorkerPlace(NamedTuple):
    """What an opener must know of its worker.

    Attributes:
        rows: the form and the columns to read; None: the stream reads text.
        message_format: how messages become rows; None: the source has none.
        memory: bytes of the worker.
        source_count: how many sources share them.
        is_remote: whether the enumerator is in another process.
        tell: passes a note to :meth:`PartitionEnumerator.take`. With a second argument, it waits for the answer.
        check: raises if a reader must not wait any longer.
        skip: as :meth:`mrcore.streaming.worker.bad_rows.BadRows.skip_unreadable`.
    """

    rows: RowSource | None
    message_format: MessageFormat | None
    memory: int
    source_count: int
    is_remote: bool
    tell: Callable[[Any, bool], bool]
    check: Callable[[], None]
    skip: Callable[[SkippedRow, Callable[[], MrcoreError]], bool]


class PartitionEnumerator:
    """Finds the partitions of a source. Only :meth:`finish` may wait for anything."""

    def fileno(self) -> int:
        """Returns a descriptor that can be read when there may be something new; -1: ask often."""
        return -1

    def clear(self) -> bool:
        """Makes :meth:`fileno` wait for what happens from now on. Returns whether :meth:`look` may find something."""
        return False

    def look(self, now_s: float) -> Sequence[str]:
        """Returns the names of the partitions that were found since the last call."""
        raise NotImplementedError

    def hand_over(self, name: str, send: Callable[[Any], None], *, is_remote: bool) -> Any:
        """Returns the handle of a partition that :meth:`look` or an earlier run has found.

        Args:
            send: passes a message to :meth:`PartitionOpener.hear` in the worker that gets it.
            is_remote: whether these are pickled for another process.
        """
        raise NotImplementedError

    def take(self, worker: int, note: Any) -> bool:
        """Takes a note of a worker, and returns the answer if it asks something."""
        return True

    def check(self) -> None:
        """Raises the source's failure, if it has one. It is called often, also during a replay."""

    def start(self, drain: Callable[[], None]) -> None:
        """Is called when the stream begins to run. The source may call ``drain`` when nothing more can come."""

    def finish(self) -> None:
        """Lets all partitions end where they end now."""
        raise NotImplementedError

    def counters(self) -> dict[str, int]:
        """Returns what was counted since the stream was started."""
        return {}

    def lag(self, cut: PartitionCut) -> int | None:
        """Returns how many offsets lie behind a cut; None: it has no offsets. Any thread may call this."""
        return None

    def cut(self, epoch: int, positions: Sequence[tuple[str, bytes]], future: Sequence[FutureRows]) -> Cut:
        """Returns what a batch job needs to read up to the positions of the partitions that have not finished."""
        raise NotImplementedError

    def check_cuts(self) -> None:
        """Raises UsageError unless a batch job can read what the stream has read."""

    def wants_snapshot(self) -> bool:
        """Whether input of the journal's epochs has gone since the last call, so that a checkpoint is urgent."""
        return False

    def state(self) -> bytes:
        """Returns what the next start has to know besides positions."""
        return b""

    def sync(self) -> None:
        """Makes durable what was read, if only the stream has it. Any thread may call this."""

    def release(self, snapshot: Snapshot) -> None:
        """Takes note that nothing before a checkpoint is read again. Any thread may call this, also after close."""

    def forget(self, cuts: Sequence[PartitionCut]) -> None:
        """Takes note that the stream was drained at some cuts."""

    def close(self) -> None:
        """Lets go of everything."""


class PartitionOpener:
    """Opens the partitions of a source in one worker."""

    def open(self, handle: Any, position: bytes, records: int, *, is_first_cut: bool) -> PartitionReader[Any]:
        """Returns the reader of a partition.

        Args:
            position: of a cut; empty: the partition is new.
            records: how many were read before that.
            is_first_cut: the position is the partition's first in the journal, and reading begins where it began.
        """
        raise NotImplementedError

    def hear(self, message: Any) -> None:
        """Takes a message of the enumerator."""

    def fileno(self) -> int:
        """Returns a descriptor that can be read when there may be new rows; -1: ask often, or ask the enumerator."""
        return -1

    def clear(self) -> None:
        """Makes :meth:`fileno` wait for what happens from now on."""

    def rest(self) -> None:
        """Is called at each cut, and when the worker has nothing to read."""

    def close(self) -> None:
        """Lets go of everything."""


class PartitionReader(Generic[B]):
    """A partition that is read in batches.

    Attributes:
        records: number of records so far.
        lines: number of lines so far, if records are bytes of text; else None.
        unreadable, jumps: as of :class:`mrcore.storage.epochs.epoch_records.Skips`.
        is_finished: whether nothing will come any more.
        is_at_end: whether the last read is known to have taken all that was there.
        is_pending: the last read has found nothing, although there may be rows. That is no silence.
        needs_cut: it reads nothing until the journal has its position.
        has_own_clock: whether it overrides :meth:`clock_s`.
        takes_turns: partitions that are equally far in time are read in turn, and not one after the other.
        is_compactable: rows may vanish while the others keep their positions, so a replay may find fewer.
        is_modified: the last replay has ended behind other bytes than the first reading.
        rows_max, bytes_max: about where a read should end; it goes by the one that it can measure.
    """

    is_pending = False
    needs_cut = False
    has_own_clock = False
    takes_turns = False
    rows_max = sys.maxsize
    bytes_max = sys.maxsize
    is_compactable = False
    is_modified = False

    def __init__(self, records: int) -> None:
        self.records = records
        self.lines: int | None = None
        self.unreadable = 0
        self.jumps: list[tuple[bytes, int]] = []
        self.is_finished = False
        self.is_at_end = False
        self._taken = 0

    def read(self, now_s: float) -> Iterator[B]:
        """Yields the batches of one read, each valid until the next one. With none, it is pending or at its end.

        Args:
            now_s: seconds since 1970.

        Raises:
            Halted: it has stopped before a bad row.
        """
        raise NotImplementedError

    def source_has_changed(self) -> bool:
        """Whether any partition of its source may have changed since the last call. If not, none needs a read."""
        return True

    def take_size(self) -> int:
        """Returns how many bytes were read since the last call; of a compressed file, those that it unpacks to."""
        taken = self._taken
        self._taken = 0
        return taken

    @property
    def rows(self) -> int:
        """How many rows or lines were read so far."""
        return self.records if self.lines is None else self.lines

    def clock_s(self) -> float:
        """Returns the time by which its silence is measured. It is positive, and stands still during an outage."""
        return time.monotonic()

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether to read on here, although others are behind."""
        return False

    @property
    def has_moved(self) -> bool:
        """Whether the journal needs its position although no row was read since the last cut."""
        return False

    @property
    def can_halt(self) -> bool:
        """Whether its position is right after a read has stopped before a row."""
        return True

    @property
    def file_key(self) -> tuple[int, int]:
        """Identifies what it reads now, for :class:`mrcore.storage.epochs.epoch_records.FutureRows`."""
        return 0, 0

    def cut(self, *, is_first: bool) -> bytes:
        """Returns the position behind the last record, for the journal."""
        raise NotImplementedError

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """Returns the letter for a row of the last batch, and how many rows the partition has before it.

        Args:
            index: of the row; in text, of the first byte of the line. It must not be less than in the call before.
        """
        raise NotImplementedError

    def batch_offsets(self) -> Sequence[int]:
        """Returns the offset of each row of the last batch. Only a compactable partition has them."""
        raise NotImplementedError

    def go_back(self, index: int) -> None:
        """Counts the rows of the last batch from an index on as unread. Nothing may be read afterwards."""
        raise NotImplementedError

    def begin_replay(self, position: bytes, jumps: Iterable[tuple[bytes, int]]) -> None:
        """Has reads stop at a position of the journal. Until then they wait for rows, and are never pending."""
        raise NotImplementedError

    def end_replay(self, *, is_finished: bool) -> None:
        """Goes on to that position, before which all rows were read.

        Args:
            is_finished: the earlier run has found the partition's end there.
        """
        raise NotImplementedError
