"""Reads the rows of the partitions of a source of messages, in one worker of a stream."""

from __future__ import annotations

import bisect
import time
from typing import Any

from xxhash import xxh3_64_intdigest

from mrcore.base.findings import Kind, report
from mrcore.connectors.kafka.reader import KafkaReader
from mrcore.connectors.messages.enumerator import Jumped, Listed, Outage, call_source, failure_of, list_partitions
from mrcore.connectors.messages.positions import OffsetPosition, offset_position
from mrcore.connectors.partitions import Halted, PartitionOpener, PartitionReader
from mrcore.connectors.source_reader import Messages, ReadStatus
from mrcore.engine.scan.message_rows import Batch, MessageRows, error_of, letter_of, report_tombstones
from mrcore.errors import CorruptionError, InputError, MrcoreError, Unavailable, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.connectors.partitions import WorkerPlace
    from mrcore.connectors.source_reader import SourcePartition, SourceReader
    from mrcore.connectors.sources import StreamSource
    from mrcore.engine.skipped_rows import SkippedRow
    from mrcore.kernels.values.columns import Columns

READER_SHARE = 4
"""The readers of all sources may take a quarter of a worker's memory."""
RETRY_S = 0.25
"""The pause behind a call that has raised :class:`mrcore.Unavailable`."""
REPLAY_POLL_S = 0.001
CONFIRMED_S = 1.0
"""Time counts as silence only between two confirmations of the end that are at most so far apart."""
GAPS = Kind("gaps_skipped", "ranges of messages that were gone before they were read", "keep messages longer")


class MessagePartitions(PartitionOpener):
    """The partitions of one source, which share its reader and a parser."""

    def __init__(self, source: StreamSource, place: WorkerPlace) -> None:
        assert place.rows is not None and place.message_format is not None
        self.source = source
        self.place = place
        self.parser = MessageRows(place.rows, place.message_format, place.memory)
        self._reader: SourceReader | None = None
        self._partitions: dict[str, MessagePartition] = {}
        self._retry_s = 0.0  # when the source may be called again; 0: there is no outage
        self._has_heard = False

    def open(self, handle: Listed, position: bytes, records: int, *, is_first_cut: bool) -> MessagePartition:
        partition = MessagePartition(self, handle, position, records)
        self._partitions[handle.url] = partition
        return partition

    def hear(self, message: Listed) -> None:
        self._partitions[message.url].listed = message
        self._has_heard = True

    def fileno(self) -> int:
        return self._reader.fileno() if isinstance(self._reader, KafkaReader) else -1

    def has_changed(self) -> bool:
        """See :meth:`MessagePartition.source_has_changed`. Only Kafka's reader can tell."""
        has_heard = self._has_heard
        self._has_heard = False
        return has_heard or not isinstance(self._reader, KafkaReader) or self._reader.has_changed()

    @property
    def reader(self) -> SourceReader:
        """The reader, which a worker without partitions never opens."""
        if self._reader is None:
            memory = self.place.memory // READER_SHARE // self.place.source_count
            self._reader = call_source(self.source, "open_reader", lambda: self.source.open_reader(memory))
        return self._reader

    @property
    def is_waiting(self) -> bool:
        """Whether it is too early to call the source again."""
        return bool(self._retry_s) and time.monotonic() < self._retry_s

    def note_down(self, error: Unavailable) -> None:
        self._retry_s = time.monotonic() + RETRY_S
        self.place.tell(Outage(str(error)), False)

    def note_up(self) -> None:
        if self._retry_s:
            self._retry_s = 0.0
            self.place.tell(Outage(""), False)

    def close(self) -> None:
        self._partitions = {}
        if self._reader is not None:
            self._reader.close()
            self._reader = None
        if self.place.is_remote:
            self.source.close()


