"""Reads the header of a CSV file, finds row boundaries, and encodes rows in Python."""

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

from mrcore.base.shell import quote_option
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BadRecordError, InputError, shown
from mrcore.formats.json.json_text import field_text
from mrcore.formats.row_form import BOM, PairLines
from mrcore.kernels.formats.csv import FIELDS_MAX, CsvReader
from mrcore.storage.inputs.remote_files import read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.formats.row_form import Column, Csv
    from mrcore.kernels.values.columns import Columns

_PAGE = 4 << 10  # the size of the first read; small, because planning checks the header of every file
HEADER_BYTES = 64 << 10  # the size of the second read, if the first line is not the header
HEADER_BYTES_MAX = 16 << 20  # includes all lines above the header
TITLE_LINES_MAX = 50  # the most lines allowed above a header, not counting comments
DELIMITERS = ",\t;|\x01^"  # the candidates for detection; Hive writes Ctrl-A
_SEP = re.compile(rb'"?sep=(.)"?[,;\t]*\r?\n', re.IGNORECASE)
# For each delimiter, the bytes that force a field to be quoted.
_SPECIAL = {delimiter: re.compile(rb'[%b"\r\n]' % delimiter) for delimiter in (b",", b"\t")}


class Header(NamedTuple):
    """The header of a file.

    Attributes:
        names: the column names.
        end: the offset of the first row.
        line: the bytes of the header line, without the line ending.
        leading: the number of unnamed fields before the first column.
        title: the first non-blank line above the header, if the header was searched for.
        renamed: the names that were generated to replace duplicates.
        first_row: if the file has no header and inherits one from an earlier file, its first row.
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
        """Returns the field-splitting settings of a CSV dialect."""
        return cls(form.delimiter, form.quote, form.skip_spaces)


def split_rows(lines: Iterable[str], split: Split) -> Iterator[tuple[list[str], int]]:
    """Yields the fields of each row, and the number of lines read so far. Stray quotes are literal text.

    Raises:
        csv.Error: a line contains a CR, or a field is too long.
    """
    quoting: Any = {"quotechar": split.quote} if split.quote else {"quotechar": None, "quoting": csv.QUOTE_NONE}
    reader = csv.reader(lines, delimiter=split.delimiter, skipinitialspace=split.skip_spaces, **quoting)
    for cells in reader:
        yield cells, reader.line_num


class _TooManyFieldsError(InputError, ValueError):
    """A row has more fields than the native reader accepts."""


def reader_of(
    form: Csv,
    header: Header,
    columns: Columns,
    places: Sequence[int | None],
    guessed: Sequence[int] = (),
    *,
    path: bytes = b"",
) -> CsvReader:
    """Returns a native CSV reader that parses the rows below a header into ``columns``.

    Args:
        places: the index of each column in the header's names, or None if the file lacks the column.
        path: the file, for the error if it has too many fields.
    """
    if (field_count := max(header.leading + len(header.names), form.trailing)) > FIELDS_MAX:
        raise _TooManyFieldsError(
            f"too many fields: {shown(path) or 'the input'}: a row has {field_count:,} or more, and the limit is "
            f"{FIELDS_MAX:,}: check the delimiter and the line ends, or read the file as lines of text"
        )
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
        from_right=isinstance(form, PairLines),
        leading=header.leading,
        trailing=form.trailing,
        header=header.line if form.repeats_header else b"",
    )


def read_header(fd: int, path: bytes, form: Csv, *, may_grow: bool = False) -> Header:
    """Reads the header of a file. The result has no names if there is no header, or with ``may_grow``, none yet.

    Raises:
        BadRecordError: the header has a duplicate name, is too long, or is not valid CSV.
    """
    size = _PAGE
    while True:
        head = read_at(fd, size, 0)
        header = None if form.implied_header else _header_of_line(head[: head.find(b"\n") + 1], form)
        if not header and len(head) == size == _PAGE:
            size = HEADER_BYTES
            continue
        if header := header or header_in(head, path, form, is_whole=len(head) < size and not may_grow):
            return header
        if len(head) < size:
            return Header((), 0)
        if size >= HEADER_BYTES_MAX:
            raise BadRecordError(f"no header in the first {size >> 20} MiB: {shown(path)}: check that the file is CSV")
        size *= 4


@functools.lru_cache(16)
def _header_of_line(line: bytes, form: Csv) -> Header | None:
    """Parses a first line that is certainly the header, or returns None. Cached, as many small files share a header."""
    try:
        header = header_in(line, b"", form, is_whole=False)
    except BadRecordError:
        return None
    return header if header and form.names is None and header.names == (form.header or header.names) else None


def header_in(head: bytes, path: bytes, form: Csv, *, is_whole: bool) -> Header | None:
    """Finds the header in the first bytes of a file. Returns None if more bytes are needed.

    Raises the same errors as :func:`read_header`.
    """
    if isinstance(form, PairLines) and not form.skip_lines:  # even a byte order mark belongs to the first key
        return Header(form.names or (), 0)
    if form.implied_header:
        return _own_or_implied(head, path, form, is_whole=is_whole)
    if encoding := utf_16(head):
        raise BadRecordError(f"the file has text in UTF-16: {shown(path)}: add --encoding {encoding}")
    offset = offset_after_lines(head, len(BOM) if head.startswith(BOM) else 0, form.skip_lines)
    if offset < 0:
        return Header(form.names or (), len(head)) if is_whole else None
    if form.is_tolerant:
        offset = sep_line(head, offset)[1]
    if form.names is not None:
        return Header(form.names, offset) if is_whole or not form.is_tolerant or b"\n" in head else None
    # Skip titles and comments until a line has more than half of the expected names. If there is no such line, use the
    # first line that is not a comment.
    first_candidate = None
    title = b""
    line_count = 0
    title_count = 0
    expected_names = set(form.header)
    while offset < len(head) and title_count <= TITLE_LINES_MAX:
        end = head.find(b"\n", offset) + 1 or len(head)
        line = head[offset:end]
        line_count = line_count + 1
        if line.strip(b" \r\n" if form.is_tolerant else b"\r\n"):
            is_comment = bool(form.comment) and line.startswith(form.comment.encode())
            header = _header_at(head, offset, path, form, is_whole=is_whole)
            if header is None:
                return None
            names = _with_unique_names(header, path, form).names if form.is_tolerant else header.names
            is_match = 2 * len(expected_names.intersection(names)) > len(expected_names)
            if (is_match and len(header.names) >= len(expected_names)) or not (expected_names or is_comment):
                return _with_unique_names(header._replace(title=title), path, form)
            first_candidate = first_candidate or (None if is_comment else header)
            title = title or line.rstrip()
            if not is_comment and not line.startswith(b"#") and line.strip(form.delimiter.encode() + b" \r\n"):
                title_count += 1
                if (
                    line_count > form.title_lines
                    and len(header.names) >= len(expected_names) > 0
                    and "" not in header.names
                ):
                    break  # a row, or the header of another table
        elif not is_whole and end == len(head):
            return None
        offset = end
    if not is_whole and offset >= len(head) and (first_candidate is None or line_count <= form.title_lines):
        return None
    return Header((), len(head)) if first_candidate is None else _with_unique_names(first_candidate, path, form)


def _own_or_implied(head: bytes, path: bytes, form: Csv, *, is_whole: bool) -> Header | None:
    """Returns the header of a log file whose writer may have put the header only in an earlier file.

    That earlier header, ``form.implied_header``, is used if the file's first line has none of its names. Returns None
    if more bytes are needed.
    """
    plain = replace(form, implied_header=b"")
    implied = header_in(form.implied_header, path, plain, is_whole=True)
    if form.names is None and implied is not None and implied.names:
        first = header_in(head, path, replace(plain, header=implied.names, is_tolerant=True), is_whole=is_whole)
        if first is None:
            return None
        if first.names and not any(name and name in implied.names for name in first.names):
            return implied._replace(end=len(BOM) if head.startswith(BOM) else 0, title=b"", first_row=first.line)
    return header_in(head, path, plain, is_whole=is_whole)


def sep_line(head: bytes, offset: int) -> tuple[str, int]:
    """Parses Excel's ``sep=;`` line. Returns its delimiter and its end offset, or ``("", offset)`` if it is absent."""
    match = _SEP.match(head, offset)
    return (match[1].decode(), match.end()) if match and match[1].isascii() and match[1] != b"\r" else ("", offset)


