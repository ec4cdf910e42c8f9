"""Reads what a user states of the columns of files: a schema, as ``mrcore schema`` prints it.

It is a line ``name type`` for each column, or the JSON object that ``mrcore schema --json`` prints. In a text without
line ends, commas separate the columns: ``id int, amount float``. A name with a comma or a line end in it needs JSON::

    {"columns": [{"name": "id", "type": "int"}, {"name": "a.b", "type": "string", "path": ["a.b"]}]}

A date or timestamp may have its format: ``day date(%d/%m/%Y)``.

Of a value inside objects of JSON lines, the name is its path, ``user.name``. ``path`` is only needed for a key that has
a point in it.
"""

from __future__ import annotations

import os
import re

import msgspec

from mrcore.base.urls import is_url, unfolded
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
_TIME = r"(?:date|timestamp)\(.*?\)"  # whose format may have blanks and commas
_ENTRY = rf"(?:\s{_TIME}(?=\s*(?:,|$))|,(?=\d+\))|[^,])+"


class _Stated(msgspec.Struct, omit_defaults=True):
    name: str
    type: str
    path: tuple[str, ...] = ()


class _Schema(msgspec.Struct):
    columns: list[_Stated]


def read_schema(given: Given, *, is_json: bool = False, is_wide: bool = False) -> tuple[Column, ...]:
    """Returns the columns of a schema.

    Args:
        given: the path or URL of a file; or the text itself, if it has a blank in it and there is no such file; or
            types by the names of columns.
        is_json: a column may be of type ``json``.
        is_wide: or of a wide type, as Parquet has them.

    Raises:
        UsageError: it is no schema, or has an unknown type, or a column twice.
        InputError: there is no such file.
    """
    if isinstance(given, str | bytes | os.PathLike):
        path = os.fsencode(unfolded(given))
        if is_url(path):
            with local_copy(path := os.fsencode(Paths([path])[0]), must_exist=True) as copy:
                stated = _parsed(read_source(copy).decode("utf-8", "replace"), shown(path))
                place = shown(path)
        elif os.path.lexists(path) or not (b" " in path or b"\n" in path):
            stated = _parsed(read_source(path).decode("utf-8", "replace"), shown(path))
            place = shown(path)
        else:
            stated = _parsed(os.fsdecode(path), "schema")
            place = "schema"
    else:
        stated = [_Stated(name, kind) for name, kind in given.items()]
        place = "schema"
    found: dict[str, Column] = {}
    for one in stated:
        if one.name in found:
            raise UsageError(f"duplicate column name: {place}: {one.name!r}: remove one")
        kind, form = split_type("string" if one.type == "unseen" else one.type)  # no value showed its type
        if not (is_wide and kind in WIDE_TYPES):
            check_type(kind, is_json=is_json)
        found[one.name] = Column(one.name, kind, path=one.path or tuple(one.name.split(".")), format=form)
    if not found:
        raise UsageError(f"a schema without columns: {place}: write a line for each, such as: amount float")
    return tuple(found.values())


def show_schema(columns: Collection[Column]) -> list[dict[str, object]]:
    """Returns the columns as JSON has them."""
    found: list[dict[str, object]] = []
    for column in columns:
        is_plain = column.path in ((), tuple(column.name.split(".")))
        found.append(msgspec.to_builtins(_Stated(column.name, column.type, () if is_plain else column.path)))
    return found


def _parsed(text: str, place: str) -> list[_Stated]:
    if text.lstrip().startswith("{"):
        try:
            return msgspec.json.decode(text, type=_Schema).columns
        except msgspec.DecodeError as error:
            raise UsageError(f"invalid schema: {place}: {error}: mrcore schema --json prints a valid one") from error
    lines = text.splitlines() if "\n" in text else [part.strip() for part in re.findall(_ENTRY, text)]
    stated = []
    for number, line in enumerate(lines, 1):
        timed = re.fullmatch(rf"(.*?)\s+({_TIME})\s*", line)
        words = [*timed.groups()] if timed else line.rsplit(None, 1)
        if not words or line.startswith("# dialect: ") or (number == 1 and line.split() == HEAD):
            continue
        if len(words) < 2:
            raise UsageError(f"a column without a type: {place}, line {number}: {line!r}: write: {words[0]} string")
        stated.append(_Stated(words[0].rstrip(), words[1]))
    return stated
