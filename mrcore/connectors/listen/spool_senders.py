"""How many lines of each sender are in a spool, so that a sender can go on where the spool ends.

docs/reference/formats/spool.md has the grammar of the file. Each write of a sender's lines is noted before it happens.
So after the end of a process, the size of the part says how much of the last write took place, and every line counts
once.
"""

from __future__ import annotations

import errno
import os

from mrcore.connectors.listen.spool import Spool
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import open_apart, reading, write_atomically, writing
from mrcore.storage.inputs.remote_files import count_byte

SENDERS_MAX = 10_000
"""Senders that a spool remembers."""
_FILE_BYTES = 4 << 20  # a larger file is written anew
_HEAD = b"mrcore-senders 1\n"


class Senders:
    """The file with the senders of an open spool.

    Attributes:
        lines: by the name of the sender, how many lines it need not send again.

    Raises:
        CorruptionError: the file is damaged.
    """

    def __init__(self, spool: Spool) -> None:
        self._spool = spool
        self._path = os.path.join(spool.work, b"senders")
        self.lines = self._read()
        self._fd = -1
        self._write_anew()

    def note(self, sender: str, lines: int, size: int) -> None:
        """Notes what will be appended to the spool next: all of it, or as much as there is room for.

        Args:
            lines, size: number of the lines and their bytes; without bytes, these are lines that are left out.

        Raises:
            DiskFullError: there is no room for the note.
        """
        if self._size > _FILE_BYTES:
            self._write_anew()
        before = self.lines.get(sender, 0)
        live = self._spool.live
        note = f"{sender} {before} {lines} {live} {self._spool.sizes[live]} {size}\n".encode()
        with writing(self._path):
            written = 0
            try:
                written = os.write(self._fd, note)
            finally:
                if written < len(note):
                    os.ftruncate(self._fd, self._size)
            if written < len(note):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self._size += len(note)
        self.lines[sender] = before + lines

    def sync(self) -> None:
        """Makes the notes durable."""
        os.fdatasync(self._fd)

    def close(self) -> None:
        """Closes the file."""
        os.close(self._fd)

    def _write_anew(self) -> None:
        text = _HEAD + b"".join([f"{sender} {lines} 0 0 0 0\n".encode() for sender, lines in self.lines.items()])
        with writing(self._path):
            write_atomically(self._path, text)
            fd = open_apart(self._path, os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW)
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = fd
        self._size = len(text)

    def _read(self) -> dict[str, int]:
        with reading(self._path):
            try:
                with open(self._path, "rb", opener=open_apart) as file:
                    text = file.read()
            except FileNotFoundError:
                return {}
        if not text.startswith(_HEAD):
            raise CorruptionError(f"invalid sender file: {shown(self._path)}: remove it, and all senders start over")
        last: dict[str, list[int]] = {}
        for number, note in enumerate(text.split(b"\n")[1:-1], 2):  # nothing followed a note that is cut off
            sender, *numbers = note.decode("ascii", "replace").split(" ")
            if len(numbers) != 5 or not all(one.isdecimal() for one in numbers):
                where = f"{shown(self._path)}, line {number}"
                raise CorruptionError(f"damaged: {where}: remove the file, and all senders start over")
            last[sender] = [int(one) for one in numbers]
        return {sender: before + self._arrived(*note) for sender, (before, *note) in last.items()}

    def _arrived(self, lines: int, part: int, offset: int, size: int) -> int:
        """Returns how many of the lines in a note are in the spool."""
        there = self._spool.sizes.get(part)
        if there is None or there >= offset + size:  # a part that is gone was complete
            return lines
        fd, path = self._spool.open(part)
        try:
            with reading(path):
                return count_byte(fd, b"\n", offset, max(offset, there))
        finally:
            os.close(fd)
