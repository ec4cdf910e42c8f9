"""Asks Kafka for the offsets of partitions, which are called ``TOPIC/NUMBER``."""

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
    admin: Client, names: Sequence[str], which: Any, isolation: str = "READ_UNCOMMITTED"
) -> dict[str, Any]:
    """Asks for an offset of each partition, and returns the futures. By default the latest is the high watermark."""
    kafka = admin.kafka
    wanted = {kafka.TopicPartition(*split_name(name)): which for name in names}
    futures = admin.raw.list_offsets(
        wanted, isolation_level=kafka.IsolationLevel[isolation], request_timeout=admin.timeout_s
    )
    return {f"{partition.topic}/{partition.partition}": future for partition, future in futures.items()}
