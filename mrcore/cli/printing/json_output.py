"""Prints JSON that strict readers accept, for ``--json``, and keeps bytes that are not UTF-8 distinct from all text.

JSON can hold only text, but words and paths are bytes. Valid UTF-8 becomes a string. Other bytes become the object
``{"base64": "..."}``, which cannot be confused with any word. ``outputs`` are always strings, because they are for
display. If one of these paths is not UTF-8, its invalid bytes are shown as ``\\xff``, and ``outputs_base64`` has the
exact paths in the same order.
"""

from __future__ import annotations

import base64
import json
import os

from mrcore.cli.printing.output import write_out
from mrcore.errors import plain_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


def write_json(content: object) -> None:
    """Prints one line of JSON. :func:`json_of_bytes` converts ``bytes`` inside, and lone surrogates are escaped.

    Raises:
        BrokenPipeError, OutputExistsError, DiskFullError: as for :func:`mrcore.cli.printing.output.write_out`.
    """
    write_out(json.dumps(_to_json_value(content)))


def json_of_bytes(text: bytes) -> str | dict[str, str]:
    """Returns a string if the bytes are valid UTF-8, and otherwise ``{"base64": ...}``."""
    try:
        return text.decode()
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(text).decode()}


def json_of_paths(paths: Sequence[str]) -> dict[str, list[str]]:
    """Returns the entries ``outputs`` and, if a path is not UTF-8, ``outputs_base64``."""
    raw = [os.fsencode(path) for path in paths]
    entries = {"outputs": [path.decode("utf-8", "backslashreplace") for path in raw]}
    if any(isinstance(json_of_bytes(path), dict) for path in raw):
        entries["outputs_base64"] = [base64.b64encode(path).decode() for path in raw]
    return entries


def _to_json_value(content: object) -> object:
    """Returns ``content`` with all nested bytes and lone surrogates converted to valid JSON values."""
    if isinstance(content, bytes):
        return json_of_bytes(content)
    if isinstance(content, str):
        return plain_text(content)
    if isinstance(content, dict):
        entries: Mapping[object, object] = content
        return {plain_text(str(key)): _to_json_value(value) for key, value in entries.items()}
    if isinstance(content, list | tuple):
        return [_to_json_value(value) for value in content]
    return content
