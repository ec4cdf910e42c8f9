"""The file that a data port gives to a reader: all of it, or one partition of a run file as a run file of its own.

A name that is not that of an output is never opened (:mod:`mrcore.base.ids`), so no name leads out of the folder.
Neither are links and files of other users.
"""

from __future__ import annotations

import contextlib
import os
import threading
from typing import NamedTuple

from mrcore.base.ids import parse_attempt
from mrcore.errors import CorruptionError, InputError
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.intermediate.run_slices import slice_of
from mrcore.storage.intermediate.runfile import RunReader
from mrcore.storage.outputs.output_digests import DIGEST_BYTES, leaves_of, proof_of
from mrcore.wire.fetch_messages import WHOLE, Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.storage.intermediate.run_slices import Keys, Piece

COPY = b".copy"
"""Stands behind the name of a copy of another worker's output. Attempts here must not take the copy for the output,
because they may have been given slices of it before the copy came."""

DIGESTS_MAX = 1 << 20
"""Most digests of partitions that a server remembers: some 80 MiB."""


class Content(NamedTuple):
    """What a reader gets of a file: its bytes piece by piece."""

    fd: int
    size: int
    pieces: Sequence[Piece]

    def cut(self, offset: int, size: int) -> Iterator[Piece]:
        """Yields what makes up ``size`` bytes from byte ``offset`` of the content on."""
        for piece in self.pieces:
            whole = len(piece) if isinstance(piece, bytes) else piece[1]
            start = min(offset, whole)
            end = min(offset + size, whole)
            offset = offset - start
            size = size - (end - start)
            if start < end:
                yield piece[start:end] if isinstance(piece, bytes) else (piece[0] + start, end - start)


class Proofs:
    """Proves that slices are parts of run files on which workers have agreed
    (:mod:`mrcore.storage.outputs.output_digests`).

    For the first slice of a file it reads all of that. It remembers what it has found, up to ``DIGESTS_MAX``.
    """

    def __init__(self) -> None:
        self._leaves: dict[bytes, Sequence[bytes]] = {}  # by path; the one that was asked for last is behind the others
        self._count = 0
        self._lock = threading.Lock()

    def get(self, path: bytes, partition: int) -> bytes:
        """Returns the proof of a slice, as it is sent: the number of its digests, and these.

        Raises:
            InputError: the file cannot be read any more.
        """
        with self._lock:  # others would read the same file at the same time
            leaves = self._leaves.pop(path, None)
            if leaves is None:
                leaves = leaves_of(path)
                self._count += len(leaves)
            self._leaves[path] = leaves
            while self._count > DIGESTS_MAX and len(self._leaves) > 1:
                self._count -= len(self._leaves.pop(next(iter(self._leaves))))
        proof = proof_of(leaves, partition)
        return bytes([len(proof) // DIGEST_BYTES]) + proof


class ServedFile:
    """The file that a reader got last. It stays open, because large ones are asked for in many pieces."""

    def __init__(self, proofs: Proofs) -> None:
        self._proofs = proofs
        self._stack = contextlib.ExitStack()
        self._what: tuple[bytes, str, int, Keys | None] | None = None
        self._content: Content | None = None
        self._path = b""

    def close(self) -> None:
        """Closes the file, if one is open."""
        self._what = None
        self._stack.close()

    def open(self, folder: bytes, name: str, partition: int, keys: Keys | None = None) -> Content | Kind:
        """Returns the content of a file, until the next one is opened; MISSING or DAMAGED if there is none."""
        if self._content is not None and self._what == (folder, name, partition, keys):
            return self._content
        self.close()
        if not is_output(name):
            return Kind.MISSING
        path = os.path.join(folder, name.encode())
        if not os.path.lexists(path):
            path += COPY
        try:
            self._content = self._open_whole(path) if partition == WHOLE else self._open_slice(path, partition, keys)
        except InputError:
            return Kind.MISSING  # or not ours, or not readable: the task that wrote it has to run again
        except CorruptionError:
            return Kind.DAMAGED
        self._what = (folder, name, partition, keys)
        self._path = path
        return self._content

    def prove(self, partition: int) -> bytes:
        """Returns the proof of the slice that is open, as it is sent; see :class:`Proofs`."""
        return self._proofs.get(self._path, partition)

    def _open_whole(self, path: bytes) -> Content:
        with reading(path):
            fd = open_own_file(path)
            self._stack.callback(os.close, fd)
            size = os.fstat(fd).st_size
        return Content(fd, size, ((0, size),))

    def _open_slice(self, path: bytes, partition: int, keys: Keys | None) -> Content:
        reader = self._stack.enter_context(RunReader(path))
        found = slice_of(reader, partition, keys)
        return Content(reader.fileno(), found.size, (found.head, *found.ranges, found.tail))


def is_output(name: str) -> bool:
    """Whether this is the name of a task's or an attempt's output, or of a part file that such an output lists."""
    output, mark, number = name.partition(".part-")
    try:
        parse_attempt(output if output.count(".") == 3 else f"{output}.0")
    except ValueError:
        return False
    return number.isdecimal() or not mark
