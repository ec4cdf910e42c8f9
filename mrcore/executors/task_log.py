"""The log of what users' functions print: one file for each worker and job, of which each attempt has a range.

Descriptors 1 and 2 lead to that file, so that programs that a function starts print there too. A file that grows beyond
:data:`LOG_BYTES_MAX` takes no more, because users' output must not fill the disk.

Printing never fails, and no job fails because of its log. Where the log cannot be opened or written, or its disk has
hardly any space left, output goes to where the process was started, the command's standard error; where that is gone
too, output is dropped.
"""

from __future__ import annotations

import contextlib
import io
import os
import select
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from typing_extensions import Buffer

LOG_BYTES_MAX = 64 << 20
FREE_BYTES_LEAST = 256 << 10
"""Below this much space on its file system, a log is not written to: otherwise a program that prints would fail on the
last block."""

_CUT = b"\n[mrcore: this log is full; what was printed from here on is left out]\n"


class TaskLog:
    """The standard output and error of this process."""

    def __init__(self) -> None:
        self._own = os.dup(2)
        self._is_file = False
        self._is_full = False
        self._full_bytes = 0  # size of the file, once it is full

    def take_streams(self) -> None:
        """Replaces ``sys.stdout`` and ``sys.stderr``, so that ``print`` never fails.

        They write each line at once, because a process that is killed does not flush them.
        """
        for fd, name in ((1, "stdout"), (2, "stderr")):
            old = getattr(sys, name)
            if isinstance(old, io.TextIOWrapper):
                with contextlib.suppress(OSError):
                    old.flush()
                raw = io.BufferedWriter(_Descriptor(fd, self.give_up))
                stream = io.TextIOWrapper(raw, old.encoding, old.errors, line_buffering=True)
                setattr(sys, name, stream)
                setattr(sys, f"__{name}__", stream)

    def direct(self, path: bytes) -> None:
        """Sends what is printed to a file from now on; without a path, to where this process was started."""
        self._flush()
        self._is_full = False
        self._is_file = bool(path)
        if path:
            try:
                fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
            except OSError:
                self.give_up()
                return
            if _has_space(fd):
                self._to(fd)
            else:
                self.give_up()
            os.close(fd)
        else:
            self._to(self._own)

    def give_up(self) -> None:
        """Sends output to where this process was started: the file takes no more, or a function has closed it."""
        self._is_file = False
        self._to(self._own)

    def position(self) -> int:
        """Returns the number of bytes in the file."""
        self._flush()
        if self._is_full:
            return self._full_bytes
        return self._size() if self._is_file else 0

    def _size(self) -> int:
        try:
            return os.fstat(1).st_size
        except OSError:  # a function has closed it
            return 0

    def check_size(self) -> None:
        """Stops writing to a file that is too large, or whose disk is nearly full.

        To be called now and then, in any thread.
        """
        if not self._is_file or self._is_full:
            return
        if self._size() > LOG_BYTES_MAX:
            with contextlib.suppress(OSError):  # the disk may be full
                os.write(1, _CUT)
            self._full_bytes = self._size()
            self._is_full = True
            nothing = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
            self._to(nothing)
            os.close(nothing)
        elif not _has_space(1):
            self.give_up()

    def _to(self, fd: int) -> None:
        os.dup2(fd, 1)
        os.dup2(fd, 2)

    def _flush(self) -> None:
        for stream in (sys.stdout, sys.stderr):
            with contextlib.suppress(OSError, ValueError, AttributeError):  # a function may have closed or replaced it
                stream.flush()


class _Descriptor(io.FileIO):
    """A standard descriptor. Where writing fails, it calls ``give_up`` and tries once more, then drops the data."""

    def __init__(self, fd: int, give_up: Callable[[], None]) -> None:
        super().__init__(fd, "w", closefd=False)
        self._give_up = give_up

    def write(self, data: Buffer) -> int:
        """Writes or drops the data; never fails."""
        try:
            return self._write(data)
        except OSError:
            with contextlib.suppress(OSError):
                self._give_up()
                return self._write(data)
        return memoryview(data).nbytes

    def _write(self, data: Buffer) -> int:
        while (written := super().write(data)) is None:  # its reader has made it non-blocking, and is slow
            select.select((), (self.fileno(),), (), 1)
        return written


def _has_space(fd: int) -> bool:
    try:
        found = os.fstatvfs(fd)
    except OSError:  # a function has closed it, or the system does not say
        return True
    return found.f_bavail * found.f_frsize >= FREE_BYTES_LEAST
