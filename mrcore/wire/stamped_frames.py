"""Frames with a stamp each, by which a message counts as older than all that follows from it.

After the handshake, each payload begins with a hybrid stamp (u64, little-endian) of the moment when it was made. Both
ends of a connection use this class, so nobody can forget to send a stamp, or to take one over.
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
    """Gives the stamps of a process, from any of its threads."""

    def stamp(self) -> int:
        """Returns the stamp of an event that happens now."""
        ...

    def receive(self, stamp: int) -> int:
        """Takes over a stamp that came with a message, unless it is too far ahead.

        Returns:
            By how many milliseconds it is ahead of the time here; below zero: behind it.
        """
        ...


class StampedFrames:
    """One end of a connection, from the end of its handshake on.

    Args:
        clock: of this process.
        size_max: the limit for the bytes of a message that the other end sends.
        hear: is told of each stamp that comes, and by how many milliseconds it is ahead of the time here.

    Attributes:
        stamp: of the last message that has come.
    """

    def __init__(
        self, clock: Clock, size_max: int = FRAME_MAX, hear: Callable[[int, int], None] = lambda stamp, ahead_ms: None
    ) -> None:
        self._clock = clock
        self._decoder = FrameDecoder(size_max + _STAMP.size)
        self._hear = hear
        self.stamp = 0

    def encode(self, message: bytes, stamp: int | None = None) -> bytes:
        """Returns the frame of a message.

        Args:
            message: its payload.
            stamp: when it was written; None: now.

        Raises:
            ProtocolError: the message is larger than ``FRAME_MAX`` bytes.
        """
        if len(message) > FRAME_MAX:
            raise ProtocolError(f"message of {len(message)} bytes: the limit is {FRAME_MAX}")
        return _HEAD.pack(_STAMP.size + len(message), self._clock.stamp() if stamp is None else stamp) + message

    def feed(self, data: bytes) -> Iterator[memoryview]:
        """Adds received bytes and yields the messages that they complete.

        This is a generator, so it adds nothing before the first message is asked for.

        Raises:
            ProtocolError: a frame is too long, or has no stamp. The stream is of no more use.
        """
        for payload in self._decoder.feed(data):
            if len(payload) < _STAMP.size:
                raise ProtocolError(f"a frame of {len(payload)} bytes has no stamp")
            (self.stamp,) = _STAMP.unpack_from(payload)
            self._hear(self.stamp, self._clock.receive(self.stamp))
            yield memoryview(payload)[_STAMP.size :]

    def take_rest(self) -> bytes:
        """Returns the received bytes that are left, for another reader, and forgets them."""
        return self._decoder.take_rest()
