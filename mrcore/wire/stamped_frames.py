"""Frames with a hybrid logical timestamp, which orders each message before all of its effects.

After the handshake, each payload begins with the timestamp (u64, little-endian) of its creation. Both ends of a
connection use this class, so every message is timestamped, and advances the receiver's clock.
"""

from __future__ import annotations

import struct
from typing import Protocol

from mrcore.errors import ProtocolError
from mrcore.wire.frames import FRAME_MAX, FrameDecoder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_HEAD = struct.Struct("<IQ")  # the length of a frame, and the stamp
_STAMP = struct.Struct("<Q")


class Clock(Protocol):
    """A thread-safe hybrid logical clock."""

    def stamp(self) -> int:
        """Returns a new timestamp."""
        ...

    def receive(self, stamp: int) -> int:
        """Advances the clock to a received timestamp, unless that is too far ahead.

        Returns:
            The milliseconds by which the timestamp is ahead of local time; negative if it is behind.
        """
        ...


class StampedFrames:
    """Encodes and decodes the timestamped frames of one connection after its handshake.

    Args:
        clock: this process's clock.
        size_max: the size limit of a received message in bytes.
        hear: called with each received timestamp, and the milliseconds by which it is ahead of local time.

    Attributes:
        stamp: the timestamp of the last received message.
    """

    def __init__(
        self, clock: Clock, size_max: int = FRAME_MAX, hear: Callable[[int, int], None] = lambda stamp, ahead_ms: None
    ) -> None:
        self._clock = clock
        self._decoder = FrameDecoder(size_max + _STAMP.size)
        self._on_timestamp = hear
        self.stamp = 0

    def encode(self, message: bytes, stamp: int | None = None) -> bytes:
        """Returns the frame of a message.

        Args:
            message: its payload.
            stamp: its timestamp, or None for now.

        Raises:
            ProtocolError: the message is larger than ``FRAME_MAX`` bytes.
        """
        if len(message) > FRAME_MAX:
            raise ProtocolError(f"a message of {len(message)} bytes is too large: the limit is {FRAME_MAX}")
        return _HEAD.pack(_STAMP.size + len(message), self._clock.stamp() if stamp is None else stamp) + message

    def feed(self, data: bytes) -> Iterator[memoryview]:
        """Adds received bytes and yields the messages that they complete.

        This is a generator, so it has no effect until it is iterated.

        Raises:
            ProtocolError: a frame is too long, or has no timestamp. The stream is then unusable.
        """
        for payload in self._decoder.feed(data):
            if len(payload) < _STAMP.size:
                raise ProtocolError(
                    f"a frame of {len(payload)} bytes is too short to hold its {_STAMP.size}-byte timestamp"
                )
            (self.stamp,) = _STAMP.unpack_from(payload)
            self._on_timestamp(self.stamp, self._clock.receive(self.stamp))
            yield memoryview(payload)[_STAMP.size :]

    def take_rest(self) -> bytes:
        """Removes and returns the buffered bytes, to hand them to another decoder."""
        return self._decoder.take_rest()
