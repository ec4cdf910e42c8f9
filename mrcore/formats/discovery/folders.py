"""Columns whose values are names of folders, as Hive has them: ``country=DE/year=2026/part-00000.parquet``.

Bytes that file systems or other programs may not like are written as ``%2F``. Null has a name of its own, and the empty
string none: ``country=``. Hive, Polars and DuckDB read and write such folders.
"""

from __future__ import annotations

import re
from typing import Any

from mrcore.errors import UsageError
from mrcore.kernels.values.value import read_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

NULL = "__HIVE_DEFAULT_PARTITION__"
FOLDERS_MAX = 10_000  # of an output: more would be slow to write and to list, for everybody
NAME_BYTES_MAX = 255  # of a file system
_ODD = re.compile(r"[\x00-\x1f\x7f\"#%'*/:=?\\{\[\]^]")


def folder_of(names: Sequence[str], values: Iterable[Any]) -> str:
    """Returns the folder of rows that have these values, with a slash behind each name.

    Raises:
        UsageError: a name would be too long.
    """
    made = [f"{_escaped(name)}={_text_of(value)}" for name, value in zip(names, values, strict=True)]
    for one in made:
        if len(one.encode("utf-8", "surrogatepass")) > NAME_BYTES_MAX:
            raise UsageError(f"too long for a directory name: {one[:60]}...: partition by a column of short values")
    return "".join([f"{one}/" for one in made])


def _text_of(value: Any) -> str:
    if value is None:
        return NULL
    if isinstance(value, bool):
        return "true" if value else "false"
    text = _escaped(str(value + 0.0 if type(value) is float else value))  # there is one zero
    return text if text != NULL else f"%{ord(text[0]):02X}{text[1:]}"  # such a text is no null


def _escaped(text: str) -> str:
    return _ODD.sub(lambda found: f"%{ord(found[0]):02X}", text)


def columns_in(folders: Iterable[bytes]) -> dict[str, str | None]:
    """Returns the names and the texts of columns that a path of folders has; None is null."""
    found: dict[str, str | None] = {}
    for folder in folders:
        name, sign, text = folder.decode("utf-8", "surrogateescape").partition("=")
        if sign and name:
            found[_unescaped(name)] = None if text == NULL else _unescaped(text)
    return found


def _unescaped(text: str) -> str:
    """Undoes percent escapes. A text whose escapes are not those of UTF-8 stays as it is, so that no two are merged."""
    import urllib.parse

    try:
        return urllib.parse.unquote(text, errors="strict")
    except UnicodeDecodeError:
        return text


def value_of(text: str | None, kind: str) -> Any:
    """Returns the value that a text stands for in a column of this type.

    Raises:
        ValueError: there is none.
    """
    if text is None or kind == "string":
        return text
    return int(text) if kind == "int" else float(text) if kind == "float" else read_value(kind, text.encode())
