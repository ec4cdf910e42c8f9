"""Buffers the first bytes of pipes, which the planner reads for schema inference, until the job reads the rest.

A pipe can be read only once: opening it again gives other bytes, or none. So the buffered bytes and the descriptor are
global state of the process. The job that reads the pipe takes ownership of both.
"""

from __future__ import annotations

import io
import os

from mrcore.errors import InputError, shown
from mrcore.kernels.system.process import memfd_create
from mrcore.storage.filesystem.files import open_above_stdio, reading
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN

_PIECE = 1 << 16


class Stream:
    """An input that can be read only once, such as a pipe, with the bytes that were read ahead.

    Attributes:
        head: the buffered first bytes.
        is_whole: whether reading ahead reached the end of the input.
        copy: a temporary file with the start of the input, or with all of it, or None.
        copy_path: the path of that file if it holds the whole input, or empty.
    """

    def __init__(self, path: bytes) -> None:
        self.path = path
        self.head = b""
        self.is_whole = False
        self.copy: io.FileIO | None = None
        self.copy_path = b""
        with reading(path):
            self._fd = os.dup(standard_input.descriptor()) if path == STDIN else open_above_stdio(path, os.O_RDONLY)

    def fill_head(self, min_bytes: int, *, line: bool = True) -> None:
        """Reads until ``head`` has ``min_bytes`` bytes and, if ``line`` is set, a newline, or until the input ends."""
        pieces = [self.head]
        size = len(self.head)
        has_line = not line or b"\n" in self.head
        while not self.is_whole and (size < min_bytes or not has_line):
            with reading(self.path):
                piece = os.read(self._source(), _PIECE)
            pieces.append(piece)
            size += len(piece)
            has_line = has_line or b"\n" in piece
            self.is_whole = not piece
        self.head = b"".join(pieces)

    def readinto(self, view: memoryview) -> int:
        """Reads from the buffered head, or from the pipe once that is empty. Returns the number of bytes read."""
        if self.head:
            count = min(len(view), len(self.head))
            view[:count] = self.head[:count]
            self.head = self.head[count:]
            return count
        return 0 if self.is_whole else os.readv(self._source(), [view])

    def continue_from(self, copy: io.FileIO, head: bytes, *, is_complete: bool) -> None:
        """Puts back all bytes that were read, which are in the file ``copy`` and begin with ``head``.

        The stream takes ownership of the file.
        """
        copy.seek(len(head))
        self.head = head
        self.copy = copy
        self.copy_path = b"/proc/%d/fd/%d" % (os.getpid(), copy.fileno()) if is_complete else b""

    def is_ready(self, seconds: float) -> bool:
        """Waits up to ``seconds`` for data or the end of the input, and returns whether a read would not block."""
        import select

        poll = select.poll()
        poll.register(self._fd, select.POLLIN)
        return bool(self.head) or self.is_whole or self._source() != self._fd or bool(poll.poll(seconds * 1000))

    def close(self) -> None:
        """Closes the descriptor, and removes the copy."""
        os.close(self._fd)
        if self.copy is not None:
            self.copy.close()

    def _source(self) -> int:
        """Returns the descriptor that has the next bytes: that of the copy until its end, and then that of the pipe."""
        if self.copy is not None and self.copy.tell() < os.fstat(self.copy.fileno()).st_size:
            return self.copy.fileno()
        return self._fd


_open_pipes: dict[bytes, Stream | None] = {}  # None: a job has taken it


def memory_file() -> io.FileIO:
    """Returns an anonymous in-memory file."""
    return io.FileIO(memfd_create("head"), "r+b")


def peek_pipe(path: bytes, min_bytes: int, *, line: bool = True) -> Stream:
    """Opens a pipe if needed, and returns it with ``min_bytes`` bytes buffered; see :meth:`Stream.fill_head`.

    Raises:
        InputError: the pipe cannot be read, or it is standard input and a job has already consumed it.
    """
    stream = _open_pipes.get(path)
    if stream is None:
        if path == STDIN and path in _open_pipes:
            raise already_read_error(path)
        # A consumed named pipe is opened again, because it may have a new writer.
        stream = Stream(path)
        _open_pipes[path] = stream
    stream.fill_head(min_bytes, line=line)
    return stream


def get_or_peek_pipe(path: bytes, min_bytes: int = 0) -> Stream:
    """Returns the open pipe for a path. On first use, opens it and buffers ``min_bytes`` bytes.

    Raises:
        InputError: a job has already taken the pipe.
    """
    if path not in _open_pipes:
        return peek_pipe(path, min_bytes, line=False)
    stream = _open_pipes[path]
    if stream is None:
        raise already_read_error(path)
    return stream


def open_pipe(path: bytes) -> Stream | None:
    """Returns the pipe that the planner has opened at a path, unless a job has taken it."""
    return _open_pipes.get(path)


def first_bytes(path: bytes, size: int) -> bytes:
    """Returns up to ``size`` buffered bytes of a pipe, or empty bytes if a job has taken it."""
    stream = _open_pipes.get(path)
    return b"" if stream is None else stream.head[:size]


def take(path: bytes) -> Stream:
    """Returns a pipe with its buffered bytes, and transfers ownership to the caller, who must close it."""
    stream = get_or_peek_pipe(path)
    _open_pipes[path] = None
    return stream


def already_read_error(path: bytes) -> InputError:
    """Returns the error for an attempt to read a pipe a second time."""
    name = "standard input" if path == STDIN else shown(path)
    return InputError(f"a pipe can be read only once: {name}: save it to a file first")
