"""Names the record at work on a page that another process can read after this one has died.

The page is memory that a worker shares with its parent. The worker writes there the name of each record that it gives
to a user's function. If the function kills the process, the parent reads from the page which record was at work. A name
is a path and an offset; ``TaskEnv.skip`` and ``UserCodeError.record`` have names of the same form.

===========================  ====================================  ================================
record                       path                                  offset
===========================  ====================================  ================================
a record of text             its file, as in the span              that of its first byte in the file; approximate
                                                                   for tokens of a pattern or of Unicode words
a batch of records of text   their file                            that of the batch's first record
an element                   the file of its source                its index in the task's input
a group of a reduce task     ``key`` and its encoded key           the number of the partition
                             (:mod:`mrcore.kernels.python.reduce`)
===========================  ====================================  ================================

Grammar, with integers in the machine's byte order, because both processes are on one machine::

    page  := state:u64 offset:u64 size:u32 path unused      RECORD_PAGE_BYTES together
    state := 0 (no file is open) | 1
             size is that of path, 0 while there is none; offset is 2**64 - 1 while no record is at work

Only one process writes. It uses plain stores in such an order that the page names either the right record or none at
every moment. Native code stores the offset of each record, or the path of each group; everything else is written once
per file. The page must stay mapped while a task runs.
"""

from __future__ import annotations

import struct

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from typing_extensions import Buffer

    Record = tuple[bytes, int]

RECORD_PAGE_BYTES = 8192

_PAGE = struct.Struct("=QQI")
_OFFSET = 8
_SIZE = 16
_PATH = _PAGE.size
_OPEN = 1
_NO_RECORD = -1  # as int64
_OFFSET_MAX = (1 << 63) - 1
PATH_BYTES_MAX = RECORD_PAGE_BYTES - _PATH
"""Longer paths are clipped; no system can open one."""


class RecordPage:
    """A page over a writable buffer of :data:`RECORD_PAGE_BYTES`, which begins at a multiple of 8 bytes.

    The page, and each feed that has its cell, hold the buffer, so a mapping cannot be closed before they are gone.
    """

    __slots__ = ("_bytes", "_state", "cell", "name")

    def __init__(self, buffer: Buffer) -> None:
        self._bytes = memoryview(buffer).cast("B")
        assert len(self._bytes) == RECORD_PAGE_BYTES and not self._bytes.readonly
        self._state = self._bytes[:_OFFSET].cast("Q")
        self.cell = self._bytes[_OFFSET:_SIZE].cast("q")
        """Where a feed stores the offset of the record at work."""
        self.name = self._bytes[_SIZE:]
        """Where a reducer stores the path of the group at work, after the path's size."""

    @classmethod
    def private(cls) -> RecordPage:
        """Returns a page that no other process reads."""
        return cls(bytearray(RECORD_PAGE_BYTES))

    def open(self, path: bytes, offset: int = _NO_RECORD) -> None:
        """Sets the path of the records that follow. If no offset is given, none of them is at work yet."""
        self.close()
        path = path[:PATH_BYTES_MAX]
        self._bytes[_PATH : _PATH + len(path)] = path
        self._bytes[_SIZE:_PATH] = struct.pack("=I", len(path))
        self.cell[0] = offset
        self._state[0] = _OPEN

    def close(self) -> None:
        """Notes that no record is at work."""
        self._state[0] = 0
        self.cell[0] = _NO_RECORD

    def read(self) -> Record | None:
        """Returns the record at work, or None. Raises nothing, whatever bytes are on the page."""
        state, offset, size = _PAGE.unpack_from(self._bytes)
        if state != _OPEN or offset > _OFFSET_MAX or not 0 < size <= PATH_BYTES_MAX:
            return None
        return bytes(self._bytes[_PATH : _PATH + size]), offset


def offsets_of(path: bytes, records: Iterable[Record]) -> frozenset[int] | None:
    """Returns the offsets of the records that have this path; None if there are none."""
    return frozenset(offset for name, offset in records if name == path) or None
