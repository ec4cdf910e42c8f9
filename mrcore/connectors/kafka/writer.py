"""Sends messages to one topic, and classifies the producer's failures as retriable or permanent."""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import functools
import itertools
import operator
import os
import threading
import time
from typing import Any

from mrcore.connectors.kafka.clients import CONFIG_VARIABLE, REQUEST_MAX_S, REQUEST_S, confluent, read_settings
from mrcore.connectors.kafka.limits import INVALID_RECORD, INVALID_TIMESTAMP, TOO_LARGE, TopicLimits
from mrcore.errors import MrcoreError, Unavailable, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from mrcore.connectors.kafka.clients import Brokers, Client
    from mrcore.connectors.kafka.outgoing import Messages, Payload

QUEUE_BYTES = 16 << 20
"""The size of the producer's send queue, unless the topic allows larger messages."""
BATCH_BYTES = 1_000_000
"""librdkafka's default limit for a batch and for a message, which fits a broker with the default settings."""
MESSAGE_BYTES_RANGE = (1000, 1_000_000_000)
"""The values that librdkafka takes for ``message.max.bytes``."""
ANSWER_S = 5.0
"""How long a new producer waits for the broker. The time doubles whenever it was too short."""
NEW_TOPIC_S = 0.5
"""How long a broker may take to learn of a new topic."""
OVERDUE_S = 2.0
"""How long to wait for a call after its own timeout."""
STOP_CHECK_S = 0.1

_MISSING = ("UNKNOWN_TOPIC_OR_PART", "UNKNOWN_TOPIC_ID", "_UNKNOWN_TOPIC", "_UNKNOWN_PARTITION")
_REBOOTSTRAPS_SINCE = 0x020A0000
"""librdkafka 2.10, which drops all its brokers whenever it has lost the connections to them."""
_TOO_LARGE = (TOO_LARGE, "RECORD_LIST_TOO_LARGE")
_NEEDS_NEW_PRODUCER = (
    "_FENCED",
    "PRODUCER_FENCED",
    "INVALID_PRODUCER_EPOCH",
    "INVALID_PRODUCER_ID_MAPPING",
    "UNKNOWN_PRODUCER_ID",
    "INVALID_TXN_STATE",
    "OUT_OF_ORDER_SEQUENCE_NUMBER",
    "_STATE",
    "_FATAL",
    "_INCONSISTENT",
    "_OUTDATED",
    "_PURGE_QUEUE",
    "_PURGE_INFLIGHT",
    *_MISSING,  # the next producer finds out what has become of the topic
)


class BatchRefused(MrcoreError):
    """The broker refused a batch because of the content of a message. The text is the name of the broker's error."""


