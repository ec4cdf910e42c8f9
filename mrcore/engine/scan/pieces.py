"""Splits the text of a compressed file into pieces, one file each, so that several tasks can read it.

Such a file can only be decompressed sequentially, by one process. Each piece ends at a record boundary, so a task needs
no other piece. A piece's file is sparse: every byte is at its offset in the whole text, after a hole that takes no disk
space. The offsets in error messages and those passed to user functions are therefore offsets in the text. The file
begins with the header line, if the text has one::

    file := header hole LF record*

The end of a piece depends only on the text, not on timing or on the decompression library, so a piece can be recreated.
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

    from mrcore.formats.codecs.decompression import ReadInto

WINDOW = 1 << 20  # the bytes of a file read at a time
# The bytes read at a time while searching for the end of a record. The step doubles up to the maximum.
_STEP_LEAST = 64 << 10
_STEP_MAX = 8 << 20
_NUMBERS = struct.Struct("=QQq8s")
_MARK = b"mrpiece1"


class Borders(Protocol):
    """Finds record boundaries in a file that holds part of a text.

    Attributes:
        header: the bytes at the start of the text that every piece needs.
        rows: the number of rows before the last boundary found, or -1 if rows are not counted.
    """

    header: bytes
    rows: int

    def open(self, fd: int) -> None:
        """Reads the header from the file of the first piece."""
        ...

    def find(self, fd: int, start: int, at: int, end: int, *, final: bool) -> int | None:
        """Returns the offset of the first record that starts at or after ``at``, or None if more text is needed.

        Args:
            start: a known record boundary at or before ``at``.
            end: the offset up to which the file holds the text.
            final: whether ``end`` is the end of the whole text.
        """
        ...


class TextBorders:
    """Finds the boundaries between the tokens or lines of plain text; see :class:`Borders`."""

    header = b""
    rows = -1

    def __init__(self, tokenizer: str) -> None:
        self._table = CountTable(tokenizer)
        self._searched_until = 0  # the text from the requested offset up to here has no boundary

    def open(self, fd: int) -> None:
        pass

    def find(self, fd: int, start: int, at: int, end: int, *, final: bool) -> int | None:
        """Returns the first token boundary at or after ``at``, or None if more text is needed."""
        at = max(at, self._searched_until)
        while at < end:
            data = os.pread(fd, min(WINDOW, end - at + 1), at - 1)
            boundary = at - 1 + self._table.align(data, 1)
            if boundary < at - 1 + len(data):
                return boundary
            at = boundary
            self._searched_until = boundary
        return end if final else None


class RowBorders:
    """Finds CSV row boundaries by parsing every row, because a line break may be quoted; see :class:`Borders`."""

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
        """Returns the first row boundary at or after ``at``, or None if more text is needed. Counts the rows."""
        if not start:
            self.open(fd)
            if not final and not read_header(fd, self._path, self._form, may_grow=True).names:
                return None
        first = max(start, self._header.end)
        rows, boundary = count_rows(fd, self._form, self._header, first, at, -1 if final else end)
        if boundary < at and not final:
            return None
        self.rows += rows
        return boundary


def borders_of(source: TextSource | RowSource, path: bytes) -> Borders:
    """Returns the record boundary finder for a source's format."""
    rows = source.rows if isinstance(source, TextSource) else source
    if rows is None:
        assert isinstance(source, TextSource)
        return TextBorders(border_tokenizer(source.keys))
    return RowBorders(rows.form, path) if isinstance(rows.form, Csv) else TextBorders("lines")


