"""Reads the rows of a partition as they come, in batches of columns.

A row counts when its line has ended. So a writer may be in the middle of a row, and the reader waits for the rest.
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
from mrcore.streaming.worker.followed_file import FollowedFile, Opened
from mrcore.streaming.worker.packed_text import head_of, piece_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.connectors.files.growing import Growing
    from mrcore.connectors.files.identity import Position
    from mrcore.kernels.values.columns import Columns, TextReader

QUOTE_S = 2.0
"""With ``skip_bad``, a quote is a stray one if it stays open for so long although a sound row follows its line."""
QUOTE_LINES = 100
"""So many lines behind it are tried."""
HEADER_MAX = 16 << 10
"""Bytes of a header that the positions of a log keep."""


class RowFormat:
    """Finds the rows in the text of a format. The partitions of a worker share one, and its buffer.

    Args:
        source: the form of the files, and the columns to read.
        memory: bytes that a row may make it hold.
    """

    def __init__(self, source: RowSource, memory: int) -> None:
        self.form = source.form
        self._source = source
        self._memory = memory
        self._files = files_of(source, memory)
        self.columns = self._files.columns
        self.buffer = bytearray(WINDOW)

    def open(self, file: Opened, header: bytes, *, may_grow: bool = True) -> tuple[TextReader, int, bytes] | None:
        """Returns what reads a file, the offset of its first row, and its header; None: that is not there yet.

        Args:
            header: that of the file before. It holds for this one, too, if the writer has not noticed the rotation.
        """
        with head_of(file, len(self.buffer)) as fd:
            if not isinstance(self._files, CsvRows):
                reader, start = self._files.open(fd, file.path)
                return reader, file.padding + start, b""
            if file.padding and header and not header.startswith(os.pread(fd, len(header), 0)):
                os.ftruncate(fd, 0)
                os.pwrite(fd, header, 0)
                found = self._files.open(fd, file.path)
                return found and (found[0], file.padding, header)
            assert isinstance(self.form, Csv)
            own = read_header(fd, file.path, replace(self.form, implied_header=header), may_grow=may_grow)
            try:
                found = self._files.open_below(own, file.path)
            except InputError as error:
                if self.form.names is not None:
                    raise
                raise InputError(f"{error}. If the file has no header, {_name_columns(self.form.header)}") from error
            if found and own.first_row and not _is_row(found[0], own.first_row + b"\n"):
                raise InputError(
                    f"the first line is neither the log's header nor a valid row: {shown(file.path)}: "
                    f"{shown(own.first_row[:80])}. If it is a bad row, {_name_columns(own.names)}"
                )
            if found and not own.first_row:
                header = os.pread(fd, found[1], 0) if found[1] <= HEADER_MAX else b""
            return found and (found[0], file.padding + found[1], header)

    def report(self, file: Opened, reader: TextReader, text: bytearray) -> None:
        """Reports what a reader has left out or respelled in a text."""
        self._files.report(reader, text, file.path)

    def mended(self, reader: TextReader, end: int) -> bytearray:
        """Returns what the faulty row at which a reader stopped stands for; no bytes if it is a fault."""
        return bytearray(mended(self._files, reader, self.buffer[reader.next : end]))

    def grow(self) -> bool:
        """Makes room for a row that is larger than the buffer. Returns False if the memory does not allow that."""
        if len(self.buffer) > self._memory // ROW_SHARE:
            return False
        self.buffer += bytes(len(self.buffer))
        return True

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column with the fault at which a reader has stopped, if there is one, and what the fault is."""
        return self._files.fault_of(reader)

    def error(self, file: Opened, header: bytes, reader: TextReader, at: int, held: int) -> BadRecordError:
        """Returns the error for that fault. The reader's text has so many bytes, and begins at an offset."""
        if file.padding:  # its rows have no numbers
            column, fault = self.fault_of(reader)
            place = f"{shown(file.path)}, byte {at + reader.fault_at}" + (f", column {column}" if column else "")
            return BadRecordError(f"{fault}: {place}: fix the row")
        form = replace(self.form, implied_header=header) if isinstance(self.form, Csv) else self.form
        with piece_of(file, replace(self._source, form=form), at, at + held) as (fd, span):
            if isinstance(self._files, CsvRows) and isinstance(form, Csv):
                return self._files.error(fd, span, reader, at, form)
            return self._files.error(fd, span, reader, at)


