"""The offset range of a message partition that a batch job reads. Planning treats it as a file.

Every offset counts as the same number of bytes, estimated from a sample. The code that divides files into splits can
therefore divide partitions too. A span owns the messages that begin in it.
"""

from __future__ import annotations

import msgspec

_PARTITION_SCHEMES = ("kafka://", "source://")


class MessageRange(msgspec.Struct, frozen=True, array_like=True):
    """The offsets ``[start, end)`` of a partition.

    Attributes:
        source: the number of its source in the job.
        name, log_id: see :class:`mrcore.SourcePartition`.
        offset_bytes: the estimated number of bytes per offset.
    """

    source: int
    name: str
    log_id: str
    start: int
    end: int
    offset_bytes: int = 1

    @property
    def size(self) -> int:
        """The estimated size of the messages in bytes."""
        return (self.end - self.start) * self.offset_bytes

    def offsets_in(self, start: int, stop: int) -> range:
        """Converts a range of estimated byte positions to the offsets of the messages that begin in it."""
        return range(self.start - (-start // self.offset_bytes), self.start - (-stop // self.offset_bytes))


class SourceRanges(msgspec.Struct, frozen=True, array_like=True):
    """The offset ranges that a job reads from one source. They are stored in the job's identity, for ``--resume``.

    Attributes:
        inputs: the URLs of the source.
        sample: the message values from which the job chooses key ranges.
        schemas: the inferred Avro reader schemas, or None if none apply, as in mrcore 0.11.0.
    """

    inputs: tuple[str, ...]
    ranges: tuple[MessageRange, ...]
    sample: tuple[bytes, ...] = ()
    schemas: tuple[tuple[str, ...], ...] | None = None


def unit_of(path: str | bytes) -> str:
    """Returns the unit of record positions in error messages: ``offset`` for message partitions, else ``byte``."""
    text = path if isinstance(path, str) else path.decode(errors="replace")
    return "offset" if text.startswith(_PARTITION_SCHEMES) else "byte"
