"""The plain-text part of the row reader: columns extracted from lines, and error messages for malformed lines."""

from __future__ import annotations

import re

from mrcore.engine.expr.conversions import failures_of_group, report_failures, unmatched_lines
from mrcore.errors import BadRecordError, shown
from mrcore.formats.row_form import IS_MATCHED, TextLines, show_extract
from mrcore.formats.schemas.time_formats import split_type
from mrcore.formats.text.encodings import decoded_lines
from mrcore.kernels.formats.line_rows import LINE, MATCHED, LineReader
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import RowSource, Span
    from mrcore.kernels.values.columns import TextReader


class LineRows:
    """Creates the native parser for text lines, with the interface of :class:`mrcore.engine.scan.csv_rows.CsvRows`."""

    def __init__(self, source: RowSource, form: TextLines) -> None:
        self._form = form
        self._wanted = source.columns
        self._types = dict(form.types)
        formats = [split_type(self._types.get(column.name, ""))[1] for column in source.columns]
        self.columns = Columns([column.type for column in source.columns], formats=formats)
        if not form.pattern:
            self._reader = LineReader(self.columns, [LINE] * len(source.columns), None, not form.is_binary)
            return
        from mrcore.engine.regex.search import matcher_of

        group_numbers = re.compile(form.pattern).groupindex
        groups = sorted({group_numbers[column.name] for column in source.columns if column.name != IS_MATCHED})
        sources = [
            MATCHED if column.name == IS_MATCHED else groups.index(group_numbers[column.name])
            for column in source.columns
        ]
        self._reader = LineReader(self.columns, sources, matcher_of(form.pattern, groups, is_python=True))

    def open(self, fd: int, path: bytes) -> tuple[LineReader, int]:
        """Returns the parser for a file, and the offset of its first line."""
        return self._reader, 0

    def mended(self, fault: str, line: bytes | bytearray) -> bytes:
        """Returns a line with invalid UTF-8 repaired as the user's decoding option specifies, or else empty bytes."""
        if fault != "not utf-8" or not self._form.decoding:
            return b""
        return decoded_lines(bytes(line).removesuffix(b"\n") + b"\n", self._form.decoding)

    def report(self, reader: TextReader, text: bytearray, path: bytes) -> None:
        """Warns about lines that did not match the pattern, and values that did not convert, since the last call."""
        failures = self._reader.failures
        self._reader.failures = {}
        for column_index, (count, example) in failures.items():
            name = self._wanted[column_index].name
            if name == IS_MATCHED:
                report_failures(unmatched_lines(show_extract(self._form.pattern)), count, example.decode())
            else:
                report_failures(failures_of_group(name, self._types[name]), count, example.decode())

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column name (empty if there is none) and the description of the parser's current error."""
        if reader.fault == "not utf-8":
            return "", reader.fault
        column = self._wanted[reader.fault_column]
        return column.name, f"a number out of range for {column.type}64"

    def error(self, fd: int, span: Span, reader: TextReader, base: int) -> BadRecordError:
        """Returns the error for the line at which the parser stopped. ``base`` is the file offset of its buffer."""
        (column, fault) = self.fault_of(reader)
        location = f"{shown(span.path)}, byte {base + reader.fault_at}"
        if column:
            return BadRecordError(f"{fault}: {location}, column {column}: read it as text")
        return BadRecordError(f"{fault}: {location}: give another encoding, or pass errors='replace' to read_text()")