def _header_at(head: bytes, offset: int, path: bytes, form: Csv, *, is_whole: bool) -> Header | None:
    """Parses the record at ``offset`` as a header, without unnamed edge columns. Returns None if it is incomplete."""
    text = io.BytesIO(head)
    text.seek(offset)
    try:
        names, _ = next(split_rows((line.decode("utf-8", "replace") for line in text), Split.of(form)))
    except csv.Error as error:
        if b"\r" in head[offset : text.tell()].rstrip(b"\r\n"):
            remedy = "convert the line endings, for example with tr '\\r' '\\n'"
            raise BadRecordError(f"lines end in CR without LF: {shown(path)}: {remedy}") from error
        raise BadRecordError(f"the header is not valid CSV: {shown(path)}: {error}") from error
    line = head[offset : text.tell()]
    has_open_quote = bool(form.quote) and text.tell() == len(head) and names[-1].endswith("\n")
    if not is_whole and (has_open_quote or not line.endswith(b"\n")):
        return None
    names = ([""] if form.row_names else []) + names
    named_indices = [index for index, name in enumerate(names) if name.strip()] or [0]
    leading = min(form.leading, named_indices[0])
    end = max(len(names) - form.trailing, named_indices[-1] + 1)
    return Header(tuple(names[leading:end]), text.tell(), line.rstrip(b"\r\n"), leading)


