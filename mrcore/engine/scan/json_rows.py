"""The JSON Lines part of the row reader: parser setup, and error messages for malformed lines."""

from __future__ import annotations

import json
import re

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.base.shell import quote_option
from mrcore.base.urls import is_url
from mrcore.errors import BadRecordError, BudgetError, ErrorCode, shown, with_code
from mrcore.formats.codecs.decompression import reader_of, text_reader
from mrcore.formats.discovery.inputs import STREAM
from mrcore.formats.json.json_documents import LinesOfDocuments, is_document, read_up_to
from mrcore.formats.json.json_text import decode_json, json_decoder, json_normalizer
from mrcore.formats.row_form import BOM, NUMBERS, Column, JsonLines
from mrcore.formats.schemas.time_formats import TIMES, formats_of, remedy_for_time
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.cell_types import JSON_TEXT
from mrcore.kernels.values.columns import Columns
from mrcore.storage.inputs.mapped import open_input, show_input
from mrcore.storage.inputs.remote_files import count_byte, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import RowSource, Span
    from mrcore.kernels.values.columns import TextReader

LF = b"\n"
MARKS_SHARE = 4  # the structural index of a line (its marks) may use a quarter of the memory
OBJECTS_SHARE = 20  # the smaller share if values become Python objects, which take up to 50 bytes per 4-byte mark
SHOWN_BYTES = 60  # limits the length of a value quoted in an error message
_READ_BYTES = 1 << 20  # the bytes read at a time when a file is reread to describe an error
_DEPTH_MAX = 200  # the maximum nesting of objects and arrays
_STRING = rb'"(?>[^"\\]++|\\.)*+"'

_FAULTS = {
    "structure": "a line that is not a JSON object",
    "duplicate": "an object with a duplicate key",
    "too deep": f"objects and arrays nested more than {_DEPTH_MAX} deep",
    "other type": "a value that is not of type {type}",
    "too large": "a number that does not fit type {type}",
    "inexact": "an integer with more digits than type {type} keeps",
    "not utf-8": "text that is not UTF-8",
    "bad escape": "an invalid JSON escape, or half of a surrogate pair",
    "control": "an unescaped control character in a string",
}
_TYPE_FAULTS = ("other type", "too large", "inexact")
_ROUNDED = Kind(
    "numbers_respelled", "numbers lose digits as floats", "--type COLUMN=string keeps the values as they are written"
)


