"""The :class:`mrcore.StreamSink` that implements :meth:`mrcore.Dataset.write_kafka`."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import math
import time
import traceback

from mrcore.connectors.kafka.limits import TOO_LARGE, suspect_of
from mrcore.connectors.kafka.transactions import Transactions
from mrcore.connectors.kafka.writer import BatchRefused, TopicWriter
from mrcore.connectors.sinks import SinkContext, SinkCursor, StreamSink
from mrcore.errors import MrcoreError, Unavailable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.connectors.epoch_rows import EpochRows
    from mrcore.connectors.kafka.clients import Brokers
    from mrcore.connectors.kafka.outgoing import MessageForm, Messages
    from mrcore.connectors.sinks import CursorKind, SinkFormat

TRANSACTION_ROWS = 100_000
"""A transaction ends with the batch that reaches this many rows. A whole epoch might time out on every attempt."""
TIMEOUT_SHARE = 0.25
"""A transaction also ends after this share of its timeout, because rows may be large or slow to encode."""
SEARCH_BYTES = 2 << 20
"""How many bytes of messages the sink holds in memory while it searches for the messages that the broker refuses."""
BATCH_BYTES_MIN = 16 << 10
"""The smallest batch size to try for a topic with an unknown limit. It is the default of Java's producer."""
_NEW_LIMITS = "the limits of the topic have changed"


@contextlib.contextmanager
def _releasing_clients() -> Iterator[None]:
    """Clears the local variables in the tracebacks of an ``Unavailable`` error, so that Kafka clients are freed.

    A client shuts down only when its last reference is dropped. A reference in a traceback would keep its threads and
    its queue alive until the next garbage collection, for each attempt of a long outage.
    """
    try:
        yield
    except Unavailable as outage:
        error: BaseException | None = outage
        while error is not None:
            traceback.clear_frames(error.__traceback__)
            error = error.__context__
        raise


