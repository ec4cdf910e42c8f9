"""Tracks how many lines of each sender are in a spool, so that a sender can resume where the spool ends.

docs/reference/formats/spool.md has the grammar of the file. It is a write-ahead log: each append of a sender's lines is
logged before it happens. So after a crash, the size of the part shows how much of the last append took place, and every
line counts exactly once.
"""

from __future__ import annotations

import errno
import os

from mrcore.connectors.listen.spool import Spool
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import open_above_stdio, reading, write_atomically, writing
from mrcore.storage.inputs.remote_files import count_byte

SENDERS_MAX = 10_000
"""The maximum number of senders that a spool tracks."""
_FILE_BYTES = 4 << 20  # a larger file is compacted
_HEAD = b"mrcore-senders 1\n"


class Senders:
    """The write-ahead log of each sender's line count in an open spool.

    Attributes:
        lines: the number of lines that each sender need not send again, by its name.

    Raises:
        CorruptionError: the file is corrupt.
    """

    def __init__(self, spool: Spool) -> None:
        self._spool = spool
        self._path = os.path.join(spool.work, b"senders")
        self.lines = self._read()
        self._fd = -1
        self._compact()

    def log_append(self, sender: str, lines: int, size: int) -> None:
        """Logs the lines that will be appended to the spool next. A full disk may cut that append short.

        Args:
            lines: the number of lines.
            size: their size in bytes, or 0 if the lines are dropped.

        Raises:
            DiskFullError: there is no free space for the log entry.
        """
        if self._size > _FILE_BYTES:
            self._compact()
        previous_count = self.lines.get(sender, 0)
        live = self._spool.live
        entry = f"{sender} {previous_count} {lines} {live} {self._spool.sizes[live]} {size}\n".encode()
        with writing(self._path):
            written = 0
            try:
                written = os.write(self._fd, entry)
            finally:
                if written < len(entry):
                    os.ftruncate(self._fd, self._size)
            if written < len(entry):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self._size += len(entry)
        self.lines[sender] = previous_count + lines

    def sync(self) -> None:
        """Makes the log durable."""
        os.fdatasync(self._fd)

    def close(self) -> None:
        """Closes the file."""
        os.close(self._fd)

    def _compact(self) -> None:
        """Atomically rewrites the log with one entry per sender, and reopens it for appending."""
        text = _HEAD + b"".join([f"{sender} {lines} 0 0 0 0\n".encode() for sender, lines in self.lines.items()])
        with writing(self._path):
            write_atomically(self._path, text)
            fd = open_above_stdio(self._path, os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW)
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = fd
        self._size = len(text)

    def _read(self) -> dict[str, int]:
        """Reads the log, and returns the number of accepted lines of each sender."""
        with reading(self._path):
            try:
                with open(self._path, "rb", opener=open_above_stdio) as file:
                    text = file.read()
            except FileNotFoundError:
                return {}
        if not text.startswith(_HEAD):
            raise CorruptionError(
                f"the spool's sender file is invalid: {shown(self._path)}: remove the file, which resets the resume "
                "position of every sender"
            )
        last_entries: dict[str, list[int]] = {}
        for number, entry in enumerate(text.split(b"\n")[1:-1], 2):  # skip a torn last entry: its append never started
            sender, *numbers = entry.decode("ascii", "replace").split(" ")
            if len(numbers) != 5 or not all(field.isdecimal() for field in numbers):
                where = f"{shown(self._path)}, line {number}"
                raise CorruptionError(
                    f"the spool's sender file is damaged: {where}: remove the file, which resets the resume position "
                    "of every sender"
                )
            last_entries[sender] = [int(field) for field in numbers]
        return {
            sender: previous_count + self._arrived(*entry) for sender, (previous_count, *entry) in last_entries.items()
        }

    def _arrived(self, lines: int, part: int, offset: int, size: int) -> int:
        """Returns how many lines of a logged append actually reached the spool."""
        part_size = self._spool.sizes.get(part)
        if part_size is None or part_size >= offset + size:  # a part that is gone was complete
            return lines
        fd, path = self._spool.open(part)
        try:
            with reading(path):
                return count_byte(fd, b"\n", offset, max(offset, part_size))
        finally:
            os.close(fd)
