"""The fields of Protocol Buffers (protobuf.dev, "Encoding"). A message is its fields, one after the other."""

from __future__ import annotations

import io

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


def decode_fields(message: bytes) -> tuple[dict[int, int], dict[int, list[bytes]]]:
    """Returns the varint fields of a message, and all values of its other fields, by their numbers."""
    reader = io.BytesIO(message)
    numbers = {}
    others: dict[int, list[bytes]] = {}
    while reader.tell() < len(message):
        field, kind = divmod(read_varint(reader), 8)
        if kind == 0:
            numbers[field] = read_varint(reader)
        else:
            size = read_varint(reader) if kind == 2 else 8 if kind == 1 else 4
            others.setdefault(field, []).append(reader.read(min(size, len(message))))
    return numbers, others


def read_varint(reader: io.BytesIO) -> int:
    """Reads one varint, or raises ValueError."""
    value = 0
    for shift in range(0, 70, 7):
        (byte,) = reader.read(1)
        value |= (byte & 127) << shift
        if byte < 128:
            return value
    raise ValueError("a varint of more than ten bytes")


def _varint(value: int) -> bytes:
    if value < 128:
        return _SMALL[value]
    digits = bytearray()
    while value >= 128:
        digits.append(value & 127 | 128)
        value >>= 7
    digits.append(value)
    return bytes(digits)
