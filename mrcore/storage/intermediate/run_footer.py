"""The footer and the trailer of run files, which say where the segments are; :mod:`mrcore.storage.intermediate.runfile`
has both.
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
PLACES = struct.Struct("<QQQ")
SEGMENT_SIZE = SEGMENT.size + CHECK.size


class Segment(NamedTuple):
    """One run of one partition, inside a run file."""

    partition: int
    offset: int
    size: int  # bytes of its blocks in the file
    records: int
    raw_bytes: int
    block_max: int  # raw bytes of its largest block


def encode_footer(head: bytes, segments: Sequence[Segment], partitions: int, at: int) -> bytes:
    """Returns the footer and the trailer of a run file with this head, in which they stand at byte ``at``."""
    entries = []
    for segment in segments:
        numbers = SEGMENT.pack(*segment)
        entries.append(numbers + CHECK.pack(xxh3_64_intdigest(numbers)))
    where = PLACES.pack(at, len(segments), partitions)
    check = CHECK.pack(xxh3_64_intdigest(head + where))
    return b"".join((*entries, where, check, b"mrcend", head[6:8]))  # the version stands at both ends
