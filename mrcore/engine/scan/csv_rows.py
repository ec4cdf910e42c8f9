"""What a reader of rows must know of CSV files: their headers, and what to say of a faulty row."""

from __future__ import annotations

import re

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.engine.column_names import HIDDEN
from mrcore.errors import BadRecordError, InputError, did_you_mean, shown
from mrcore.formats.csv.csv_header import Header, fill_row, hint, read_header, reader_of
from mrcore.formats.row_form import NUMBERS, Column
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
ROW_MAX = 1 << 30  # bytes of a row that is only counted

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
_SHOWN_BYTES = 80  # of a faulty value or row
_QUOTES = ("bare quote", "after quote", "open quote")


class CsvRows:
    """Opens the CSV files of a source.

    Attributes:
        columns: which the kernels fill.
        names: of all columns of the file that was opened last.
    """

    def __init__(self, source: RowSource, form: Csv) -> None:
        self._form = form
        self._wanted = source.columns
        formats = formats_of(source.columns, form)
        self.columns = Columns([column.type for column in source.columns], msgspec.json.decode, formats)
        self._readers: dict[Header, CsvReader] = {}
        self.names: tuple[str, ...] = ()
        self._fields = 0  # of the file that was opened last
        self._or_skip = "or skip the row" + (" with --skip-bad" if source.spans else "")  # streams say how

    def open(self, fd: int, path: bytes, *, may_grow: bool = False) -> tuple[CsvReader, int] | None:
        """Returns a kernel that reads the file, and the offset of its first row; None: the file has no header (yet).

        Raises:
            InputError: the file lacks a column.
            BadRecordError: its header is no row.
        """
        return self.open_below(read_header(fd, path, self._form, may_grow=may_grow), path)

    def open_below(self, header: Header, path: bytes) -> tuple[CsvReader, int] | None:
        """Does the same for a header that was read already."""
        self._fields = header.leading + len(header.names)
        self.names = header.names
        plain = header._replace(end=0, title=b"", first_row=b"")
        return (self._reader_of(plain, path), header.end) if header.names else None

    def _reader_of(self, header: Header, path: bytes) -> CsvReader:
        if header not in self._readers:
            form = self._form
            names = header.names
            places = {name: place for place, name in enumerate(names)}
            fields = list(map(_field_of, self._wanted))
            for column, field in zip(self._wanted, fields, strict=True):
                if field not in places and not column.optional:
                    raise InputError(
                        f"no column {field!r}: {shown(path)}"
                        + did_you_mean(field, names, f"its columns are {shown(', '.join(names))}")
                        + hint(names, form)
                    )
            wanted = [places.get(field) for field in fields]
            guessed = [_checks_of(column, form) for column in self._wanted]
            self._readers[header] = reader_of(form, header, self.columns, wanted, guessed)
        return self._readers[header]

    def mended(self, reader: TextReader, row: bytes | bytearray) -> bytes:
        """Returns what the faulty row at which a kernel stopped stands for, if the user has said so; else no bytes."""
        if reader.fault != "few fields" or not self._form.fills or not isinstance(reader, CsvReader):
            return b""
        return fill_row(row, self._fields - reader.fault_fields, self._form)

    def report(self, reader: TextReader, text: bytearray, path: bytes) -> None:
        """Tells the user what a kernel has found in a text since the last call."""
        assert isinstance(reader, CsvReader)
        for name, count, at, size, column in reader.take_findings():
            place = f"column {self._wanted[column].name} of {shown(path)}" if column >= 0 else shown(path)
            report(_FINDINGS[name], count, f"{_quoted(text[at : at + size])} in {place}")

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column with the fault at which a kernel stopped, or an empty string, and what the fault is."""
        column = self._wanted[reader.fault_column] if reader.fault_column >= 0 else Column("", "")
        what = "number" if column.type in NUMBERS else "value"
        return column.name, _FAULTS[reader.fault].format(fields=self._fields, what=what, type=column.type)

    def error(self, fd: int, span: Span, reader: TextReader, base: int, form: Csv | None = None) -> BadRecordError:
        """Returns what to say of the row at which a kernel stopped; its text begins at ``base`` of the file."""
        fault = reader.fault
        path = span.path
        name, text = self.fault_of(reader)
        header = read_header(fd, path, form or self._form)
        before = max(0, span.rows)
        at = max(header.end, span.start if span.rows >= 0 else 0)
        row = 1 + before + count_rows(fd, self._form, header, at, base + reader.next)[0]
        place = f"{shown(path)}, row {row}"
        if not self._form.encoding:  # else the offset is that in a text that the user does not have
            place += f", byte {base + reader.fault_at}"
        line = read_at(fd, reader.fault_at - reader.next + _SHOWN_BYTES, base + reader.next)
        offset = reader.fault_at - reader.next
        if reader.fault_column < 0:
            found = line[max(0, offset - _SHOWN_BYTES // 2) :] if fault in _QUOTES else line
            remedy = self._remedy_for_row(fault, line, offset, header, is_first=row == 1)
            return BadRecordError(f"{text}: {place}: {_quoted(found.splitlines()[0] if found else b'')}: {remedy}")
        value = self._value_at(line[offset:])
        remedy = self._remedy_for_value(fault, self._wanted[reader.fault_column], value.decode(errors="replace"))
        return BadRecordError(f"{text}: {place}, column {name}: {_quoted(value)}: {remedy}")

    def _value_at(self, text: bytes) -> bytes:
        quote = self._form.quote.encode()
        if quote and text.lstrip(b" ").startswith(quote):
            return text.lstrip(b" ")[1:].partition(quote)[0]
        return re.split(b"[%b\r\n]" % re.escape(self._form.delimiter.encode()), text)[0]

    def _remedy_for_value(self, fault: str, column: Column, value: str) -> str:
        import shlex

        from mrcore.formats.csv.csv_separators import number_option

        def typed(kind: str) -> str:
            return f"--type {shlex.quote(f'{column.name}={kind}')}"

        skip = self._or_skip
        if fault == "not utf-8":
            return f"give the encoding, such as --encoding cp1252, write {typed('binary')} to read bytes, {skip}"
        remedy = ""
        if fault == "other type" and (option := number_option(value)) and column.type not in ("date", "timestamp"):
            remedy = f"{option}{f' {typed(NUMBERS[1])}' if column.type == 'int' else ''} if it is a number, or "
        elif fault == "other type" and not re.search(r"\d", value):
            remedy = f"--null={shlex.quote(shown(value))} if it stands for a missing value, or "
        elif column.type in TIMES:
            remedy = f"{remedy_for_time(column.name, column.type, value)}, or "
        elif column.type == "int" and fault != "zeros first":
            remedy = f"{typed('float')} if it is a number, or "
        return f"write {remedy}{typed('string')} to read it as text, {skip}"

    def _remedy_for_row(self, fault: str, row: bytes, offset: int, header: Header, *, is_first: bool) -> str:
        form = self._form
        skip = self._or_skip
        if row.startswith(b"#") and not form.comment:
            return f"if it is a comment, write --comment '#'; {skip}"
        if fault in _QUOTES:
            if b"\\" + form.quote.encode() in row[: offset + 1] and not form.escape:
                return f"if a backslash escapes quotes, write --escape '\\'; {skip}"
            lazy = "" if form.lazy_quotes or fault == "open quote" else "--lazy-quotes to read stray ones as text, or "
            return f"write {lazy}--quote '' if quotes have no meaning here; {skip}"
        if fault == "unnamed" or (fault == "many fields" and form.trailing):
            return f"name all columns, as in --skip-lines 1 --header a,b,c; {skip}"
        if other := hint(header.names, form):
            return f"{other.removeprefix(': ')}; {skip}"
        if fault == "few fields":
            return f"fill missing fields with null using --fill, {skip}"
        if len(header.names) == 1 and re.match(rb"-?\d+,\d+\s", row) and form.delimiter == ",":
            return f"if that is a decimal comma, write --delimiter ';' --decimal ','; {skip}"
        title = f"if a title is above the header, write --skip-lines {form.skip_lines + 1}; " if is_first else ""
        return f"{title}name more columns with --skip-lines 1 --header a,b,c --fill, {skip}"


def _field_of(column: Column) -> str:
    """Only a hidden copy is read by its path. That of a renamed column is its name in the input, not in an output."""
    return column.path[0] if column.path and column.name.startswith(HIDDEN) else column.name


def _checks_of(column: Column, form: Csv) -> int:
    """Returns what the kernel checks in the values of a column."""
    if not column.guessed:
        return 0
    checks = GUESSED | (GAPS if form.is_tolerant else 0)
    if column.type == "float" and column.is_sampled:
        checks |= EXACT
        if form.is_tolerant and not column.markers:  # else zeros at the end are the column's habit
            checks |= SHORTEST
    return checks


def _quoted(text: bytes | bytearray) -> str:
    return "'" + shown(bytes(text[:_SHOWN_BYTES]).rstrip(b"\r\n")) + "'"


def fault_end(reader: TextReader, buffer: bytearray, held: int, *, final: bool) -> int:
    """Returns the offset behind the faulty row at which a reader stopped; 0: more text is needed to know it."""
    return min(reader.fault_end, held) or buffer.find(b"\n", reader.next, held) + 1 or (held if final else 0)


def count_rows(fd: int, form: Csv, header: Header, at: int, stop: int, size: int = -1) -> tuple[int, int]:
    """Counts the rows that begin at an offset or behind it, and before another; a faulty one counts, too.

    Args:
        size: bytes that the file has so far, if more will come; -1: it is whole.

    Returns:
        How many there are, and the offset of the next row. If that is before ``stop``, the text ends there.
    """
    reader = reader_of(form, header, Columns(()), ())
    buffer = bytearray(WINDOW)
    held = 0
    rows = 0
    while at < stop:
        with memoryview(buffer) as view:
            free = view[held:] if size < 0 else view[held : held + max(0, size - at - held)]
            count = read_into(fd, free, at + held)
            free.release()
        held += count
        final = not count and size < 0
        reader.begin(buffer)
        while True:
            while found := reader.read(held, stop - at, final):
                rows += found
            if not reader.fault or not (behind := fault_end(reader, buffer, held, final=final)):
                break
            rows += 1
            reader.begin(buffer, behind)
        done = reader.next
        reader.end()
        if not count:
            return rows, at + done
        if not done:
            if len(buffer) >= ROW_MAX:
                raise BadRecordError(f"a row of {len(buffer):,} bytes or more: byte {at}: check for an unclosed quote")
            buffer += bytes(len(buffer))
        held -= done
        buffer[:held] = buffer[done : done + held]
        at += done
    return rows, at
