"""Reads partitions of Kafka with one consumer, which is in no group: the stream says what it reads, and from where."""

from __future__ import annotations

import collections
import contextlib
import math
import time
from typing import Any

import msgspec

from mrcore.connectors.kafka.blocking_poll import BlockingPoll
from mrcore.connectors.kafka.offsets import request_offsets, split_name
from mrcore.connectors.source_reader import Messages, ReadStatus, SourceReader
from mrcore.engine.scan.joined_values import JoinedValues, concatenated, joined
from mrcore.errors import Unavailable
from mrcore.formats.message_rules import ALL_HEADERS, HEADER
from mrcore.kernels.formats.message_runs import values_of_run

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.kafka.source import KafkaSource

CONSUME_MESSAGES = 500
"""Fewer than the 700 new objects that start Python's garbage collector, which took a fifth of the time with 1,000."""
READ_BYTES = 1 << 20
"""About what one read returns at most. Each read costs the stream as much as some hundred messages do."""
QUEUED_BYTES = 300
"""What librdkafka holds for a prefetched message, beside its bytes."""
OBJECT_BYTES = 48
METADATA_BYTES = 150
BATCH_BYTES = 400
"""What Python holds for a value or an offset in a list, for the metadata of a message, and for a batch."""
ASK_S = 0.2
FRESH_S = 1.0
"""How often the ends of partitions are asked for, and for how long an answer holds."""
ASK_PARTITION_S = 0.012
ASK_MAX_S = 0.75
"""A request takes 0.1 ms for each partition, so a reader of many asks less often the longer they are all silent."""
SILENT_S = 1.0
"""After so long without a message, a thread waits for the next one."""
REPLACE_S = 3.0
"""How long an admin client may fail before it is replaced. It may be asking a dead broker although others run."""

CONSUMER_SETTINGS = {
    "enable.auto.commit": False,
    "enable.auto.offset.store": False,
    "enable.partition.eof": True,
    "isolation.level": "read_committed",
    "auto.offset.reset": "error",
}
"""Those that the user cannot change."""
# The list of partitions says what has become of a topic. And no group is used.
_IGNORED = (
    "UNKNOWN_TOPIC_OR_PART", "UNKNOWN_TOPIC_ID", "_UNKNOWN_TOPIC", "_UNKNOWN_PARTITION", "GROUP_AUTHORIZATION_FAILED",
)  # fmt: skip


class _Partition:
    """An assigned partition.

    Attributes:
        waiting: its messages that were consumed and not read, each batch with its bytes.
        next_offset: behind these.
        is_caught_up: the consumer has found nothing more behind them.
        end, confirmed_s: its high watermark, and when that was asked for.
        blocked_at: the reader's count of reads when this partition last found the buffers full.
    """

    def __init__(self, name: str, offset: int) -> None:
        self.topic, self.number = split_name(name)
        self.waiting = collections.deque[tuple[Messages, int]]()
        self.size = 0
        self.next_offset = offset
        self.is_fetched = False
        self.is_caught_up = False
        self.is_out_of_range = False
        self.end = math.inf
        self.confirmed_s = 0.0
        self.blocked_at = -1


