"""Kafka transactions that store a sink's cursor together with its messages.

The cursor is the offset of partition 0 in a consumer group that has the name of the ``transactional.id``. The offset is
the epoch, and its metadata has the checksum and, for a part of an epoch, the number of rows.

A producer is never used after a failure. The next one has a higher producer epoch, so the broker aborts the open
transaction and rejects all requests that are still on their way.

Hazards, and their remedies:

- librdkafka lacks KIP-890, and retries requests silently. A late ``EndTxn`` would commit half of the next transaction,
  and a late ``TxnOffsetCommit`` would set the cursor back. The sink counts both in the producer's statistics before the
  next transaction, and replaces the producer if either was sent more often than it committed.
- A transaction that has timed out looks like fencing by a successor. The sink reopens only while it holds the stream's
  state, and reads the cursor again.
- Committed offsets expire. The cursor is renewed hourly, and the state has a copy.
- An epoch that outlasts the transaction timeout would fail for ever, so it is committed in parts.
- After a rebootstrap, ``send_offsets_to_transaction`` of librdkafka 2.16 never returns. The sink sets
  ``metadata.recovery.strategy=none``, and abandons calls that ignore their timeout.
"""

from __future__ import annotations

import collections
import contextlib
import re
import threading
import time
from typing import Any

import msgspec

from mrcore.connectors.kafka.clients import confluent
from mrcore.connectors.sinks import SinkCursor
from mrcore.errors import Unavailable, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.connectors.kafka.writer import TopicWriter

STATISTICS_MS = 100
"""Less than half of the default epoch, so that the next transaction seldom has to wait for statistics."""
DISCARD_S = 1.0
"""How often to drain the statistics of an idle producer from its queue, which is unbounded."""
ABORT_S = 2.0
TIMEOUT_MS = 60_000
"""librdkafka's default of ``transaction.timeout.ms``."""
ONCE_PER_TRANSACTION = ("EndTxn", "TxnOffsetCommit")
"""The requests whose delayed duplicate would commit the next transaction early, or set back its cursor."""


class _BrokerStatistics(msgspec.Struct):
    req: dict[str, int]


class _Statistics(msgspec.Struct):
    """librdkafka's client statistics. ``age`` is in microseconds since the client was created."""

    age: int
    brokers: dict[str, _BrokerStatistics]


