"""The low-level interface between a running stream and a :class:`mrcore.StreamSource`.

The coordinator has a :class:`PartitionEnumerator` for each source. The enumerator passes each partition to a worker's
:class:`PartitionOpener` as an opaque *handle*, and the two may exchange further messages. The worker reads rows from a
:class:`PartitionReader`. Positions are opaque bytes, which the journal stores.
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


class EnumeratorContext(NamedTuple):
    """The context that a stream passes to a partition enumerator.

    Attributes:
        state: the result of :meth:`PartitionEnumerator.state` at the last checkpoint; empty if there is none.
        is_first_start: whether the stream has never run.
    """

    state: bytes
    outages: Outages
    on_gap: str = "fail"
    is_first_start: bool = False


class OpenerContext(NamedTuple):
    """The context that a worker passes to a partition opener.

    Attributes:
        rows: the format and the columns to read, or None if the stream reads text.
        message_format: how to parse messages into rows, or None if the source has no messages.
        memory: the worker's memory budget in bytes.
        source_count: the number of sources that share this budget.
        is_remote: whether the enumerator is in another process.
        tell: sends a message to :meth:`PartitionEnumerator.on_worker_message`. If its second argument is true, it waits
            for the reply.
        check: raises if a reader must stop waiting.
        skip: decides whether to skip a malformed row; see
            :meth:`mrcore.streaming.worker.bad_rows.BadRows.skip_unreadable`.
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
    """Discovers the partitions of a source. Only :meth:`finish` may block."""

    def fileno(self) -> int:
        """Returns a descriptor that becomes readable when there may be new input, or -1 if the caller must poll."""
        return -1

    def clear(self) -> bool:
        """Clears the pending events of :meth:`fileno`. Returns whether :meth:`discover` may find new partitions."""
        return False

    def discover(self, now_s: float) -> Sequence[str]:
        """Returns the names of the partitions that were found since the last call."""
        raise NotImplementedError

    def hand_over(self, name: str, send: Callable[[Any], None], *, is_remote: bool) -> Any:
        """Returns the handle with which a worker opens a partition found by :meth:`discover` or by an earlier run.

        Args:
            send: sends a message to :meth:`PartitionOpener.on_enumerator_message` in the worker that receives the
                partition.
            is_remote: whether the handle and the messages are pickled for another process.
        """
        raise NotImplementedError

    def on_worker_message(self, worker: int, note: Any) -> bool:
        """Handles a message from a worker. Returns the reply if the message is a request."""
        return True

    def check(self) -> None:
        """Raises the source's failure, if it has one. It is called often, also during a replay."""

    def start(self, drain: Callable[[], None]) -> None:
        """Notifies the source that the stream has started. The source may call ``drain`` when its input has ended."""

    def finish(self) -> None:
        """Makes every partition finish at its current end."""
        raise NotImplementedError

    def counters(self) -> dict[str, int]:
        """Returns the source's counters since the stream was started."""
        return {}

    def lag(self, cut: PartitionCut) -> int | None:
        """Returns the number of offsets after a position, or None if the source has no offsets. Thread-safe."""
        return None

    def cut(self, epoch: int, positions: Sequence[tuple[str, bytes]], future: Sequence[FutureRows]) -> Cut:
        """Returns the bounds with which a batch job reads up to the given positions of the unfinished partitions."""
        raise NotImplementedError

    def check_cuts(self) -> None:
        """Raises UsageError unless a batch job can reread the stream's input."""

    def wants_snapshot(self) -> bool:
        """Whether a checkpoint is urgent, because input needed for a replay has disappeared since the last call."""
        return False

    def state(self) -> bytes:
        """Returns the state, other than read positions, that the enumerator needs after a restart."""
        return b""

    def sync(self) -> None:
        """Makes the input read so far durable, if the stream holds the only copy. Thread-safe."""

    def release(self, snapshot: Snapshot) -> None:
        """Records that input before a checkpoint will never be reread. Thread-safe, and allowed after closing."""

    def on_drained(self, cuts: Sequence[PartitionCut]) -> None:
        """Records that the stream was drained at the given positions."""

    def close(self) -> None:
        """Releases all resources."""


