"""Slices: a partition of a run file as a run file of its own, which is what a reduce task elsewhere needs of it.

A slice has the head of the whole file, the segments of one partition as they are there, and a new footer and trailer.
So a server sends most of it straight from the page cache, and a reader checks it like any other run file. The number of
partitions and that of the partition itself stay the same::

    slice := head segment-of-the-partition* footer trailer      see mrcore.storage.intermediate.runfile

A worker keeps it under the name of the whole file, an ``@`` and the number of the partition: ``p0.0.17@5``.
"""

from __future__ import annotations

from mrcore.storage.intermediate.run_footer import Segment, encode_footer
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.runfile import RunReader


class RunSlice(NamedTuple):
    """A slice of a run file: what stands before, from and behind the file itself.

    Attributes:
        head, tail: bytes that are not in the file.
        ranges: offset and size of each piece of the file, in their order.
    """

    head: bytes
    ranges: tuple[tuple[int, int], ...]
    tail: bytes

    @property
    def size(self) -> int:
        """Bytes of the slice."""
        return len(self.head) + sum(size for _, size in self.ranges) + len(self.tail)


def slice_of(reader: RunReader, partition: int) -> RunSlice:
    """Returns the slice of a partition, which may have no segments. It reads only the footer.

    Raises:
        CorruptionError: the footer is damaged.
    """
    ranges, moved, at = list[tuple[int, int]](), list[Segment](), len(reader.head)
    for segment in reader.segments(partition):
        if ranges and sum(ranges[-1]) == segment.offset:
            ranges[-1] = ranges[-1][0], ranges[-1][1] + segment.size
        else:
            ranges.append((segment.offset, segment.size))
        moved.append(segment._replace(offset=at))
        at += segment.size
    return RunSlice(reader.head, tuple(ranges), encode_footer(reader.head, moved, reader.partitions, at))
