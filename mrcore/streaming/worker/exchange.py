"""Brings the records that an operator closes to the workers that make rows of them.

Each worker groups what it reads, so a key may have a part in each of them. When an operator closes, a worker lays down
its records in a file of its own, divided by their keys. The others read there what belongs to them, and then close the
next operator. The files have no names and are written over at the next end of an epoch, so the bytes rarely reach a
disk. Yet they may be more than fit in memory. ``docs/internals/design/streams.md`` has the reasons.
"""

from __future__ import annotations

import os
import tempfile
from typing import NamedTuple

from mrcore.storage.filesystem.files import write_error, writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    Divide = Callable[[Buffer, int], tuple[bytes, list[int]]]
    """See :meth:`mrcore.streaming.operators.base.StatefulOperator.divide`."""

KEPT_BYTES = 16 << 20
"""A file that has grown larger gives its bytes back."""

Pieces = tuple[tuple[int, int], ...]
"""Places and sizes of blocks in the file of a worker. Their records are in order."""
Strands = tuple[tuple[Pieces, ...], ...]
"""What a worker has laid down for a part, by strand; see :meth:`StatefulOperator.close`."""


class Laid(NamedTuple):
    """A worker has laid down the records that an operator has closed.

    Attributes:
        parts: where those of each part are, which becomes a file of rows.
    """

    worker: int
    epoch: int
    parts: tuple[Strands, ...]


class Merge(NamedTuple):
    """Have a worker make the rows of its parts.

    Attributes:
        parts: the number of each, and what the workers have laid down for it.
    """

    worker: int
    epoch: int
    parts: tuple[tuple[int, tuple[Strands, ...]], ...]


class Exchange:
    """The place of one worker among all.

    Args:
        files: descriptors, one of each worker, from :func:`open_files`.
        folder: in which they are, for errors.
    """

    def __init__(self, files: Sequence[int], number: int, folder: bytes) -> None:
        self._files = files
        self._own = files[number]
        self._folder = folder
        self._size = 0

    def begin_epoch(self) -> None:
        """Has the next records written over those of the epoch before, which nobody reads any more."""
        if self._size > KEPT_BYTES:
            os.ftruncate(self._own, 0)
        self._size = 0

    def lay(self, closed: Sequence[Sequence[Iterable[Buffer]]], parts: int, divide: Divide) -> tuple[Strands, ...]:
        """Lays down records, behind those of the operators that have closed before.

        Args:
            closed: the strands of one operator, in each part of the worker.
        """
        laid = [[self._lay(one, parts, divide) for one in strand] for strand in zip(*closed, strict=True)]
        return tuple(
            [
                tuple([tuple([found[part] for found in strand if found[part]]) for strand in laid])
                for part in range(parts)
            ]
        )

    def _lay(self, blocks: Iterable[Buffer], parts: int, divide: Divide) -> list[Pieces]:
        """Returns where the records of each part are."""
        found: list[list[tuple[int, int]]] = [[] for _ in range(parts)]
        for block in blocks:
            divided, sizes = divide(block, parts)
            at = self._write(divided)
            for part, size in enumerate(sizes):
                if size:
                    found[part].append((at, size))
                    at += size
        return list(map(tuple, found))

    def read(self, part: Sequence[Strands]) -> list[list[Iterator[bytes]]]:
        """Returns what the workers have laid down for a part: of each strand, the blocks of all who have some."""
        return [
            [_blocks(file, pieces) for file, laid in zip(self._files, strand, strict=True) for pieces in laid]
            for strand in zip(*part, strict=True)
        ]

    def _write(self, data: bytes) -> int:
        """Appends bytes, and returns where they are."""
        at = self._size
        view = memoryview(data)
        try:
            while view:
                written = os.pwrite(self._own, view, self._size)
                self._size += written
                view = view[written:]
        except OSError as error:
            raise write_error(self._folder, error) from error
        return at


def open_files(folder: bytes, workers: int) -> list[int]:
    """Returns descriptors of new files without names, one for each worker."""
    found = list[int]()
    with writing(folder):
        for _ in range(workers):
            with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
                found.append(os.dup(file.fileno()))
    return found


def merges_of(laid: Sequence[Laid], workers: int) -> list[Merge]:
    """Returns what each worker has to merge, when all have laid down their records.

    Args:
        laid: in the order of the workers.
    """
    numbers = range(len(laid[0].parts))
    parts = [(part, tuple([one.parts[part] for one in laid])) for part in numbers]
    return [Merge(worker, laid[0].epoch, tuple(parts[worker::workers])) for worker in range(workers)]


def _blocks(file: int, pieces: Pieces) -> Iterator[bytes]:
    for at, size in pieces:
        block = os.pread(file, size, at)
        assert len(block) == size, "a worker has laid down less than it says"
        yield block
