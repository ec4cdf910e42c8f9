"""The shuffle of a stream: moves an operator's closed records to the workers that turn them into rows.

Each worker aggregates the rows that it reads, so every worker may hold partial state for a key. When an operator
closes, each worker writes its records to its own file, divided by key into *parts*. Each worker reads its parts from
all files, and then closes the next operator. The files are anonymous and are overwritten at the end of the next epoch,
so the data rarely reaches the disk, yet may be larger than memory. ``docs/internals/design/streams.md`` explains the
design.

Workers do not send each row straight to the worker that owns its key, because that would need continuous exchanges
instead of one per epoch. It would pay off only when nearly all keys are distinct, and in that case one worker is faster
than several anyway.

Unlike sockets or shared memory, anonymous files cannot deadlock, and leave nothing behind.
"""

from __future__ import annotations

import os
import tempfile
from typing import NamedTuple

from mrcore.storage.filesystem.files import write_error, writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Buffer, Callable, Iterable, Iterator, Sequence

    Divide = Callable[[Buffer, int], tuple[bytes, list[int]]]
    """See :meth:`mrcore.streaming.operators.base.StatefulOperator.divide`."""

KEPT_BYTES = 16 << 20
"""An exchange file that has grown beyond this size is truncated before it is reused."""

Pieces = tuple[tuple[int, int], ...]
"""The (offset, size) of each block of one sorted run in a worker's exchange file."""
Strands = tuple[tuple[Pieces, ...], ...]
"""A worker's runs for one part, by strand (a sorted output of :meth:`StatefulOperator.close`)."""


class ExchangeWritten(NamedTuple):
    """Reports that a worker has written an operator's closed records to its exchange file.

    Attributes:
        parts: the locations of each part's records. A part is the set of keys that goes into one output file.
    """

    worker: int
    epoch: int
    parts: tuple[Strands, ...]


class Merge(NamedTuple):
    """Instructs a worker to merge its parts from the exchange files into rows.

    Attributes:
        parts: for each part, its number and the locations of its records in each worker's file.
    """

    worker: int
    epoch: int
    parts: tuple[tuple[int, tuple[Strands, ...]], ...]


class Exchange:
    """One worker's access to the exchange: it writes its own file, and reads the files of all workers.

    Args:
        files: one descriptor per worker, from :func:`open_files`.
        folder: the directory of the files, for error messages.
    """

    def __init__(self, files: Sequence[int], number: int, folder: bytes) -> None:
        self._files = files
        self._own_fd = files[number]
        self._folder = folder
        self._size = 0

    def begin_epoch(self) -> None:
        """Rewinds this worker's file, so that new records overwrite the previous epoch's, which are consumed."""
        if self._size > KEPT_BYTES:
            os.ftruncate(self._own_fd, 0)
        self._size = 0

    def write_records(
        self, closed: Sequence[Sequence[Iterable[Buffer]]], parts: int, divide: Divide
    ) -> tuple[Strands, ...]:
        """Appends an operator's closed records to this worker's file, and returns their locations by part.

        Args:
            closed: the operator's strands (sorted outputs), for each of the worker's operator graphs.
        """
        # Indexed by [strand][graph][part]. The result is indexed by [part][strand], without empty runs.
        locations = [
            [self._write_run(blocks, parts, divide) for blocks in strand] for strand in zip(*closed, strict=True)
        ]
        return tuple(
            [
                tuple([tuple([by_part[part] for by_part in strand if by_part[part]]) for strand in locations])
                for part in range(parts)
            ]
        )

    def _write_run(self, blocks: Iterable[Buffer], parts: int, divide: Divide) -> list[Pieces]:
        """Writes a sorted run divided into parts, and returns the (offset, size) of each part's blocks."""
        locations: list[list[tuple[int, int]]] = [[] for _ in range(parts)]
        for block in blocks:
            divided, sizes = divide(block, parts)
            offset = self._write(divided)
            for part, size in enumerate(sizes):
                if size:
                    locations[part].append((offset, size))
                    offset += size
        return list(map(tuple, locations))

    def read(self, part: Sequence[Strands]) -> list[list[Iterator[bytes]]]:
        """Returns the sorted runs that all workers wrote for one key group, as one list per output of the operator."""
        return [
            [_blocks(file, pieces) for file, runs in zip(self._files, strand, strict=True) for pieces in runs]
            for strand in zip(*part, strict=True)
        ]

    def _write(self, data: bytes) -> int:
        """Appends bytes to this worker's file, and returns their offset."""
        offset = self._size
        view = memoryview(data)
        try:
            while view:
                written = os.pwrite(self._own_fd, view, self._size)
                self._size += written
                view = view[written:]
        except OSError as error:
            raise write_error(self._folder, error) from error
        return offset


def open_files(folder: bytes, workers: int) -> list[int]:
    """Creates one anonymous temporary file per worker, and returns their descriptors."""
    fds = list[int]()
    with writing(folder):
        for _ in range(workers):
            with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
                fds.append(os.dup(file.fileno()))
    return fds


def merges_of(reports: Sequence[ExchangeWritten], workers: int) -> list[Merge]:
    """Returns a merge instruction for each worker, assigning the parts round-robin.

    Args:
        reports: every worker's report of its written records, in worker order.
    """
    numbers = range(len(reports[0].parts))
    parts = [(part, tuple([report.parts[part] for report in reports])) for part in numbers]
    return [Merge(worker, reports[0].epoch, tuple(parts[worker::workers])) for worker in range(workers)]


def _blocks(file: int, pieces: Pieces) -> Iterator[bytes]:
    for offset, size in pieces:
        block = os.pread(file, size, offset)
        assert len(block) == size, "the exchange file is shorter than its worker reported"
        yield block
