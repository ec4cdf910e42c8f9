"""Parses lines that native code wrote back into elements: ``key TAB number``, or ``key TAB file,file,...``.

A Python stage that reads a native one reads its output as text. Its first operator is a
:class:`mrcore.engine.operators.text.ParseLines`.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import itertools
import json
import re
from decimal import Decimal
from typing import Any, cast

from mrcore.errors import BadRecordError, ErrorCode, with_code
from mrcore.kernels.values.value import DECIMALS, dicts_of, read_value
from mrcore.storage.outputs.documents import unescape

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.operators.text import ParseLines

    Columns = tuple[tuple[str, str], ...]  # names and types

OTHER_ENCODING = "give another encoding, or omit it to read bytes, or pass errors='replace' to read_text()"
NULL = rb"\N"
# Lines per batch when rows are parsed column by column.
LINES_AT_ONCE = 8192
_FILE = rb"(?s)(?:[^\\,]|\\.)+"


def parser_of(operator: ParseLines) -> Callable[[bytes], Any]:
    """Returns the function that parses a line, without its newline, into an element."""
    if operator.content == "row":
        return functools.partial(read_row, operator.columns)
    parse = PARSERS[operator.content]
    return parse if operator.encoding is None else functools.partial(decoded, parse, operator.encoding)


def read_count(line: bytes) -> tuple[bytes, int]:
    """Parses ``key TAB count`` into a pair."""
    key, _, count = line.rpartition(b"\t")
    return key, int(count)


def read_row(columns: Columns, line: bytes) -> dict[str, Any]:
    """Parses an escaped TSV line from :class:`mrcore.kernels.values.columns.LineWriter` into a row."""
    fields = line.split(b"\t")
    return {
        name: _VALUES[kind](field) if kind in _VALUES else _read_other(kind, field)
        for (name, kind), field in zip(columns, fields, strict=True)
    }


def read_lines(read: Callable[[bytes], Any], lines: Iterable[bytes]) -> list[Any]:
    """Parses each line with ``read``, after removing its newline. Rows are parsed in batches."""
    if isinstance(read, functools.partial) and read.func is read_row:
        rows = list[Any]()
        lines = iter(lines)
        columns = cast("Columns", read.args[0])
        while batch := list(itertools.islice(lines, LINES_AT_ONCE)):
            rows += _read_rows(columns, batch)
        return rows
    return [read(line.removesuffix(b"\n")) for line in lines]


def _read_rows(columns: Columns, lines: list[bytes]) -> list[dict[str, Any]]:
    """Parses TSV lines into rows column by column, which is much faster than :func:`read_row` on each line."""
    fields = b"\t".join([line.removesuffix(b"\n") for line in lines]).split(b"\t")
    if len(fields) != len(lines) * len(columns):
        return [read_row(columns, line.removesuffix(b"\n")) for line in lines]
    values = [_column(kind, fields[index :: len(columns)]) for index, (_, kind) in enumerate(columns)]
    return dicts_of(tuple([name for name, _ in columns]), values)


def _column(kind: str, fields: list[bytes]) -> list[Any]:
    """Parses the TSV fields of one column as values of type ``kind``."""
    if kind in ("int", "float"):
        with contextlib.suppress(ValueError):  # a null marker fails here and takes the slow path
            return list(map(int if kind == "int" else float, fields))
    read = _VALUES.get(kind) or functools.partial(_read_other, kind)
    return [read(field) for field in fields]


def _read_other(kind: str, field: bytes) -> Any:
    """Parses a TSV field whose type has no entry in ``_VALUES``, such as a date, a decimal or a list."""
    if not kind.startswith("list of "):
        return None if field == NULL else read_value(kind, field)
    element_type = kind.removeprefix("list of ")
    if element_type in DECIMALS:
        return json.loads(field, parse_int=Decimal, parse_float=Decimal)
    items = json.loads(unescape(field))
    if element_type == "binary":
        return [base64.b64decode(text) for text in items]
    return (
        [read_value(element_type, text.encode()) for text in items] if element_type in ("date", "timestamp") else items
    )


def _binary(field: bytes) -> bytes | None:
    return None if field == NULL else unescape(field)


def _string(field: bytes) -> str | None:
    if b"\\" not in field:
        return field.decode()
    return None if field == NULL else unescape(field).decode()


_VALUES: dict[str, Callable[[bytes], Any]] = {
    "int": lambda field: None if field == NULL else int(field),
    "float": lambda field: None if field == NULL else float(field),
    "string": _string,
    "binary": _binary,
}


def read_key(line: bytes) -> bytes:
    """Returns the part of a line before its last tab."""
    return line.rpartition(b"\t")[0]


def read_files(line: bytes) -> tuple[bytes, list[bytes]]:
    """Returns a key and its files, whose names :func:`mrcore.kernels.text.postings.escape_path` wrote."""
    key, _, files = line.rpartition(b"\t")
    escaped_paths = files.split(b",") if b"\\" not in files else re.findall(_FILE, files)
    return key, [unescape(path) for path in escaped_paths]


def read_counted_files(line: bytes) -> tuple[bytes, list[tuple[bytes, int]]]:
    """Returns a key and its files, each with the number of times that the key is in it."""
    key, _, files = line.rpartition(b"\t")
    entries = files.split(b",") if b"\\" not in files else re.findall(_FILE, files)
    pairs = (entry.rpartition(b":") for entry in entries)
    return key, [(unescape(path), int(count)) for path, _, count in pairs]


def decoded(read: Callable[[bytes], Any], encoding: str, line: bytes) -> Any:
    """Parses a line with ``read``, and decodes the key of the result to str.

    Raises:
        BadRecordError: the key is not valid in this encoding. Native code does not validate the bytes of a text.
    """
    element = read(line)
    key = element[0] if isinstance(element, tuple) else element
    try:
        text = key.decode(encoding)
    except UnicodeDecodeError as error:
        raise with_code(BadRecordError(f"not {encoding}: {key!r}: {OTHER_ENCODING}"), ErrorCode.UNDECODABLE) from error
    return (text, element[1]) if isinstance(element, tuple) else text


PARSERS: dict[str, Callable[[bytes], Any]] = {
    "line": bytes,
    "key": read_key,
    "count": read_count,
    "files": read_files,
    "counted files": read_counted_files,
}
"""The parser for each kind of line content."""
