"""Looks up the IDs of Kafka topics after an outage, without blocking the worker that reads them.

A stream's position in a Kafka topic includes the topic's ID. Without the ID, the stream would silently continue at its
old offset in a topic that was deleted and recreated. The position is journaled before the first read, so that
``start="latest"`` does not move forward after a crash.
"""

from __future__ import annotations

import math
import time
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.kafka.clients import Client

RETRY_S = 0.2
"""The minimum time between two requests."""


class TopicIdLookup:
    """Requests the IDs of topics, and repeats the request until the brokers have answered for all of them."""

    def __init__(self, topics: Sequence[str]) -> None:
        self._topics = list(topics)
        self._futures: dict[str, Any] = {}
        self._requested_s = -math.inf

    def poll(self, admin: Client) -> dict[str, str] | None:
        """Returns the ID of each topic, or None if they are not known yet.

        A failed request raises no error, because the regular listing of the partitions reports the same failure.
        """
        futures = self._futures.values()
        is_done = all(future.done() for future in futures)
        if futures and is_done and all(future.exception() is None for future in futures):
            return {topic: str(future.result().topic_id) for topic, future in self._futures.items()}
        # librdkafka may miss its own timeout after losing all connections.
        patience_s = RETRY_S if is_done else 2 * admin.timeout_s
        if time.monotonic() - self._requested_s >= patience_s:
            self._requested_s = time.monotonic()
            topics = admin.kafka.TopicCollection(self._topics)
            self._futures = admin.raw.describe_topics(topics, request_timeout=admin.timeout_s)
        return None
