"""Encodes and parses Hive-style partition directories, such as ``country=DE/year=2026/part-00000.parquet``.

Characters that could trouble file systems or other programs are percent-encoded, as in ``%2F``. Null has a reserved
name, and the empty string is written as ``country=``. Hive, Polars and DuckDB read and write this layout.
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
FOLDERS_MAX = 10_000  # per output; more would be slow to write, and slow for any program to list
NAME_BYTES_MAX = 255  # the file system's limit
_NEEDS_ESCAPE = re.compile(r"[\x00-\x1f\x7f\"#%'*/:=?\\{\[\]^]")


def folder_of(names: Sequence[str], values: Iterable[Any]) -> str:
    """Returns the partition directory for these column values, such as ``country=DE/year=2026/``.

    Raises:
        UsageError: a name would be too long.
    """
    components = [f"{_escaped(name)}={_text_of(value)}" for name, value in zip(names, values, strict=True)]
    for component in components:
        if len(component.encode("utf-8", "surrogatepass")) > NAME_BYTES_MAX:
            raise UsageError(
                f"a partition value is too long for a directory name: {component[:60]}...: partition by a column of "
                "short values"
            )
    return "".join([f"{component}/" for component in components])


def _text_of(value: Any) -> str:
    """Formats a partition value for use in a directory name."""
    if value is None:
        return NULL
    if isinstance(value, bool):
        return "true" if value else "false"
    text = _escaped(str(value + 0.0 if type(value) is float else value))  # adding 0.0 turns -0.0 into 0.0
    return text if text != NULL else f"%{ord(text[0]):02X}{text[1:]}"  # distinguish this string from a real null


def _escaped(text: str) -> str:
    """Percent-encodes the characters that are unsafe in the name of a partition directory."""
    return _NEEDS_ESCAPE.sub(lambda match: f"%{ord(match[0]):02X}", text)


def columns_in(folders: Iterable[bytes]) -> dict[str, str | None]:
    """Parses the ``name=value`` directories of a path into a dict of column names to strings, with None for null."""
    values: dict[str, str | None] = {}
    for folder in folders:
        name, sign, text = folder.decode("utf-8", "surrogateescape").partition("=")
        if sign and name:
            values[_unescaped(name)] = None if text == NULL else _unescaped(text)
    return values


def _unescaped(text: str) -> str:
    """Decodes percent escapes.

    Leaves the text unchanged if they are not UTF-8, so that distinct values stay distinct.
    """
    import urllib.parse

    try:
        return urllib.parse.unquote(text, errors="strict")
    except UnicodeDecodeError:
        return text


def value_of(text: str | None, kind: str) -> Any:
    """Parses a value from a partition directory name as the column type ``kind``.

    Raises:
        ValueError: the text is not valid for the type.
    """
    if text is None or kind == "string":
        return text
    return int(text) if kind == "int" else float(text) if kind == "float" else read_value(kind, text.encode())
