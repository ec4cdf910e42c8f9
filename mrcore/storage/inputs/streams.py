"""Keeps the first bytes of streams, which the planner reads to find the columns of rows, until the job reads the rest.

A stream can be read once: a second open of a pipe gives other bytes, or none. So what was read of it, and the
descriptor, belong to the whole process, and this module has global state. The job that reads the stream takes both.
"""

from __future__ import annotations

import io
import os

from mrcore.errors import InputError, shown
from mrcore.kernels.system.process import memfd_create
from mrcore.storage.filesystem.files import open_apart, reading
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN

_PIECE = 1 << 16


class Stream:
    """A stream, and what was read of it so far.

    Attributes:
        head: its first bytes.
        is_whole: whether these are all.
    """

    def __init__(self, path: bytes) -> None:
        self.path = path
        self.head = b""
        self.is_whole = False
        with reading(path):
            self._fd = os.dup(standard_input.descriptor()) if path == STDIN else open_apart(path, os.O_RDONLY)

    def look(self, least: int, *, line: bool = True) -> None:
        """Reads on until ``head`` has so many bytes and, with ``line``, the end of a line; or the stream has ended."""
        pieces = [self.head]
        size = len(self.head)
        has_line = not line or b"\n" in self.head
        while not self.is_whole and (size < least or not has_line):
            with reading(self.path):
                piece = os.read(self._fd, _PIECE)
            pieces.append(piece)
            size += len(piece)
            has_line = has_line or b"\n" in piece
            self.is_whole = not piece
        self.head = b"".join(pieces)

    def readinto(self, view: memoryview) -> int:
        """Reads the head, and then what follows it."""
        if self.head:
            count = min(len(view), len(self.head))
            view[:count] = self.head[:count]
            self.head = self.head[count:]
            return count
        return 0 if self.is_whole else os.readv(self._fd, [view])

    def is_ready(self, seconds: float) -> bool:
        """Waits until there is something to read, or the stream has ended."""
        import select

        poll = select.poll()
        poll.register(self._fd, select.POLLIN)
        return bool(self.head) or self.is_whole or bool(poll.poll(seconds * 1000))

    def close(self) -> None:
        """Closes the descriptor."""
        os.close(self._fd)


_held: dict[bytes, Stream | None] = {}  # None: a job has taken it


def memory_file() -> io.FileIO:
    """Returns a file without a name, whose bytes are in memory."""
    return io.FileIO(memfd_create("head"), "r+b")


def look(path: bytes, least: int, *, line: bool = True) -> Stream:
    """Returns a stream of whose bytes at least so many are in its ``head``; see :meth:`Stream.look`.

    Raises:
        InputError: it cannot be read, or a job has read it.
    """
    stream = _held.get(path)
    if stream is None:
        if path == STDIN and path in _held:
            raise read_before(path)
        # a pipe with a name may have another writer now
        stream = Stream(path)
        _held[path] = stream
    stream.look(least, line=line)
    return stream


def looked_at(path: bytes, least: int = 0) -> Stream:
    """Returns a stream at which somebody has looked, or looks at it as :func:`look` does if nobody has.

    Raises:
        InputError: a job has taken it.
    """
    if path not in _held:
        return look(path, least, line=False)
    stream = _held[path]
    if stream is None:
        raise read_before(path)
    return stream


def first_bytes(path: bytes, size: int) -> bytes:
    """Returns up to so many of the bytes that were read of a stream; none if a job has taken it."""
    stream = _held.get(path)
    return b"" if stream is None else stream.head[:size]


def take(path: bytes) -> Stream:
    """Returns a stream as :func:`looked_at` does, for the only reader of the rest. The caller closes it."""
    stream = looked_at(path)
    _held[path] = None
    return stream


def read_before(path: bytes) -> InputError:
    """Returns the error for a stream that is wanted again."""
    name = "standard input" if path == STDIN else shown(path)
    return InputError(f"a pipe can be read only once: {name}: save it to a file first")
