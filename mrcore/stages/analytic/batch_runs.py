"""Shuffles batches of columns through run files, so that a task on another machine fetches only its partition.

::

    block = (rows:u32 size:u32 batch)+

Batches are encoded as in a column file (:mod:`mrcore.kernels.formats.chunks`). Each partition keeps its row order.
"""

from __future__ import annotations

import struct

from mrcore.kernels.formats.chunks import BatchDecoder
from mrcore.kernels.values.columns import BATCH, Columns
from mrcore.storage.intermediate.runfile import RunReader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.storage.intermediate.runfile import RunWriter

HEADER = struct.Struct("<II")
# Bounds on the bytes that are buffered for one partition before they are written as a block.
BLOCK_BYTES_MIN = 16 << 10
BLOCK_BYTES_MAX = 256 << 10
_CORRUPT_BATCH = "a batch of columns is corrupt or truncated"


class BlockWriter:
    """Collects the encoded batches of each partition, and writes them as a segment whenever they fill a block.

    Args:
        memory: the approximate limit in bytes on the buffers of all partitions together.

    Attributes:
        sizes: the number of rows in each partition.
    """

    def __init__(self, run: RunWriter, memory: int) -> None:
        self._run = run
        self._block_bytes = min(BLOCK_BYTES_MAX, max(BLOCK_BYTES_MIN, memory // run.partitions))
        self._blocks: dict[int, list[bytes]] = {}
        self._held_bytes = [0] * run.partitions
        self.sizes = [0] * run.partitions

    def add(self, partition: int, rows: int, batch: memoryview) -> None:
        """Appends an encoded batch to a partition.

        This is the ``take`` callback of a :class:`mrcore.kernels.formats.chunks.BatchEncoder`.
        """
        self._blocks.setdefault(partition, []).append(HEADER.pack(rows, len(batch)) + batch)
        self._held_bytes[partition] += len(batch)
        self.sizes[partition] += rows
        if self._held_bytes[partition] >= self._block_bytes:
            self._write(partition)

    def flush(self) -> None:
        """Writes the batches of all partitions, whether or not they fill a block."""
        for partition in sorted(self._blocks):
            self._write(partition)

    def _write(self, partition: int) -> None:
        """Writes the buffered batches of a partition as one segment of the run file."""
        batches = self._blocks.pop(partition)
        self._held_bytes[partition] = 0
        self._run.segment(partition, [b"".join(batches)], batches.__len__)


def batches_in(block: bytes | memoryview) -> list[tuple[int, int, int]]:
    """Returns the row count, start and end of each batch in a block, or an empty list if it has another layout."""
    batches = []
    start = 0
    while start < len(block):
        rows, size = HEADER.unpack_from(block, start) if start + HEADER.size <= len(block) else (0, 0)
        start += HEADER.size
        if not 0 < rows <= BATCH or start + size > len(block):
            return []
        batches.append((rows, start, start + size))
        start += size
    return batches


def read_partition(
    paths: Iterable[bytes], partition: int, types: Sequence[str], progress: Callable[[int], None]
) -> Iterator[Columns]:
    """Yields the batches of a partition from each run file in turn. A batch is valid only until the next is read.

    Raises:
        CorruptionError, InputError: a file is corrupt or missing.
    """
    batch = Columns(types)
    decoder = BatchDecoder(batch, len(types), range(len(types)))
    for path in paths:
        with RunReader(path) as run:
            for segment in run.segments(partition):
                for block in run.blocks(segment):
                    if not (batches := batches_in(block)):
                        raise run.corrupt(segment.offset, _CORRUPT_BATCH)
                    for rows, start, stop in batches:
                        if not decoder.decode(block, start, stop, rows):
                            raise run.corrupt(segment.offset, _CORRUPT_BATCH)
                        yield batch
                progress(0)
