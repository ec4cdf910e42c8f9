"""The :class:`mrcore.StreamSink` behind :meth:`mrcore.Dataset.write_kafka`."""

from __future__ import annotations

import contextlib
import itertools
import math
import time
import traceback

from mrcore.connectors.kafka.transactions import Transactions
from mrcore.connectors.kafka.writer import MessageTooLarge, TopicWriter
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
"""A transaction ends with the batch that reaches so many rows. A whole epoch might outlast its timeout every time."""
TIMEOUT_SHARE = 0.25
"""It also ends after this share of its timeout, because rows may be large or slow to encode."""
SHOWN_CHARACTERS = 120


@contextlib.contextmanager
def _releasing_clients() -> Iterator[None]:
    """Takes the local variables from the tracebacks of an outage.

    A client ends only with its last reference. One in a traceback would keep its threads and its queue until the next
    garbage collection, for each attempt of a long outage.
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
        self._acknowledged = SinkCursor(0, "")  # so that an outage does not repeat a long epoch from its start

    @_releasing_clients()
    def open(self, stream_id: str) -> SinkCursor | None:
        self._writer.open_topic()
        self._writer.open_producer()
        self.destination_id = self._writer.topic_id
        return None

    @_releasing_clients()
    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        last = self._acknowledged
        done = last.rows or 0 if (last.epoch, last.checksum) == (epoch, rows.checksum) else 0
        with self._naming_large_rows(epoch, rows):
            self._writer.check_topic()
            batches = _without_first(self._form.messages(rows), done)
            while sent := self._send_part(batches, math.inf):
                self._writer.flush()
                self._writer.check_topic()
                done += sent
                self._acknowledged = SinkCursor(epoch, rows.checksum, done)

    def close(self) -> None:
        self._writer.close()

    def _send_part(self, batches: Iterator[Messages], duration_s: float) -> int:
        """Sends batches until there are enough rows or the time is over, and returns how many rows."""
        until_s = time.monotonic() + duration_s
        sent = 0
        for batch in batches:
            self._writer.send(batch)
            sent += len(batch.values)
            if sent >= TRANSACTION_ROWS or time.monotonic() >= until_s:
                break
        return sent

    @contextlib.contextmanager
    def _naming_large_rows(self, epoch: int, rows: EpochRows) -> Iterator[None]:
        """Names the largest row if a message is refused for its size. The broker does not say which it was."""
        try:
            yield
        except MessageTooLarge as error:
            sizes = itertools.chain.from_iterable(batch.sizes() for batch in self._form.messages(rows))
            index, size = max(enumerate(sizes), key=lambda pair: pair[1])
            row = next(itertools.islice(rows.dicts(), index, None))
            where = f"row {rows.start + index + 1:,}" + ("" if self._context.is_batch else f" of epoch {epoch}")
            limit = self._writer.bytes_max
            allowed = "" if limit is None else f", and the topic allows {limit:,} with the headers of a batch"
            raise MrcoreError(
                f"message too large: {self._writer.place}: {where} has {size:,} bytes{allowed} "
                f"({row!r:.{SHOWN_CHARACTERS}}...): raise {error}, and start again"
            ) from None


class TransactionalKafkaSink(KafkaSink):
    """Writes each row to a topic exactly once, for consumers with ``isolation.level=read_committed``."""

    cursor_kind = "expiring"  # after the broker's offsets.retention.minutes
    _transactions: Transactions | None = None
    _stored_epoch = 0

    @_releasing_clients()
    def open(self, stream_id: str) -> SinkCursor | None:
        self._transactions = Transactions(self._writer, f"mrcore-{stream_id}")
        cursor = self._transactions.open(self._context.check_held)
        self.destination_id = self._writer.topic_id
        self._stored_epoch = 0 if cursor is None else cursor.epoch
        return cursor

    @_releasing_clients()
    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        assert self._transactions is not None
        if previous != self._stored_epoch:  # nobody else can have moved the cursor without fencing this producer
            raise Unavailable(f"the cursor has epoch {self._stored_epoch}, not {previous}: {self._writer.place}")
        batches = self._form.messages(rows)
        remaining = len(rows)
        with self._naming_large_rows(epoch, rows):
            while self._stored_epoch != epoch or remaining:
                with self._transactions.transaction():
                    sent = self._send_part(batches, TIMEOUT_SHARE * self._transactions.timeout_s)
                    assert 0 < sent <= remaining or sent == remaining, "the rows differ from their count"
                    remaining -= sent
                    done = rows.start + len(rows) - remaining
                    self._transactions.commit(SinkCursor(epoch, rows.checksum, done if remaining else None))
                self._stored_epoch = epoch

    @_releasing_clients()
    def store_cursor(self, cursor: SinkCursor) -> None:
        assert self._transactions is not None
        with self._transactions.transaction():
            self._transactions.commit(cursor)
        self._stored_epoch = cursor.epoch

    def close(self) -> None:
        if self._transactions is not None:
            self._transactions.close()
            self._transactions = None


def _without_first(batches: Iterator[Messages], rows: int) -> Iterator[Messages]:
    for batch in batches:
        if rows < len(batch.values):
            yield batch.between(rows) if rows else batch
        rows = max(0, rows - len(batch.values))
