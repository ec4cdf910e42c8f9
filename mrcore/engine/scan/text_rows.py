"""Reads the rows of spans of CSV, JSON lines and text, in batches of columns.

A span owns the rows that begin in it. A CSV span may begin inside quotes, so unless the source is ``certain``, the
reader guesses where its first row starts, and the driver verifies the guess afterwards
(:mod:`mrcore.runtime.stages.csv_splits`). Until then a malformed row may be the result of a wrong guess, so it only
raises ``UnverifiedRowError``. That also avoids the pass over the file that computes the row number for the error
message.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.engine.scan.csv_rows import WINDOW, CsvRows, fault_end
from mrcore.engine.scan.json_rows import JsonRows
from mrcore.engine.scan.row_boundaries import LOOK_AHEAD, RowFinder, is_cut, next_line
from mrcore.engine.scan.row_faults import ROW_SHARE, UnverifiedRowError
from mrcore.engine.skipped_rows import TEXT_BYTES, SkipLog, SkippedRow
from mrcore.engine.spec import RowRange, RowSource, Span
from mrcore.errors import BudgetError, InputError, shown
from mrcore.formats.csv.csv_header import row_end
from mrcore.formats.row_form import Columnar, ColumnFiles, Csv, JsonLines, TableFile, TextLines
from mrcore.kernels.base.hash import drawn
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.formats.json import JsonReader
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
    """Reads spans of CSV, JSON Lines or text files as batches. All other row readers have the same interface.

    Args:
        source: the files, which all have the same columns.
        memory: the memory budget in bytes.
        progress: called with the number of bytes consumed since the last call.
        log: records the skipped rows.

    Attributes:
        skipped: the number of malformed rows skipped.
        rows: the number of rows read.
        ranges: the byte range of the rows of each span that covers only part of its file.
        pruned: always 0, because text has no statistics; see :class:`mrcore.engine.scan.parquet_rows.ParquetReader`.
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
        self._log = log  # it gets row counts even without skipping, because a resumed job may begin to skip
        self.skipped = 0
        self.rows = 0
        self.pruned = 0
        self.ranges: list[RowRange] = []
        self._is_guess = False  # whether the first row of the span was guessed
        # For CSV, the rows read before this span; otherwise the lines of this span before the buffer.
        self._row_count_base = 0
        self.batch = None  # only a ParquetReader can have a pyarrow record batch
        self._files = files_of(source, memory)
        self.columns: Columns = self._files.columns
        self._names = tuple([column.name for column in source.columns])
        self._buffer = bytearray(WINDOW)
        # The file offset of the start of the buffer.
        self._base = 0
        self._reader: TextReader
        self._open: tuple[int, Span]  # the descriptor and span of the current file
        # The offsets of the rows of the last batch, if any rows were dropped from it.
        self._kept_offsets: list[int] | None = None
        self._unsampled_rows = 0  # the number of rows dropped by sampling

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch as dicts, and their byte offsets in the file.

        Raises:
            BadRecordError: a value of type ``json`` is not valid JSON.
        """
        starts = self.places()
        if not isinstance(self._files, JsonRows):
            return self.columns.dicts(self._names), starts
        names: tuple[str | None, ...] = (*self._names, None) if self._source.whole else self._names
        rows = list[dict[Any, Any]]()
        try:
            rows = self.columns.dicts(names)
        except msgspec.DecodeError:
            rows, starts = self._decode_valid_rows(names, starts, self._files)
        for row in rows:
            line = row.pop(None, None)  # the whole line, if it has keys outside the schema
            if line is not None:
                row.update({key: value for key, value in line.items() if key not in row})
        return rows, starts

    def places(self) -> list[int]:
        """Returns the offset of each row of the last batch in its file."""
        return self._reader.starts(self._base) if self._kept_offsets is None else self._kept_offsets

    def _decode_valid_rows(
        self, names: tuple[str | None, ...], starts: list[int], files: JsonRows
    ) -> tuple[list[dict[Any, Any]], list[int]]:
        """Decodes the batch row by row, skipping rows with invalid JSON. Returns the valid rows and their offsets."""
        rows = []
        valid_offsets = []
        for index, offset in enumerate(starts):
            try:
                rows += self.columns.dicts(names, index, index + 1)
                valid_offsets.append(offset)
            except msgspec.DecodeError as error:
                self._skip_line(offset, str(error), files)
        return rows, valid_offsets

    def _drop_invalid_rows(self, faults: dict[int, str], files: JsonRows) -> None:
        """Removes the rows in ``faults``, which have invalid JSON, from the batch. Raises at the skip limit."""
        starts = self.places()
        for row, reason in sorted(faults.items()):
            self._skip_line(starts[row], reason, files)
        valid_rows = [row for row in range(len(starts)) if row not in faults]
        self.columns.keep(valid_rows)
        self._kept_offsets = [starts[row] for row in valid_rows]

    def _skip_line(self, offset: int, reason: str, files: JsonRows) -> None:
        """Counts and logs the invalid JSON line at ``offset``. Raises BadRecordError if the skip limit is reached."""
        if self.skipped >= self._source.skips:
            raise files.error_of(*self._open, offset, reason) from None
        start = offset - self._base
        self._log_skipped_row(start, self._reader.next, start, "", f"not JSON: {reason}")
        self.skipped += 1

    @property
    def begin(self) -> int:
        """The offset in the file of the first row of the last batch."""
        return self._reader.starts(self._base)[0]

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields :attr:`columns` for each batch of a span's rows.

        Raises:
            BadRecordError: a row is malformed.
            UnverifiedRowError: a row appears malformed, but the span's first row was only guessed.
            InputError: the file cannot be read, has changed, or lacks a column.
            BudgetError: a row is too long.
        """
        with open_input(span.place, span.state) as fd, reading(span.path):
            if span.cut and not span.start and span.size <= WINDOW and b"\n" not in read_at(fd, span.size, 0):
                self._skip_truncated_first_line(fd, span)
                return
            opened = self._files.open(fd, span.path)
            if opened is None:
                self._add_range(span, span.start, span.stop)
                return
            reader, data_start = opened
            if span.schemas and isinstance(self._files, CsvRows):
                from mrcore.formats.schemas.schema_check import check_names

                check_names(self._files.names, span.schemas, span.path)
            self._reader = reader
            self._open = (fd, span)
            # Find the span's first row. With quoting, a line break need not end a row, so this may take a guess.
            first = data_start
            self._is_guess = (
                span.start > data_start and is_cut(span) and bool(self._form.quote) and not self._source.certain
            )
            if self._is_guess:
                assert isinstance(reader, CsvReader)
                first = RowFinder(fd, span, reader, self._form.quote, data_start).guess_first()
            elif span.start > data_start:
                first = next_line(fd, span.start, span.stop)
            self._add_range(span, first, span.stop)
            self._row_count_base = (
                self.rows + self._unsampled_rows + self.skipped if isinstance(self._files, CsvRows) else 0
            )
            if self._log is not None:
                self._log.begin(span.path, goes_on=span.start > data_start)
            lines_before = self._parsed_lines(reader)
            try:
                yield from self._read(fd, span, reader, first)
                if self._log is not None:
                    is_counted = self._source.skips
                    self._log.end(self._rows_before(0) if is_counted else self._parsed_lines(reader) - lines_before)
            finally:
                reader.end()

    def _parsed_lines(self, reader: TextReader) -> int:
        """Returns the rows of CSV, or the lines, read so far if none was skipped. Counting line feeds is slower."""
        return self.rows + self._unsampled_rows + (reader.blank_lines if isinstance(reader, JsonReader) else 0)

    def _add_range(self, span: Span, first: int, end: int) -> None:
        """Records the byte range of a partial span's rows, which the driver uses to verify guessed starts."""
        if is_cut(span):
            self.ranges.append(RowRange(first if span.start else 0, end))

    def sample(self, path: bytes, row_groups: int) -> Iterator[Columns]:
        """Yields nothing, because text has no index; see :class:`mrcore.engine.scan.parquet_rows.ParquetReader`."""
        yield from ()

    @property
    def _counted_quote(self) -> bytes:
        """The quote character if counting it reveals which line breaks are quoted, otherwise empty."""
        return b"" if isinstance(self._form, Csv) and self._form.is_irregular else self._form.quote.encode()

    def _read(self, fd: int, span: Span, reader: TextReader, base: int) -> Iterator[Columns]:
        """Yields the batches of the rows that start between the file offset ``base`` and the end of the span."""
        buffered_bytes = 0  # the buffer begins at file offset `base`
        if span.cut and base >= span.stop:
            # The span has no rows, but the truncation of its compressed file must still be reported.
            self._base = base
            reader.begin(self._buffer)
            yield from self._read_to_truncation(fd, span, reader, 0)
        while base < span.stop:
            self._base = base
            with memoryview(self._buffer) as view:
                bytes_read = read_into(
                    fd,
                    view[buffered_bytes : max(span.stop - base + LOOK_AHEAD, 2 * buffered_bytes)],
                    base + buffered_bytes,
                )
            buffered_bytes += bytes_read
            is_end = base + buffered_bytes >= span.size
            if not bytes_read and not is_end:
                raise changed(span.path, span.state)
            reader.begin(self._buffer)
            yield from self._read_buffer(fd, span, reader, buffered_bytes, final=is_end and not span.cut)
            if is_end and span.cut:
                yield from self._read_to_truncation(fd, span, reader, buffered_bytes)
            parsed_bytes = buffered_bytes if is_end and span.cut else reader.next
            if self._log is not None and self._source.skips and not isinstance(self._files, CsvRows):
                self._row_count_base = self._rows_before(parsed_bytes)
            self._progress(min(parsed_bytes, max(0, span.stop - base)))
            reader.end()
            if is_end:
                base += parsed_bytes
                break
            if not parsed_bytes and buffered_bytes == len(self._buffer):
                self._grow(span, base)
            # Move the incomplete last row to the front of the buffer.
            buffered_bytes -= parsed_bytes
            self._buffer[:buffered_bytes] = self._buffer[parsed_bytes : parsed_bytes + buffered_bytes]
            base += parsed_bytes
        if is_cut(span):
            self.ranges[-1] = RowRange(self.ranges[-1].first, min(base, span.size))

    def _read_buffer(
        self, fd: int, span: Span, reader: TextReader, buffered_bytes: int, *, final: bool, may_mend: bool = True
    ) -> Iterator[Columns]:
        """Yields the batches of the complete rows in the buffer.

        A malformed row is repaired or skipped if the options allow it, and otherwise raises an error.

        Args:
            final: whether no more text follows the buffered bytes.
            may_mend: whether to try repairing malformed rows. It is False while a repaired row is parsed.
        """
        while True:
            while rows := reader.read(buffered_bytes, span.stop - self._base, final):
                self._kept_offsets = None
                if self._source.sample is not None:
                    rows = self._take_sample(self._source.sample, span)
                self.rows += rows
                if isinstance(self._files, JsonRows) and (faults := self._files.normalize()):
                    self._drop_invalid_rows(faults, self._files)
                if self.columns.rows:
                    yield self.columns
            self._files.report(reader, self._buffer, span.path)
            if not reader.fault:
                return
            end = fault_end(reader, self._buffer, buffered_bytes, final=final)
            if may_mend and end and (repaired := mended(self._files, reader, self._buffer[reader.next : end])):
                yield from self._read_repaired_row(fd, span, reader, repaired)
                reader.begin(self._buffer, end)
            elif not self._skip(fd, span, reader, self._base, buffered_bytes, final=final):
                return

    def _read_to_truncation(self, fd: int, span: Span, reader: TextReader, buffered_bytes: int) -> Iterator[Columns]:
        """Yields the last complete rows of a truncated file, and skips the incomplete row after them."""
        text = bytes(self._buffer[:buffered_bytes])
        complete_end = reader.next
        while end := row_end(text, complete_end, self._counted_quote):
            complete_end = end
        reader.begin(self._buffer, reader.next)
        yield from self._read_buffer(fd, span, reader, complete_end, final=True)
        self._skip_truncated_tail(span, complete_end, buffered_bytes)

    def _skip_truncated_first_line(self, fd: int, span: Span) -> None:
        """Skips a file that is truncated within its first line, which may be an incomplete header."""
        self._open = (fd, span)
        self._base = 0
        self._row_count_base = (
            self.rows + self._unsampled_rows + self.skipped if isinstance(self._files, CsvRows) else 0
        )
        self._buffer[: span.size] = read_at(fd, span.size, 0)
        if self._log is not None:
            self._log.begin(span.path, goes_on=False)
        self._skip_truncated_tail(span, 0, span.size)
        if self._log is not None:
            self._log.end(self._rows_before(0))

    def _skip_truncated_tail(self, span: Span, start: int, end: int) -> None:
        """Counts the lost tail of a truncated file as one skipped row. Raises InputError at the skip limit.

        ``start`` and ``end`` are the buffer offsets of the incomplete row.
        """
        if self.skipped >= self._source.skips:
            raise InputError(span.cut)
        self._log_skipped_row(start, end, start, "", span.cut.partition(":")[0])
        self.skipped += 1

    def _read_repaired_row(self, fd: int, span: Span, reader: TextReader, text: bytes) -> Iterator[Columns]:
        """Parses the repaired ``text`` in a temporary buffer, in place of the row at which the parser stopped."""
        saved_state = self._buffer, self._base, self._row_count_base
        if not isinstance(self._files, CsvRows):
            self._row_count_base = self._rows_before(reader.next)
        self._buffer = bytearray(text)
        self._base = self._base + reader.next
        reader.begin(self._buffer)
        yield from self._read_buffer(fd, span, reader, len(text), final=True, may_mend=False)
        self._buffer, self._base, self._row_count_base = saved_state

    def _take_sample(self, sample: Sampling, span: Span) -> int:
        """Drops the rows of the current batch that are not in the sample, and returns the number that remain."""
        starts = self._reader.starts(self._base)
        sampled_rows = drawn(starts, sample.salt(span.path), sample.fraction)
        self.columns.keep(sampled_rows)
        self._kept_offsets = [starts[row] for row in sampled_rows]
        self._unsampled_rows += len(starts) - len(sampled_rows)
        return len(sampled_rows)

    def _grow(self, span: Span, offset: int) -> None:
        """Doubles the buffer for the long row at ``offset``, or raises if that exceeds the row size limit."""
        if len(self._buffer) > self._memory // ROW_SHARE:
            raise (
                UnverifiedRowError
                if self._is_guess
                else row_too_long(span.path, offset, len(self._buffer), self._memory)
            )
        self._buffer += bytes(len(self._buffer))

    def _skip(self, fd: int, span: Span, reader: TextReader, base: int, buffered_bytes: int, *, final: bool) -> bool:
        """Skips the malformed row at which the parser stopped, or raises its error if the skip limit is reached.

        Returns False if the end of the row is not in the buffer yet.
        """
        if self.skipped >= self._source.skips:
            raise UnverifiedRowError if self._is_guess else self._files.error(fd, span, reader, base)
        resume_offset = fault_end(reader, self._buffer, buffered_bytes, final=final)
        if resume_offset:
            column, reason = self._files.fault_of(reader)
            self._log_skipped_row(reader.next, resume_offset, reader.fault_at, column, reason)
            self.skipped += 1
            reader.begin(self._buffer, resume_offset)
        return resume_offset > 0

    def _log_skipped_row(self, start: int, end: int, fault: int, column: str, reason: str) -> None:
        """Logs a skipped row. ``start``, ``end`` and the error position ``fault`` are offsets in the buffer."""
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

    def _rows_before(self, offset: int) -> int:
        """Returns the number of the span's lines before a buffer offset, or for CSV the span's rows read so far."""
        if not isinstance(self._files, CsvRows):
            return self._row_count_base + self._buffer.count(b"\n", 0, offset)
        return self.rows + self._unsampled_rows + self.skipped - self._row_count_base


def files_of(source: RowSource, memory: int) -> CsvRows | JsonRows | LineRows:
    """Returns the format-specific helper that creates the parsers for a CSV, JSON Lines or text source."""
    if isinstance(source.form, TextLines):
        from mrcore.engine.scan.line_rows import LineRows

        return LineRows(source, source.form)
    if isinstance(source.form, JsonLines):
        return JsonRows(source, memory)
    assert isinstance(source.form, Csv)
    return CsvRows(source, source.form)


def mended(files: CsvRows | JsonRows | LineRows, reader: TextReader, row: bytearray) -> bytes:
    """Returns a repaired version of the row at which the parser stopped, or empty bytes if no option repairs it."""
    return files.mended(reader, row) if isinstance(files, CsvRows) else files.mended(reader.fault, row)


def row_too_long(path: bytes, offset: int, size: int, memory: int) -> BudgetError:
    """Returns the error for a row of at least ``size`` bytes that is too long for a task's ``memory`` budget."""
    return BudgetError(
        f"a row of {size:,} bytes or more is too large: {shown(path)}, byte {offset}: a task has {memory:,} bytes of "
        f"memory, and rows are only guaranteed to fit up to 1/{ROW_SHARE} of it: raise --memory, or lower -j"
    )
