"""Divides a byte stream into frames, each of which holds one message.

A frame is a length (u32, little-endian) and that many bytes. The decoder checks the length before it allocates anything
for the frame. How large a frame may be depends on the sender: ``HANDSHAKE_FRAME_MAX`` bytes for an unauthenticated peer
(:mod:`mrcore.wire.greetings`), as much as its messages need for a peer (:mod:`mrcore.wire.cluster_messages`), and
``FRAME_MAX`` between a process and its own child.
"""

from __future__ import annotations

import struct

from mrcore.errors import ProtocolError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

FRAME_MAX = 256 << 20
"""The size limit of a payload. It is enough for a spec that names 20,000 files with paths of 4 KiB."""

_LENGTH = struct.Struct("<I")


def encode_frame(payload: bytes, size_max: int = FRAME_MAX) -> bytes:
    """Returns the frame of one payload.

    Raises:
        ProtocolError: the payload is larger than ``size_max`` bytes.
    """
    if len(payload) > size_max:
        raise ProtocolError(f"a message of {len(payload)} bytes is too large: the limit is {size_max}")
    return _LENGTH.pack(len(payload)) + payload


class FrameDecoder:
    """Collects received bytes and returns the payloads that are complete.

    Args:
        size_max: the size limit of a payload in bytes.
    """

    def __init__(self, size_max: int = FRAME_MAX) -> None:
        self._buffer = bytearray()
        self._size_max = size_max

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Adds received bytes and yields the payloads that they complete.

        This is a generator, so it has no effect until it is iterated.

        Raises:
            ProtocolError: a length is above the limit. The stream is then unusable, and every later call raises this
                again.
        """
        self._buffer += data
        while len(self._buffer) >= _LENGTH.size:
            (length,) = _LENGTH.unpack_from(self._buffer)
            if length > self._size_max:
                raise ProtocolError(f"a message of {length} bytes is too large: the limit is {self._size_max}")
            end = _LENGTH.size + length
            if len(self._buffer) < end:
                return
            payload = bytes(self._buffer[_LENGTH.size : end])
            del self._buffer[:end]
            yield payload

    def take_rest(self) -> bytes:
        """Removes and returns the buffered bytes, to hand them to another decoder."""
        rest = bytes(self._buffer)
        self._buffer.clear()
        return rest
