"""Encodes the footer and trailer of run files, which locate the segments.

:mod:`mrcore.storage.intermediate.runfile` describes the format.
"""

from __future__ import annotations

import struct

from xxhash import xxh3_64_intdigest

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

CHECK = struct.Struct("<Q")
SEGMENT = struct.Struct("<QQQQQQ")
TRAILER_FIELDS = struct.Struct("<QQQ")
SEGMENT_SIZE = SEGMENT.size + CHECK.size


class Segment(NamedTuple):
    """One run of one partition, inside a run file."""

    partition: int
    offset: int
    size: int  # bytes of its blocks in the file
    records: int
    raw_bytes: int
    block_max: int  # raw bytes of its largest block


def encode_footer(head: bytes, segments: Sequence[Segment], partitions: int, footer_offset: int) -> bytes:
    """Returns the footer and trailer of a run file with the header ``head``, to be written at ``footer_offset``."""
    entries = []
    for segment in segments:
        fields = SEGMENT.pack(*segment)
        entries.append(fields + CHECK.pack(xxh3_64_intdigest(fields)))
    trailer_fields = TRAILER_FIELDS.pack(footer_offset, len(segments), partitions)
    check = CHECK.pack(xxh3_64_intdigest(head + trailer_fields))
    return b"".join((*entries, trailer_fields, check, b"mrcend", head[6:8]))  # the trailer repeats the version
