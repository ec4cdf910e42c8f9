"""Kafka topics as a :class:`mrcore.StreamSource`. A partition is named ``TOPIC/NUMBER``; its log ID is the topic ID."""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.base.notes import note
from mrcore.connectors.kafka.clients import REQUEST_S
from mrcore.connectors.kafka.offsets import request_offsets, split_name
from mrcore.connectors.kafka.reader import CONSUMER_SETTINGS, KafkaReader
from mrcore.connectors.source_reader import SourcePartition
from mrcore.connectors.sources import StreamSource
from mrcore.errors import AuthenticationError, InputError, MrcoreError, Unavailable, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from mrcore.connectors.kafka.clients import Brokers, Client
    from mrcore.connectors.source_reader import SourceReader

METADATA = {"key": "string", "timestamp": "timestamp", "partition": "int", "offset": "int"}


class KafkaSource(StreamSource):
    """The stream source for Kafka topics. See :func:`mrcore.read_kafka` for the arguments.

    Args:
        start: ``earliest``, ``latest``, ``high_watermark``, or milliseconds since 1970.
        headers: the header name for each header column.

    Attributes:
        fetched: the metadata columns to fetch with each message; see
            :class:`mrcore.formats.message_rules.MessageRules`.
        held_back: describes where an open transaction blocked a partition between the last two listings; empty if none
            did.
    """

    reader_name = "read_kafka"

    def __init__(
        self,
        brokers: Brokers,
        topics: Sequence[str],
        *,
        numbers: Sequence[int] | None = None,
        start: str | int = "earliest",
        group: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        brokers.check(CONSUMER_SETTINGS)
        self.brokers = brokers
        self.topics = tuple(topics)
        self.numbers = numbers
        self.start = start
        self.group = group
        self.headers = headers or {}
        self.name = ",".join(topics)
        self.metadata_columns = METADATA | ({"topic": "string"} if len(topics) > 1 else {})
        self.fetched = tuple(self.metadata_columns)
        self.held_back = ""
        self._stable: dict[str, int] = {}  # the last stable offsets of the last listing
        self._admin: Client | None = None
        self._timeout_s = REQUEST_S
        self._has_told_refusal = False

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_admin": None, "held_back": "", "_stable": {}}

    def __setstate__(self, state: dict[str, Any]) -> None:
        if "has_metadata" in state:  # pickled by mrcore 0.11.0, in a bundle that a service has stored
            KafkaSource.__init__(self, state["brokers"], state["topics"])
            self.fetched = self.fetched if state.pop("has_metadata") else ()
        vars(self).update(state)

    @property
    def prefix(self) -> str:
        return "kafka://"

    @property
    def inputs(self) -> Sequence[str]:
        if self.numbers is None:
            return [f"kafka://{topic}" for topic in self.topics]
        return [f"kafka://{topic}/{number}" for topic in self.topics for number in self.numbers]

    def _client(self) -> Client:
        admin = self._admin or self.brokers.open("AdminClient", {}, {})
        admin.timeout_s = self._timeout_s
        self._admin = admin
        return admin

    @contextlib.contextmanager
    def _errors(self, admin: Client, operation: str) -> Iterator[None]:
        """Translates Kafka errors in the block, and discards the admin client if it got no response.

        That client would keep contacting a dead broker although others are up.
        """
        try:
            with admin.errors(operation):
                yield
        except Unavailable:
            self._timeout_s = admin.timeout_s
            self._admin = None
            raise

    def _result(self, future: Any) -> Any:
        """Returns a future's result, with a timeout: librdkafka may miss its own after losing all connections."""
        try:
            return future.result(2 * self._client().timeout_s)
        except TimeoutError:
            raise Unavailable(f"no answer: Kafka at {self.brokers.address}: check the broker") from None

    def _offsets(self, names: Sequence[str], offset_spec: Any, isolation: str = "READ_UNCOMMITTED") -> dict[str, int]:
        futures = request_offsets(self._client(), names, offset_spec, isolation)
        return {name: self._result(future).offset for name, future in futures.items()}

    def partitions(self) -> Sequence[SourcePartition]:
        """Returns each partition's first and end offsets, its topic ID, and the offset at which a new stream starts."""
        admin = self._client()
        log_ids = self.topic_ids_by_partition()
        names = list(log_ids)
        spec = admin.kafka.admin.OffsetSpec
        with self._errors(admin, f"listing the offsets of {self.name}"):
            try:
                # In this order, a first offset never exceeds the end, and no message after the start time is skipped.
                firsts = self._offsets(names, spec.earliest())
                ends = self._offsets(names, spec.latest())
                timed = self._offsets(names, spec.for_timestamp(self.start)) if isinstance(self.start, int) else {}
                stable = self._stable_offsets(ends)
            except admin.kafka.KafkaException as error:
                # The next call determines whether it exists.
                if error.args[0].name().lstrip("_").startswith("UNKNOWN_"):
                    raise Unavailable(f"{self.name} is being created or deleted: {admin.address}: try again") from None
                raise
        if self.start == "earliest":
            starts = firsts
        elif self.start == "latest":
            starts = stable
        else:
            starts = timed
        starts = {name: min(starts[name], ends[name]) if starts.get(name, -1) >= 0 else ends[name] for name in names}
        return [
            SourcePartition(name, min(firsts[name], ends[name]), ends[name], starts[name], log_ids[name])
            for name in names
        ]

    def _stable_offsets(self, ends: Mapping[str, int]) -> dict[str, int]:
        """Returns each partition's last stable offset (before any open transaction), given the end offsets.

        If an open transaction has blocked a partition since the last call, ``held_back`` describes it.
        """
        previous = self._stable
        self._stable = dict(ends)
        if changed_names := [name for name, end in ends.items() if previous.get(name) != end]:
            self._stable |= self._offsets(
                changed_names, self._client().kafka.admin.OffsetSpec.latest(), "READ_COMMITTED"
            )
        blocked = next((name for name in changed_names if previous.get(name) == self._stable[name] < ends[name]), "")
        self.held_back = (
            blocked and f"an open transaction of another producer holds {blocked} at offset {previous[blocked]}"
        )
        return self._stable

    def topic_ids_by_partition(self) -> dict[str, str]:
        """Returns the ID of the topic of each partition."""
        admin = self._client()
        futures = admin.raw.describe_topics(
            admin.kafka.TopicCollection(list(self.topics)), request_timeout=admin.timeout_s
        )
        topic_ids: dict[str, str] = {}
        for topic in self.topics:
            with self._errors(admin, f"looking for topic {topic}"):
                try:
                    description = self._result(futures[topic])
                except admin.kafka.KafkaException as error:
                    if error.args[0].name() != "UNKNOWN_TOPIC_OR_PART":
                        raise
                    others = [name for name in admin.raw.list_topics(timeout=admin.timeout_s).topics if name != topic]
                    remedy = did_you_mean(topic, others, "create it, or check the name and the address")
                    raise InputError(f"no such topic: {topic} at {admin.address}{remedy}") from None
            count = len(description.partitions)
            numbers = range(count) if self.numbers is None else self.numbers
            if max(numbers, default=0) >= count:
                raise InputError(
                    f"no partition {max(numbers)}: topic {topic} at {admin.address} has {count}: choose from 0 to "
                    f"{count - 1}"
                )
            topic_ids |= {f"{topic}/{number}": str(description.topic_id) for number in numbers}
        return topic_ids

    def stable_ends(self) -> Mapping[str, int]:
        admin = self._client()
        names = list(self.topic_ids_by_partition())
        with self._errors(admin, f"listing the offsets of {self.name}"):
            return self._offsets(names, admin.kafka.admin.OffsetSpec.latest(), "READ_COMMITTED")

    def open_reader(self, memory: int) -> SourceReader:
        return KafkaReader(self, memory)

    def checkpointed(self, offsets: Mapping[str, int]) -> None:
        """Commits the offsets for lag monitors. The stream never reads them, so a rejection only causes a warning."""
        if self.group is None or not offsets:
            return
        admin = self._client()
        kafka = admin.kafka
        partitions = [kafka.TopicPartition(*split_name(name), offset) for name, offset in offsets.items()]
        request = [kafka.ConsumerGroupTopicPartitions(self.group, partitions)]
        try:
            with self._errors(admin, f"committing the offsets of group {self.group}"):
                futures = admin.raw.alter_consumer_group_offsets(request, request_timeout=admin.timeout_s)
                result = self._result(futures[self.group])
                if partition_error := next(
                    (partition.error for partition in result.topic_partitions if partition.error), None
                ):
                    raise kafka.KafkaException(partition_error)
        except Unavailable:
            raise
        except MrcoreError as error:
            if not self._has_told_refusal:
                is_denied = isinstance(error, AuthenticationError)
                cause = "" if is_denied else ". Offsets cannot be committed to a group that other consumers use"
                note(f"lag monitors will not see this stream: {error}{cause}")
            self._has_told_refusal = True

    def close(self) -> None:
        self._admin = None
