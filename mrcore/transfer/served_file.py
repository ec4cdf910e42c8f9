"""Opens a file for the data port: the whole file, or one partition of a run file presented as a run file.

Only valid output names are opened (:mod:`mrcore.base.ids`), so no name can escape the directory. Symlinks and files of
other users are refused.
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
"""The suffix of a replica of another worker's output.

Local attempts must not mistake the replica for the output, because they may have received slices of it before the
replica arrived.
"""

DIGESTS_MAX = 1 << 20
"""The most partition digests that a server caches: about 80 MiB."""


class Content(NamedTuple):
    """The data to send for a file: a sequence of literal bytes and (offset, size) ranges of ``fd``."""

    fd: int
    size: int
    pieces: Sequence[Piece]

    def cut(self, offset: int, size: int) -> Iterator[Piece]:
        """Yields the literal bytes and (offset, size) file ranges that make up ``size`` bytes from ``offset`` on."""
        for piece in self.pieces:
            piece_size = len(piece) if isinstance(piece, bytes) else piece[1]
            start = min(offset, piece_size)
            end = min(offset + size, piece_size)
            offset = offset - start
            size = size - (end - start)
            if start < end:
                yield piece[start:end] if isinstance(piece, bytes) else (piece[0] + start, end - start)


class Proofs:
    """Builds proofs that a slice belongs to a run file on which workers have agreed.

    The first proof for a file reads the whole file. Its digests are then cached, up to ``DIGESTS_MAX`` in total. See
    :mod:`mrcore.storage.outputs.output_digests`.
    """

    def __init__(self) -> None:
        self._leaves: dict[bytes, Sequence[bytes]] = {}  # by path, least recently used first
        self._count = 0
        self._lock = threading.Lock()

    def get(self, path: bytes, partition: int) -> bytes:
        """Returns the digests that prove that a partition belongs to a run file, preceded by their number.

        Raises:
            InputError: the file cannot be read any more.
        """
        with self._lock:  # otherwise several threads would read the same file at once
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
    """The file last served on a connection. It stays open, because a large file takes many requests."""

    def __init__(self, proofs: Proofs) -> None:
        self._proofs = proofs
        self._stack = contextlib.ExitStack()
        self._open_key: tuple[bytes, str, int, Keys | None] | None = None
        self._content: Content | None = None
        self._path = b""

    def close(self) -> None:
        """Closes the file, if one is open."""
        self._open_key = None
        self._stack.close()

    def open(self, folder: bytes, name: str, partition: int, keys: Keys | None = None) -> Content | Kind:
        """Opens a file or slice and returns its content, valid until the next call; or returns MISSING or DAMAGED."""
        if self._content is not None and self._open_key == (folder, name, partition, keys):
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
            return Kind.MISSING  # also if unreadable or another user's: the task that wrote it must run again
        except CorruptionError:
            return Kind.DAMAGED
        self._open_key = (folder, name, partition, keys)
        self._path = path
        return self._content

    def prove(self, partition: int) -> bytes:
        """Returns the digests that prove that a partition belongs to the open run file, preceded by their number."""
        return self._proofs.get(self._path, partition)

    def _open_whole(self, path: bytes) -> Content:
        with reading(path):
            fd = open_own_file(path)
            self._stack.callback(os.close, fd)
            size = os.fstat(fd).st_size
        return Content(fd, size, ((0, size),))

    def _open_slice(self, path: bytes, partition: int, keys: Keys | None) -> Content:
        """Opens a run file, and returns the content that presents one of its partitions as a complete run file."""
        reader = self._stack.enter_context(RunReader(path))
        run_slice = slice_of(reader, partition, keys)
        return Content(reader.fileno(), run_slice.size, (run_slice.head, *run_slice.ranges, run_slice.tail))


def is_output(name: str) -> bool:
    """Returns whether this names a task's or an attempt's output, or a part file that such an output lists."""
    output, mark, number = name.partition(".part-")
    try:
        parse_attempt(output if output.count(".") == 3 else f"{output}.0")
    except ValueError:
        return False
    return number.isdecimal() or not mark
