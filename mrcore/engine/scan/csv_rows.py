"""The CSV-specific part of the row reader: headers, parser setup, and error messages for malformed rows."""

from __future__ import annotations

import re

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.base.shell import quote, quote_option
from mrcore.engine.column_names import HIDDEN
from mrcore.errors import BadRecordError, ErrorCode, InputError, did_you_mean, shown, with_code
from mrcore.formats.csv.csv_header import Header, delimiter_hint, fill_row, read_header, reader_of
from mrcore.formats.row_form import NUMBERS, Column, PairLines
from mrcore.formats.schemas.time_formats import TIMES, formats_of, remedy_for_time
from mrcore.kernels.formats.csv import EXACT, GAPS, GUESSED, SHORTEST, CsvReader
from mrcore.kernels.values.columns import Columns
from mrcore.storage.inputs.remote_files import read_at, read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import RowSource, Span
    from mrcore.formats.row_form import Csv
    from mrcore.kernels.values.columns import TextReader

WINDOW = 1 << 20  # bytes read at a time, which fit the L2 cache
ROW_MAX = 1 << 30  # the maximum size in bytes of a row when rows are only counted

_FAULTS = {
    "few fields": "a row with fewer fields than the {fields} of the header",
    "many fields": "a row with more fields than the {fields} of the header",
    "bare quote": "a quote inside a field that is not quoted",
    "after quote": "text after the closing quote of a field",
    "open quote": "a quote that is never closed",
    "other type": "not a {what} of type {type}",
    "too large": "a number that does not fit type {type}",
    "zeros first": "a number with a plus sign or leading zeros, which would be lost",
    "not utf-8": "text that is not UTF-8",
    "unnamed": "a value in a column without a name, which is empty in the first MiB",
}
_FINDINGS = {
    "empty rows": Kind("rows_empty", "rows with only delimiters are read as nulls", "--drop-empty-rows drops them"),
    "headers": Kind("headers_repeated", "lines that repeat the header are skipped", "--no-detect reads them as rows"),
    "comments": Kind("comment_lines", "comment lines below the header are skipped", "--comment '' reads them as rows"),
    "markers": Kind(
        "values_missing",
        "missing-value markers among numbers are read as null",
        "name them with --null, or keep them with --type COLUMN=string",
    ),
    "respelled": Kind(
        "numbers_respelled",
        "numbers after the first MiB lose a plus sign, a trailing zero or digits",
        "if they are keys or codes, keep them with --type COLUMN=string",
    ),
}
_SHOWN_BYTES = 80  # the maximum bytes of a malformed value or row to quote in a message
_TYPE_FAULTS = ("other type", "too large", "zeros first")
_QUOTE_FAULTS = ("bare quote", "after quote", "open quote")


