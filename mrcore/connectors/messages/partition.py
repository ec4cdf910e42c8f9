"""Reads the rows of the partitions of a source of messages, in one worker of a stream."""

from __future__ import annotations

import bisect
import functools
import time
from typing import Any

from msgspec import UNSET
from xxhash import xxh3_64_intdigest

from mrcore.base.findings import Kind, report
from mrcore.connectors.kafka.reader import KafkaReader
from mrcore.connectors.messages.enumerator import Jumped, Listed, Outage, call_source, failure_of, list_partitions
from mrcore.connectors.messages.positions import OffsetPosition, offset_position
from mrcore.connectors.partitions import Halted, PartitionOpener, PartitionReader
from mrcore.connectors.source_reader import Messages, ReadStatus
from mrcore.engine.scan.message_rows import Batch, MessageRows, dead_letter_of_message, error_of, report_tombstones
from mrcore.errors import CorruptionError, InputError, MrcoreError, Unavailable, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.connectors.partitions import OpenerContext
    from mrcore.connectors.source_reader import SourcePartition, SourceReader
    from mrcore.connectors.sources import StreamSource
    from mrcore.engine.skipped_rows import SkippedRow
    from mrcore.kernels.values.columns import Columns

READER_SHARE = 4
"""The readers of all sources may take a quarter of a worker's memory."""
RETRY_S = 0.25
"""The pause after a call has raised :class:`mrcore.Unavailable`."""
REPLAY_POLL_S = 0.001
CONFIRMED_S = 1.0
"""Time counts as idle only between two confirmations of a partition's end that are at most this far apart."""
GAPS = Kind("gaps_skipped", "ranges of messages that were gone before they were read", "keep messages longer")


class MessagePartitions(PartitionOpener):
    """The partitions of one source, which share its reader and a parser."""

    def __init__(self, source: StreamSource, place: OpenerContext) -> None:
        assert place.rows is not None and place.message_format is not None
        self.source = source
        self.context = place
        self.parser = MessageRows(place.rows, place.message_format, place.memory)
        self.requires_fields = place.message_format.requires_fields
        self._reader: SourceReader | None = None
        self._partitions: dict[str, MessagePartition] = {}
        self._retry_s = 0.0  # when the source may be called again, or 0 if there is no outage
        self._has_new_listing = False

    def open(self, handle: Listed, position: bytes, records: int, *, is_first_cut: bool) -> MessagePartition:
        partition = MessagePartition(self, handle, position, records)
        self._partitions[handle.url] = partition
        return partition

    def on_enumerator_message(self, message: Listed) -> None:
        self._partitions[message.url].listed = message
        self._has_new_listing = True

    def fileno(self) -> int:
        return self._reader.fileno() if isinstance(self._reader, KafkaReader) else -1

    def has_changed(self) -> bool:
        """Whether any partition may have changed since the last call. Only Kafka's reader can rule that out."""
        has_new_listing = self._has_new_listing
        self._has_new_listing = False
        return has_new_listing or not isinstance(self._reader, KafkaReader) or self._reader.has_changed()

    @property
    def reader(self) -> SourceReader:
        """The source's reader. It is opened on first use, so a worker without partitions never opens it."""
        if self._reader is None:
            memory = self.context.memory // READER_SHARE // self.context.source_count
            self._reader = call_source(self.source, "open_reader", lambda: self.source.open_reader(memory))
        return self._reader

    @property
    def is_waiting(self) -> bool:
        """Whether it is too early to call the source again."""
        return bool(self._retry_s) and time.monotonic() < self._retry_s

    def record_failure(self, error: Unavailable) -> None:
        """Pauses calls to the source briefly, and reports the outage to the coordinator."""
        self._retry_s = time.monotonic() + RETRY_S
        self.context.tell(Outage(str(error)), False)

    def record_success(self) -> None:
        """Reports the end of an outage to the coordinator, if there was one."""
        if self._retry_s:
            self._retry_s = 0.0
            self.context.tell(Outage(""), False)

    def close(self) -> None:
        self._partitions = {}
        if self._reader is not None:
            self._reader.close()
            self._reader = None
        if self.context.is_remote:
            self.source.close()


