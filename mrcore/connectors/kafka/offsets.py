"""Requests the offsets of Kafka partitions, which are named ``TOPIC/NUMBER``."""

from __future__ import annotations

from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.kafka.clients import Client


def split_name(name: str) -> tuple[str, int]:
    """Returns the topic and the number of a partition."""
    topic, _, number = name.rpartition("/")
    return topic, int(number)


def request_offsets(
    admin: Client, names: Sequence[str], offset_spec: Any, isolation: str = "READ_UNCOMMITTED"
) -> dict[str, Any]:
    """Requests one offset of each partition, and returns the futures by partition name.

    With the default isolation level, the latest offset is the high watermark.
    """
    kafka = admin.kafka
    requests = {kafka.TopicPartition(*split_name(name)): offset_spec for name in names}
    futures = admin.raw.list_offsets(
        requests, isolation_level=kafka.IsolationLevel[isolation], request_timeout=admin.timeout_s
    )
    return {f"{partition.topic}/{partition.partition}": future for partition, future in futures.items()}