class JsonRows:
    """Creates the native parser for a JSON Lines source, and describes its errors.

    Args:
        memory: the task's memory budget in bytes.

    Attributes:
        columns: the batch that the parser fills. If the source asks for whole rows, an extra last column holds the
            lines that have a key outside the schema.
    """

    def __init__(self, source: RowSource, memory: int = 1 << 32) -> None:
        assert isinstance(source.form, JsonLines)
        self._wanted = source.columns
        self._form = source.form
        self._memory = memory
        self._path = b""
        # Streams add their own instructions for skipping.
        self._or_skip = "; or skip it with --skip-bad N (skip_bad=N)" if source.spans else ""
        columns = (*source.columns, Column("", "json")) if source.whole else source.columns
        types = [column.type for column in columns]
        self.columns = Columns(types, json_decoder(source.form.nulls), formats_of(columns, source.form))
        self._reader = JsonReader(
            self.columns,
            [tuple([key.encode() for key in column.path]) for column in columns],
            [column.guessed for column in columns],
            [text.encode() for text in source.form.nulls],
            [column.type in NUMBERS and bool(column.numbers) for column in columns],
            memory // (OBJECTS_SHARE if "json" in types else MARKS_SHARE),
            self._too_long,
        )
        self._normalizers = {index: json_normalizer() for index, kind in enumerate(types) if kind == JSON_TEXT}

    def normalize(self) -> dict[int, str]:
        """Canonicalizes the batch's JSON text columns. Returns an error message for each row with invalid JSON."""
        faults: dict[int, str] = {}
        for index, normalizer in self._normalizers.items():
            for row in normalizer.run(self.columns, index):
                try:
                    decode_json(bytes(self.columns.view(index, row)))
                except (msgspec.DecodeError, UnicodeDecodeError) as error:
                    faults.setdefault(row, str(error))
        return faults

    def open(self, fd: int, path: bytes) -> tuple[JsonReader, int]:
        """Returns the parser for a file, and the offset of its first line, after any byte order mark."""
        self._path = path
        return self._reader, len(BOM) if read_at(fd, len(BOM), 0) == BOM else 0

    def open_text(self, name: bytes) -> JsonReader:
        """Returns the parser for in-memory lines. ``name`` identifies them in error messages."""
        self._path = name
        return self._reader

    def mended(self, fault: str, line: bytes | bytearray) -> bytes:
        """Returns a rejected line without its duplicate keys, if ``--duplicates last`` is on.

        Returns empty bytes if the option is off or does not change the line.
        """
        if not self._form.keeps_last or fault == "structure":
            return b""
        # Try this for type errors too: the parser stops at a bad value before it sees that a duplicate key replaces it.
        text = bytes(line).strip()
        deduplicated = _drop_duplicate_keys(text, _DEPTH_MAX)
        return deduplicated + LF if deduplicated != text else b""

    def report(self, reader: TextReader, text: bytearray, path: bytes) -> None:
        """Warns about the numbers in ``text`` that lost digits as floats since the last call."""
        if rounded := self._reader.take_rounded():
            count, offset, size, index = rounded
            number = shown(bytes(text[offset : offset + min(size, SHOWN_BYTES)]))
            column = f"column {self._wanted[index].name} of " if index < len(self._wanted) else ""
            report(_ROUNDED, count, f"'{number}' in {column}{shown(path)}")

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column name (empty if there is none) and the description of the parser's current error."""
        column = self._column_of(reader)
        return column.name, _FAULTS[reader.fault].format(type=column.type)

    def error(self, fd: int, span: Span, reader: TextReader, base: int) -> BadRecordError:
        """Returns the error for the line at which the parser stopped, with its location, an excerpt and a remedy.

        Args:
            base: the file offset of the parser's buffer.
        """
        fault = reader.fault
        column = self._column_of(reader)
        offset = base + reader.fault_at
        location = f"{self._line(fd, span, base + reader.next)}, byte {offset}"
        if column.path:
            location += f", column {column.name}"
        excerpt = _value_in(self._reader.excerpt(max(reader.next, reader.fault_at - 1), 4 * SHOWN_BYTES))
        if fault in _TYPE_FAULTS:
            remedy = _remedy(column, fault, excerpt) + self._or_skip
        elif fault == "duplicate":
            remedy = f"keep the last value with --duplicates last (duplicates='last'), or fix the line{self._or_skip}"
        else:
            start = max(reader.next, reader.fault_at - SHOWN_BYTES // 2)
            excerpt = self._reader.excerpt(start, SHOWN_BYTES).strip()
            remedy = f"fix the line{self._or_skip}"
            if fault == "structure" and not self._form.has_documents and is_document(read_at(fd, _READ_BYTES, 0)):
                remedy = "a file with an array or multi-line objects can be read only when it is complete: "
                remedy += "read it without follow=True, or write one object per line, as jq -c does"
                if is_url(span.path):  # the planner inspects only the first input and a sample of the others
                    remedy = "this file has an array or multi-line objects, unlike the files that were sampled: "
                    remedy += "list this file as the first input, before the prefix or pattern"
        ellipsis = "..." if len(excerpt) > SHOWN_BYTES else ""
        error = BadRecordError(
            f"{self.fault_of(reader)[1]}: {location}: {shown(excerpt[:SHOWN_BYTES])}{ellipsis}: {remedy}"
        )
        return with_code(error, ErrorCode.READ_MISMATCH, column.name) if fault in _TYPE_FAULTS else error

    def error_of(self, fd: int, span: Span, offset: int, reason: str) -> BadRecordError:
        """Returns the error for the line at ``offset``, which contains a value that is not valid JSON."""
        return BadRecordError(
            f"not JSON: {reason}: {self._line(fd, span, offset)}, byte {offset}: fix the line{self._or_skip}"
        )

    def _column_of(self, reader: TextReader) -> Column:
        """Returns the column of the parser's current error, or an unnamed column if the error concerns none."""
        return self._wanted[reader.fault_column] if 0 <= reader.fault_column < len(self._wanted) else Column("", "")

    def _too_long(self, size: int) -> BudgetError:
        return BudgetError(
            f"a row of {size:,} bytes or more has more values than fit into memory: {show_input(self._path)}: "
            f"a task has {self._memory:,} bytes of memory: raise --memory (memory=), or lower -j (workers=)"
        )

    def _line(self, fd: int, span: Span, offset: int) -> str:
        """Returns the file name and line number of a byte offset, for an error message."""
        return line_at(fd, span, offset, self._form.has_documents)


def line_at(fd: int, span: Span, offset: int, has_documents: bool) -> str:
    """Returns the file name and line number of a byte offset, for an error message.

    For a JSON document that was converted to lines, the number is labeled as a row. If the span starts in the middle of
    a compressed file, the text before it is decompressed again to count its lines. A pipe cannot be read again, so in
    that case only the name is returned.
    """
    name = show_input(span.path)
    is_converted = False
    lines = count_byte(fd, LF, span.start if span.packing else 0, offset)
    if span.packing == STREAM:
        return name if span.start else f"{name}, {'row' if has_documents else 'line'} {1 + lines}"
    if span.packing and (span.start or has_documents):
        with open_input(span.original) as compressed_fd:
            read = text_reader(reader_of(compressed_fd), span.packing, span.path)
            if has_documents:
                converter = LinesOfDocuments(read, span.path, is_whole=False)
                read = converter.readinto
            for start in range(0, span.start + 1, _READ_BYTES):
                lines += read_up_to(read, min(_READ_BYTES, span.start + 1 - start)).count(LF, 0, span.start - start)
            is_converted = has_documents and converter.is_document
    return f"{name}, {'row' if is_converted else 'line'} {1 + lines}"


def _value_in(text: bytes) -> bytes:
    """Returns the JSON key or value that starts at ``text[1]``, or at ``text[0]`` if that is its opening quote."""
    text = text if text.startswith(b'"') else text[1:]
    if scalar := re.match(_STRING + rb'|[^\s,\]}"\[{]+', text):
        return scalar[0]
    # It is an array or an object: find the matching bracket.
    level = 0
    for token in re.finditer(_STRING + rb"|[\[\]{}]", text):
        level += (token[0] in b"[{") - (token[0] in b"]}")
        if not level:
            return text[: token.end()]
    return text.strip()


def _remedy(column: Column, fault: str, value: bytes) -> str:
    """Returns advice on the options that would make a column accept a JSON value that it has rejected."""

    def state(kind: str) -> str:
        """Returns the command-line and Python options that set the column's type."""
        return f"{quote_option('--type', f'{column.name}={kind}')} (types={{{column.name!r}: {kind!r}}})"

    try:
        parsed = json.loads(value, parse_int=float)
    except ValueError:
        parsed = []
    text = parsed if type(parsed) is str else value.decode(errors="replace")
    is_number = re.fullmatch(r"-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d{1,2})?|NaN|-?Infinity", text, re.ASCII) is not None
    as_text = f"write {state('string')} to read all values as text"
    as_json = "" if column.numbers else f"{state('json')} to copy, group or join values of any type as they are"
    if fault == "inexact":
        return f"write {state('float')} to round it, or {as_json}"
    if column.type in NUMBERS and is_number and (column.type == "int" or type(parsed) is str) and len(text) < 300:
        if type(parsed) is not str and fault != "too large":
            as_json = ""
        return f"write {state('float')} to read all values as floats{', or ' if as_json else ''}{as_json}"
    if column.type in TIMES and type(parsed) is str and re.search(r"\d", text):
        return f"write {remedy_for_time(column.name, column.type, text)}, or {as_text}"
    if fault == "too large" or column.type not in (*NUMBERS, "bool", "string"):
        return ("binary values in JSON are base64: " if column.type == "binary" else "") + as_text
    if column.type == "string":
        return f"{as_text}, or {as_json}"
    remedies = [f"write {as_json}"] if as_json else []
    if type(parsed) not in (list, dict) and len(text) <= SHOWN_BYTES:
        option = quote_option("--null", text)
        remedies.insert(0, f"if it stands for a missing value, write {option} (nulls=[{text!r}])")
    return "; or ".join(remedies) or "fix the line"


def _drop_duplicate_keys(value: bytes, depth: int) -> bytes:
    """Returns a JSON object with only the last value of each duplicate key, recursing up to ``depth`` levels.

    Keys and values keep their original spelling. Text that has no duplicate keys, or is not an object, is returned
    unchanged.
    """
    if not depth or not value.startswith(b"{") or not value.endswith(b"}"):
        return value
    members: dict[object, bytes] = {}
    level = 0
    start = 1
    colon = 0
    is_unchanged = True
    for token in re.finditer(_STRING + rb"|[\[\]{},:]", value):
        level += (token[0] in (b"[", b"{")) - (token[0] in (b"]", b"}"))
        if level == 1 and token[0] == b":":
            colon = token.end()
        elif level == 0 or (level == 1 and token[0] == b","):
            # A top-level member ends here. Give up if it has no colon, or if text follows the object.
            if colon <= start or (level == 0 and token.end() < len(value)):
                return value
            raw_key = value[start : colon - 1].strip()
            raw_value = value[colon : token.start()].strip()
            try:
                key = json.loads(raw_key) if raw_key.startswith(b'"') else raw_key
            except ValueError:
                key = raw_key
            new_value = _drop_duplicate_keys(raw_value, depth - 1)
            is_unchanged &= new_value == raw_value and key not in members
            members[key] = b"%b:%b" % (raw_key, new_value)
            start = token.end()
    return value if is_unchanged or level else b"{%b}" % b",".join(members.values())
