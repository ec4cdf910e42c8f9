"""Computes the digests by which plan nodes and their fields are compared: equal digests mean equal values."""

from __future__ import annotations

from typing import Any

import msgspec
from xxhash import xxh3_128_digest

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.user_functions import UserObject
from mrcore.formats.discovery.paths import Paths, messages_of
from mrcore.formats.row_form import Column

_PLAIN = frozenset([type(None), bool, int, float, str, bytes])
# Encoded in one call: they hold only scalars, and a plan may have thousands.
_ENCODABLE = frozenset([Call, Col, Lit, Column])
_UNDIGESTED = ("digest", "former")  # see mrcore.plan.nodes.GroupBy
_encode = msgspec.msgpack.encode


class Digested(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """An object that is compared and hashed by a digest of its class and fields, computed at construction."""

    digest: bytes = b""

    def __post_init__(self) -> None:
        fields = [getattr(self, name) for name in self.__struct_fields__ if name not in _UNDIGESTED]
        msgspec.structs.force_setattr(self, "digest", digest_of([type(self).__name__, *fields]))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Digested) and self.digest == other.digest

    def __hash__(self) -> int:
        return int.from_bytes(self.digest[:7], "little")

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.digest.hex()[:8]}>"


class Identity:
    """Wraps an object so that :func:`digest_of` hashes its identity instead of its value."""

    __slots__ = ("of",)

    def __init__(self, of: object) -> None:
        self.of = of


def digest_of(parts: list[Any] | tuple[Any, ...]) -> bytes:
    """Returns a 16-byte digest of a sequence of values.

    Scalars are hashed by type and value, structs and tuples by their fields, and other objects by identity.
    """
    # Wrap each nested digest in a list, so that it cannot collide with a bytes value.
    plain = [part if type(part) in _PLAIN else [_digest_of_field(part)] for part in parts]
    try:
        return xxh3_128_digest(_encode(plain))
    except UnicodeEncodeError, OverflowError:  # a lone surrogate, or an int of over 64 bits
        return xxh3_128_digest(ascii(plain).encode())


def _digest_of_field(value: Any) -> bytes:
    """Returns the 16-byte digest of one field value."""
    if isinstance(value, Digested):
        return value.digest
    kind = type(value)
    if kind in _PLAIN:
        return digest_of([value])
    if kind in _ENCODABLE or (kind is tuple and _is_encodable(value)):
        try:
            return xxh3_128_digest(b"encoded " + kind.__name__.encode() + _encode(value))
        except UnicodeEncodeError, OverflowError:
            pass
    if isinstance(value, Paths):
        if (messages := messages_of(value)) is not None:
            return digest_of([*value, messages])
        items = digest_of(value if value.partition_filter is None else [*value, value.partition_filter])
        return xxh3_128_digest((kind.__name__ + value.decoding).encode() + items)
    if isinstance(value, tuple):
        return xxh3_128_digest(kind.__name__.encode() + digest_of(value))
    if kind is UserObject:
        return _digest_of_field(value.value)
    if isinstance(value, msgspec.Struct):
        return digest_of(
            [kind.__name__, *(field for field in msgspec.structs.astuple(value) if field is not msgspec.UNSET)]
        )
    return xxh3_128_digest(b"object %d" % id(value.of if kind is Identity else value))


def _is_encodable(values: tuple[Any, ...]) -> bool:
    """Whether a tuple has only names, only columns, or only named expressions."""
    kinds = set(map(type, values))
    if kinds == {tuple}:
        return all(len(pair) == 2 and type(pair[0]) is str and type(pair[1]) in (Call, Col, Lit) for pair in values)
    return kinds <= {str} or kinds == {Column}