class KafkaSink(StreamSink):
    """Writes each row to a topic at least once.

    Args:
        name, staged_format: the attributes ``name`` and ``format``.
    """

    cursor_kind: CursorKind = "none"

    def __init__(self, brokers: Brokers, topic: str, form: MessageForm, name: str, staged_format: SinkFormat) -> None:
        self.name = name
        self.format = staged_format
        self._brokers = brokers
        self._topic = topic
        self._form = form
        self.setup(SinkContext())

    def setup(self, context: SinkContext) -> None:
        self._context = context
        self._writer = TopicWriter(self._brokers, self._topic, context.should_give_up)
        # This progress survives an outage, so that a long epoch is not resent from its start.
        self._epoch = SinkCursor(0, "")
        self._done = 0  # how many of the epoch's rows are delivered or left out
        self._refused: set[int] = set()  # indexes in the epoch

    @_releasing_clients()
    def open(self, stream_id: str) -> SinkCursor | None:
        self._stream_id = stream_id
        cursor = self._connect()
        self.destination_id = self._writer.topic_id
        self.commit_group = f"Kafka topic {self._writer.topic_id}"
        return cursor

    @_releasing_clients()
    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        """Sends an epoch's rows, resuming after those that an earlier attempt delivered.

        If the broker refuses a batch, the batch is bisected to find the rows at fault, which are reported as refused.
        """
        if self._epoch != SinkCursor(epoch, rows.checksum):
            self._epoch = SinkCursor(epoch, rows.checksum)
            self._done = 0
            self._refused = set()
        self._begin(previous, rows)
        self._limits = dataclasses.replace(self._writer.limits)  # a copy, which the broker's refusals narrow further
        self._has_fresh_limits = False
        for index in sorted(self._refused):
            if index >= rows.start:
                rows.refuse(index - rows.start, "an earlier attempt has left it out")
        if not rows:
            self._deliver(rows, iter(()))
        batches = self._undelivered(rows)
        search_end = 0
        while self._done < rows.start + len(rows):
            if self._done < search_end:
                self._search(rows, _take(batches, SEARCH_BYTES))
            elif error := self._try_deliver(rows, batches):
                search_end = self._done if error == _NEW_LIMITS else self._sent
                batches = self._undelivered(rows)

    def close(self) -> None:
        self._writer.close()

    def _connect(self) -> SinkCursor | None:
        self._writer.open_topic()
        self._writer.open_producer()
        return None

    def _begin(self, previous: int, rows: EpochRows) -> None:
        self._writer.check_topic()

    def _deliver(self, rows: EpochRows, batches: Iterator[Messages]) -> None:
        """Delivers the next batches, up to about ``TRANSACTION_ROWS`` rows, and advances ``_done``."""
        self._send_part(rows, batches, math.inf)
        self._writer.flush()
        self._writer.check_topic()
        self._done = self._sent

    def _undelivered(self, rows: EpochRows) -> Iterator[Messages]:
        return _from_row(self._form.messages(rows), self._done - rows.start)

    def _try_deliver(self, rows: EpochRows, batches: Iterator[Messages]) -> str:
        """Delivers the next batches, and returns ``""`` on success.

        If the broker refuses a batch, it replaces the producer and returns the name of the error, or ``_NEW_LIMITS`` if
        the topic's limits have changed.
        """
        try:
            self._deliver(rows, batches)
            return ""
        except BatchRefused as refusal:
            error = str(refusal)
        limits = self._writer.limits
        if error == TOO_LARGE and limits.bytes_max is None:  # the batch may be too large although each message fits
            self._writer.batch_bytes = max(BATCH_BYTES_MIN, self._writer.batch_bytes // 2)
        self.close()
        self._reconnect()
        if self._writer.limits == limits:
            return error
        self._limits = dataclasses.replace(self._writer.limits)
        return _NEW_LIMITS

    def _reconnect(self) -> None:
        self._connect()

    def _search(self, rows: EpochRows, batches: list[Messages]) -> None:
        """Delivers batches, and bisects them until each message that the broker refuses was sent alone."""
        error = ""
        while error in ("", _NEW_LIMITS):
            batches = list(_from_row(iter(batches), self._done - rows.start))
            if not batches:
                return
            error = self._try_deliver(rows, iter(batches))
        batch = batches[0]
        count = len(batch.values)
        if len(batches) > 1:
            self._search(rows, batches[: len(batches) // 2])
            self._search(rows, batches[len(batches) // 2 :])
        elif count > 1:
            suspect = suspect_of(batch, error)
            for start, stop in itertools.pairwise(sorted({0, suspect, suspect + 1, count // 2, count})):
                self._search(rows, [batch.between(start, stop)])
        else:
            self._refuse(rows, batch.first, self._writer.limits.reason(batch, 0, error))
            self._limits.learn(batch, error)
            self._deliver(rows, iter(batches))

    def _send_part(self, rows: EpochRows, batches: Iterator[Messages], duration_s: float) -> None:
        """Sends batches until ``TRANSACTION_ROWS`` rows or the time limit. Sets ``_sent`` to the next row's index."""
        until_s = time.monotonic() + duration_s
        self._sent = self._done
        with rows.deferred_refusals():
            for batch in batches:
                self._sent += len(batch.values)
                self._send_batch(rows, batch)
                if self._sent - self._done >= TRANSACTION_ROWS or time.monotonic() >= until_s:
                    break
        assert self._done < self._sent <= rows.start + len(rows) or not rows, (
            "the number of messages does not match the epoch's row count"
        )

    def _send_batch(self, rows: EpochRows, batch: Messages) -> None:
        """Sends a batch, except for rows that could not be encoded or violate the topic's limits, which it refuses."""
        for index, error in batch.errors.items():
            self._refuse(rows, index, error)
        for position, name in self._limits.violations(batch, is_compressed=self._writer.is_compressed):
            self._refuse_for_limit(rows, batch, position, name)
        count = len(batch.values)
        first = rows.start + batch.first
        gaps = [position for position in range(count) if first + position in self._refused] if self._refused else []
        for gap, stop in itertools.pairwise([-1, *gaps, count]):
            run = batch.between(gap + 1, stop) if gaps else batch
            for position in self._writer.send(run):
                self._refuse_for_limit(rows, run, position, TOO_LARGE)

    def _refuse_for_limit(self, rows: EpochRows, batch: Messages, position: int, error: str) -> None:
        """Refuses a message that violates a known topic limit, without sending it.

        Once per commit, it rereads the topic's limits first, and raises BatchRefused if they have changed.
        """
        if not self._has_fresh_limits:
            self._has_fresh_limits = True
            if self._writer.read_limits() != self._writer.limits:
                raise BatchRefused(_NEW_LIMITS)
        self._refuse(rows, batch.first + position, self._writer.limits.reason(batch, position, error))

    def _refuse(self, rows: EpochRows, index: int, reason: str | MrcoreError) -> None:
        rows.refuse(index, reason)
        self._refused.add(rows.start + index)


class TransactionalKafkaSink(KafkaSink):
    """Writes each row to a topic exactly once, for consumers with ``isolation.level=read_committed``."""

    cursor_kind = "expiring"  # after the broker's offsets.retention.minutes
    _transactions: Transactions | None = None
    _cursor: SinkCursor | None = None

    def _connect(self) -> SinkCursor | None:
        self._transactions = Transactions(self._writer, f"mrcore-{self._stream_id}")
        self._cursor = self._transactions.open(self._context.check_held)
        return self._cursor

    def _reconnect(self) -> None:
        expected = self._cursor
        if self._connect() != expected:
            raise Unavailable(
                f"the sink's last committed epoch changed while it was reconnecting: {self._writer.place}"
            )

    def _begin(self, previous: int, rows: EpochRows) -> None:
        """Raises Unavailable unless the last committed epoch is ``previous``. Skips rows that are already stored."""
        stored = 0 if self._cursor is None else self._cursor.epoch
        if previous != stored:  # no other process can have moved the cursor without fencing this producer
            raise Unavailable(f"the sink's last committed epoch is {stored}, expected {previous}: {self._writer.place}")
        self._done = rows.start

    def _deliver(self, rows: EpochRows, batches: Iterator[Messages]) -> None:
        """Sends the next batches and the updated cursor in one transaction, and advances ``_done``."""
        assert self._transactions is not None
        with self._transactions.transaction():
            self._send_part(rows, batches, TIMEOUT_SHARE * self._transactions.timeout_s)
            cursor = self._epoch._replace(rows=self._sent if self._sent < rows.start + len(rows) else None)
            self._transactions.commit(cursor)
        self._cursor = cursor
        self._done = self._sent

    @_releasing_clients()
    def store_cursor(self, cursor: SinkCursor) -> None:
        assert self._transactions is not None
        with self._transactions.transaction():
            self._transactions.commit(cursor)
        self._cursor = cursor

    def close(self) -> None:
        if self._transactions is not None:
            self._transactions.close()
            self._transactions = None


def _from_row(batches: Iterator[Messages], index: int) -> Iterator[Messages]:
    """Yields the batches of messages without the rows before ``index``."""
    for batch in batches:
        if index < batch.first + len(batch.values):
            yield batch.between(index - batch.first) if index > batch.first else batch


def _take(batches: Iterator[Messages], size: int) -> list[Messages]:
    """Returns the next batches, until their total size reaches ``size`` bytes."""
    next_batches = []
    while size > 0 and (batch := next(batches, None)) is not None:
        next_batches.append(batch)
        size -= sum(map(batch.batch_size, range(len(batch.values))))
    return next_batches
