"""Parses a schema that the user declares, in the formats that ``mrcore schema`` prints.

A schema is a line ``name type`` for each column, or the JSON object that ``mrcore schema --json`` prints. On a single
line, commas separate the columns: ``id int, amount float``. A name that contains a comma or a newline needs JSON::

    {"columns": [{"name": "id", "type": "int"}, {"name": "a.b", "type": "string", "path": ["a.b"]}]}

A date or timestamp may have its format: ``day date(%d/%m/%Y)``.

A nested JSON value is named by its path, such as ``user.name``. ``path`` is needed only for a key that contains a dot.
"""

from __future__ import annotations

import os
import re

import msgspec

from mrcore.base.urls import fspath_or_url, is_url
from mrcore.errors import UsageError, shown
from mrcore.formats.discovery.paths import Paths
from mrcore.formats.row_form import WIDE_TYPES, Column, check_type
from mrcore.formats.schemas.time_formats import split_type
from mrcore.storage.inputs.remote_files import local_copy
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping
    from typing import TypeAlias

    Given: TypeAlias = str | bytes | os.PathLike[str] | Mapping[str, str]
    """A schema as a user gives it; see :func:`read_schema`."""

HEAD = ["column", "type"]  # the first line that `mrcore schema` prints
_TIME = r"(?:date|timestamp)\(.*?\)"  # the format may contain spaces and commas
_ENTRY = rf"(?:\s{_TIME}(?=\s*(?:,|$))|,(?=\d+\))|[^,])+"


class _Stated(msgspec.Struct, omit_defaults=True):
    name: str
    type: str
    path: tuple[str, ...] = ()


class _Schema(msgspec.Struct):
    columns: list[_Stated]


def read_schema(given: Given, *, is_json: bool = False, is_wide: bool = False) -> tuple[Column, ...]:
    """Parses a user's schema into columns.

    Args:
        given: the path or URL of a schema file; the schema text itself, if it has a space or a newline and names no
            file; or a mapping of column names to types.
        is_json: allow the type ``json``.
        is_wide: allow Parquet's wide types, such as ``uint64``.

    Raises:
        UsageError: the schema is malformed, or has an unknown type or a duplicate column.
        InputError: there is no such file.
    """
    if isinstance(given, str | bytes | os.PathLike):
        path = os.fsencode(fspath_or_url(given))
        if is_url(path):
            with local_copy(path := os.fsencode(Paths([path])[0]), must_exist=True) as copy:
                entries = _parse_schema_text(read_source(copy).decode("utf-8", "replace"), shown(path))
                place = shown(path)
        elif os.path.lexists(path) or not (b" " in path or b"\n" in path):
            entries = _parse_schema_text(read_source(path).decode("utf-8", "replace"), shown(path))
            place = shown(path)
        else:
            entries = _parse_schema_text(os.fsdecode(path), "schema")
            place = "schema"
    else:
        entries = [_Stated(name, kind) for name, kind in given.items()]
        place = "schema"
    columns: dict[str, Column] = {}
    for entry in entries:
        if entry.name in columns:
            raise UsageError(f"duplicate column name: {place}: {entry.name!r}: remove one")
        # "unseen": the sample had no value.
        kind, time_format = split_type("string" if entry.type == "unseen" else entry.type)
        if not (is_wide and kind in WIDE_TYPES):
            check_type(kind, is_json=is_json)
        columns[entry.name] = Column(
            entry.name, kind, path=entry.path or tuple(entry.name.split(".")), format=time_format
        )
    if not columns:
        raise UsageError(f"a schema without columns: {place}: write a line for each, such as: amount float")
    return tuple(columns.values())


def show_schema(columns: Collection[Column]) -> list[dict[str, object]]:
    """Returns the columns as the dicts of the JSON schema format."""
    entries: list[dict[str, object]] = []
    for column in columns:
        is_plain = column.path in ((), tuple(column.name.split(".")))
        entries.append(msgspec.to_builtins(_Stated(column.name, column.type, () if is_plain else column.path)))
    return entries


def _parse_schema_text(text: str, place: str) -> list[_Stated]:
    """Parses schema text, either JSON or ``name type`` entries. ``place`` names its source in errors."""
    if text.lstrip().startswith("{"):
        try:
            return msgspec.json.decode(text, type=_Schema).columns
        except msgspec.DecodeError as error:
            raise UsageError(f"invalid schema: {place}: {error}: mrcore schema --json prints a valid one") from error
    lines = text.splitlines() if "\n" in text else [part.strip() for part in re.findall(_ENTRY, text)]
    entries = []
    for number, line in enumerate(lines, 1):
        time_match = re.fullmatch(rf"(.*?)\s+({_TIME})\s*", line)
        words = [*time_match.groups()] if time_match else line.rsplit(None, 1)
        if not words or line.startswith("# dialect: ") or (number == 1 and line.split() == HEAD):
            continue
        if len(words) < 2:
            raise UsageError(f"a column has no type: {place}, line {number}: {line!r}: write: {words[0]} string")
        entries.append(_Stated(words[0].rstrip(), words[1]))
    return entries
