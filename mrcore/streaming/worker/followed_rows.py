"""Reads the rows of a growing text file, in batches of columns.

A row is read only once its line is terminated. If a writer is in the middle of a row, the reader waits for the rest.
"""

from __future__ import annotations

import contextlib
import os
import time

from msgspec.structs import replace

from mrcore.connectors.partitions import Halted
from mrcore.engine.scan.csv_rows import WINDOW, CsvRows, fault_end
from mrcore.engine.scan.row_faults import ROW_SHARE
from mrcore.engine.scan.text_rows import files_of, mended
from mrcore.engine.skipped_rows import SkippedRow
from mrcore.engine.spec import RowSource
from mrcore.errors import BadRecordError, BudgetError, InputError, shown
from mrcore.formats.csv.csv_header import read_header
from mrcore.formats.row_form import Csv
from mrcore.kernels.formats.csv import CsvReader
from mrcore.streaming.worker import bad_rows
from mrcore.streaming.worker.compressed_text import head_of, piece_of
from mrcore.streaming.worker.followed_file import FollowedFile, Opened

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.connectors.files.growing import GrowingFiles
    from mrcore.connectors.files.identity import Position
    from mrcore.kernels.values.columns import Columns, TextReader

QUOTE_S = 2.0
"""With ``skip_bad``, a quote counts as stray if it stays open this long although a valid row follows its line."""
QUOTE_LINES = 100
"""The number of lines after an open quote that are checked for a valid row."""
HEADER_MAX = 16 << 10
"""The maximum size in bytes of a header that is stored in a log's positions."""


class RowFormat:
    """The parser and read buffer for a text format, shared by the partitions of a worker.

    Args:
        source: the file format and the columns to read.
        memory: the memory budget in bytes, which limits the size of a row.
    """

    def __init__(self, source: RowSource, memory: int) -> None:
        self.form = source.form
        self._source = source
        self._memory = memory
        self._files = files_of(source, memory)
        self.columns = self._files.columns
        self.buffer = bytearray(WINDOW)

    def open(self, file: Opened, header: bytes, *, may_grow: bool = True) -> tuple[TextReader, int, bytes] | None:
        """Returns a file's reader, the offset of its first row and its header; None if the header is incomplete.

        Args:
            header: the previous file's header. It applies to this file too if the writer has not noticed the rotation.
        """
        with head_of(file, len(self.buffer)) as fd:
            if not isinstance(self._files, CsvRows):
                reader, start = self._files.open(fd, file.path)
                return reader, file.padding + start, b""
            # The file starts with NUL padding and no header, so parse the previous header instead. Here fd is an
            # in-memory copy.
            if file.padding and header and not header.startswith(os.pread(fd, len(header), 0)):
                os.ftruncate(fd, 0)
                os.pwrite(fd, header, 0)
                opened = self._files.open(fd, file.path)
                return opened and (opened[0], file.padding, header)
            assert isinstance(self.form, Csv)
            file_header = read_header(fd, file.path, replace(self.form, implied_header=header), may_grow=may_grow)
            try:
                opened = self._files.open_with_header(file_header, file.path)
            except InputError as error:
                if self.form.names is not None:
                    raise
                raise InputError(f"{error}. If the file has no header, {_header_remedy(self.form.header)}") from error
            if opened and file_header.first_row and not _is_row(opened[0], file_header.first_row + b"\n"):
                raise InputError(
                    f"the first line is neither the log's header nor a valid row: {shown(file.path)}: "
                    f"{shown(file_header.first_row[:80])}. If it is a bad row, {_header_remedy(file_header.names)}"
                )
            if opened and not file_header.first_row:
                header = os.pread(fd, opened[1], 0) if opened[1] <= HEADER_MAX else b""
            return opened and (opened[0], file.padding + opened[1], header)

    def report(self, file: Opened, reader: TextReader, text: bytearray) -> None:
        """Reports the values that a reader dropped or respelled while parsing ``text``."""
        self._files.report(reader, text, file.path)

    def mended(self, reader: TextReader, end: int) -> bytearray:
        """Returns a repaired copy of the malformed row at which a reader stopped; empty if it cannot be repaired."""
        return bytearray(mended(self._files, reader, self.buffer[reader.next : end]))

    def grow(self) -> bool:
        """Doubles the buffer for a row that does not fit. Returns False if the memory budget forbids that."""
        if len(self.buffer) > self._memory // ROW_SHARE:
            return False
        self.buffer += bytes(len(self.buffer))
        return True

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column, if any, and the description of the parse error at which a reader stopped."""
        return self._files.fault_of(reader)

    def error(self, file: Opened, header: bytes, reader: TextReader, offset: int, size: int) -> BadRecordError:
        """Builds the exception for a reader's parse error. Its text is ``size`` bytes at ``offset`` in the file."""
        if file.padding:  # row numbers are unknown in a padded file
            column, fault = self.fault_of(reader)
            place = f"{shown(file.path)}, byte {offset + reader.fault_at}" + (f", column {column}" if column else "")
            return BadRecordError(f"{fault}: {place}: fix the row")
        form = replace(self.form, implied_header=header) if isinstance(self.form, Csv) else self.form
        with piece_of(file, replace(self._source, form=form), offset, offset + size) as (fd, span):
            if isinstance(self._files, CsvRows) and isinstance(form, Csv):
                return self._files.error(fd, span, reader, offset, form)
            return self._files.error(fd, span, reader, offset)