class Transactions:
    """The transactions of one producer, from :meth:`open` until :meth:`close`.

    Args:
        name: the ``transactional.id``, and the group of the cursor.

    Attributes:
        timeout_s: the time after which the broker aborts a transaction.
    """

    def __init__(self, writer: TopicWriter, name: str) -> None:
        self._writer = writer
        self._name = name
        self.timeout_s = TIMEOUT_MS / 1000
        self._group_metadata: Any = None
        self._statistics = collections.deque[str](maxlen=1)
        self._created_s = 0.0  # a lower bound on the producer's creation time
        self._commits = 0
        self._committed_s = 0.0
        self._is_closed = threading.Event()
        self._discarder = threading.Thread(target=self._discard_statistics, name="mrcore-kafka-sink", daemon=True)

    def open(self, check_held: Callable[[], None]) -> SinkCursor | None:
        """Opens the writer, fences all earlier producers of this name, and returns the cursor.

        Args:
            check_held: raises if a standby has taken over, whose producer must not be fenced.
        """
        writer = self._writer
        writer.open_topic()
        settings = {
            "transactional.id": self._name,
            "enable.idempotence": True,
            "statistics.interval.ms": STATISTICS_MS,
            "stats_cb": self._statistics.append,
        }
        self._created_s = time.monotonic()
        writer.open_producer(settings)
        self.timeout_s = float(writer.user_settings.get("transaction.timeout.ms", TIMEOUT_MS)) / 1000
        self._discarder.start()
        check_held()
        writer.request(writer.producer.init_transactions)
        return self._read_cursor()

    def close(self) -> None:
        """Closes the writer."""
        self._is_closed.set()
        if self._discarder.is_alive():
            self._discarder.join()
        self._writer.close()

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        """Begins a transaction, which the block must :meth:`commit`.

        Aborts it if the block raises a permanent error.
        """
        self._refuse_repeated_requests()
        with self._writer.errors():
            self._writer.producer.begin_transaction()
        try:
            yield
        except Unavailable:
            raise  # the next producer aborts it
        except BaseException:
            # Otherwise consumers would be blocked until it times out, even for the messages of other producers.
            with contextlib.suppress(confluent().KafkaException):
                self._writer.producer.abort_transaction(ABORT_S)
            raise

    def commit(self, cursor: SinkCursor) -> None:
        """Atomically commits the messages sent in this transaction, together with the cursor."""
        writer = self._writer
        metadata = f"checksum={cursor.checksum}" + ("" if cursor.rows is None else f" rows={cursor.rows}")
        offset = confluent().TopicPartition(writer.topic, 0, cursor.epoch, metadata)
        writer.flush()
        writer.check_topic()
        writer.request(writer.producer.send_offsets_to_transaction, [offset], self._group_metadata)
        writer.request(writer.producer.commit_transaction)
        self._commits += 1
        self._committed_s = time.monotonic()

    def _read_cursor(self) -> SinkCursor | None:
        """Returns the cursor stored as the consumer group's offset for partition 0, or None if there is none."""
        writer = self._writer
        consumer = writer.brokers.open_group(self._name)
        with contextlib.closing(consumer.raw), writer.errors():
            self._group_metadata = consumer.raw.consumer_group_metadata()
            commit = consumer.committed(writer.topic, writer.answer_s)
            if commit.error is not None:
                raise confluent().KafkaException(commit.error)
        if commit.offset < 0:
            return None
        parts = re.fullmatch(r"checksum=(\w*)(?: rows=(\d+))?", commit.metadata or "")
        if parts is None:
            raise UsageError(
                f"invalid cursor: {writer.place}: the group {self._name} has offset {commit.offset} with the metadata "
                f"{commit.metadata!r}, but mrcore writes 'checksum=...': delete the group, and let no consumer use it"
            )
        return SinkCursor(commit.offset, parts[1], None if parts[2] is None else int(parts[2]))

    def _refuse_repeated_requests(self) -> None:
        """Raises Unavailable if a duplicate request from the last transaction may still reach the broker.

        librdkafka silently retries a request whose connection has broken. It lacks KIP-890, so the broker cannot
        determine which transaction the first copy belongs to. Only the statistics show that there are two.
        """
        if not self._commits:
            return
        brokers = self._fresh_statistics().brokers.values()
        for request in ONCE_PER_TRANSACTION:
            if sum([broker.req.get(request, 0) for broker in brokers]) != self._commits:
                raise Unavailable(
                    f"the producer must be replaced: {self._writer.place}: it has repeated the request {request} "
                    "within a transaction"
                )

    def _fresh_statistics(self) -> _Statistics:
        """Returns statistics that were taken after the last commit."""
        until_s = time.monotonic() + self._writer.answer_s
        wait_s = 0.0
        while time.monotonic() < until_s:
            with self._writer.errors():
                self._writer.producer.poll(wait_s)
            if self._statistics:
                statistics = msgspec.json.decode(self._statistics[-1], type=_Statistics)
                if self._created_s + statistics.age / 1e6 > self._committed_s:
                    return statistics
            wait_s = STATISTICS_MS / 1000
        raise Unavailable(f"the producer must be replaced: {self._writer.place}: it reports no statistics")

    def _discard_statistics(self) -> None:
        """Polls the producer periodically until closed, so that statistics do not pile up in its queue."""
        while not self._is_closed.wait(DISCARD_S):
            with contextlib.suppress(confluent().KafkaException):  # the next transaction fails with the same error
                self._writer.producer.poll(0)