def _with_unique_names(header: Header, path: bytes, form: Csv) -> Header:
    """Returns the header with duplicate names numbered. Raises ``BadRecordError`` for them unless ``is_tolerant``."""
    used_names = set(header.names)
    unique_names = dict[str, None]()
    renamed = []
    numbers = dict[str, int]()
    if len(used_names) == len(header.names):
        return header
    for position, name in enumerate(header.names, 1):
        if name in unique_names:
            if not form.is_tolerant:
                remedy = "rename one in the header line, or name all of them, as in --skip-lines 1 --header a,b,c"
                raise BadRecordError(f"duplicate column name: {shown(path)}: {name!r}: {remedy}")
            original = name
            name = name or f"c{position}"
            while name in used_names:
                numbers[original] = numbers.get(original, 0) + 1
                name = f"{original}_{numbers[original]}"
            used_names.add(name)
            renamed.append(name)
        unique_names[name] = None
    return header._replace(names=tuple(unique_names), renamed=tuple(renamed))


def delimiter_hint(names: Sequence[str], form: Csv) -> str:
    """Returns a hint to append to an error if the only column name contains another likely delimiter, else empty."""
    candidates = (
        [delimiter for delimiter in DELIMITERS + ":" if delimiter != form.delimiter and delimiter in names[0]]
        if len(names) == 1
        else []
    )
    return f": if {candidates[0]!r} separates the columns, use {delimiter_option(candidates[0])}" if candidates else ""


def delimiter_option(delimiter: str) -> str:
    """Returns the command-line option that selects this delimiter."""
    return quote_option("--delimiter", {"\t": "tab", "\x01": "\\x01"}.get(delimiter, delimiter))


def utf_16(head: bytes) -> str:
    """Returns the UTF-16 variant that a file's first bytes indicate, or an empty string if they are not UTF-16.

    Without a byte order mark, UTF-16 is recognized by the zero bytes between ASCII characters.
    """
    if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    even = head[:16:2]
    odd = head[1:16:2]
    if not odd or any(even) == any(odd):
        return ""
    return "utf-16-le" if any(even) else "utf-16-be"


def offset_after_lines(text: bytes, offset: int, count: int) -> int:
    """Skips ``count`` lines from ``offset`` and returns the new offset, or -1 if the text has fewer lines."""
    for _ in range(count):
        offset = text.find(b"\n", offset) + 1
        if not offset:
            return -1
    return offset


def fill_row(row: bytes | bytearray, missing: int, form: Csv) -> bytes:
    """Returns a short row padded with ``missing`` empty fields, which read as null."""
    return bytes(row).rstrip(b"\r\n") + form.delimiter.encode() * missing + b"\n"


def encode_row(values: Iterable[Any], delimiter: bytes = b",") -> bytes:
    """Encodes values as a CSV or TSV line, exactly as native code does (``csrc/values/mr_lines.h``)."""
    special = _SPECIAL[delimiter]
    return delimiter.join([_encode(value, special) for value in values]) + b"\n"


def encode_below_header(values: Sequence[Any], names: tuple[str, ...], delimiter: bytes = b",") -> bytes:
    """Encodes a data row as CSV. A row that equals the header is fully quoted, so that readers do not skip it."""
    if values and values[0] == names[0] and tuple(values) == names:
        return delimiter.join([quoted(name.encode()) for name in names]) + b"\n"
    return encode_row(values, delimiter)


def quoted(text: bytes) -> bytes:
    """Returns a field in quotes."""
    return b'"%s"' % text.replace(b'"', b'""')


def head_of(form: str, columns: Iterable[Column]) -> bytes:
    """Returns the header line of CSV or TSV output, or empty bytes for other formats."""
    delimiter = {"csv": b",", "tabs": b"\t"}.get(form)
    return b"" if delimiter is None else encode_row([column.name for column in columns], delimiter)


def _encode(value: Any, special: re.Pattern[bytes]) -> bytes:
    """Encodes one CSV field. Null is empty; text is quoted if it is empty or matches ``special``."""
    if value is None:
        return b""
    if type(value) is int or type(value) is float:
        return str(value).encode()
    text = field_text(value)
    return quoted(text) if not text or special.search(text) else text


def text_of(value: Any) -> str:
    """Formats a value as text: dates and timestamps in ISO 8601, and decimals without an exponent."""
    if isinstance(value, datetime.date):
        return value.isoformat()
    return format(value, "f") if type(value) is Decimal else str(value)


def row_end(text: bytes, offset: int, quote: bytes) -> int:
    """Returns the offset after the next newline outside quotes, or 0 if there is none."""
    is_in_quotes = False
    while end := text.find(b"\n", offset) + 1:
        is_in_quotes ^= bool(quote) and text.count(quote, offset, end) % 2 == 1
        if not is_in_quotes:
            return end
        offset = end
    return 0