class FollowedRows(FollowedFile["Columns"]):
    """A :class:`mrcore.streaming.worker.followed_file.FollowedFile` that parses text into rows."""

    def __init__(self, lineage: GrowingFiles, text: RowFormat, position: Position | None, records: int = 0) -> None:
        super().__init__(lineage, position, records)
        self._text = text
        self._opened: tuple[TextReader, int, bytes] | None = None
        self._padding = 0
        # The current batch: path, text, the text's file offset, and the number of its first record.
        self._batch: tuple[bytes, bytearray, int, int]
        self._incomplete_row = -1, 0.0  # the offset of an incomplete row, and when it was first seen

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """Returns the dead letter for row ``index`` of the current batch, and its number in the partition."""
        assert self._opened is not None
        reader = self._opened[0]
        (path, text, base, first) = self._batch
        start, stop = (*reader.starts(0), reader.next)[index : index + 2]
        return bad_rows.row_at(path, base + start, text[start:stop]), first + self.unreadable + index

    def go_back(self, index: int) -> None:
        """Rewinds the reader to row ``index`` of the current batch."""
        self._offset = self.locate(index)[0].at
        self.records = self._batch[3] + index

    def _begin_file(self) -> None:
        self._opened = None
        self._incomplete_row = (-1, 0.0)

    def _take_tail(self, file: Opened) -> Iterator[Columns]:
        """Yields the row in the unterminated last line of a complete file."""
        file = file._replace(padding=self._padding)
        if self._opened is None and self._lineage.header:  # the only line is either a row or a truncated header
            with contextlib.suppress(InputError, BadRecordError):
                opened = self._text.open(file, self._lineage.header, may_grow=False)
                self._opened = opened if opened is not None and opened[1] == self._offset else None
        self._text.buffer[: len(self._tail)] = self._tail
        return self._parse(file, len(self._tail), len(self._tail))

    def _read_available(self, stop: int) -> Iterator[Columns]:
        """Yields up to one buffer of the current file's rows that begin before ``stop`` (-1: no limit)."""
        text = self._text
        lineage = self._lineage
        if self._opened is None:
            self._padding = self._offset and lineage.begin(is_replay=True)
        bytes_read = lineage.read_into(text.buffer, self._offset)
        file = Opened(lineage.fd, lineage.path, lineage.packing, self._padding)
        if self._opened is None and bytes_read:
            self._opened = text.open(file, lineage.header)
            lineage.header = lineage.header if self._opened is None else self._opened[2]
            if self._opened is not None and self._opened[1] > self._offset:
                self._offset = self._opened[1]
                bytes_read = lineage.read_into(text.buffer, self._offset)
        self.is_at_end = stop < 0 and bytes_read < len(text.buffer) and not lineage.packing
        before = self._offset
        self._tail = b""
        if 0 <= stop <= before:
            return
        if end := text.buffer.rfind(b"\n", 0, bytes_read) + 1:
            last = min(end, self.bytes_max if stop < 0 else stop - self._offset)
            yield from self._parse(file, end, last, may_go_on=True)
            if self.bytes_max <= self._offset - before < end:
                self._note_unread()
        # If no row was consumed: wait for the rest of it, grow the buffer, or skip the row as too long.
        if self._offset == before and bytes_read < len(text.buffer):
            self._tail = bytes(text.buffer[:bytes_read])
            if isinstance(text.form, Csv) and b"\n" in self._tail:
                self._skip_stray_quote(file)
        elif self._offset == before and text.grow():
            yield from self._read_available(stop)
        elif self._offset == before:
            error = BudgetError(
                f"a row of {len(text.buffer):,} bytes or more does not fit in memory: {shown(file.path)}, byte "
                f"{before}: is a quote never closed? If not, raise the memory of the stream"
            )
            self._skip_long_line(text.buffer, error)
            del text.buffer[WINDOW:]

    def _skip_stray_quote(self, file: Opened) -> None:
        """Skips the first unparsed line if its quote has been open for ``QUOTE_S`` and a valid row follows."""
        if self._opened is None or not bad_rows.current().skips_unreadable:
            return
        if self._incomplete_row[0] != self._offset:
            self._incomplete_row = self._offset, time.monotonic()
        reader = self._opened[0]
        tail = self._tail
        if time.monotonic() - self._incomplete_row[1] < QUOTE_S:
            return
        lines = tail.split(b"\n", 1 + QUOTE_LINES)[:-1]
        if any(_is_row(reader, line + b"\n") for line in lines[1:]):
            reason = "a quote that is never closed"
            self._tail = b""
            error = BadRecordError(f"{reason}: {shown(file.path)}, byte {self._offset}: {shown(lines[0][:80])}")
            self._jump(self._offset + len(lines[0]) + 1, lines[0], reason, error)

    def _parse(self, file: Opened, size: int, last: int, *, may_go_on: bool = False) -> Iterator[Columns]:
        """Yields the rows in the buffer's first ``size`` bytes, and advances the file offset past them.

        Malformed rows are repaired or skipped.

        Args:
            last: rows that begin after this many bytes are left for the next read.
            may_go_on: whether the last line may be part of a row that continues on the next line.
        """
        if self._opened is None:  # the file has only an unterminated header
            return
        text = self._text
        reader = self._opened[0]
        if isinstance(reader, CsvReader):
            reader.set_growing(may_go_on)
        reader.begin(text.buffer)
        while True:
            yield from self._batches(file, text.buffer, self._offset, size, last)
            if not reader.fault or (may_go_on and reader.fault == "open quote"):
                break
            start = reader.next
            row_end = fault_end(reader, text.buffer, size, final=True)
            if row := text.mended(reader, row_end):
                reader.begin(row)
                yield from self._batches(file, row, self._offset + start, len(row), len(row))
                if reader.fault:
                    self._skip(file, start, row_end, self._offset + start, len(row))
            else:
                self._skip(file, start, row_end, self._offset, size)
            reader.begin(text.buffer, row_end)
        consumed = reader.next
        reader.end()
        self._offset += consumed

    def _batches(self, file: Opened, text: bytearray, base: int, size: int, last: int) -> Iterator[Columns]:
        """Yields the rows of ``text``, which starts at file offset ``base``, up to the first parse error."""
        assert self._opened is not None
        reader = self._opened[0]
        path = file.path
        columns = self._text.columns
        while rows := reader.read(size, last, True):
            self._batch = path, text, base, self.records
            self.records += rows
            yield columns
        self._text.report(file, reader, text)

    def _skip(self, file: Opened, start: int, stop: int, base: int, size: int) -> None:
        """Skips the malformed row at ``buffer[start:stop]``.

        The reader's text is ``size`` bytes at file offset ``base``.

        Raises:
            Halted: the row may not be skipped.
        """
        assert self._opened is not None
        text = self._text
        reader = self._opened[0]
        row = bad_rows.row_at(file.path, self._offset + start, text.buffer[start:stop], *text.fault_of(reader))
        header = self._opened[2]
        if not bad_rows.current().skip_unreadable(row, lambda: text.error(file, header, reader, base, size)):
            self._offset += start
            raise Halted


def _header_remedy(names: tuple[str, ...]) -> str:
    return f"give the reader header={list(names) or '[...]'}, and start the stream with upgrade=True"


def _is_row(reader: TextReader, line: bytes) -> bool:
    """Returns whether a line parses as a valid row."""
    reader.begin(line)
    found = reader.read(len(line), len(line), True) > 0
    reader.end()
    return found
