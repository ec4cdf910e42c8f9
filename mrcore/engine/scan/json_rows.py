"""What a reader of rows must know of JSON lines: the columns of their values, and what to say of a faulty line."""

from __future__ import annotations

import json
import re
import shlex

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.base.urls import is_url
from mrcore.errors import BadRecordError, BudgetError, shown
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
MARKS_SHARE = 4  # the marks of a line may take a quarter of the memory
OBJECTS_SHARE = 20  # or less, if its values become Python objects: these take up to 50 bytes for a mark of 4
SHOWN_BYTES = 60
_PIECE = 1 << 20
_DEPTH_MAX = 200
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
_ROUNDED = Kind(
    "numbers_respelled", "numbers lose digits as floats", "--type COLUMN=string keeps the values as they are written"
)


class JsonRows:
    """Opens the files of a source of JSON lines.

    Args:
        memory: bytes that the task may hold.

    Attributes:
        columns: which the kernel fills. If the source wants whole rows, the last one has those lines that have a key
            which is no column.
    """

    def __init__(self, source: RowSource, memory: int = 1 << 32) -> None:
        assert isinstance(source.form, JsonLines)
        self._wanted = source.columns
        self._form = source.form
        self._memory = memory
        self._path = b""
        self._or_skip = "; or skip it with --skip-bad (skip_bad=)" if source.spans else ""  # streams say more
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
        """Makes the JSON canonical in the columns of cells. Returns what is wrong with each row that has none there."""
        faults: dict[int, str] = {}
        for index, normalizer in self._normalizers.items():
            for row in normalizer.run(self.columns, index):
                try:
                    decode_json(bytes(self.columns.view(index, row)))
                except (msgspec.DecodeError, UnicodeDecodeError) as error:
                    faults.setdefault(row, str(error))
        return faults

    def open(self, fd: int, path: bytes) -> tuple[JsonReader, int]:
        """Returns the kernel that reads a file, and the offset of its first line."""
        self._path = path
        return self._reader, len(BOM) if read_at(fd, len(BOM), 0) == BOM else 0

    def open_text(self, name: bytes) -> JsonReader:
        """Returns the kernel for lines that are in no file."""
        self._path = name
        return self._reader

    def mended(self, fault: str, line: bytes | bytearray) -> bytes:
        """Returns what a faulty line stands for, if the user has said so; else an empty text."""
        if not self._form.keeps_last or fault == "structure":
            return b""
        # The kernel stops at a value that does not fit before it sees that a later one replaces it.
        text = bytes(line).strip()
        made = _without_copies(text, _DEPTH_MAX)
        return made + LF if made != text else b""

    def report(self, reader: TextReader, text: bytearray, path: bytes) -> None:
        """Tells the user of the numbers in a text that have lost digits since the last call."""
        if rounded := self._reader.take_rounded():
            count, at, size, index = rounded
            number = shown(bytes(text[at : at + min(size, SHOWN_BYTES)]))
            column = f"column {self._wanted[index].name} of " if index < len(self._wanted) else ""
            report(_ROUNDED, count, f"'{number}' in {column}{shown(path)}")

    def fault_of(self, reader: TextReader) -> tuple[str, str]:
        """Returns the column with the fault at which the kernel stopped, or an empty string, and what the fault is."""
        column = self._column_of(reader)
        return column.name, _FAULTS[reader.fault].format(type=column.type)

    def error(self, fd: int, span: Span, reader: TextReader, base: int) -> BadRecordError:
        """Returns what to say of the line at which the kernel stopped; its text begins at ``base`` of the file."""
        fault = reader.fault
        column = self._column_of(reader)
        at = base + reader.fault_at
        place = f"{self._line(fd, span, base + reader.next)}, byte {at}" + (
            f", column {column.name}" if column.path else ""
        )
        found = _value_in(self._reader.excerpt(max(reader.next, reader.fault_at - 1), 4 * SHOWN_BYTES))
        if fault in ("other type", "too large", "inexact"):
            remedy = _remedy(column, fault, found) + self._or_skip
        elif fault == "duplicate":
            remedy = f"keep the last value with --duplicates last (duplicates='last'), or fix the line{self._or_skip}"
        else:
            start = max(reader.next, reader.fault_at - SHOWN_BYTES // 2)
            found = self._reader.excerpt(start, SHOWN_BYTES).strip()
            remedy = f"fix the line{self._or_skip}"
            if fault == "structure" and not self._form.has_documents and is_document(read_at(fd, _PIECE, 0)):
                remedy = "a file with an array or multi-line objects can be read only when it is complete: "
                remedy += "read it without follow=True, or write one object per line, as jq -c does"
                if is_url(span.path):  # planning looks at the first input, and at a sample of the others
                    remedy = "it has an array or multi-line objects, unlike those that were sampled: "
                    remedy += "name this object first, before the prefix or pattern"
        cut = "..." if len(found) > SHOWN_BYTES else ""
        return BadRecordError(f"{self.fault_of(reader)[1]}: {place}: {shown(found[:SHOWN_BYTES])}{cut}: {remedy}")

    def error_of(self, fd: int, span: Span, at: int, why: str) -> BadRecordError:
        """Returns what to say of the line at offset ``at``, one of whose values is no JSON."""
        return BadRecordError(f"not JSON: {why}: {self._line(fd, span, at)}, byte {at}: fix the line{self._or_skip}")

    def _column_of(self, reader: TextReader) -> Column:
        return self._wanted[reader.fault_column] if 0 <= reader.fault_column < len(self._wanted) else Column("", "")

    def _too_long(self, size: int) -> BudgetError:
        return BudgetError(
            f"a row of {size:,} bytes or more, with more values than fit into memory: {show_input(self._path)}: "
            f"a task has {self._memory:,} bytes of memory: raise --memory (memory=), or lower -j (workers=)"
        )

    def _line(self, fd: int, span: Span, at: int) -> str:
        return line_at(fd, span, at, self._form.has_documents)


def line_at(fd: int, span: Span, at: int, has_documents: bool) -> str:
    """Returns the file, and the number of the line at an offset; of a document that of the row.

    The text before a piece of compressed input is read again, which is not possible of a pipe.
    """
    name = show_input(span.path)
    is_changed = False
    lines = count_byte(fd, LF, span.start if span.packing else 0, at)
    if span.packing == STREAM:
        return name if span.start else f"{name}, {'row' if has_documents else 'line'} {1 + lines}"
    if span.packing and (span.start or has_documents):
        with open_input(span.original) as packed:
            read = text_reader(reader_of(packed), span.packing, span.path)
            if has_documents:
                changed = LinesOfDocuments(read, span.path, is_whole=False)
                read = changed.readinto
            for start in range(0, span.start + 1, _PIECE):
                lines += read_up_to(read, min(_PIECE, span.start + 1 - start)).count(LF, 0, span.start - start)
            is_changed = has_documents and changed.is_document
    return f"{name}, {'row' if is_changed else 'line'} {1 + lines}"


def _value_in(text: bytes) -> bytes:
    """Returns the key or value that begins at the second byte of a text, or at the first if that is its quote."""
    text = text if text.startswith(b'"') else text[1:]
    if found := re.match(_STRING + rb'|[^\s,\]}"\[{]+', text):
        return found[0]
    level = 0
    for mark in re.finditer(_STRING + rb"|[\[\]{}]", text):
        level += (mark[0] in b"[{") - (mark[0] in b"]}")
        if not level:
            return text[: mark.end()]
    return text.strip()


def _remedy(column: Column, fault: str, value: bytes) -> str:
    """Returns the options with which a column takes a value that it does not take as it is."""

    def state(kind: str) -> str:
        return f"--type {shlex.quote(f'{column.name}={kind}')} (types={{{column.name!r}: {kind!r}}})"

    try:
        made = json.loads(value, parse_int=float)
    except ValueError:
        made = []
    text = made if type(made) is str else value.decode(errors="replace")
    is_number = re.fullmatch(r"-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d{1,2})?|NaN|-?Infinity", text, re.ASCII) is not None
    as_text = f"write {state('string')} to read all values as text"
    keeps = "" if column.numbers else f"{state('json')} to copy, group or join values of any type as they are"
    if fault == "inexact":
        return f"write {state('float')} to round it, or {keeps}"
    if column.type in NUMBERS and is_number and (column.type == "int" or type(made) is str) and len(text) < 300:
        if type(made) is not str and fault != "too large":
            keeps = ""
        return f"write {state('float')} to read all values as floats{', or ' if keeps else ''}{keeps}"
    if column.type in TIMES and type(made) is str and re.search(r"\d", text):
        return f"write {remedy_for_time(column.name, column.type, text)}, or {as_text}"
    if fault == "too large" or column.type not in (*NUMBERS, "bool", "string"):
        return ("binary values in JSON are base64: " if column.type == "binary" else "") + as_text
    if column.type == "string":
        return f"{as_text}, or {keeps}"
    ways = [f"write {keeps}"] if keeps else []
    if type(made) not in (list, dict) and len(text) <= SHOWN_BYTES and text.isprintable():
        option = f"--null{'=' if text.startswith('-') else ' '}{shlex.quote(text)}"
        ways.insert(0, f"if it stands for a missing value, write {option} (nulls=[{text!r}])")
    return "; or ".join(ways) or "fix the line"


def _without_copies(value: bytes, depth: int) -> bytes:
    """Returns an object of JSON in which each key has its last value, as it is written, also in objects inside it.

    A text without such keys, or one that is no object, stays as it is.
    """
    if not depth or not value.startswith(b"{") or not value.endswith(b"}"):
        return value
    members: dict[object, bytes] = {}
    level = 0
    start = 1
    colon = 0
    is_same = True
    for mark in re.finditer(_STRING + rb"|[\[\]{},:]", value):
        level += (mark[0] in (b"[", b"{")) - (mark[0] in (b"]", b"}"))
        if level == 1 and mark[0] == b":":
            colon = mark.end()
        elif level == 0 or (level == 1 and mark[0] == b","):
            if colon <= start or (level == 0 and mark.end() < len(value)):
                return value
            written = value[start : colon - 1].strip()
            inner = value[colon : mark.start()].strip()
            try:
                key = json.loads(written) if written.startswith(b'"') else written
            except ValueError:
                key = written
            made = _without_copies(inner, depth - 1)
            is_same &= made == inner and key not in members
            members[key] = b"%b:%b" % (written, made)
            start = mark.end()
    return value if is_same or level else b"{%b}" % b",".join(members.values())