class KafkaReader(SourceReader):
    """See :class:`mrcore.SourceReader`.

    The consumer delivers the messages of all partitions in one queue, and the stream reads the partition that is most
    behind in time. So messages wait in a buffer for each partition. Half of the memory is for these buffers, and half
    for the consumer. A partition that is far ahead is not fetched until its buffer is empty. That discards what was
    prefetched of it, so it is avoided as long as the stream reads from the full buffers.

    The consumer says that a partition has ended only once, and then stays silent, just as it does in an outage. It also
    says so in front of another producer's open transaction. So the end is confirmed by asking for the high watermark.
    """

    def __init__(self, source: KafkaSource, memory: int) -> None:
        fetch_bytes = max(1 << 20, memory // 32)
        defaults = {
            "group.id": source.group or "mrcore",
            "check.crcs": True,
            "fetch.queue.backoff.ms": 10,
            "fetch.wait.max.ms": 100,  # a partition that is assigned meanwhile waits for the fetch that is under way
            "fetch.max.bytes": fetch_bytes,
            "message.max.bytes": 1 << 20,  # it must not exceed the former, and limits no message that is read
            "queued.min.messages": max(1000, memory // 4 // QUEUED_BYTES),
            "queued.max.messages.kbytes": max(1024, memory // 8 >> 10),
        }
        self._source = source
        self._consumer = source.brokers.open("Consumer", defaults, CONSUMER_SETTINGS)
        self._admin = source.brokers.open("AdminClient", {}, {})
        self._partitions: dict[str, _Partition] = {}
        self._room = memory // 2
        self._ahead_bytes = 4 * fetch_bytes  # a single response may bring half as much
        self._size = 0
        self._reads = 0
        self._asked: dict[str, Any] = {}  # futures of high watermarks
        self._asked_s = -math.inf
        self._ask_s = ASK_S
        self._failing_s = math.inf  # since when these requests have failed
        self._consumed_s = time.monotonic()  # when the consumer last had something
        self._poll: BlockingPoll | None = None
        self._has_changed = True

    def assign(self, partition: str, offset: int) -> None:
        if self._poll is not None:
            self._consume(ends_poll=True)
        if (before := self._partitions.get(partition)) is not None:
            self._stop_fetching(before)
            self._size -= before.size
        self._asked.pop(partition, None)
        self._partitions[partition] = _Partition(partition, offset)
        self._fetch(self._partitions[partition])

    def _fetch(self, partition: _Partition) -> None:
        wanted = self._consumer.kafka.TopicPartition(partition.topic, partition.number, partition.next_offset)
        with self._consumer.errors(f"reading topic {partition.topic}"):
            self._consumer.raw.incremental_assign([wanted])
        partition.is_fetched = True

    def _stop_fetching(self, partition: _Partition) -> None:
        """Unlike ``pause``, this leaves the offset at which fetching goes on to us."""
        if partition.is_fetched:
            unwanted = self._consumer.kafka.TopicPartition(partition.topic, partition.number)
            self._consumer.raw.incremental_unassign([unwanted])
            partition.is_fetched = False
            partition.is_caught_up = False

    def read(self, partition: str) -> Messages | ReadStatus:
        own = self._partitions[partition]
        if not own.waiting and own.is_out_of_range:
            return ReadStatus.OUT_OF_RANGE
        if not own.waiting and not own.is_fetched:
            self._fetch(own)
        while own.is_fetched and own.size < READ_BYTES and self._has_room(own):
            if not self._consume() or own.is_caught_up:
                break
        if own.waiting:
            return self._take(own)
        self._confirm_ends()
        is_at_end = own.next_offset == own.end or (own.next_offset > own.end and own.is_caught_up)
        is_fresh = self.confirmation_age(partition) <= FRESH_S + self._ask_s - ASK_S
        return ReadStatus.AT_END if is_at_end and is_fresh else ReadStatus.PENDING

    def has_changed(self) -> bool:
        """Whether a message or an answer has come since the last call, or an answer is overdue."""
        try:
            if not self._size:
                self._consume()
        except Unavailable:
            return True
        self._confirm_ends()
        has_changed = self._has_changed or time.monotonic() - self._asked_s > FRESH_S - ASK_S
        self._has_changed = False
        if has_changed or self._size or self._failing_s < math.inf:
            return True
        is_silent = self._poll is None and time.monotonic() - self._consumed_s >= SILENT_S
        if is_silent and all(partition.is_fetched for partition in self._partitions.values()):
            self._poll = BlockingPoll(self._consumer.raw)
        return False

    def fileno(self) -> int:
        """Returns a descriptor that is readable when a message has come, until the next call of a method; or -1."""
        return -1 if self._poll is None else self._poll.fd

    def confirmation_age(self, partition: str) -> float:
        return time.monotonic() - self._partitions[partition].confirmed_s

    def close(self) -> None:
        if self._poll is not None:
            with contextlib.suppress(self._consumer.kafka.KafkaException):
                self._poll.finish()
            self._poll = None
        self._consumer.raw.close()
        self._partitions = {}
        del self._admin

    # ---- buffers

    def _has_room(self, own: _Partition) -> bool:
        """Whether to consume more for a partition. It may stop the fetching of others for that."""
        if self._size < self._room:
            return True
        if own.waiting:
            return False
        is_stuck = own.blocked_at == self._reads  # as in a replay, nobody reads the others
        own.blocked_at = self._reads
        share = self._room // len(self._partitions)
        for other in self._partitions.values():
            if other.size >= (share if is_stuck else max(1.5 * share, self._ahead_bytes)):
                self._stop_fetching(other)
        fetched = sum([other.size for other in self._partitions.values() if other.is_fetched])
        return is_stuck or fetched < self._room // 2

    def _take(self, own: _Partition) -> Messages:
        batches = []
        size = 0
        while own.waiting and size < READ_BYTES:
            messages, batch_size = own.waiting.popleft()
            batches.append(messages)
            size += batch_size
        own.size -= size
        self._size -= size
        self._reads += 1
        return _joined(batches)._replace(is_last=own.is_caught_up and not own.waiting)

    def _consume(self, *, ends_poll: bool = False) -> bool:
        """Moves what the consumer has into the buffers. Returns whether it may have more."""
        poll = self._poll
        if poll is not None and not poll.is_done and not ends_poll:
            return False
        self._poll = None
        with self._consumer.errors(f"reading {self._source.name}"):
            consumed = (poll and poll.finish()) or self._consumer.raw.consume(CONSUME_MESSAGES, 0)
        if not consumed:
            return False
        self._consumed_s = time.monotonic()
        self._has_changed = True
        kind = type(consumed[0])
        topic = kind.topic if len(self._source.topics) > 1 else None
        start = 0
        while start < len(consumed):  # the messages of a partition come in long runs
            values = values_of_run(consumed, start, kind.error, kind.value, kind.partition, topic)
            if values:
                self._add(consumed if len(values) == len(consumed) else consumed[start : start + len(values)], values)
            else:
                self._take_event(consumed[start])
            start += len(values) or 1
        return len(consumed) == CONSUME_MESSAGES or poll is not None

    def _add(self, messages: list[Any], values: list[bytes | None]) -> None:
        """Adds messages of one partition to its buffer."""
        own = self._partitions[f"{messages[0].topic()}/{messages[0].partition()}"]
        first = messages[0].offset()
        end = messages[-1].offset() + 1
        size = BATCH_BYTES + (METADATA_BYTES * len(values) if self._source.fetched else 0)
        offsets: Sequence[int] = range(first, end)
        if len(offsets) != len(values):
            offsets = [message.offset() for message in messages]
            size += OBJECT_BYTES * len(values)
        kept = joined(values)
        if isinstance(kept, JoinedValues):
            size += len(kept.text)
        else:
            size += sum(map(len, filter(None, values))) + OBJECT_BYTES * len(values)
        metadata = {name: _metadata_of(name, messages, offsets) for name in self._source.fetched}
        for name, column in metadata.items():
            if name == "key" or name.startswith(HEADER):
                size += sum(map(len, filter(None, column))) + OBJECT_BYTES * len(values)
        own.waiting.append((Messages(kept, offsets, end, metadata), size))
        own.size += size
        self._size += size
        own.next_offset = end
        own.is_caught_up = False

    def _take_event(self, event: Any) -> None:
        error = event.error()
        own = self._partitions.get(f"{event.topic()}/{event.partition()}")
        if own is not None and error.name() == "_PARTITION_EOF":
            own.is_caught_up = True
            if event.offset() > own.next_offset:  # markers of transactions, and aborted messages, have offsets
                own.next_offset = event.offset()
                own.waiting.append((Messages([], [], own.next_offset), 0))
        elif own is not None and error.name() in ("_AUTO_OFFSET_RESET", "OFFSET_OUT_OF_RANGE", "_LOG_TRUNCATION"):
            own.is_out_of_range = True
        elif error.name() not in _IGNORED:
            place = self._source.name if own is None else f"{own.topic}/{own.number} at offset {own.next_offset}"
            failure = self._consumer.error_of(error, f"reading {place}")
            if not isinstance(failure, Unavailable):  # else the consumer tries again
                raise failure

    # ---- the ends of partitions

    def _confirm_ends(self) -> None:
        """Takes the answers to the last request for the high watermarks, and makes the next one."""
        if self._asked:
            is_overdue = time.monotonic() - self._asked_s > 2 * self._admin.timeout_s
            if not is_overdue and not all(future.done() for future in self._asked.values()):
                return
            for name, future in self._asked.items():
                if future.done() and future.exception() is None:
                    self._partitions[name].end = future.result().offset
                    self._partitions[name].confirmed_s = self._asked_s
            has_failed = any(self._partitions[name].confirmed_s != self._asked_s for name in self._asked)
            self._failing_s = min(self._failing_s, self._asked_s) if has_failed else math.inf
            if time.monotonic() - self._failing_s >= REPLACE_S:
                self._admin = self._source.brokers.open("AdminClient", {}, {})
                self._failing_s = math.inf
            self._asked = {}
            self._has_changed = True
            self._admin.raw.poll(0)  # else its reports of failed connections would pile up
            silence_s = self._asked_s - self._consumed_s
            self._ask_s = max(ASK_S, min(silence_s / 4, len(self._partitions) * ASK_PARTITION_S, ASK_MAX_S))
        if time.monotonic() - self._asked_s >= self._ask_s:
            self._asked_s = time.monotonic()
            self._asked = request_offsets(
                self._admin, list(self._partitions), self._admin.kafka.admin.OffsetSpec.latest()
            )


def _metadata_of(name: str, messages: list[Any], offsets: Sequence[int]) -> Sequence[Any]:
    kind = type(messages[0])
    if name == "offset":
        return offsets
    if name == "key":
        return list(map(kind.key, messages))
    if name in ("partition", "topic"):
        return [getattr(messages[0], name)()] * len(messages)
    if name == ALL_HEADERS:
        return [msgspec.json.encode(list(map(_header_object, _headers_of(message)))) for message in messages]
    if name.startswith(HEADER):
        name = name.removeprefix(HEADER)
        return [dict(_headers_of(message)).get(name) for message in messages]
    import numpy

    stamps = numpy.array([stamp for _, stamp in map(kind.timestamp, messages)], "int64")
    has_time = (stamps >= 0) & (stamps < 253_402_300_800_000)  # the year 10000
    return list(numpy.where(has_time, stamps.astype("datetime64[ms]"), numpy.datetime64("NaT")).tolist())


def _headers_of(message: Any) -> Sequence[tuple[str, bytes | None]]:
    return message.headers() or ()


def _header_object(header: tuple[str, bytes | None]) -> dict[str, object]:
    name, value = header
    try:
        return {"key": name, "value": None if value is None else value.decode()}
    except UnicodeDecodeError:
        return {"key": name, "base64": value}  # as msgspec writes bytes


def _joined(batches: Sequence[Messages]) -> Messages:
    """Returns consecutive batches as one."""
    filled = [batch for batch in batches if batch.values]
    next_offset = batches[-1].next_offset
    if len(filled) <= 1:
        return (filled or batches)[0]._replace(next_offset=next_offset)
    values = concatenated([batch.values for batch in filled])
    offsets: Sequence[int] = range(filled[0].offsets[0], filled[-1].offsets[-1] + 1)
    if len(offsets) != len(values):
        offsets = concatenated([batch.offsets for batch in filled])
    metadata = {name: concatenated([batch.metadata[name] for batch in filled]) for name in filled[0].metadata}
    return Messages(values, offsets, next_offset, metadata)
