"""Reads tables of FlatBuffers, the encoding of Arrow's metadata. An offset outside the bytes raises ``struct.error``.

::

    table  := i32 field*                  the i32 is the distance back to its vtable
    vtable := size:u16 u16 offset:u16*    the offset of each field in the table; 0: it has its default
    vector := count:u32 element*          a string is a vector of bytes
    A field or element that is a table, vector or string is the u32 distance to it; so is the root, at offset 0.
"""

from __future__ import annotations

import struct


def field_at(buffer: bytes, table: int, index: int) -> int:
    """Returns the offset of a table's field, or 0 if the field is absent and has its default value."""
    vtable = table - struct.unpack_from("<i", buffer, table)[0]
    if vtable < 0:
        raise struct.error("a vtable offset points before the start of the buffer")
    (size,) = struct.unpack_from("<H", buffer, vtable)
    offset = struct.unpack_from("<H", buffer, vtable + 4 + 2 * index)[0] if 4 + 2 * index < size else 0
    return table + offset if offset else 0


def target_of(buffer: bytes, offset: int = 0) -> int:
    """Follows the relative offset stored at ``offset`` and returns its target. The default gives the root table."""
    return offset + int(struct.unpack_from("<I", buffer, offset)[0])


def scalar(buffer: bytes, table: int, index: int, code: str, default: int = 0) -> int:
    """Returns an integer field of a table. ``code`` is its type, as a :mod:`struct` format character."""
    offset = field_at(buffer, table, index)
    return int(struct.unpack_from(f"<{code}", buffer, offset)[0]) if offset else default


def child(buffer: bytes, table: int, index: int) -> int:
    """Returns the offset of the table, vector or string that a field refers to, or 0 if the field is absent."""
    offset = field_at(buffer, table, index)
    return offset and target_of(buffer, offset)


def string(buffer: bytes, table: int, index: int) -> bytes:
    """Returns a string field; empty if it is absent."""
    offset = child(buffer, table, index)
    size = offset and struct.unpack_from("<I", buffer, offset)[0]
    return bytes(struct.unpack_from(f"{size}s", buffer, offset + 4)[0]) if size else b""


def tables(buffer: bytes, table: int, index: int) -> list[int]:
    """Returns the offsets of the tables in a vector field."""
    offset = child(buffer, table, index)
    count = offset and struct.unpack_from("<I", buffer, offset)[0]
    return [target_of(buffer, offset + 4 + 4 * number) for number in range(count)]