class PartitionOpener:
    """Opens the partitions of a source in one worker."""

    def open(self, handle: Any, position: bytes, records: int, *, is_first_cut: bool) -> PartitionReader[Any]:
        """Returns the reader of a partition.

        Args:
            position: the saved position to resume from; empty for a new partition.
            records: the number of records read before that position.
            is_first_cut: whether the position is the partition's first in the journal. If so, reading starts where the
                original run started.
        """
        raise NotImplementedError

    def on_enumerator_message(self, message: Any) -> None:
        """Handles a message from the enumerator."""

    def fileno(self) -> int:
        """Returns a descriptor that becomes readable when there may be new rows.

        If it is -1, the caller must poll, or wait on the enumerator's descriptor.
        """
        return -1

    def clear(self) -> None:
        """Clears the pending events of :meth:`fileno`."""

    def on_pause(self) -> None:
        """Does periodic housekeeping. The worker calls it at the end of each epoch, and when it has nothing to read."""

    def close(self) -> None:
        """Releases all resources."""


class PartitionReader(Generic[B]):
    """Reads one partition in batches.

    Attributes:
        records: the number of records read so far.
        lines: the number of lines read so far if the records are bytes of text, and otherwise None.
        unreadable, jumps: see :class:`mrcore.storage.epochs.epoch_records.Skips`.
        is_finished: whether the partition has ended permanently.
        is_at_end: whether the last read is known to have consumed all available input.
        is_pending: whether the last read returned nothing although rows may exist. This does not count as idleness.
        needs_cut: whether reading is paused until the journal has recorded the position.
        has_own_clock: whether the class overrides :meth:`clock_s`.
        takes_turns: whether partitions at the same event time are read round-robin rather than one after the other.
        is_compactable: whether rows may be deleted while the others keep their positions, so that a replay may find
            fewer rows.
        is_modified: whether the bytes before the end of the last replay differed from the bytes originally read.
        rows_max, bytes_max: approximate limits for one read. The reader applies the limit that it can measure.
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
        self._bytes_read = 0

    def read(self, now_s: float) -> Iterator[B]:
        """Yields the batches of one read, each valid until the next is requested.

        If there are no batches, the partition is either pending or at its end.

        Args:
            now_s: the Unix time in seconds.

        Raises:
            Halted: the read stopped before a bad row.
        """
        raise NotImplementedError

    def source_has_changed(self) -> bool:
        """Whether any partition of its source may have changed since the last call. If not, none needs a read."""
        return True

    def take_size(self) -> int:
        """Returns the number of bytes read since the last call, counted after decompression."""
        size = self._bytes_read
        self._bytes_read = 0
        return size

    @property
    def rows(self) -> int:
        """How many rows or lines were read so far."""
        return self.records if self.lines is None else self.lines

    def clock_s(self) -> float:
        """Returns the clock that measures the partition's idle time. It is positive, and pauses during an outage."""
        return time.monotonic()

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether the worker should keep reading this partition, even if others lag, because switching is expensive."""
        return False

    @property
    def has_moved(self) -> bool:
        """Whether the journal must record the position although no row was read since the last epoch ended."""
        return False

    @property
    def can_halt(self) -> bool:
        """Whether the position is still correct after a read has stopped before a bad row."""
        return True

    @property
    def file_key(self) -> tuple[int, int]:
        """The identity of the file being read, for :class:`mrcore.storage.epochs.epoch_records.FutureRows`."""
        return 0, 0

    def cut(self, *, is_first: bool) -> bytes:
        """Returns the encoded position after the last record, for the journal."""
        raise NotImplementedError

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """Returns the dead letter for a row of the last batch, and the number of rows before it in the partition.

        Args:
            index: the index of the row, or for text the offset of the line's first byte. It must not decrease between
                calls.
        """
        raise NotImplementedError

    def batch_offsets(self) -> Sequence[int]:
        """Returns the offset of each row of the last batch. Only a compactable partition has them."""
        raise NotImplementedError

    def go_back(self, index: int) -> None:
        """Marks the rows of the last batch from ``index`` on as unread. No read may follow."""
        raise NotImplementedError

    def begin_replay(self, position: bytes, jumps: Iterable[tuple[bytes, int]]) -> None:
        """Makes reads stop at a position from the journal. Until then, they block for rows and are never pending."""
        raise NotImplementedError

    def end_replay(self, *, is_finished: bool) -> None:
        """Ends a replay after all its rows were read, and advances to the position given to :meth:`begin_replay`.

        Args:
            is_finished: whether the original run found the end of the partition there.
        """
        raise NotImplementedError