class MessagePartition(PartitionReader["Columns"]):
    """One partition; see :class:`mrcore.connectors.partitions.PartitionReader`.

    Its position is in the journal before anything is read there, so that a crash cannot change where it begins. The
    same holds on both sides of a gap, so that no epoch has rows from both.

    Attributes:
        listed: what the enumerator has last said of it.
    """

    has_own_clock = True
    takes_turns = True
    is_compactable = True

    def __init__(self, shared: MessagePartitions, listed: Listed, position: bytes, records: int) -> None:
        super().__init__(records)
        self._shared = shared
        self.listed = listed
        self._url = listed.url
        self._name = listed.partition.name
        known = offset_position(position)
        if position and known is None:
            raise CorruptionError(f"the journal has no offset for {shown(listed.url)}: use a new state and output")
        start = listed.partition.first if listed.partition.start is None else listed.partition.start
        self._log_id = listed.partition.log_id if known is None else known.log_id
        self._offset = start if known is None else known.offset
        self._start = start if known is None else known.start
        self._journaled = known
        self.needs_cut = known is None
        self._is_doubted = not self._position.is_in(listed.partition)  # until a fresh listing decides
        self._is_assigned = False
        self._fetched_to = self._offset  # where the reader is
        self._unread: Messages | None = None
        self._until: OffsetPosition | None = None
        self._batch: tuple[Messages, int, int]  # its messages, its first index in these, and its first record
        self._clock_s = 1.0
        self._confirmed_s = 0.0

    @property
    def _position(self) -> OffsetPosition:
        return OffsetPosition(self._log_id, self._offset, self._start)

    @property
    def has_moved(self) -> bool:
        journaled = self._journaled
        return journaled is None or self._offset != journaled.offset or self._log_id != journaled.log_id

    @property
    def file_key(self) -> tuple[int, int]:
        return xxh3_64_intdigest(self._url.encode()), 0

    def clock_s(self) -> float:
        return self._clock_s

    def cut(self, *, is_first: bool) -> bytes:
        self._journaled = self._position
        self.needs_cut = False
        return self._journaled.encode()

    # ---- rows

    def read(self, now_s: float) -> Iterator[Columns]:
        before = self.records + self.unreadable
        yield from self._read_once()
        while self._until is not None and self.is_pending and before == self.records + self.unreadable:
            self._shared.place.check()
            time.sleep(REPLAY_POLL_S)
            yield from self._read_once()

    def source_has_changed(self) -> bool:
        return self._shared.has_changed()

    def _read_once(self) -> Iterator[Columns]:
        self.is_pending = True
        self.is_at_end = False
        if self.needs_cut or self._shared.is_waiting:
            return
        try:
            messages = self._next_messages()
            if messages is not None:
                yield from self._rows_of(messages)
        except Unavailable as error:
            self._shared.note_down(error)
        else:
            self._shared.note_up()

    def _rows_of(self, messages: Messages) -> Iterator[Columns]:
        """Yields the rows of messages, and moves the offset along."""
        parser = self._shared.parser
        values = messages.values
        offsets = messages.offsets
        self.is_at_end = messages.is_last
        counted = 0  # the messages before this index were looked at for tombstones
        for found in parser.read(self._url, values, messages.metadata) if values else ():
            at = found.first if isinstance(found, Batch) else found.at
            if at > counted:
                report_tombstones(self._url, values[counted:at], offsets[counted:at])
            if isinstance(found, Batch):
                counted = at + found.columns.rows
                self._batch = messages, at, self.records
                self.records += found.columns.rows
                self._offset = offsets[counted - 1] + 1
                yield found.columns
                continue
            letter = letter_of(self._url, offsets[at], values[at] or b"", found.column, found.reason)
            self._offset = offsets[at]
            if not self._shared.place.skip(letter, lambda letter=letter: error_of(letter)):  # type: ignore[misc]
                raise Halted
            counted = at + 1
        report_tombstones(self._url, values[counted:], offsets[counted:])
        self._taken += parser.size if values else 0
        self._offset = messages.next_offset

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        messages, first, records = self._batch
        letter = letter_of(self._url, messages.offsets[first + index], messages.values[first + index] or b"")
        return letter, records + self.unreadable + index

    def batch_offsets(self) -> Sequence[int]:
        messages, first, records = self._batch
        return messages.offsets[first : first + self.records - records]

    def go_back(self, index: int) -> None:
        messages, first, records = self._batch
        self._offset = messages.offsets[first + index]
        self.records = records + index

    # ---- messages

    def _next_messages(self) -> Messages | None:
        """Returns the messages at the offset, up to the end of a replay or a drain; None: there are none now."""
        is_replayed = self._until is not None and self._offset >= self._until.offset
        if not is_replayed and (self._is_doubted or self.listed.partition.log_id != self._log_id):
            self._check_position()
            return None
        limit = self.listed.drain_end if self._until is None else self._until.offset
        if limit is not None and self._offset >= limit:
            self.is_pending = False
            return None
        if self._unread is None or self._unread.next_offset <= self._offset:
            self._unread = self._fetch()
        messages = self._unread
        if messages is None or messages.next_offset <= self._offset:
            self.is_pending |= limit is not None
            return None
        start = bisect.bisect_left(messages.offsets, self._offset)
        stop = start + self.rows_max
        if stop < len(messages.offsets) and (limit is None or messages.offsets[stop] < limit):
            return messages.part(start, stop)
        if limit is not None and messages.next_offset > limit:
            return messages.part(start, bisect.bisect_left(messages.offsets, limit))._replace(next_offset=limit)
        return messages.part(start, len(messages.values)) if start else messages

    def _fetch(self) -> Messages | None:
        reader = self._shared.reader
        try:
            if not self._is_assigned:
                reader.assign(self._name, self._offset)
                self._is_assigned = True
                self._fetched_to = self._offset
            found = reader.read(self._name)
            age_s = reader.confirmation_age(self._name) if found is ReadStatus.AT_END else 0.0
        except (MrcoreError, MemoryError):
            raise
        except Exception as error:
            raise failure_of(reader, "read" if self._is_assigned else "assign", error) from error
        if found is ReadStatus.PENDING:
            return None
        if found is ReadStatus.OUT_OF_RANGE:
            self._is_doubted = True
            return None
        confirmed_s = time.monotonic() - age_s
        if confirmed_s > self._confirmed_s:
            if confirmed_s - self._confirmed_s <= CONFIRMED_S:
                self._clock_s += confirmed_s - self._confirmed_s
            self._confirmed_s = confirmed_s
        if found is ReadStatus.AT_END:
            self.is_pending = False
            return None
        self._fetched_to = checked_messages(reader, found, self._fetched_to).next_offset
        return found

    # ---- gaps

    def _check_position(self) -> None:
        """Fails or jumps if the offset is not in the log any more."""
        now = list_partitions(self._shared.source).get(self._url)
        if now is None:
            raise Unavailable(f"the source no longer lists {shown(self._url)}: restore it")
        self._is_assigned = False
        self._unread = None
        if self._position.is_in(now):
            self._is_doubted = False
            self.listed = self.listed._replace(partition=now)
            return
        what = describe_gap(self._url, self._position, now)
        if self._until is not None and self.listed.skips_gaps:
            has_expired = now.log_id == self._log_id and self._offset < now.first
            self._offset = min(now.first, self._until.offset) if has_expired else self._until.offset
            return
        if not self.listed.skips_gaps:
            raise InputError(f"{what}: go on without the missing messages with on_gap='skip', or use a new state")
        self.needs_cut = True
        if self.has_moved:
            return
        report(GAPS, 1, what)
        is_truncated = now.log_id == self._log_id and self._offset > now.end
        self._log_id = now.log_id
        self._offset = now.end if is_truncated else now.first
        self._start = self._offset
        self._is_doubted = False
        self.listed = self.listed._replace(partition=now)
        self._shared.place.tell(Jumped(), False)

    # ---- replay

    def begin_replay(self, position: bytes, jumps: Iterable[tuple[bytes, int]]) -> None:
        self._until = offset_position(position)

    def end_replay(self, *, is_finished: bool) -> None:
        until = self._until
        assert until is not None
        if until.log_id != self._log_id or not self._offset <= until.offset <= self._fetched_to:
            self._is_assigned = False
            self._unread = None
            self._is_doubted = not until.is_in(self.listed.partition)
        self._log_id = until.log_id
        self._offset = until.offset
        self._start = until.start
        self._until = None


