"""Predicts which messages a topic refuses.

A broker refuses a whole batch, and with it the transaction, without reporting which message is at fault. So the sink
applies the topic's settings itself. If it may not read them, it infers them from the messages that the broker refuses.
"""

from __future__ import annotations

import dataclasses
import math
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.connectors.kafka.outgoing import Messages

CLOCK_SKEW_MS = 30_000
"""The tolerance on timestamp limits. The broker's clock decides, so a timestamp this close to a limit is still sent."""
TOO_LARGE = "MSG_SIZE_TOO_LARGE"
INVALID_RECORD = "INVALID_RECORD"
INVALID_TIMESTAMP = "INVALID_TIMESTAMP"
_UNLIMITED = (1 << 63) - 1


@dataclasses.dataclass(slots=True)
class TopicLimits:
    """The limits that a topic imposes on messages.

    Attributes:
        bytes_max: the maximum size of a batch with one message, or None if it is unknown.
        before_ms, after_ms: how far a timestamp may be before or after the current time.
        earliest_ms, latest_ms: the range of valid timestamps. librdkafka would replace 0 with the current time.
    """

    bytes_max: int | None = None
    needs_key: bool = False
    before_ms: float = math.inf
    after_ms: float = math.inf
    earliest_ms: int = 1
    latest_ms: int = _UNLIMITED

    @classmethod
    def from_settings(cls, settings: Mapping[str, str]) -> TopicLimits:
        """Returns the limits that the settings of a topic state."""
        limits = cls(needs_key="compact" in settings.get("cleanup.policy", ""))
        if "max.message.bytes" in settings:
            limits.bytes_max = int(settings["max.message.bytes"])
        if settings.get("message.timestamp.type") == "CreateTime":
            before_ms, after_ms, both_ms = [
                int(settings.get(f"message.timestamp.{side}.max.ms", _UNLIMITED))
                for side in ("before", "after", "difference")  # Kafka 3.6 replaced "difference" with the other two
            ]
            limits.before_ms = CLOCK_SKEW_MS + (both_ms if before_ms == _UNLIMITED else before_ms)
            limits.after_ms = CLOCK_SKEW_MS + (both_ms if after_ms == _UNLIMITED else after_ms)
        return limits

    def violations(self, messages: Messages, *, is_compressed: bool) -> Iterator[tuple[int, str]]:
        """Yields the index of each message that the broker would refuse, with the name of the broker's error."""
        positions = range(len(messages.values))
        if self.bytes_max is not None and not is_compressed and messages.may_exceed(self.bytes_max):
            yield from [(index, TOO_LARGE) for index in positions if messages.batch_size(index) > self.bytes_max]
        if self.needs_key and None in messages.keys:
            yield from [(index, INVALID_RECORD) for index in positions if messages.keys[index] is None]
        now_ms = time.time() * 1000
        earliest_ms = max(self.earliest_ms, now_ms - self.before_ms)
        latest_ms = min(self.latest_ms, now_ms + self.after_ms)
        for index, timestamp in enumerate(messages.timestamps):
            if timestamp is not None and not earliest_ms <= timestamp <= latest_ms:
                yield index, INVALID_TIMESTAMP

    def learn(self, message: Messages, error: str) -> None:
        """Narrows the limits, after the broker has refused a batch of one message."""
        if error == TOO_LARGE:
            self.bytes_max = message.batch_size(0) - 1
        elif error == INVALID_RECORD:
            self.needs_key |= message.keys[0] is None
        elif message.timestamps and (timestamp := message.timestamps[0]) is not None:
            if (age_ms := time.time() * 1000 - timestamp) > CLOCK_SKEW_MS:
                self.earliest_ms = timestamp + 1
            elif age_ms < -CLOCK_SKEW_MS:
                self.latest_ms = timestamp - 1

    def reason(self, messages: Messages, index: int, error: str) -> str:
        """Returns the error text, with a remedy, for the refused message at the given index."""
        if error == TOO_LARGE:
            allowed = "" if self.bytes_max is None else f", and the topic allows {self.bytes_max:,}"
            return (
                f"message too large: {error}: it has {messages.batch_size(index):,} bytes with Kafka's "
                f"framing{allowed}: raise the topic's max.message.bytes, and message.max.bytes or "
                "queue.buffering.max.kbytes in config="
            )
        if error == INVALID_TIMESTAMP:
            timestamp = f"{messages.timestamps[index]} ms" if messages.timestamps else "the time of sending"
            return (
                f"invalid timestamp: {error}: {timestamp}: it must be after 1970, and within the topic's "
                "message.timestamp.before.max.ms and message.timestamp.after.max.ms"
            )
        remedy = "the topic is compacted, so give each message a key, with key="
        return f"invalid message: {error}: {remedy if messages.keys[index] is None else 'see the log of the broker'}"


def suspect_of(messages: Messages, error: str) -> int:
    """Returns the index of the message that most likely caused the broker to refuse a batch."""
    positions = range(len(messages.values))
    if error == TOO_LARGE:
        return max(positions, key=messages.batch_size)
    if error == INVALID_TIMESTAMP and messages.timestamps:
        now_ms = time.time() * 1000
        return max(positions, key=lambda index: abs((messages.timestamps[index] or now_ms) - now_ms))
    return messages.keys.index(None) if None in messages.keys else 0
