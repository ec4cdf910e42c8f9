"""The header line of CSV files, where their rows end, and how Python writes a row."""

from __future__ import annotations

import codecs
import csv
import datetime
import functools
import io
import re
from decimal import Decimal
from typing import Any

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.errors import BadRecordError, shown
from mrcore.formats.json.json_text import field_text
from mrcore.formats.row_form import BOM
from mrcore.kernels.formats.csv import CsvReader
from mrcore.storage.inputs.remote_files import read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.formats.row_form import Column, Csv
    from mrcore.kernels.values.columns import Columns

_PAGE = 4 << 10  # bytes that are read at first, because planning checks the header of every file
HEADER_BYTES = 64 << 10  # read unless the first line is the header
HEADER_BYTES_MAX = 16 << 20  # with all lines above it
TITLE_LINES_MAX = 50  # above a header, besides comments
DELIMITERS = ",\t;|\x01^"  # that are detected; Hive writes Ctrl-A
_SEP = re.compile(rb'"?sep=(.)"?[,;\t]*\r?\n', re.IGNORECASE)
_SPECIAL = {one: re.compile(rb'[%b"\r\n]' % one) for one in (b",", b"\t")}  # what a text without quotes cannot have


class Header(NamedTuple):
    """The header of a file.

    Attributes:
        names: of its columns.
        end: the offset of its first row.
        line: its bytes, without the line end.
        leading: how many fields without a name come before the columns.
        title: the first line above it that is not blank, if it was looked for.
        renamed: the names that were made up for fields whose own are taken.
        first_row: if the header is only implied, the row that stands in its place.
    """

    names: tuple[str, ...]
    end: int
    line: bytes = b""
    leading: int = 0
    title: bytes = b""
    renamed: tuple[str, ...] = ()
    first_row: bytes = b""


class Split(NamedTuple):
    """How a line is split into fields."""

    delimiter: str
    quote: str
    skip_spaces: bool

    @classmethod
    def of(cls, form: Csv) -> Split:
        """Returns that of a form."""
        return cls(form.delimiter, form.quote, form.skip_spaces)


def split_rows(lines: Iterable[str], split: Split) -> Iterator[tuple[list[str], int]]:
    """Yields the fields of each row, and how many lines have been read. Stray quotes are text.

    Raises:
        csv.Error: a line has a CR in it, or a field is very long.
    """
    quoting: Any = {"quotechar": split.quote} if split.quote else {"quotechar": None, "quoting": csv.QUOTE_NONE}
    reader = csv.reader(lines, delimiter=split.delimiter, skipinitialspace=split.skip_spaces, **quoting)
    for cells in reader:
        yield cells, reader.line_num


def reader_of(
    form: Csv, header: Header, columns: Columns, places: Sequence[int | None], guessed: Sequence[int] = ()
) -> CsvReader:
    """Returns a kernel that reads the rows below a header.

    Args:
        places: the index of each column among the header's names; None for one that the file lacks.
    """
    separators = form.separators_of(["" if place is None else header.names[place] for place in places])
    fields = [None if place is None else header.leading + place for place in places]
    return CsvReader(
        columns,
        max(1, header.leading + len(header.names)),
        fields,
        guessed,
        separators=[pair.encode() for pair in separators],
        delimiter=form.delimiter.encode(),
        quote=form.quote.encode(),
        nulls=[null.encode() for null in form.nulls],
        escape=b"" if form.escape == form.quote else form.escape.encode(),
        comment=form.comment.encode(),
        keeps_rows=form.keeps_complete_rows,
        lazy_quotes=form.lazy_quotes,
        skip_spaces=form.skip_spaces,
        drop_empty=form.drop_empty_rows,
        leading=header.leading,
        trailing=form.trailing,
        header=header.line if form.repeats_header else b"",
    )


def read_header(fd: int, path: bytes, form: Csv, *, may_grow: bool = False) -> Header:
    """Reads the header of a file. It has no names if the file has none, or with ``may_grow`` none so far.

    Raises:
        BadRecordError: the header line has a name twice, is too long, or is no row.
    """
    size = _PAGE
    while True:
        head = read_at(fd, size, 0)
        found = None if form.implied_header else _header_of_line(head[: head.find(b"\n") + 1], form)
        if not found and len(head) == size == _PAGE:
            size = HEADER_BYTES
            continue
        if found := found or header_in(head, path, form, is_whole=len(head) < size and not may_grow):
            return found
        if len(head) < size:
            return Header((), 0)
        if size >= HEADER_BYTES_MAX:
            raise BadRecordError(f"no header in the first {size >> 20} MiB: {shown(path)}: is it CSV?")
        size *= 4