def describe_gap(url: str, position: OffsetPosition, now: SourcePartition) -> str:
    """Says why reading cannot go on at a position."""
    has = f"offsets {now.first} to {now.end - 1}" if now.end > now.first else f"no messages, and ends at {now.end}"
    if position.log_id != now.log_id:
        return (
            f"{shown(url)} was deleted and created again, or is on another server: reading stopped at offset "
            f"{position.offset} of the log with ID {position.log_id}, but its ID is {now.log_id}, and it has {has}"
        )
    what = "messages have expired" if position.offset < now.first else "the log was truncated or restored"
    return f"{what}: {shown(url)}: the next offset to read is {position.offset}, but it has {has}"


def checked_messages(reader: SourceReader, found: Any, offset: int) -> Messages:
    """Returns what a reader has returned from an offset on, or raises UsageError if it has broken its contract."""
    got = type(found).__name__
    if isinstance(found, Messages):
        is_in_range = not found.offsets or offset <= found.offsets[0] <= found.offsets[-1] < found.next_offset
        first = found.values[0] if isinstance(found.values, list | tuple) and found.values else None
        if not isinstance(first, bytes | bytearray | memoryview | None):
            raise UsageError(
                f"{type(reader).__name__}.read() returned a value of type {type(first).__name__}: return bytes, such "
                "as json.dumps(row).encode()"
            )
        if is_in_range and len(found.values) == len(found.offsets) and found.next_offset >= offset:
            return found
        got = f"{len(found.values)} values, the offsets {found.offsets[:3]!r}... and next_offset={found.next_offset}"
    raise UsageError(
        f"{type(reader).__name__}.read() at offset {offset} returned {got}: return mr.Messages with an offset for "
        "each value, all between that offset and next_offset, or PENDING or AT_END"
    )
