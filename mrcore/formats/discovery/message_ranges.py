"""The offsets of a partition that a batch job reads, which planning treats as a file.

Each offset stands for the same number of bytes, which a sample estimates. So whatever divides files into splits divides
partitions too, and a span owns the messages that begin in it.
"""

from __future__ import annotations

import msgspec

_PARTITION_SCHEMES = ("kafka://", "source://")


class MessageRange(msgspec.Struct, frozen=True, array_like=True):
    """The offsets ``[start, end)`` of a partition.

    Attributes:
        source: the number of its source in the job.
        name, log_id: see :class:`mrcore.SourcePartition`.
        offset_bytes: how many bytes each offset stands for.
    """

    source: int
    name: str
    log_id: str
    start: int
    end: int
    offset_bytes: int = 1

    @property
    def size(self) -> int:
        """About the bytes of its messages."""
        return (self.end - self.start) * self.offset_bytes

    def offsets_in(self, start: int, stop: int) -> range:
        """Returns the offsets that begin in a range of its bytes."""
        return range(self.start - (-start // self.offset_bytes), self.start - (-stop // self.offset_bytes))


class SourceRanges(msgspec.Struct, frozen=True, array_like=True):
    """What a job reads of one source. Identities of jobs store this, for ``--resume``.

    Attributes:
        inputs: the URLs of the source.
        sample: the values from which the job chooses ranges of keys.
        schemas: the inferred reader's schemas of Avro; None: no such schemas apply, as in mrcore 0.11.0.
    """

    inputs: tuple[str, ...]
    ranges: tuple[MessageRange, ...]
    sample: tuple[bytes, ...] = ()
    schemas: tuple[tuple[str, ...], ...] | None = None


def unit_of(path: str | bytes) -> str:
    """Returns what an error calls the place of a record in an input."""
    text = path if isinstance(path, str) else path.decode(errors="replace")
    return "offset" if text.startswith(_PARTITION_SCHEMES) else "byte"