class CsvRows:
    """Creates the native parsers for the CSV files of a source, and describes their errors.

    Attributes:
        columns: the batch that the parsers fill.
        names: all column names of the file that was opened last.
    """

    def __init__(self, source: RowSource, form: Csv) -> None:
        self._form = form
        self._wanted = source.columns
        formats = formats_of(source.columns, form)
        self.columns = Columns([column.type for column in source.columns], msgspec.json.decode, formats)
        self._readers: dict[Header, CsvReader] = {}
        self.names: tuple[str, ...] = ()
        self._fields = 0  # the number of fields per row in the file that was opened last
        # Streams add their own instructions for skipping.
        self._or_skip = "or skip the row" + (" with --skip-bad N" if source.spans else "")

    def open(self, fd: int, path: bytes, *, may_grow: bool = False) -> tuple[CsvReader, int] | None:
        """Returns a parser for the file and the offset of its first row, or None if the file has no header yet.

        Raises:
            InputError: the file lacks a required column.
            BadRecordError: the header is malformed.
        """
        return self.open_with_header(read_header(fd, path, self._form, may_grow=may_grow), path)

    def open_with_header(self, header: Header, path: bytes) -> tuple[CsvReader, int] | None:
        """Returns a parser and the offset of the first row for a given header, or None if the header is empty."""
        self._fields = header.leading + len(header.names)
        self.names = header.names
        # Drop the file-specific fields, so that files with equal columns share a parser.
        shared_header = header._replace(end=0, title=b"", first_row=b"")
        return (self._reader_of(shared_header, path), header.end) if header.names else None

    def _reader_of(self, header: Header, path: bytes) -> CsvReader:
        """Returns the cached parser for a header. Raises InputError if the header lacks a required column."""
        if header not in self._readers:
            form = self._form
            names = header.names
            index_by_name = {name: index for index, name in enumerate(names)}
            fields = list(map(_field_of, self._wanted))
            for column, field in zip(self._wanted, fields, strict=True):
                if field not in index_by_name and not column.optional:
                    raise InputError(
                        f"no column {field!r}: {shown(path)}"
                        + did_you_mean(field, names, f"its columns are {shown(', '.join(names))}")
                        + delimiter_hint(names, form)
                    )
            field_indices = [index_by_name.get(field) for field in fields]
            check_flags = [_checks_of(column, form) for column in self._wanted]
            self._readers[header] = reader_of(form, header, self.columns, field_indices, check_flags, path=path)
        return self._readers[header]

    def mended(self, reader: TextReader, row: bytes | bytearray) -> bytes:
        """Returns a row with too few fields padded with nulls, if ``--fill`` is on. Otherwise returns empty bytes."""
        if reader.fault != "few fields" or not self._form.fills or not isinstance(reader, CsvReader):
            return b""
        return fill_row(row, self._fields - reader.fault_fields, self._form)

    def report(self, reader: TextReader, text: bytearray, path: bytes) -> None:
        """Reports the warnings that the parser has collected in ``text`` since the last call."""
        assert isinstance(reader, CsvReader)
        for name, count, offset, size, column in reader.take_findings():
            location = f"column {self._wanted[column].name} of {shown(path)}" if column >= 0 else shown(path)
            report(_FINDINGS[name], count, f"{_quoted(text[offset : offset + size])} in {location}")

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column name (empty if there is none) and the description of the parser's current error."""
        column = self._wanted[reader.fault_column] if reader.fault_column >= 0 else Column("", "")
        noun = "number" if column.type in NUMBERS else "value"
        return column.name, _FAULTS[reader.fault].format(fields=self._fields, what=noun, type=column.type)

    def error(self, fd: int, span: Span, reader: TextReader, base: int, form: Csv | None = None) -> BadRecordError:
        """Returns the error for the row at which the parser stopped, with its location, an excerpt and a remedy.

        Args:
            base: the file offset of the parser's buffer.
        """
        fault = reader.fault
        path = span.path
        name, reason = self.fault_of(reader)
        header = read_header(fd, path, form or self._form)
        # Count rows from the start of the span if its row number is known, and otherwise from the header.
        rows_before = max(0, span.rows)
        count_from = max(header.end, span.start if span.rows >= 0 else 0)
        row = 1 + rows_before + count_rows(fd, self._form, header, count_from, base + reader.next)[0]
        location = f"{shown(path)}, row {row}"
        if not self._form.encoding:  # otherwise the offset refers to the transcoded text, not to the user's file
            location += f", byte {base + reader.fault_at}"
        line = read_at(fd, reader.fault_at - reader.next + _SHOWN_BYTES, base + reader.next)
        offset = reader.fault_at - reader.next
        if reader.fault_column < 0:
            excerpt = line[max(0, offset - _SHOWN_BYTES // 2) :] if fault in _QUOTE_FAULTS else line
            remedy = self._remedy_for_row(fault, line, offset, header, is_first=row == 1)
            return BadRecordError(
                f"{reason}: {location}: {_quoted(excerpt.splitlines()[0] if excerpt else b'')}: {remedy}"
            )
        value, is_whole = self._value_at(line[offset:])
        column = self._wanted[reader.fault_column]
        remedy = self._remedy_for_value(fault, column, value.decode(errors="surrogateescape"), is_whole=is_whole)
        error = BadRecordError(f"{reason}: {location}, column {name}: {_quoted(value)}: {remedy}")
        return with_code(error, ErrorCode.READ_MISMATCH, name) if fault in _TYPE_FAULTS else error

    def _value_at(self, text: bytes) -> tuple[bytes, bool]:
        """Returns the field at the start of an excerpt, without its quotes, and whether the excerpt has all of it."""
        mark = self._form.quote.encode()
        if mark and (field := re.match(b" *%b((?:[^%b]|%b%b)*)" % ((re.escape(mark),) * 4), text)):
            value = field[1]  # inner quotes stay doubled, which is how the reader compares a field with --null
            end = field.end() + 1
        else:
            value = re.split(b"[%b\r\n]" % re.escape(self._form.delimiter.encode()), text)[0]
            end = len(value)
        return value, end < _SHOWN_BYTES

    def _remedy_for_value(self, fault: str, column: Column, value: str, *, is_whole: bool) -> str:
        """Returns advice on the options that would accept a value that does not parse as its column's type."""
        from mrcore.formats.csv.csv_separators import number_option

        def typed(kind: str) -> str:
            return quote_option("--type", f"{column.name}={kind}")

        skip = self._or_skip
        if fault == "not utf-8":
            return f"give the encoding, such as --encoding cp1252, write {typed('binary')} to read bytes, {skip}"
        remedy = ""
        if fault == "other type" and (option := number_option(value)) and column.type not in ("date", "timestamp"):
            float_option = f" {typed(NUMBERS[1])}" if column.type == "int" else ""
            remedy = f"{option}{float_option} if it is a number, or "
        elif fault == "other type" and not re.search(r"\d", value):
            if is_whole:
                remedy = f"--null={quote(value)} if it stands for a missing value, or "
        elif column.type in TIMES:
            remedy = f"{remedy_for_time(column.name, column.type, value)}, or "
        elif column.type == "int" and fault != "zeros first":
            remedy = f"{typed('float')} if it is a number, or "
        return f"write {remedy}{typed('string')} to read it as text, {skip}"

    def _remedy_for_row(self, fault: str, row: bytes, offset: int, header: Header, *, is_first: bool) -> str:
        """Returns advice on the options that would accept a row with bad quoting or the wrong number of fields.

        Args:
            offset: the position of the error in ``row``.
            is_first: whether it is the first row after the header.
        """
        form = self._form
        skip = self._or_skip
        if fault == "few fields" and isinstance(form, PairLines) and len(header.names) > 2:
            return "the first keys all contain TABs, but this one has fewer: read whole keys with --header key,value"
        if row.startswith(b"#") and not form.comment:
            return f"if it is a comment, write --comment '#'; {skip}"
        if fault in _QUOTE_FAULTS:
            if b"\\" + form.quote.encode() in row[: offset + 1] and not form.escape:
                return f"if a backslash escapes quotes, write --escape '\\'; {skip}"
            lazy_advice = (
                "" if form.lazy_quotes or fault == "open quote" else "--lazy-quotes to read stray quotes as text, or "
            )
            return f"write {lazy_advice}--quote '' if quotes have no meaning here; {skip}"
        if fault == "unnamed" or (fault == "many fields" and form.trailing):
            return f"name all columns, as in --skip-lines 1 --header a,b,c; {skip}"
        if header_hint := delimiter_hint(header.names, form):
            return f"{header_hint.removeprefix(': ')}; {skip}"
        if fault == "few fields":
            return f"fill missing fields with null using --fill, {skip}"
        if len(header.names) == 1 and re.match(rb"-?\d+,\d+\s", row) and form.delimiter == ",":
            return f"if that is a decimal comma, write --delimiter ';' --decimal ','; {skip}"
        title_advice = f"if a title is above the header, write --skip-lines {form.skip_lines + 1}; " if is_first else ""
        return f"{title_advice}name more columns with --skip-lines 1 --header a,b,c --fill, {skip}"


def _field_of(column: Column) -> str:
    """Returns the name of the header field from which a column is read.

    Only a hidden copy of a column is looked up by its path. A renamed column also has a path, but that is its name in
    the original input, and would be wrong when an output file is read back.
    """
    return column.path[0] if column.path and column.name.startswith(HIDDEN) else column.name


def _checks_of(column: Column, form: Csv) -> int:
    """Returns the flags for the extra checks that the parser applies to a column whose type was inferred."""
    if not column.guessed:
        return 0
    checks = GUESSED | (GAPS if form.is_tolerant else 0)
    if column.type == "float" and column.is_sampled:
        checks |= EXACT
        # With markers, the sample already had trailing zeros, so they are normal for the column.
        if form.is_tolerant and not column.markers:
            checks |= SHORTEST
    return checks


def _quoted(text: bytes | bytearray) -> str:
    return "'" + shown(bytes(text[:_SHOWN_BYTES]).rstrip(b"\r\n")) + "'"


def fault_end(reader: TextReader, buffer: bytearray, buffered_bytes: int, *, final: bool) -> int:
    """Returns the offset after the malformed row at which a parser stopped, or 0 if more text is needed to find it."""
    return (
        min(reader.fault_end, buffered_bytes)
        or buffer.find(b"\n", reader.next, buffered_bytes) + 1
        or (buffered_bytes if final else 0)
    )


def count_rows(fd: int, form: Csv, header: Header, offset: int, stop: int, size: int = -1) -> tuple[int, int]:
    """Counts the rows, including malformed ones, that start at or after ``offset`` and before ``stop``.

    Args:
        size: the current size of a file that is still growing, or -1 if the file is complete.

    Returns:
        The row count, and the offset of the next row. An offset below ``stop`` means that the text ends there.
    """
    reader = reader_of(form, header, Columns(()), ())
    buffer = bytearray(WINDOW)
    buffered_bytes = 0
    rows = 0
    while offset < stop:
        with memoryview(buffer) as view:
            free = (
                view[buffered_bytes:]
                if size < 0
                else view[buffered_bytes : buffered_bytes + max(0, size - offset - buffered_bytes)]
            )
            bytes_read = read_into(fd, free, offset + buffered_bytes)
            free.release()
        buffered_bytes += bytes_read
        final = not bytes_read and size < 0
        # Count the buffered rows, resuming after each malformed row.
        reader.begin(buffer)
        while True:
            while batch_rows := reader.read(buffered_bytes, stop - offset, final):
                rows += batch_rows
            if not reader.fault or not (resume_offset := fault_end(reader, buffer, buffered_bytes, final=final)):
                break
            rows += 1
            reader.begin(buffer, resume_offset)
        parsed_bytes = reader.next
        reader.end()
        if not bytes_read:
            return rows, offset + parsed_bytes
        # The buffer holds no complete row, so double its size.
        if not parsed_bytes:
            if len(buffer) >= ROW_MAX:
                raise BadRecordError(
                    f"a row of {len(buffer):,} bytes or more is too long: byte {offset}: check for an unclosed quote"
                )
            buffer += bytes(len(buffer))
        # Move the incomplete last row to the front of the buffer.
        buffered_bytes -= parsed_bytes
        buffer[:buffered_bytes] = buffer[parsed_bytes : parsed_bytes + buffered_bytes]
        offset += parsed_bytes
    return rows, offset
