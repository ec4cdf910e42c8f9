"""Cuts the text of a compressed file into pieces, each in a file of its own, so that several tasks can read them.

Only one reader can decompress a file, from its beginning on. A piece ends behind a whole record, so that whoever reads
it needs no other. In its file all bytes stand at their places in the text: before the piece is a hole, which takes no
space on the disk. So the offsets in errors, and those that functions see, are those of the text. The file begins with
the header line, if the text has one::

    file := header hole LF record*

Where a piece ends follows from the text alone, and not from the time or from the library that decompresses. So a piece
can be made again.
"""

from __future__ import annotations

import os
import struct
from typing import Protocol

from mrcore.base.tuples import NamedTuple
from mrcore.engine.scan.csv_rows import count_rows
from mrcore.engine.spec import RowSource, TextSource
from mrcore.engine.text.keys import border_tokenizer
from mrcore.errors import CorruptionError, shown
from mrcore.formats.csv.csv_header import Header, read_header
from mrcore.formats.row_form import Csv
from mrcore.kernels.shuffle.combiner import CountTable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.codecs.decompression import Reading

WINDOW = 1 << 20
# bytes that are read at a time to find the end of a record
_STEP_LEAST = 64 << 10
_STEP_MAX = 8 << 20
_NUMBERS = struct.Struct("=QQq8s")
_MARK = b"mrpiece1"


class Borders(Protocol):
    """Finds where records end in a file that has a part of the text.

    Attributes:
        header: bytes at the beginning of the text that each piece needs.
        rows: rows before the last border that was found; -1: they are not counted.
    """

    header: bytes
    rows: int

    def open(self, fd: int) -> None:
        """Reads the header from the file of the first piece."""
        ...

    def find(self, fd: int, start: int, at: int, end: int, *, final: bool) -> int | None:
        """Returns the offset of the first record that begins at ``at`` or behind it; None: more text is needed.

        Args:
            start: where a record begins, at ``at`` or before it.
            end: the file has the text up to here.
            final: no more text will come.
        """
        ...


class TextBorders:
    """Cuts text between keys; see :class:`Borders`."""

    header = b""
    rows = -1

    def __init__(self, tokenizer: str) -> None:
        self._table = CountTable(tokenizer)
        self._seen = 0  # there is no border between the place that is wanted and this one

    def open(self, fd: int) -> None:
        pass

    def find(self, fd: int, start: int, at: int, end: int, *, final: bool) -> int | None:
        at = max(at, self._seen)
        while at < end:
            data = os.pread(fd, min(WINDOW, end - at + 1), at - 1)
            found = at - 1 + self._table.align(data, 1)
            if found < at - 1 + len(data):
                return found
            at = found
            self._seen = found
        return end if final else None


class RowBorders:
    """Cuts CSV between rows; see :class:`Borders`. It reads all rows, because a line end may be inside quotes."""

    def __init__(self, form: Csv, path: bytes) -> None:
        self._form = form
        self._path = path
        self._header = Header((), 0)
        self.header = b""
        self.rows = 0

    def open(self, fd: int) -> None:
        self._header = read_header(fd, self._path, self._form)
        self.header = os.pread(fd, self._header.end, 0)

    def find(self, fd: int, start: int, at: int, end: int, *, final: bool) -> int | None:
        if not start:
            self.open(fd)
            if not final and not read_header(fd, self._path, self._form, may_grow=True).names:
                return None
        first = max(start, self._header.end)
        rows, found = count_rows(fd, self._form, self._header, first, at, -1 if final else end)
        if found < at and not final:
            return None
        self.rows += rows
        return found


def borders_of(source: TextSource | RowSource, path: bytes) -> Borders:
    """Returns what finds the borders of the records that a task reads."""
    rows = source.rows if isinstance(source, TextSource) else source
    if rows is None:
        assert isinstance(source, TextSource)
        return TextBorders(border_tokenizer(source.keys))
    return RowBorders(rows.form, path) if isinstance(rows.form, Csv) else TextBorders("lines")


class Piece(NamedTuple):
    """Where the piece in a file begins and ends in the text, and how many rows are before it, or -1.

    ``cut`` is the error of a file whose text ends too early, behind this piece.
    """

    start: int
    stop: int
    rows: int
    cut: str = ""

    def encode(self) -> bytes:
        """Returns the numbers for a file beside that of the piece."""
        return _NUMBERS.pack(self.start, self.stop, self.rows, _MARK)

    @classmethod
    def decode(cls, data: bytes, path: bytes) -> Piece:
        """Returns what :meth:`encode` made.

        Raises:
            CorruptionError: it did not make this.
        """
        if len(data) == _NUMBERS.size:
            start, stop, rows, mark = _NUMBERS.unpack(data)
            if mark == _MARK and start <= stop and rows >= -1:
                return cls(start, stop, rows)
        raise CorruptionError(f"corrupt piece of a decompressed input: {shown(path)}: run the job again")


class PieceCutter:
    """Writes the pieces of a text, one after the other.

    Args:
        read: reads the text.
        taken: called with the number of bytes that are about to be written; may raise to refuse them.
        start: offset in the text of the first byte that is read. Then the first piece may begin inside a record.
    """

    def __init__(
        self, read: Reading, borders: Borders, taken: Callable[[int], None] = lambda size: None, start: int = 0
    ) -> None:
        self._read = read
        self._borders = borders
        self._taken = taken
        self._buffer = bytearray(WINDOW)
        self._start = start  # of the next piece
        self._left = b""  # text of the next piece that was read already
        self._is_whole = False  # whether the text has been read to its end

    @property
    def is_done(self) -> bool:
        """Whether the pieces have all of the text."""
        return self._is_whole and not self._left

    def write(self, fd: int, until: int) -> Piece:
        """Writes the next piece into an empty file: the text up to the first record from ``until`` on; -1: to the end.

        Raises:
            InputError: the text cannot be read.
        """
        start = self._start
        rows = self._borders.rows if self._start else 0
        if start:
            _write(fd, self._borders.header, 0)
            _write(fd, b"\n", start - 1)
        self._taken(len(self._left))
        _write(fd, self._left, start)
        end = start + len(self._left)
        step = _STEP_LEAST
        while end < until or until < 0:
            count = self._read_more(fd, end, WINDOW if until < 0 else until - end)
            if not count:
                break
            end += count
        border = start if 0 <= until <= start else end if until < 0 or end < until else None
        while border is None:
            border = self._borders.find(fd, start, until, end, final=self._is_whole)
            aim = end + step
            while border is None and end < aim and (count := self._read_more(fd, end, aim - end)):
                end += count
            step = min(_STEP_MAX, 2 * step)
        if not start:
            self._borders.open(fd)
        self._left = _read(fd, border, end)
        os.ftruncate(fd, border)
        self._start = border
        return Piece(start, border, rows)

    def _read_more(self, fd: int, at: int, most: int) -> int:
        if self._is_whole:
            return 0
        with memoryview(self._buffer) as view:
            count = self._read(view[:most])
            self._taken(count)
            _write(fd, view[:count], at)
        self._is_whole = not count
        return count


def _write(fd: int, data: bytes | memoryview, at: int) -> None:
    with memoryview(data) as view:
        done = 0
        while done < len(view):
            done += os.pwrite(fd, view[done:], at + done)


def _read(fd: int, start: int, stop: int) -> bytes:
    data = os.pread(fd, stop - start, start) if stop > start else b""
    while len(data) < stop - start:
        data += os.pread(fd, stop - start - len(data), start + len(data))
    return data
