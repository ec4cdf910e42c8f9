"""Reads the rows of spans of CSV, JSON lines and text, in batches of columns.

A span owns the rows that begin in it. A span of CSV may begin inside quotes, so unless its source is ``certain``, the
reader guesses its first row, and the driver verifies that afterwards (:mod:`mrcore.runtime.stages.csv_splits`). Until
then a faulty row may be the result of a wrong guess, so it is reported as a doubt. That also saves the pass over the
file that finds the number of the row for the error.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.engine.scan.csv_rows import WINDOW, CsvRows, fault_end
from mrcore.engine.scan.json_rows import JsonRows
from mrcore.engine.scan.row_boundaries import LOOK_AHEAD, RowFinder, is_cut, next_line
from mrcore.engine.scan.row_faults import ROW_SHARE, Doubt
from mrcore.engine.skipped_rows import TEXT_BYTES, SkipLog, SkippedRow
from mrcore.engine.spec import RowRange, RowSource, Span
from mrcore.errors import BudgetError, InputError, shown
from mrcore.formats.csv.csv_header import row_end
from mrcore.formats.row_form import Columnar, ColumnFiles, Csv, JsonLines, TableFile, TextLines
from mrcore.kernels.base.hash import drawn
from mrcore.kernels.formats.csv import CsvReader
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import changed, open_input
from mrcore.storage.inputs.remote_files import read_at, read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.operators.row_spec import Sampling
    from mrcore.engine.scan.line_rows import LineRows
    from mrcore.kernels.values.columns import Columns, TextReader


class RowReader:
    """Reads the spans of a source, whose files have the same columns.

    Args:
        memory: bytes that the reader may hold.
        progress: called with the number of bytes consumed since the last call.
        log: is told which rows are left out.

    Attributes:
        skipped: number of rows that were left out.
        rows: number of rows that were read.
        ranges: for each span that is only a part of its file, where its rows begin and end.
        pruned: 0, because text says nothing of its rows; see :class:`mrcore.engine.scan.parquet_rows.ParquetReader`.
    """

    def __init__(
        self,
        source: RowSource,
        memory: int,
        progress: Callable[[int], None] = lambda count: None,
        log: SkipLog | None = None,
    ) -> None:
        assert not isinstance(source.form, Columnar | TableFile | ColumnFiles)
        self._source = source
        self._form = source.form
        self._memory = memory
        self._progress = progress
        self._log = log if source.skips else None
        self.skipped = 0
        self.rows = 0
        self.pruned = 0
        self.ranges: list[RowRange] = []
        self._is_guess = False  # whether the first row of the span was guessed
        self._passed = 0  # lines in the span before the buffer; of CSV, the rows that were read before the span
        self.batch = None  # as :class:`mrcore.engine.scan.parquet_rows.ParquetReader` has it
        self._files = files_of(source, memory)
        self.columns: Columns = self._files.columns
        self._names = tuple([column.name for column in source.columns])
        self._buffer = bytearray(WINDOW)
        self._base = 0
        self._reader: TextReader
        self._open: tuple[int, Span]  # the file that is read
        self._kept: list[int] | None = None  # offsets of the rows of the last batch, if some were left out
        self._others = 0  # rows that are not in the sample

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch, and the offset of each in the file.

        Raises:
            BadRecordError: a value of type ``json`` is none.
        """
        starts = self.places()
        if not isinstance(self._files, JsonRows):
            return self.columns.dicts(self._names), starts
        names: tuple[str | None, ...] = (*self._names, None) if self._source.whole else self._names
        rows = list[dict[Any, Any]]()
        try:
            rows = self.columns.dicts(names)
        except msgspec.DecodeError:
            rows, starts = self._sound(names, starts, self._files)
        for row in rows:
            line = row.pop(None, None)  # if it has more keys than there are columns
            if line is not None:
                row.update({key: value for key, value in line.items() if key not in row})
        return rows, starts

    def places(self) -> list[int]:
        """Returns the offset of each row of the last batch in its file."""
        return self._reader.starts(self._base) if self._kept is None else self._kept

    def _sound(
        self, names: tuple[str | None, ...], starts: list[int], files: JsonRows
    ) -> tuple[list[dict[Any, Any]], list[int]]:
        """Returns the rows that have no fault, if the others may be left out."""
        rows = []
        kept = []
        for index, at in enumerate(starts):
            try:
                rows += self.columns.dicts(names, index, index + 1)
                kept.append(at)
            except msgspec.DecodeError as error:
                self._skip_line(at, str(error), files)
        return rows, kept

    def _leave_out(self, faults: dict[int, str], files: JsonRows) -> None:
        """Removes the rows of the last batch that have a value which is no JSON, if they may be left out."""
        starts = self.places()
        for row, reason in sorted(faults.items()):
            self._skip_line(starts[row], reason, files)
        kept = [row for row in range(len(starts)) if row not in faults]
        self.columns.keep(kept)
        self._kept = [starts[row] for row in kept]

    def _skip_line(self, at: int, reason: str, files: JsonRows) -> None:
        if self.skipped >= self._source.skips:
            raise files.error_of(*self._open, at, reason) from None
        start = at - self._base
        self._note(start, self._reader.next, start, "", f"not JSON: {reason}")
        self.skipped += 1

    @property
    def begin(self) -> int:
        """The offset in the file of the first row of the last batch."""
        return self._reader.starts(self._base)[0]

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields :attr:`columns` for each batch of a span's rows.

        Raises:
            BadRecordError: a row is faulty.
            Doubt: the same, if it is not known how the span begins.
            InputError: the file cannot be read, has changed, or lacks a column.
            BudgetError: a row is too long.
        """
        with open_input(span.place, span.state) as fd, reading(span.path):
            if span.cut and not span.start and span.size <= WINDOW and b"\n" not in read_at(fd, span.size, 0):
                self._skip_stump(fd, span)
                return
            opened = self._files.open(fd, span.path)
            if opened is None:
                self._add_range(span, span.start, span.stop)
                return
            reader, begin = opened
            if span.schemas and isinstance(self._files, CsvRows):
                from mrcore.formats.schemas.schema_check import check_names

                check_names(self._files.names, span.schemas, span.path)
            self._reader = reader
            self._open = (fd, span)
            first = begin
            self._is_guess = span.start > begin and is_cut(span) and bool(self._form.quote) and not self._source.certain
            if self._is_guess:
                assert isinstance(reader, CsvReader)
                first = RowFinder(fd, span, reader, self._form.quote, begin).guess_first()
            elif span.start > begin:
                first = next_line(fd, span.start, span.stop)
            self._add_range(span, first, span.stop)
            self._passed = self.rows + self._others + self.skipped if isinstance(self._files, CsvRows) else 0
            if self._log is not None:
                self._log.begin(span.path, goes_on=span.start > begin)
            try:
                yield from self._read(fd, span, reader, first)
                if self._log is not None:
                    self._log.end(self._rows_before(0))
            finally:
                reader.end()

    def _add_range(self, span: Span, first: int, end: int) -> None:
        if is_cut(span):
            self.ranges.append(RowRange(first if span.start else 0, end))

    def sample(self, path: bytes, row_groups: int) -> Iterator[Columns]:
        """Yields nothing, because text has no index; see :class:`mrcore.engine.scan.parquet_rows.ParquetReader`."""
        yield from ()

    @property
    def _counted_quote(self) -> bytes:
        """The quote, if its number says which line ends are inside quotes; else no byte."""
        return b"" if isinstance(self._form, Csv) and self._form.is_irregular else self._form.quote.encode()

    def _read(self, fd: int, span: Span, reader: TextReader, base: int) -> Iterator[Columns]:
        """Reads the rows from ``base`` on that begin before the end of the span."""
        held = 0  # bytes in the buffer, which begins at `base` of the file
        if span.cut and base >= span.stop:
            self._base = base
            reader.begin(self._buffer)
            yield from self._read_to_cut(fd, span, reader, 0)
        while base < span.stop:
            self._base = base
            with memoryview(self._buffer) as view:
                count = read_into(fd, view[held : max(span.stop - base + LOOK_AHEAD, 2 * held)], base + held)
            held += count
            is_end = base + held >= span.size
            if not count and not is_end:
                raise changed(span.path, span.state)
            reader.begin(self._buffer)
            yield from self._read_buffer(fd, span, reader, held, final=is_end and not span.cut)
            if is_end and span.cut:
                yield from self._read_to_cut(fd, span, reader, held)
            done = held if is_end and span.cut else reader.next
            if self._log is not None and not isinstance(self._files, CsvRows):
                self._passed = self._rows_before(done)
            self._progress(min(done, max(0, span.stop - base)))
            reader.end()
            if is_end:
                base += done
                break
            if not done and held == len(self._buffer):
                self._grow(span, base)
            held -= done
            self._buffer[:held] = self._buffer[done : done + held]
            base += done
        if is_cut(span):
            self.ranges[-1] = RowRange(self.ranges[-1].first, min(base, span.size))

    def _read_buffer(
        self, fd: int, span: Span, reader: TextReader, held: int, *, final: bool, may_mend: bool = True
    ) -> Iterator[Columns]:
        """Reads the rows in the first bytes of the buffer."""
        while True:
            while rows := reader.read(held, span.stop - self._base, final):
                self._kept = None
                if self._source.sample is not None:
                    rows = self._take_sample(self._source.sample, span)
                self.rows += rows
                if isinstance(self._files, JsonRows) and (faults := self._files.normalize()):
                    self._leave_out(faults, self._files)
                if self.columns.rows:
                    yield self.columns
            self._files.report(reader, self._buffer, span.path)
            if not reader.fault:
                return
            end = fault_end(reader, self._buffer, held, final=final)
            if may_mend and end and (text := mended(self._files, reader, self._buffer[reader.next : end])):
                yield from self._read_apart(fd, span, reader, text)
                reader.begin(self._buffer, end)
            elif not self._skip(fd, span, reader, self._base, held, final=final):
                return

    def _read_to_cut(self, fd: int, span: Span, reader: TextReader, held: int) -> Iterator[Columns]:
        """Reads the last rows of a text that ends too early, and leaves out the one that is not complete."""
        text = bytes(self._buffer[:held])
        whole = reader.next
        while end := row_end(text, whole, self._counted_quote):
            whole = end
        reader.begin(self._buffer, reader.next)
        yield from self._read_buffer(fd, span, reader, whole, final=True)
        self._skip_cut(span, whole, held)

    def _skip_stump(self, fd: int, span: Span) -> None:
        """Leaves out a file that ends too early in its first line, which may be half a header."""
        self._open = (fd, span)
        self._base = 0
        self._passed = self.rows + self._others + self.skipped if isinstance(self._files, CsvRows) else 0
        self._buffer[: span.size] = read_at(fd, span.size, 0)
        if self._log is not None:
            self._log.begin(span.path, goes_on=False)
        self._skip_cut(span, 0, span.size)
        if self._log is not None:
            self._log.end(self._rows_before(0))

    def _skip_cut(self, span: Span, start: int, end: int) -> None:
        """Counts what a text lacks as one row that was left out; the buffer has its beginning."""
        if self.skipped >= self._source.skips:
            raise InputError(span.cut)
        self._note(start, end, start, "", span.cut.partition(":")[0])
        self.skipped += 1

    def _read_apart(self, fd: int, span: Span, reader: TextReader, text: bytes) -> Iterator[Columns]:
        """Reads a text in place of the faulty row at which the reader stopped."""
        kept = self._buffer, self._base, self._passed
        if not isinstance(self._files, CsvRows):
            self._passed = self._rows_before(reader.next)
        self._buffer = bytearray(text)
        self._base = self._base + reader.next
        reader.begin(self._buffer)
        yield from self._read_buffer(fd, span, reader, len(text), final=True, may_mend=False)
        self._buffer, self._base, self._passed = kept

    def _take_sample(self, sample: Sampling, span: Span) -> int:
        """Leaves only those rows of a batch in the columns that are in the sample; returns how many."""
        starts = self._reader.starts(self._base)
        kept = drawn(starts, sample.salt(span.path), sample.fraction)
        self.columns.keep(kept)
        self._kept = [starts[row] for row in kept]
        self._others += len(starts) - len(kept)
        return len(kept)

    def _grow(self, span: Span, at: int) -> None:
        if len(self._buffer) > self._memory // ROW_SHARE:
            raise Doubt if self._is_guess else row_too_long(span.path, at, len(self._buffer), self._memory)
        self._buffer += bytes(len(self._buffer))

    def _skip(self, fd: int, span: Span, reader: TextReader, base: int, held: int, *, final: bool) -> bool:
        """Goes on behind a faulty row if it may be left out; returns False if its end is not in the buffer yet."""
        if self.skipped >= self._source.skips:
            raise Doubt if self._is_guess else self._files.error(fd, span, reader, base)
        behind = fault_end(reader, self._buffer, held, final=final)
        if behind:
            column, reason = self._files.fault_of(reader)
            self._note(reader.next, behind, reader.fault_at, column, reason)
            self.skipped += 1
            reader.begin(self._buffer, behind)
        return behind > 0

    def _note(self, start: int, end: int, fault: int, column: str, reason: str) -> None:
        """Tells the log of a row that is left out, by its place in the buffer."""
        if self._log is None or self._log.is_full:
            return
        text = bytes(self._buffer[start : min(end, start + TEXT_BYTES)]).rstrip(b"\r\n")
        unit = "row"
        byte = -1 if self._form.encoding else self._base + fault
        if not isinstance(self._files, CsvRows):
            unit = "line"
            text = text.partition(b"\n")[0]
        row = SkippedRow(
            self._open[1].path, self._base + start, byte, self._rows_before(start), unit, column, reason, text
        )
        self._log.add(row)

    def _rows_before(self, at: int) -> int:
        """Returns how many rows of CSV, or lines, begin in the span before an offset of the buffer."""
        if not isinstance(self._files, CsvRows):
            return self._passed + self._buffer.count(b"\n", 0, at)
        return self.rows + self._others + self.skipped - self._passed


def files_of(source: RowSource, memory: int) -> CsvRows | JsonRows | LineRows:
    """Returns what opens the files of a source whose rows are text."""
    if isinstance(source.form, TextLines):
        from mrcore.engine.scan.line_rows import LineRows

        return LineRows(source, source.form)
    if isinstance(source.form, JsonLines):
        return JsonRows(source, memory)
    assert isinstance(source.form, Csv)
    return CsvRows(source, source.form)


def mended(files: CsvRows | JsonRows | LineRows, reader: TextReader, row: bytearray) -> bytes:
    """Returns what the faulty row at which a kernel stopped stands for; no bytes if it is a fault."""
    return files.mended(reader, row) if isinstance(files, CsvRows) else files.mended(reader.fault, row)


def row_too_long(path: bytes, at: int, size: int, memory: int) -> BudgetError:
    """Returns the error for a row of at least ``size`` bytes at an offset, in a task with so many bytes of memory."""
    return BudgetError(
        f"a row of {size:,} bytes or more: {shown(path)}, byte {at}: a task has {memory:,} bytes of memory, and rows "
        f"are only guaranteed to fit up to 1/{ROW_SHARE} of it: raise --memory, or lower -j"
    )
