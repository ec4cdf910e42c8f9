"""Hides standard input from user functions, and advances its offset past the bytes that a job has read.

While user functions run, descriptor 0 is /dev/null, so that their subprocesses cannot read the job's input. The real
standard input is moved to another descriptor, which is closed on exec and replaced with /dev/null in forked processes.
This module has global state, because descriptor 0 belongs to the whole process.
"""

from __future__ import annotations

import contextlib
import os
import stat

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_stdin_fd = 0
_has_fork_handler = False
_consumed: tuple[int, int, int] | None = None  # the file's device and inode, and the offset set by consume()


def descriptor() -> int:
    """Returns the descriptor from which to read standard input."""
    return _stdin_fd


def proc_path() -> bytes:
    """Returns a path by which any process can open standard input, if it is a file."""
    return b"/proc/%d/fd/%d" % (os.getpid(), _stdin_fd)


def is_named(path: bytes) -> bool:
    """Whether a path names standard input. In another process, or after :func:`put_aside`, it may lead elsewhere."""
    return path in (
        b"/dev/stdin",
        b"/dev/fd/0",
        b"/proc/self/fd/0",
        b"/proc/thread-self/fd/0",
        b"/proc/%d/fd/0" % os.getpid(),
    )


def consume(size: int | None = None) -> None:
    """Advances the offset of standard input past the bytes read, if it is a file, so that it acts like a pipe.

    Such a file is read through descriptors of its own. Without this, the next command that shares the offset, as in
    ``{ mrcore sort; cat; } < file``, would get the same bytes again.

    Args:
        size: the number of bytes read from the start of the file. None moves the offset to the end.
    """
    global _consumed
    status = os.fstat(_stdin_fd)
    if not stat.S_ISREG(status.st_mode):
        return
    if size is None:
        os.lseek(_stdin_fd, 0, os.SEEK_END)
    else:
        _consumed = status.st_dev, status.st_ino, os.lseek(_stdin_fd, size, os.SEEK_SET)


def is_whole_file() -> bool:
    """Returns whether standard input is a regular file that no other reader has advanced.

    An offset set by :func:`consume` does not count, so each job of a program may read the whole file.
    """
    status = os.fstat(_stdin_fd)
    if not stat.S_ISREG(status.st_mode):
        return False
    offset = os.lseek(_stdin_fd, 0, os.SEEK_CUR)
    return offset == 0 or (status.st_dev, status.st_ino, offset) == _consumed


def put_aside() -> None:
    """Moves standard input away from descriptor 0. A second call does nothing.

    Raises:
        OSError: standard input is closed, or no descriptor is left.
    """
    global _stdin_fd, _has_fork_handler
    if _stdin_fd:
        return
    import fcntl

    stream = fcntl.fcntl(0, fcntl.F_DUPFD_CLOEXEC, 3)
    _redirect_to_devnull(0, inheritable=True)
    _stdin_fd = stream
    if not _has_fork_handler:
        os.register_at_fork(after_in_child=_detach_after_fork)
        _has_fork_handler = True


def put_back() -> None:
    """Moves standard input back to descriptor 0, if it was put aside."""
    global _stdin_fd
    if _stdin_fd:
        os.dup2(_stdin_fd, 0)
        os.close(_stdin_fd)
        _stdin_fd = 0


@contextlib.contextmanager
def stdin_hidden() -> Iterator[None]:
    """Moves standard input away from descriptor 0 while the body runs, unless it was already moved."""
    if _stdin_fd:
        yield
        return
    put_aside()
    try:
        yield
    finally:
        put_back()


def _detach_after_fork() -> None:
    """Replaces standard input with /dev/null in a forked child, which could otherwise read it or keep its pipe open."""
    if _stdin_fd:
        _redirect_to_devnull(_stdin_fd, inheritable=False)


def _redirect_to_devnull(fd: int, *, inheritable: bool) -> None:
    null_fd = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
    if null_fd != fd:
        os.dup2(null_fd, fd, inheritable)
        os.close(null_fd)