class MessagePartition(PartitionReader["Columns"]):
    """Reads one partition of messages; see :class:`mrcore.connectors.partitions.PartitionReader`.

    The start position is journaled before anything is read, so that a crash cannot change it. The positions on both
    sides of a gap are journaled too, so that no epoch has rows from both sides.

    Attributes:
        listed: the enumerator's latest description of the partition.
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
        saved_position = offset_position(position)
        if position and saved_position is None:
            raise CorruptionError(f"the journal has no offset for {shown(listed.url)}: use a new state and output")
        start = listed.partition.first if listed.partition.start is None else listed.partition.start
        self._log_id = listed.partition.log_id if saved_position is None else saved_position.log_id
        self._offset = start if saved_position is None else saved_position.offset
        self._start = start if saved_position is None else saved_position.start
        self._journaled = saved_position
        self.needs_cut = saved_position is None
        self._may_be_out_of_range = not self._position.is_in(listed.partition)  # until a fresh listing decides
        self._is_assigned = False
        self._fetched_to = self._offset  # the offset that the source's reader has reached
        self._unread: Messages | None = None
        self._replay_end: OffsetPosition | None = None
        # The last batch: its messages, the index of its first message, and the number of records before it.
        self._batch: tuple[Messages, int, int]
        self._clock_s = 1.0
        self._confirmed_s = 0.0

    @property
    def _position(self) -> OffsetPosition:
        return OffsetPosition(self._log_id, self._offset, self._start, self._shared.requires_fields or UNSET)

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
        """Returns the encoded position for the journal. Reading resumes if it was waiting for this record."""
        self._journaled = self._position
        self.needs_cut = False
        return self._journaled.encode()

    # ---- rows

    def read(self, now_s: float) -> Iterator[Columns]:
        """Yields the rows of the next available messages. In a replay, it waits until they arrive."""
        initial_count = self.records + self.unreadable
        yield from self._read_once()
        while self._replay_end is not None and self.is_pending and initial_count == self.records + self.unreadable:
            self._shared.context.check()
            time.sleep(REPLAY_POLL_S)
            yield from self._read_once()

    def source_has_changed(self) -> bool:
        return self._shared.has_changed()

    def _read_once(self) -> Iterator[Columns]:
        """Yields the rows of the next available messages. An outage is reported, and leaves the partition pending."""
        self.is_pending = True
        self.is_at_end = False
        if self.needs_cut or self._shared.is_waiting:
            return
        try:
            messages = self._next_messages()
            if messages is not None:
                yield from self._rows_of(messages)
        except Unavailable as error:
            self._shared.record_failure(error)
        else:
            self._shared.record_success()

    def _rows_of(self, messages: Messages) -> Iterator[Columns]:
        """Parses messages into batches of rows, advancing the offset.

        Raises Halted at a bad row that it cannot skip.
        """
        parser = self._shared.parser
        values = messages.values
        offsets = messages.offsets
        self.is_at_end = messages.is_last
        checked_count = 0  # the messages before this index were checked for tombstones
        requires_fields = bool((self._replay_end or self._position).requires_fields)
        results = parser.read(self._url, values, offsets, messages.metadata, requires_fields=requires_fields)
        for result in results if values else ():
            index = result.first if isinstance(result, Batch) else result.at
            if index > checked_count:
                report_tombstones(self._url, values[checked_count:index], offsets[checked_count:index])
            if isinstance(result, Batch):
                checked_count = index + result.columns.rows
                self._batch = messages, index, self.records
                self.records += result.columns.rows
                self._offset = offsets[checked_count - 1] + 1
                yield result.columns
                continue
            letter = dead_letter_of_message(
                self._url, offsets[index], values[index] or b"", result.column, result.reason
            )
            self._offset = offsets[index]
            if not self._shared.context.skip(letter, functools.partial(error_of, letter, result.remedy)):
                raise Halted
            checked_count = index + 1
        report_tombstones(self._url, values[checked_count:], offsets[checked_count:])
        self._bytes_read += parser.size if values else 0
        self._offset = messages.next_offset

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        messages, first, records = self._batch
        letter = dead_letter_of_message(
            self._url, messages.offsets[first + index], messages.values[first + index] or b""
        )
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
        """Returns the messages at the current offset, up to the end of a replay or drain, or None if there are none."""
        is_replayed = self._replay_end is not None and self._offset >= self._replay_end.offset
        if not is_replayed and (self._may_be_out_of_range or self.listed.partition.log_id != self._log_id):
            self._check_position()
            return None
        limit = self.listed.drain_end if self._replay_end is None else self._replay_end.offset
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
        """Returns the next messages from the source's reader, or None.

        Also advances the clock that measures idleness.
        """
        reader = self._shared.reader
        try:
            if not self._is_assigned:
                reader.assign(self._name, self._offset)
                self._is_assigned = True
                self._fetched_to = self._offset
            result = reader.read(self._name)
            age_s = reader.confirmation_age(self._name) if result is ReadStatus.AT_END else 0.0
        except MrcoreError, MemoryError:
            raise
        except Exception as error:
            raise failure_of(reader, "read" if self._is_assigned else "assign", error) from error
        if result is ReadStatus.PENDING:
            return None
        is_recreated = isinstance(reader, KafkaReader) and reader.has_other_topic_id(self._name, self._log_id)
        if result is ReadStatus.OUT_OF_RANGE or is_recreated:
            self._may_be_out_of_range = True
            return None
        confirmed_s = time.monotonic() - age_s
        if confirmed_s > self._confirmed_s:
            if confirmed_s - self._confirmed_s <= CONFIRMED_S:
                self._clock_s += confirmed_s - self._confirmed_s
            self._confirmed_s = confirmed_s
        if result is ReadStatus.AT_END:
            self.is_pending = False
            return None
        self._fetched_to = checked_messages(reader, result, self._fetched_to).next_offset
        return result

    # ---- gaps

    def _check_position(self) -> None:
        """Checks the offset against a fresh listing. If it is not in the log, skips the gap or raises InputError."""
        partition = list_partitions(self._shared.source).get(self._url)
        if partition is None:
            raise Unavailable(f"the source no longer lists {shown(self._url)}: restore it")
        self._is_assigned = False
        self._unread = None
        if self._position.is_in(partition):
            self._may_be_out_of_range = False
            self.listed = self.listed._replace(partition=partition)
            return
        gap = describe_gap(self._url, self._position, partition)
        if self._replay_end is not None and self.listed.skips_gaps:
            has_expired = partition.log_id == self._log_id and self._offset < partition.first
            self._offset = min(partition.first, self._replay_end.offset) if has_expired else self._replay_end.offset
            return
        if not self.listed.skips_gaps:
            raise InputError(f"{gap}: continue without the missing messages with on_gap='skip', or use a new state")
        # The journal must record the position before the gap first. The next call then skips the gap.
        self.needs_cut = True
        if self.has_moved:
            return
        report(GAPS, 1, gap)
        is_truncated = partition.log_id == self._log_id and self._offset > partition.end
        self._log_id = partition.log_id
        self._offset = partition.end if is_truncated else partition.first
        self._start = self._offset
        self._may_be_out_of_range = False
        self.listed = self.listed._replace(partition=partition)
        self._shared.context.tell(Jumped(), False)

    # ---- replay

    def begin_replay(self, position: bytes, jumps: Iterable[tuple[bytes, int]]) -> None:
        self._replay_end = offset_position(position)

    def end_replay(self, *, is_finished: bool) -> None:
        """Moves to the replayed epoch's end position, discarding prefetched messages if that lies outside them."""
        until = self._replay_end
        assert until is not None
        if until.log_id != self._log_id or not self._offset <= until.offset <= self._fetched_to:
            self._is_assigned = False
            self._unread = None
            self._may_be_out_of_range = not until.is_in(self.listed.partition)
        self._log_id = until.log_id
        self._offset = until.offset
        self._start = until.start
        self._shared.parser.noted.clear()  # the notes of a replay are not printed
        self._replay_end = None


