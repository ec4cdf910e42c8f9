"""Stores received lines in numbered append-only files (*parts*), so that a stream can replay them.

::

    DIR/part-000000000001.jsonl         a complete part
    DIR/_work/part-000000000002.jsonl   the part to which lines are appended; complete when the spool is closed
    DIR/_work/senders                   see mrcore/connectors/listen/spool_senders.py
    DIR/_work/lock                      one process has the spool at a time
    DIR/_stream                         says that mrcore made the folder, so that jobs which read it leave out _work

A part holds whole lines after a header, such as the column names. Only the last line of the last part may be
incomplete, if a process was killed. That line has never been read, so the next process removes it.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import threading
import time

from mrcore.errors import InputError, OutputExistsError, shown
from mrcore.storage.filesystem.files import open_above_stdio, reading, sync_file, writing
from mrcore.storage.filesystem.locks import try_lock
from mrcore.storage.filesystem.ownership import others_may_write, why_not_own
from mrcore.storage.filesystem.removal import list_names

PART_BYTES = 64 << 20
"""A part is complete once it reaches this size."""
PART_S = 3600.0
"""In a retained spool, a part is also complete at this age, because batch jobs read only complete parts."""
_MARKER_NAME = b"_stream"
_WORK = b"_work"
_SCAN_BYTES = 64 << 10
_DISK_FULL_ERRNOS = (errno.ENOSPC, errno.EDQUOT)


class Spool:
    """A spool directory. One thread appends; other threads may read parts, :meth:`sync` and :meth:`release`.

    Args:
        ending: the file extension of the parts, such as ``jsonl``.
        head: the header at the start of each part.
        keeps: whether to retain all parts forever.

    Attributes:
        work: the directory for all files other than complete parts.
        sizes: the size in bytes of each part, by its number.
        live: the number of the part to which lines are appended.
        appended: the total size of all parts, including those deleted since the spool was opened.

    Raises:
        OutputExistsError: another process is using the spool, or the directory is not a spool or belongs to another
            user.
    """

    def __init__(self, path: bytes, ending: str, head: bytes = b"", *, keeps: bool = False) -> None:
        self.path = path
        self.work = os.path.join(path, _WORK)
        self._ending = ending.encode()
        self._head = head
        self._keeps = keeps
        self._fd = -1
        self._closing = threading.Lock()
        with writing(path):
            os.makedirs(path, 0o700, exist_ok=True)
            self._check()
            os.makedirs(self.work, 0o700, exist_ok=True)
            os.close(open_above_stdio(os.path.join(path, _MARKER_NAME), os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW))
        self._lock = self._take_lock()
        try:
            with writing(path):
                self.sizes = self._recover_parts()
                self._open_for_append(max([*self._numbers(self.work), 0]) or max([*self.sizes, 0]) + 1)
        except BaseException:
            os.close(self._lock)
            raise
        self.appended = sum(self.sizes.values())

    def append(self, lines: memoryview) -> int:
        """Appends lines, and returns the number of bytes written. A short or zero count means that the disk is full.

        In that case, append the rest once there is free space, or call :meth:`truncate_partial_line`.
        """
        try:
            count = os.write(self._fd, lines)
        except OSError as error:
            if error.errno not in _DISK_FULL_ERRNOS:
                with writing(self.path):
                    raise
            return 0
        self.sizes[self.live] += count
        self.appended += count
        return count

    def truncate_partial_line(self) -> None:
        """Removes an incomplete last line from the current part."""
        with writing(self.path):
            self.sizes[self.live] = _repair_part(self._fd, self._head)

    def rotate_if_due(self) -> None:
        """Starts a new part if the current part is large or old enough. Call it only between lines."""
        size = self.sizes[self.live]
        is_old = self._keeps and size > len(self._head) and time.monotonic() - self._begun_s >= PART_S
        if size >= PART_BYTES or is_old:
            with writing(self.path):
                self.sync()
                number = self.live
                self._open_for_append(number + 1)
                self._publish(number)

    def open(self, number: int) -> tuple[int, bytes]:
        """Opens a part for reading. Returns the descriptor and the path.

        Raises:
            InputError: the part is missing, or cannot be read.
        """
        for folder in (self.work, self.path):  # a part moves in this direction only
            path = self._path_of(folder, number)
            with reading(path), contextlib.suppress(FileNotFoundError):
                return open_above_stdio(path, os.O_RDONLY | os.O_NOFOLLOW), path
        raise InputError(
            f"a spool file with lines that listen() received is missing: {shown(path)}: restore it, or start with a "
            "new state and output"
        )

    def release(self, number: int) -> None:
        """Deletes the parts before ``number``, which will not be read again, unless the spool retains its parts."""
        if not self._keeps:
            for part in [part for part in tuple(self.sizes) if part < min(number, self.live)]:
                with writing(self.path), contextlib.suppress(FileNotFoundError):
                    os.unlink(self._path_of(self.path, part))
                self.sizes.pop(part, None)  # another thread may have been faster

    def clear(self) -> None:
        """Removes all lines, unless the spool keeps them."""
        if not self._keeps:
            self.release(self.live)
            with writing(self.path):
                os.ftruncate(self._fd, 0)
            self.truncate_partial_line()

    def sync(self) -> None:
        """Makes the appended lines durable."""
        with self._closing:
            if self._fd >= 0:
                os.fdatasync(self._fd)

    def close(self) -> None:
        """Completes the last part, and releases the spool's lock."""
        if self._fd < 0:
            return
        with self._closing:
            os.close(self._fd)
            self._fd = -1
        if self.sizes[self.live] > len(self._head):
            with writing(self.path):
                self._publish(self.live)
        os.close(self._lock)

    def _open_for_append(self, number: int) -> None:
        """Opens or creates a part, and makes it the part to which lines are appended."""
        fd = open_above_stdio(self._path_of(self.work, number), os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW)
        try:
            size = _repair_part(fd, self._head)
            sync_file(self.work)
        except BaseException:
            os.close(fd)
            raise
        with self._closing:
            if self._fd >= 0:
                os.close(self._fd)
            self._fd = fd
        self.sizes[number] = size
        self._begun_s = time.monotonic()
        self.live = number

    def _publish(self, number: int) -> None:
        """Durably moves a complete part from the work directory to the spool's directory."""
        os.rename(self._path_of(self.work, number), self._path_of(self.path, number))
        sync_file(self.path)

    def _recover_parts(self) -> dict[int, int]:
        """Publishes complete parts that a crashed process left behind, and returns the size of each complete part."""
        for number in self._numbers(self.work)[:-1]:
            self._publish(number)
        return {number: os.path.getsize(self._path_of(self.path, number)) for number in self._numbers(self.path)}

    def _numbers(self, folder: bytes) -> list[int]:
        """Returns the sorted numbers of the parts in a directory."""
        matches = [re.fullmatch(rb"part-(\d{12})\." + self._ending, name) for name in os.listdir(folder)]
        return sorted([int(match[1]) for match in matches if match])

    def _path_of(self, folder: bytes, number: int) -> bytes:
        return os.path.join(folder, b"part-%012d.%s" % (number, self._ending))

    def _check(self) -> None:
        """Raises OutputExistsError unless the directory is empty or a spool, and only this user can write to it."""
        names = list_names(self.path)
        if set(names) - {_WORK} and not {_MARKER_NAME, _WORK} <= set(names):
            raise OutputExistsError(
                f"the directory has other files, and is not a spool of listen(): {shown(self.path)}: choose an empty "
                "or new directory"
            )
        fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            status = os.fstat(fd)
            if why_not_own(status, b".", fd) or others_may_write(status, fd):
                raise OutputExistsError(
                    f"the spool directory of listen() is writable by other users: {shown(self.path)}: chmod 700 it, "
                    "or choose another"
                )
        finally:
            os.close(fd)

    def _take_lock(self) -> int:
        with writing(self.path):
            fd = open_above_stdio(os.path.join(self.work, b"lock"), os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW)
            with contextlib.ExitStack() as undo:
                undo.callback(os.close, fd)
                if not try_lock(fd):
                    message = (
                        f"the spool directory of listen() is in use by another stream: {shown(self.path)}: stop that "
                        "stream, or choose another directory"
                    )
                    raise OutputExistsError(message)
                undo.pop_all()
        return fd


def _repair_part(fd: int, head: bytes) -> int:
    """Truncates a part after its last whole line, and writes its header if that is missing. Returns its size."""
    size = os.fstat(fd).st_size
    end = 0
    for start in range(max(0, size - 1) // _SCAN_BYTES * _SCAN_BYTES, -1, -_SCAN_BYTES):
        end = os.pread(fd, min(_SCAN_BYTES, size - start), start).rfind(b"\n") + 1
        if end:
            end += start
            break
    if end >= len(head):
        os.ftruncate(fd, end)
        return end
    os.ftruncate(fd, 0)
    if os.write(fd, head) < len(head):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    return len(head)
