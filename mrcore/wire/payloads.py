"""Encodes and decodes the payloads of frames: typed structs in msgpack, and nothing else.

A codec belongs to one direction of a conversation: it knows the messages of that direction, and how large they may be.
Whatever the bytes are, decoding gives a message or a ProtocolError. The codec checks the bounds that the message types
declare (msgspec's ``Meta``) before it allocates anything for them.

The message modules that every job imports avoid ``from __future__ import annotations``: a decoder would have to compile
each annotation from its text, in every process.
"""

from __future__ import annotations

from typing import Annotated, Any, Generic, TypeVar, get_args

import msgspec

from mrcore.errors import ProtocolError

M = TypeVar("M")

_DECODE_ERRORS = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
"""msgspec's own error, and those that its parser lets through: for invalid UTF-8 and a thousand levels of nesting."""

_ENCODE_ERRORS = (msgspec.MsgspecError, UnicodeEncodeError, RecursionError, OverflowError, TypeError)


def decode_payload(decoder: msgspec.msgpack.Decoder[M], payload: bytes | memoryview) -> M:
    """Returns the message in a payload.

    Raises:
        ProtocolError: the payload is not a message.
    """
    try:
        return decoder.decode(payload)
    except _DECODE_ERRORS as error:
        raise ProtocolError(f"a message that does not parse: {error}") from error


class UnknownMessage(msgspec.Struct, frozen=True):
    """A message that only a newer version knows, and that the receiver has to skip."""

    tag: str


class _AnyMessage(msgspec.Struct, frozen=True, array_like=True):
    """The tag with which every message begins. The decoder skips the remaining fields."""

    tag: Annotated[str, msgspec.Meta(max_length=64)]


class Codec(Generic[M]):
    """Encodes and decodes the messages of one direction.

    Args:
        messages: a union of tagged structs, all ``array_like``.
        size_max: the size limit of a payload in bytes.
    """

    def __init__(self, messages: Any, size_max: int) -> None:
        self.size_max = size_max
        self._decoder: msgspec.msgpack.Decoder[M] = msgspec.msgpack.Decoder(messages)
        self._heads = msgspec.msgpack.Decoder(_AnyMessage)
        self._tags = frozenset(message.__struct_config__.tag for message in get_args(messages))

    def encode(self, message: M) -> bytes:
        """Returns the message as a payload.

        It also decodes the payload as a check, which doubles the cost. A message out of bounds thus fails at the
        sender, and not at the receiver, which would close the connection.

        Raises:
            ProtocolError: the other side would refuse the message.
        """
        try:
            payload = msgspec.msgpack.encode(message)
        except _ENCODE_ERRORS as error:
            raise ProtocolError(f"a message that cannot be sent: {error}") from error
        self.decode(payload)
        return payload

    def decode(self, payload: bytes | memoryview, *, peer_is_newer: bool = False) -> M | UnknownMessage:
        """Returns the message in a payload.

        Args:
            payload: the payload of one frame.
            peer_is_newer: the peer supports a newer version (:class:`mrcore.wire.handshake.Peer`).

        Raises:
            ProtocolError: it is not a message of this direction, or one of its fields is out of bounds. If a newer peer
                sends a tag that this direction does not have, the method returns :class:`UnknownMessage` instead.
        """
        if len(payload) > self.size_max:
            raise ProtocolError(f"message of {len(payload)} bytes: the limit is {self.size_max}")
        try:
            return decode_payload(self._decoder, payload)
        except ProtocolError:
            if peer_is_newer and (tag := decode_payload(self._heads, payload).tag) not in self._tags:
                return UnknownMessage(tag)
            raise