@functools.lru_cache(16)
def _header_of_line(line: bytes, form: Csv) -> Header | None:
    """Returns the header if the first line is surely it. Many small files have the same one."""
    try:
        found = header_in(line, b"", form, is_whole=False)
    except BadRecordError:
        return None
    return found if found and form.names is None and found.names == (form.header or found.names) else None


def header_in(head: bytes, path: bytes, form: Csv, *, is_whole: bool) -> Header | None:
    """Returns the header in the first bytes of a file; None if more are needed. Errors are those of read_header()."""
    if form.implied_header:
        return _own_or_implied(head, path, form, is_whole=is_whole)
    if found := utf_16(head):
        raise BadRecordError(f"text in UTF-16: {shown(path)}: add --encoding {found}")
    at = behind_lines(head, len(BOM) if head.startswith(BOM) else 0, form.skip_lines)
    if at < 0:
        return Header(form.names or (), len(head)) if is_whole else None
    if form.is_tolerant:
        at = sep_line(head, at)[1]
    if form.names is not None:
        return Header(form.names, at) if is_whole or not form.is_tolerant or b"\n" in head else None
    first = None
    title = b""
    lines = 0
    titles = 0
    known = set(form.header)
    while at < len(head) and titles <= TITLE_LINES_MAX:
        end = head.find(b"\n", at) + 1 or len(head)
        line = head[at:end]
        lines = lines + 1
        if line.strip(b" \r\n" if form.is_tolerant else b"\r\n"):
            is_comment = bool(form.comment) and line.startswith(form.comment.encode())
            header = _header_at(head, at, path, form, is_whole=is_whole)
            if header is None:
                return None
            names = _checked(header, path, form).names if form.is_tolerant else header.names
            is_known = 2 * len(known.intersection(names)) > len(known)
            if (is_known and len(header.names) >= len(known)) or not (known or is_comment):
                return _checked(header._replace(title=title), path, form)
            first = first or (None if is_comment else header)
            title = title or line.rstrip()
            if not is_comment and not line.startswith(b"#") and line.strip(form.delimiter.encode() + b" \r\n"):
                titles += 1
                if lines > form.title_lines and len(header.names) >= len(known) > 0 and "" not in header.names:
                    break  # a row, or the header of another table
        elif not is_whole and end == len(head):
            return None
        at = end
    if not is_whole and at >= len(head) and (first is None or lines <= form.title_lines):
        return None
    return Header((), len(head)) if first is None else _checked(first, path, form)


def _own_or_implied(head: bytes, path: bytes, form: Csv, *, is_whole: bool) -> Header | None:
    """Returns the header of a later file of a log, whose writer may have written one only once."""
    plain = replace(form, implied_header=b"")
    known = header_in(form.implied_header, path, plain, is_whole=True)
    if form.names is None and known is not None and known.names:
        first = header_in(head, path, replace(plain, header=known.names, is_tolerant=True), is_whole=is_whole)
        if first is None:
            return None
        if first.names and not any(name and name in known.names for name in first.names):
            return known._replace(end=len(BOM) if head.startswith(BOM) else 0, title=b"", first_row=first.line)
    return header_in(head, path, plain, is_whole=is_whole)


def sep_line(head: bytes, at: int) -> tuple[str, int]:
    """Returns the delimiter that a line ``sep=;`` names for Excel and the offset behind it, if such a line is there."""
    found = _SEP.match(head, at)
    return (found[1].decode(), found.end()) if found and found[1].isascii() and found[1] != b"\r" else ("", at)


def _header_at(head: bytes, at: int, path: bytes, form: Csv, *, is_whole: bool) -> Header | None:
    text = io.BytesIO(head)
    text.seek(at)
    try:
        names, _ = next(split_rows((line.decode("utf-8", "replace") for line in text), Split.of(form)))
    except csv.Error as error:
        if b"\r" in head[at : text.tell()].rstrip(b"\r\n"):
            remedy = "write it anew, as with tr '\\r' '\\n'"
            raise BadRecordError(f"lines that end in CR without LF: {shown(path)}: {remedy}") from error
        raise BadRecordError(f"the header is not valid CSV: {shown(path)}: {error}") from error
    line = head[at : text.tell()]
    is_open = bool(form.quote) and text.tell() == len(head) and names[-1].endswith("\n")
    if not is_whole and (is_open or not line.endswith(b"\n")):
        return None
    names = ([""] if form.row_names else []) + names
    named = [index for index, name in enumerate(names) if name.strip()] or [0]
    leading = min(form.leading, named[0])
    end = max(len(names) - form.trailing, named[-1] + 1)
    return Header(tuple(names[leading:end]), text.tell(), line.rstrip(b"\r\n"), leading)


