"""Writes the fields of Protocol Buffers (protobuf.dev, "Encoding"). A message is its fields, one after the other."""

from __future__ import annotations

_SMALL = [bytes([number]) for number in range(128)]


def number_field(field: int, value: int) -> bytes:
    """Returns a field with a bool, an enumeration, or an integer from 0 to 2**63 - 1."""
    return _varint(field << 3) + _varint(value)


def fixed_field(field: int, value: int) -> bytes:
    """Returns a field of the type fixed64."""
    return _varint(field << 3 | 1) + value.to_bytes(8, "little")


def bytes_field(field: int, value: bytes) -> bytes:
    """Returns a field with bytes or with a message."""
    return _varint(field << 3 | 2) + _varint(len(value)) + value


def text_field(field: int, value: str) -> bytes:
    """Returns a field with a string."""
    return bytes_field(field, value.encode())


def _varint(value: int) -> bytes:
    if value < 128:
        return _SMALL[value]
    digits = bytearray()
    while value >= 128:
        digits.append(value & 127 | 128)
        value >>= 7
    digits.append(value)
    return bytes(digits)