def describe_gap(url: str, position: OffsetPosition, partition: SourcePartition) -> str:
    """Returns a message that explains why reading cannot resume at a position."""
    contents = (
        f"offsets {partition.first} to {partition.end - 1}"
        if partition.end > partition.first
        else f"no messages, and ends at {partition.end}"
    )
    if position.log_id != partition.log_id:
        return (
            f"{shown(url)} was deleted and created again, or is on another server: reading stopped at offset "
            f"{position.offset} of the log with ID {position.log_id}, but its ID is {partition.log_id}, and it has "
            f"{contents}"
        )
    cause = "messages have expired" if position.offset < partition.first else "the log was truncated or restored"
    return f"{cause}: {shown(url)}: the next offset to read is {position.offset}, but the partition has {contents}"


def checked_messages(reader: SourceReader, result: Any, offset: int) -> Messages:
    """Validates and returns the result of a reader's ``read()`` at an offset. Raises UsageError if it is invalid."""
    actual = type(result).__name__
    if isinstance(result, Messages):
        is_in_range = not result.offsets or offset <= result.offsets[0] <= result.offsets[-1] < result.next_offset
        first = result.values[0] if isinstance(result.values, list | tuple) and result.values else None
        if not isinstance(first, bytes | bytearray | memoryview | None):
            raise UsageError(
                f"{type(reader).__name__}.read() returned a value of type {type(first).__name__}: return bytes, such "
                "as json.dumps(row).encode()"
            )
        if is_in_range and len(result.values) == len(result.offsets) and result.next_offset >= offset:
            return result
        actual = (
            f"{len(result.values)} values, the offsets {result.offsets[:3]!r}... and next_offset={result.next_offset}"
        )
    raise UsageError(
        f"{type(reader).__name__}.read() at offset {offset} returned {actual}: return mr.Messages with an offset for "
        "each value, all between that offset and next_offset, or PENDING or AT_END"
    )
