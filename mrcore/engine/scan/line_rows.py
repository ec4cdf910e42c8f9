"""What a reader of rows must know of plain text: the columns of its lines, and what to say of a faulty one."""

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
    """Opens the files of a source of lines. It has the methods of :class:`mrcore.engine.scan.csv_rows.CsvRows`."""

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

        numbers = re.compile(form.pattern).groupindex
        groups = sorted({numbers[column.name] for column in source.columns if column.name != IS_MATCHED})
        sources = [MATCHED if one.name == IS_MATCHED else groups.index(numbers[one.name]) for one in source.columns]
        self._reader = LineReader(self.columns, sources, matcher_of(form.pattern, groups, is_python=True))

    def open(self, fd: int, path: bytes) -> tuple[LineReader, int]:
        """Returns the kernel that reads a file, and the offset of its first line."""
        return self._reader, 0

    def mended(self, fault: str, line: bytes | bytearray) -> bytes:
        """Returns what a line that is not UTF-8 stands for, if the user has said so; else no bytes."""
        if fault != "not utf-8" or not self._form.decoding:
            return b""
        return decoded_lines(bytes(line).removesuffix(b"\n") + b"\n", self._form.decoding)

    def report(self, reader: TextReader, text: bytearray, path: bytes) -> None:
        """Tells the user of the lines and values that did not fit since the last call."""
        failures = self._reader.failures
        self._reader.failures = {}
        for number, (count, first) in failures.items():
            name = self._wanted[number].name
            if name == IS_MATCHED:
                report_failures(unmatched_lines(show_extract(self._form.pattern)), count, first.decode())
            else:
                report_failures(failures_of_group(name, self._types[name]), count, first.decode())

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column with the fault at which the kernel stopped, or an empty string, and what the fault is."""
        if reader.fault == "not utf-8":
            return "", reader.fault
        column = self._wanted[reader.fault_column]
        return column.name, f"a number out of range for {column.type}64"

    def error(self, fd: int, span: Span, reader: TextReader, base: int) -> BadRecordError:
        """Returns what to say of the line at which the kernel stopped; its text begins at ``base`` of the file."""
        (column, fault) = self.fault_of(reader)
        place = f"{shown(span.path)}, byte {base + reader.fault_at}"
        if column:
            return BadRecordError(f"{fault}: {place}, column {column}: read it as text")
        return BadRecordError(f"{fault}: {place}: give another encoding, or pass errors='replace' to read_text()")
