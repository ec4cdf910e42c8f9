"""Whether a columnar file is complete, as far as its end says it.

Whoever writes such a file writes its end last. A stream of Arrow may lack it.
"""

from __future__ import annotations

import os

from mrcore.formats.registry import COLUMNAR

_STREAM_END = b"\xff\xff\xff\xff\0\0\0\0"
TABLE_ENDS = tuple([trailer for one in COLUMNAR.values() for trailer in one.trailers])

_LEAST = 8  # bytes; the first ones of a file of Parquet are the same as its last ones
_BODY = 10  # where the table of places in the head of a message says where the size of the body is


def has_table_end(fd: int) -> bool:
    """Whether a file ends as a complete one does."""
    size = os.fstat(fd).st_size
    end = os.pread(fd, _LEAST, size - _LEAST) if size > _LEAST else b""
    return _ends_with_a_message(fd, size) if end == _STREAM_END else end.endswith(TABLE_ENDS)


def _ends_with_a_message(fd: int, size: int) -> bool:
    """Whether the last bytes of a stream of Arrow are its end, and not values that look like it.

    See "Encapsulated message format" in the Arrow columnar format. Cost: two short reads for each message.
    """
    at = 0
    while at + 8 <= size:
        head = int.from_bytes(os.pread(fd, 8, at)[4:], "little")
        if not head:
            return at + 8 == size
        at += 8 + head + _body_bytes(os.pread(fd, min(head, size), at + 8))
    return False


def _body_bytes(head: bytes) -> int:
    """Returns the size of the body of a message, whose head is a FlatBuffer."""

    def number(at: int, width: int, *, signed: bool = False) -> int:
        return int.from_bytes(head[at : at + width], "little", signed=signed)

    message = number(0, 4)
    places = message - number(message, 4, signed=True)
    place = number(places + _BODY, 2) if number(places, 2) > _BODY else 0
    return number(message + place, 8) if place else 0