class Piece(NamedTuple):
    """The location of a piece in the decompressed text.

    Attributes:
        start, stop: its byte range.
        rows: the number of rows before it, or -1 if unknown.
        cut: the error message, if the compressed file is truncated after this piece.
    """

    start: int
    stop: int
    rows: int
    cut: str = ""

    def encode(self) -> bytes:
        """Returns the contents of the metadata file that is stored next to the piece's text."""
        return _NUMBERS.pack(self.start, self.stop, self.rows, _MARK)

    @classmethod
    def decode(cls, data: bytes, path: bytes) -> Piece:
        """Parses a metadata file that :meth:`encode` produced.

        Raises:
            CorruptionError: the data is invalid.
        """
        if len(data) == _NUMBERS.size:
            start, stop, rows, mark = _NUMBERS.unpack(data)
            if mark == _MARK and start <= stop and rows >= -1:
                return cls(start, stop, rows)
        raise CorruptionError(f"corrupt temporary file of a decompressed input: {shown(path)}: run the job again")


class PieceCutter:
    """Writes consecutive pieces of a text, each ending at a record boundary.

    Args:
        read: reads the next bytes of the text into a buffer.
        on_write: called with the number of bytes about to be written. It may raise an error to refuse them.
        start: the offset in the text of the first byte read. If it is not 0, the first piece may begin inside a record.
    """

    def __init__(
        self, read: ReadInto, borders: Borders, on_write: Callable[[int], None] = lambda size: None, start: int = 0
    ) -> None:
        self._read = read
        self._borders = borders
        self._reserve_disk = on_write
        self._buffer = bytearray(WINDOW)
        self._start = start  # the offset of the next piece
        self._read_ahead = b""  # the text already read past the end of the previous piece
        self._is_at_end = False  # whether the text has been read to its end

    @property
    def is_done(self) -> bool:
        """Whether all of the text has been written to pieces."""
        return self._is_at_end and not self._read_ahead

    def write(self, fd: int, until: int) -> Piece:
        """Copies the next range of the text (a piece) into the empty file ``fd``, and returns its location.

        The piece ends at the first record boundary at or after ``until``, or at the end of the text if that is -1.

        Raises:
            InputError: the text cannot be read.
        """
        start = self._start
        rows = self._borders.rows if self._start else 0
        if start:
            _write(fd, self._borders.header, 0)
            _write(fd, b"\n", start - 1)
        self._reserve_disk(len(self._read_ahead))
        _write(fd, self._read_ahead, start)
        end = start + len(self._read_ahead)
        step = _STEP_LEAST
        # Copy the text up to the nominal end of the piece.
        while end < until or until < 0:
            count = self._read_more(fd, end, WINDOW if until < 0 else until - end)
            if not count:
                break
            end += count
        boundary: int | None = None
        if 0 <= until <= start:  # the previous piece already reaches the nominal end, so this one is empty
            boundary = start
        elif until < 0 or end < until:  # the text has ended
            boundary = end
        # Copy more text, in growing steps, until it contains a record boundary.
        while boundary is None:
            boundary = self._borders.find(fd, start, until, end, final=self._is_at_end)
            target_end = end + step
            while boundary is None and end < target_end and (count := self._read_more(fd, end, target_end - end)):
                end += count
            step = min(_STEP_MAX, 2 * step)
        if not start:
            self._borders.open(fd)
        # The text after the boundary belongs to the next piece.
        self._read_ahead = _read(fd, boundary, end)
        os.ftruncate(fd, boundary)
        self._start = boundary
        return Piece(start, boundary, rows)

    def _read_more(self, fd: int, offset: int, bytes_max: int) -> int:
        """Copies up to ``bytes_max`` more bytes of text to ``offset`` in the file. Returns the count, 0 at the end."""
        if self._is_at_end:
            return 0
        with memoryview(self._buffer) as view:
            count = self._read(view[:bytes_max])
            self._reserve_disk(count)
            _write(fd, view[:count], offset)
        self._is_at_end = not count
        return count


def _write(fd: int, data: bytes | memoryview, offset: int) -> None:
    with memoryview(data) as view:
        bytes_written = 0
        while bytes_written < len(view):
            bytes_written += os.pwrite(fd, view[bytes_written:], offset + bytes_written)


def _read(fd: int, start: int, stop: int) -> bytes:
    data = os.pread(fd, stop - start, start) if stop > start else b""
    while len(data) < stop - start:
        data += os.pread(fd, stop - start - len(data), start + len(data))
    return data