class FollowedRows(FollowedFile["Columns"]):
    """The rows of one partition; see :class:`mrcore.streaming.worker.followed_file.FollowedFile`."""

    def __init__(self, lineage: Growing, text: RowFormat, position: Position | None, records: int = 0) -> None:
        super().__init__(lineage, position, records)
        self._text = text
        self._opened: tuple[TextReader, int, bytes] | None = None
        self._padding = 0
        self._batch: tuple[bytes, bytearray, int, int]  # its file, its text, the offset of that, and its first record
        self._waits = -1, 0.0  # the offset of a row that is not complete, and since when

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """See :class:`mrcore.streaming.worker.followed_file.FollowedFile`, as for the other method."""
        assert self._opened is not None
        reader = self._opened[0]
        (path, text, base, first) = self._batch
        start, stop = (*reader.starts(0), reader.next)[index : index + 2]
        return bad_rows.row_at(path, base + start, text[start:stop]), first + self.unreadable + index

    def go_back(self, index: int) -> None:
        self._offset = self.locate(index)[0].at
        self.records = self._batch[3] + index

    def _begin_file(self) -> None:
        self._opened = None
        self._waits = (-1, 0.0)

    def _take_tail(self, file: Opened) -> Iterator[Columns]:
        file = file._replace(padding=self._padding)
        if self._opened is None and self._lineage.header:  # the only line is a row, or else a part of a header
            with contextlib.suppress(InputError, BadRecordError):
                opened = self._text.open(file, self._lineage.header, may_grow=False)
                self._opened = opened if opened is not None and opened[1] == self._offset else None
        self._text.buffer[: len(self._tail)] = self._tail
        return self._parse(file, len(self._tail), len(self._tail))

    def _take(self, stop: int) -> Iterator[Columns]:
        """Yields the rows of the present file that begin before an offset; -1: all that are there, up to a window."""
        text = self._text
        lineage = self._lineage
        if self._opened is None:
            self._padding = self._offset and lineage.begin(is_replay=True)
        held = lineage.read_into(text.buffer, self._offset)
        file = Opened(lineage.fd, lineage.path, lineage.packing, self._padding)
        if self._opened is None and held:
            self._opened = text.open(file, lineage.header)
            lineage.header = lineage.header if self._opened is None else self._opened[2]
            if self._opened is not None and self._opened[1] > self._offset:
                self._offset = self._opened[1]
                held = lineage.read_into(text.buffer, self._offset)
        self.is_at_end = stop < 0 and held < len(text.buffer) and not lineage.packing
        before = self._offset
        self._tail = b""
        if 0 <= stop <= before:
            return
        if end := text.buffer.rfind(b"\n", 0, held) + 1:
            last = min(end, self.bytes_max if stop < 0 else stop - self._offset)
            yield from self._parse(file, end, last, may_go_on=True)
            if self.bytes_max <= self._offset - before < end:
                self._note_unread()
        if self._offset == before and held < len(text.buffer):
            self._tail = bytes(text.buffer[:held])
            if isinstance(text.form, Csv) and b"\n" in self._tail:
                self._skip_stray_quote(file)
        elif self._offset == before and text.grow():
            yield from self._take(stop)
        elif self._offset == before:
            error = BudgetError(
                f"a row of {len(text.buffer):,} bytes or more: {shown(file.path)}, byte {before}: is a quote never "
                "closed? If not, raise the memory of the stream"
            )
            self._skip_long_line(text.buffer, error)
            del text.buffer[WINDOW:]

    def _skip_stray_quote(self, file: Opened) -> None:
        """Skips the first line of the tail, if a quote in it has been open for too long."""
        if self._opened is None or not bad_rows.current().skips_unreadable:
            return
        if self._waits[0] != self._offset:
            self._waits = self._offset, time.monotonic()
        reader = self._opened[0]
        tail = self._tail
        if time.monotonic() - self._waits[1] < QUOTE_S:
            return
        lines = tail.split(b"\n", 1 + QUOTE_LINES)[:-1]
        if any(_is_row(reader, line + b"\n") for line in lines[1:]):
            reason = "a quote that is never closed"
            self._tail = b""
            error = BadRecordError(f"{reason}: {shown(file.path)}, byte {self._offset}: {shown(lines[0][:80])}")
            self._jump(self._offset + len(lines[0]) + 1, lines[0], reason, error)

    def _parse(self, file: Opened, held: int, last: int, *, may_go_on: bool = False) -> Iterator[Columns]:
        """Yields the rows in the first bytes of the buffer, which stand at the present offset of the file.

        Args:
            last: rows that begin behind so many bytes are left for later.
            may_go_on: the text ends with a line, which need not be the end of a row: the next one may belong to it.
        """
        if self._opened is None:  # the file has no more than a header without its end
            return
        text = self._text
        reader = self._opened[0]
        if isinstance(reader, CsvReader):
            reader.set_growing(may_go_on)
        reader.begin(text.buffer)
        while True:
            yield from self._batches(file, text.buffer, self._offset, held, last)
            if not reader.fault or (may_go_on and reader.fault == "open quote"):
                break
            start = reader.next
            behind = fault_end(reader, text.buffer, held, final=True)
            if row := text.mended(reader, behind):
                reader.begin(row)
                yield from self._batches(file, row, self._offset + start, len(row), len(row))
                if reader.fault:
                    self._skip(file, start, behind, self._offset + start, len(row))
            else:
                self._skip(file, start, behind, self._offset, held)
            reader.begin(text.buffer, behind)
        done = reader.next
        reader.end()
        self._offset += done

    def _batches(self, file: Opened, text: bytearray, base: int, held: int, last: int) -> Iterator[Columns]:
        """Yields the rows of a text that begins at an offset of the file, up to a fault."""
        assert self._opened is not None
        reader = self._opened[0]
        path = file.path
        columns = self._text.columns
        while rows := reader.read(held, last, True):
            self._batch = path, text, base, self.records
            self.records += rows
            yield columns
        self._text.report(file, reader, text)

    def _skip(self, file: Opened, start: int, stop: int, base: int, held: int) -> None:
        """Skips the faulty row in a range of the buffer. The reader's text has so many bytes from an offset on.

        Raises:
            Halted: it may not be skipped.
        """
        assert self._opened is not None
        text = self._text
        reader = self._opened[0]
        row = bad_rows.row_at(file.path, self._offset + start, text.buffer[start:stop], *text.fault_of(reader))
        header = self._opened[2]
        if not bad_rows.current().skip_unreadable(row, lambda: text.error(file, header, reader, base, held)):
            self._offset += start
            raise Halted


def _name_columns(names: tuple[str, ...]) -> str:
    return f"give the reader header={list(names) or '[...]'}, and start the stream with upgrade=True"


def _is_row(reader: TextReader, line: bytes) -> bool:
    reader.begin(line)
    found = reader.read(len(line), len(line), True) > 0
    reader.end()
    return found