class TopicWriter:
    """The producer for a topic. After :class:`mrcore.Unavailable` from any method, close it and open it again.

    Args:
        should_give_up: returns whether to stop waiting.

    Attributes:
        place: the cluster and the topic, for errors.
        topic_id: the ID of the topic, which changes if it is deleted and recreated; empty until it is opened.
        limits: the topic's limits, as far as this user may read them.
        batch_bytes: the maximum batch size of the next producer. A batch with a single message may be larger.
        user_settings: the user's settings for the producer.
        answer_s: the timeout for a request of the producer.
    """

    def __init__(self, brokers: Brokers, topic: str, should_give_up: Callable[[], bool]) -> None:
        self.brokers = brokers
        self.topic = topic
        self._should_give_up = should_give_up
        self._operation = f"writing topic {topic}"
        self.place = f"Kafka at {brokers.address}, {self._operation}"
        self.topic_id = ""
        self.limits = TopicLimits()
        self.batch_bytes = BATCH_BYTES
        self.user_settings: dict[str, Any] = {}
        self.answer_s = ANSWER_S
        self._admin_timeout_s = REQUEST_S
        self._admin: Client | None = None
        self._producer: Client | None = None
        self._failures: list[Any] = []
        self._is_transactional = False

    @property
    def producer(self) -> Any:
        """The producer of confluent-kafka."""
        assert self._producer is not None
        return self._producer.raw

    @property
    def is_compressed(self) -> bool:
        """Whether the producer compresses batches, so that their size is unknown."""
        return any(self.user_settings.get(f"compression.{name}", "none") != "none" for name in ("type", "codec"))

    def open_topic(self) -> None:
        """Reads the ID and the limits of the topic.

        Raises:
            UsageError: the topic does not exist, or was recreated.
        """
        self._admin = self.brokers.open("AdminClient", {}, {})
        self._admin.timeout_s = self._admin_timeout_s
        self.check_topic()
        self.limits = self.read_limits()

    def open_producer(self, transactional: Mapping[str, Any] | None = None) -> None:
        """Creates the producer. Call :meth:`open_topic` first.

        Args:
            transactional: the settings for a transactional producer, whose commit reports failed deliveries.
        """
        file_settings = read_settings(path) if (path := os.environ.get(CONFIG_VARIABLE)) else {}
        self.user_settings = file_settings | self.brokers.config
        bytes_max = min(self.limits.bytes_max or BATCH_BYTES, MESSAGE_BYTES_RANGE[1])
        defaults = {
            "partitioner": "murmur2_random",
            "enable.idempotence": True,
            "linger.ms": 100,  # a flush does not wait for it
            "message.max.bytes": max(bytes_max, MESSAGE_BYTES_RANGE[0]),
            # The topic's limit applies to whole batches, and librdkafka does not split them.
            "batch.size": min(bytes_max, self.batch_bytes),
            "queue.buffering.max.kbytes": max(bytes_max, QUEUE_BYTES) // 1024 + 1,
        }
        if confluent().libversion()[1] >= _REBOOTSTRAPS_SINCE:
            defaults["metadata.recovery.strategy"] = "none"  # see request(); a new producer bootstraps instead
        failures: list[Any] = []  # the callback must not refer to this object, or a cycle would keep the producer

        def note_failure(error: Any, message: Any) -> None:
            if error is not None and not failures:
                failures.append(error)

        self._failures = failures
        self._is_transactional = transactional is not None
        reports = {"on_delivery": note_failure, "delivery.report.only.error": True}
        self._producer = self.brokers.open("Producer", defaults, transactional or reports)

    def close(self) -> None:
        """Disconnects, and drops the messages that were not sent."""
        if self._admin is not None:
            self._admin_timeout_s = self._admin.timeout_s
        if self._producer is not None:
            with contextlib.suppress(confluent().KafkaException):
                self.producer.purge(blocking=False)
                self.producer.poll(0)  # frees the purged messages
        self._admin = None
        self._producer = None

    def check_topic(self) -> None:
        """Checks that the topic still has its original ID, because a producer would write to a recreated topic.

        Raises:
            UsageError: the topic does not exist, or was recreated.
        """
        until_s = time.monotonic() + NEW_TOPIC_S
        while not (topic_id := self._read_topic_id()) and time.monotonic() < until_s:
            time.sleep(STOP_CHECK_S)
        if not topic_id:
            detail = (
                f"it had the ID {self.topic_id}, and was deleted" if self.topic_id else "create it, or check its name"
            )
            raise UsageError(f"no such topic: {self.place}: {detail}")
        if self.topic_id and topic_id != self.topic_id:
            raise UsageError(
                f"the topic was deleted and created again: {self.place}: it has the ID {topic_id}, but the earlier "
                f"rows went to {self.topic_id}: write all rows again, which for a stream needs a new state"
            )
        self.topic_id = topic_id

    def _read_topic_id(self) -> str:
        """Returns the current ID of the topic, or ``""`` if it does not exist."""
        assert self._admin is not None
        admin = self._admin
        topics = admin.kafka.TopicCollection([self.topic])
        futures = admin.raw.describe_topics(topics, request_timeout=admin.timeout_s)
        description = self._result(futures[self.topic], _MISSING)
        return "" if description is None else str(description.topic_id)

    def read_limits(self) -> TopicLimits:
        """Returns the limits that the topic has now."""
        assert self._admin is not None
        admin = self._admin
        resource = admin.kafka.admin.ConfigResource("topic", self.topic)
        futures = admin.raw.describe_configs([resource], request_timeout=admin.timeout_s)
        settings = self._result(futures[resource], ("TOPIC_AUTHORIZATION_FAILED", *_MISSING)) or {}
        return TopicLimits.from_settings({name: entry.value for name, entry in settings.items() if entry.value})

    def _result(self, future: concurrent.futures.Future[Any], tolerated: tuple[str, ...]) -> Any:
        """Waits for an admin request. Returns its result, or None for an error named in ``tolerated``."""
        assert self._admin is not None
        self._wait(future, self._admin, self._admin.timeout_s)
        failure = future.exception()
        if failure is None:
            return future.result()
        if not isinstance(failure, self._admin.kafka.KafkaException):
            raise failure
        if failure.args[0].name() in tolerated:
            return None
        raise self._admin.error_of(failure.args[0], self._operation)

    def _wait(self, future: concurrent.futures.Future[Any], client: Client, timeout_s: float) -> None:
        """Waits for a future. Raises a timeout error if it is overdue, or if the stream or job gives up."""
        until_s = time.monotonic() + timeout_s + OVERDUE_S
        while not concurrent.futures.wait([future], STOP_CHECK_S).done:
            if self._should_give_up() or time.monotonic() > until_s:
                raise self._timeout_error(client)

    def request(self, method: Callable[..., Any], *arguments: Any) -> Any:
        """Returns the result of a blocking method of the producer, whose last argument is its timeout.

        The method runs in a thread, which is abandoned if it does not return. librdkafka 2.16 blocks forever in
        ``send_offsets_to_transaction`` if it has dropped the broker that it regards as the group's coordinator.
        """
        assert self._producer is not None
        future = concurrent.futures.Future[Any]()
        call = functools.partial(method, *arguments, self.answer_s)
        threading.Thread(target=_run_into_future, args=(future, call), name="mrcore-kafka-request", daemon=True).start()
        try:
            self._wait(future, self._producer, self.answer_s)
        except MrcoreError:
            threading.Thread(target=_poll_until, args=(self.producer, future), daemon=True).start()
            raise
        result, error = future.result()
        if error is not None:
            with self.errors():
                raise error
        return result

    def send(self, messages: Messages) -> list[int]:
        """Hands messages to the producer, and waits whenever its queue is full.

        Returns:
            The indexes of the messages that are too large for the producer.

        Raises:
            BatchRefused: the broker refused a batch. :meth:`flush` or a commit may also raise this.
        """
        too_large = []
        flushed_at = -1
        start = 0
        with self.errors():
            while start < len(messages.values):
                rest = messages.between(start) if start else messages
                values = iter(rest.values)
                try:
                    self._produce(rest, values)
                    break
                except (BufferError, confluent().KafkaException) as error:
                    is_full = isinstance(error, BufferError)
                    if not is_full and error.args[0].name() != TOO_LARGE:
                        raise
                # Resume at the message that failed. If it does not fit even after a flush, it is too large.
                start = len(messages.values) - operator.length_hint(values) - 1
                if is_full and start != flushed_at:
                    self.flush()
                    flushed_at = start
                else:
                    too_large.append(start)
                    start += 1
            self.producer.poll(0)  # a message occupies the queue until its report is served
        return too_large

    def _produce(self, messages: Messages, values: Iterator[Payload]) -> None:
        """Queues messages in the producer. After an error, ``values`` has advanced just past the failed message."""
        produce = self.producer.produce
        if not messages.headers and not messages.timestamps:
            collections.deque(map(produce, itertools.repeat(self.topic), values, messages.keys), 0)
            return
        for value, key, headers, timestamp in itertools.zip_longest(
            values, messages.keys, messages.headers, messages.timestamps
        ):
            produce(self.topic, value, key, timestamp=timestamp or 0, headers=headers or None)

    def flush(self) -> None:
        """Waits until the broker has acknowledged all messages. Raises if a delivery fails or progress stops."""
        assert self._producer is not None
        min_pending = len(self.producer)
        progress_s = time.monotonic()
        with self.errors():
            while pending := self.producer.flush(STOP_CHECK_S):
                if pending < min_pending:
                    min_pending = pending
                    progress_s = time.monotonic()
                # Its messages may be waiting for an abort.
                elif (failure := self._failure_of_transaction()) is not None:
                    raise self._error_of(failure)
                elif self._should_give_up() or time.monotonic() - progress_s > self.answer_s:
                    raise self._timeout_error(self._producer)
        if self._failures:
            raise self._error_of(self._failures[0])

    @contextlib.contextmanager
    def errors(self) -> Iterator[None]:
        """Translates the producer's exceptions raised in the block into mrcore errors."""
        try:
            yield
        except confluent().KafkaException as exception:
            error = exception.args[0]
            cause = self._failure_of_transaction() if error.name() in ("_STATE", "_FATAL") else None
            raise self._error_of(error if cause is None else cause) from None

    def _failure_of_transaction(self) -> Any:
        """Returns the error that caused the open transaction to fail, or None."""
        try:
            if self._is_transactional:
                # This call fails without any effect. Like every transactional call, it raises the transaction's error.
                self.producer.begin_transaction()
        except confluent().KafkaException as exception:
            if exception.args[0].txn_requires_abort() or exception.args[0].fatal():
                return exception.args[0]
        return None

    def _timeout_error(self, client: Client) -> MrcoreError:
        kind = client.kafka.KafkaError
        error = kind(kind._TIMED_OUT)
        return self._error_of(error) if client is self._producer else client.error_of(error, self._operation)

    def _error_of(self, error: Any) -> MrcoreError:
        """Returns the mrcore error for a producer's ``KafkaError``. A timeout also increases later time limits."""
        assert self._producer is not None
        if error.name() in _TOO_LARGE:
            return BatchRefused(TOO_LARGE)
        if error.name() in _NEEDS_NEW_PRODUCER:
            return Unavailable(f"the producer must be replaced: {self.place}: {error.name().lstrip('_')}")
        if error.name() in (INVALID_RECORD, INVALID_TIMESTAMP, "_INVALID_DIFFERENT_RECORD"):
            return BatchRefused(error.name())
        if error.name() == "_TIMED_OUT":
            self.answer_s = min(2 * self.answer_s, REQUEST_MAX_S)
        try:
            return self._producer.error_of(error, self._operation)
        except confluent().KafkaException:  # polling raised a fatal error, which is raised only once
            return self._producer.error_of(error, self._operation)


def _run_into_future(future: concurrent.futures.Future[Any], call: Callable[[], Any]) -> None:
    """Runs ``call``, and sets the future to the pair of its result and its error.

    The error's traceback is removed, because it would form a cycle that keeps the client alive.
    """
    try:
        future.set_result((call(), None))
    except Exception as error:
        future.set_result((None, error.with_traceback(None)))


def _poll_until(producer: Any, future: concurrent.futures.Future[Any]) -> None:
    """Drains a producer's event queue until an abandoned call returns, so that statistics do not fill the queue."""
    while not concurrent.futures.wait([future], OVERDUE_S).done:
        with contextlib.suppress(confluent().KafkaException):
            producer.poll(0)