def _checked(header: Header, path: bytes, form: Csv) -> Header:
    """Returns a header whose names differ."""
    taken = set(header.names)
    made = dict[str, None]()
    renamed = []
    numbers = dict[str, int]()
    if len(taken) == len(header.names):
        return header
    for place, name in enumerate(header.names, 1):
        if name in made:
            if not form.is_tolerant:
                remedy = "rename one in the header line, or name all of them, as in --skip-lines 1 --header a,b,c"
                raise BadRecordError(f"duplicate column name: {shown(path)}: {name!r}: {remedy}")
            old = name
            name = name or f"c{place}"
            while name in taken:
                numbers[old] = numbers.get(old, 0) + 1
                name = f"{old}_{numbers[old]}"
            taken.add(name)
            renamed.append(name)
        made[name] = None
    return header._replace(names=tuple(made), renamed=tuple(renamed))


def hint(names: Sequence[str], form: Csv) -> str:
    """Returns a hint for a message if the only column looks like several with another delimiter."""
    others = [one for one in DELIMITERS + ":" if one != form.delimiter and one in names[0]] if len(names) == 1 else []
    return f": if {others[0]!r} separates the columns, use {delimiter_option(others[0])}" if others else ""


def delimiter_option(delimiter: str) -> str:
    """Returns the option that states a delimiter, as one types it."""
    return "--delimiter tab" if delimiter == "\t" else f"--delimiter {delimiter!r}"


def utf_16(head: bytes) -> str:
    """Returns the name of the encoding of a text in UTF-16 that begins with these bytes; empty if it is no such text.

    Without a byte order mark, plain letters have zeros between them.
    """
    if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    even = head[:16:2]
    odd = head[1:16:2]
    if not odd or any(even) == any(odd):
        return ""
    return "utf-16-le" if any(even) else "utf-16-be"


def behind_lines(text: bytes, at: int, count: int) -> int:
    """Returns the offset behind so many lines, or -1 if the text has fewer."""
    for _ in range(count):
        at = text.find(b"\n", at) + 1
        if not at:
            return -1
    return at


def fill_row(row: bytes | bytearray, missing: int, form: Csv) -> bytes:
    """Returns a row that lacks so many fields, with nulls behind it."""
    return bytes(row).rstrip(b"\r\n") + form.delimiter.encode() * missing + b"\n"


def encode_row(values: Iterable[Any], delimiter: bytes = b",") -> bytes:
    """Returns a line of CSV, as native code writes it (``csrc/values/mr_lines.h``); the delimiter may also be TAB."""
    special = _SPECIAL[delimiter]
    return delimiter.join([_encode(value, special) for value in values]) + b"\n"


def encode_below_header(values: Sequence[Any], names: tuple[str, ...], delimiter: bytes = b",") -> bytes:
    """Does the same for a row of a file. One that equals the header gets quotes, or readers would skip it."""
    if values and values[0] == names[0] and tuple(values) == names:
        return delimiter.join([quoted(name.encode()) for name in names]) + b"\n"
    return encode_row(values, delimiter)


def quoted(text: bytes) -> bytes:
    """Returns a field in quotes."""
    return b'"%s"' % text.replace(b'"', b'""')


def head_of(form: str, columns: Iterable[Column]) -> bytes:
    """Returns what a file of rows begins with: a line of the columns' names, if its form has one."""
    delimiter = {"csv": b",", "tabs": b"\t"}.get(form)
    return b"" if delimiter is None else encode_row([column.name for column in columns], delimiter)


def _encode(value: Any, special: re.Pattern[bytes]) -> bytes:
    if value is None:
        return b""
    if type(value) is int or type(value) is float:
        return str(value).encode()
    text = field_text(value)
    return quoted(text) if not text or special.search(text) else text


def text_of(value: Any) -> str:
    """Returns a value as text: times in the form of ISO 8601, and decimals with all their places."""
    if isinstance(value, datetime.date):
        return value.isoformat()
    return format(value, "f") if type(value) is Decimal else str(value)


def row_end(text: bytes, at: int, quote: bytes) -> int:
    """Returns the offset behind the first line end that is not inside quotes, or 0."""
    inside = False
    while end := text.find(b"\n", at) + 1:
        inside ^= bool(quote) and text.count(quote, at, end) % 2 == 1
        if not inside:
            return end
        at = end
    return 0
