"""Encodes elements of any type as JSON lines, for corpus steps in the middle of a plan.

The number of leading spaces identifies the element's type: none for a row, then str, bytes, or a pickled object.
"""

from __future__ import annotations

import base64
import contextlib
import json
import pickle
from typing import Any

import cloudpickle

from mrcore.engine.functions.row_functions import json_line
from mrcore.kernels.python.chain import YieldError

_STR, _BYTES, _OTHER = range(1, 4)
FOR_NUMBERS = "for numbers, write map(float).named(value=float).describe()"


def line_of(element: Any) -> bytes:
    """Encodes an element as a JSON line without a newline. Text becomes a row with the column ``text``."""
    if isinstance(element, dict):
        return json_line(element)[:-1]
    kind = _STR
    row = {"text": element} if isinstance(element, str) else None
    if isinstance(element, bytes):
        with contextlib.suppress(UnicodeDecodeError):
            row = {"text": element.decode()}
            kind = _BYTES
    if row is None:
        kind = _OTHER
        row = {type(element).__name__: base64.b64encode(cloudpickle.dumps(element)).decode()}
    return b" " * kind + json.dumps(row).encode()


def measured(element: Any) -> Any:
    """Returns the element after checking that ``stats()`` can measure it. A later check would see only its pickle."""
    if not isinstance(element, dict | str | bytes):
        raise YieldError(f"stats() measures texts, got {type(element).__name__}: {FOR_NUMBERS}")
    return element


def same_row(row: dict[str, Any]) -> dict[str, Any]:
    """Returns the row unchanged. After this step, as after any function, the planner assumes no schema."""
    return row


def element_of(line: bytes) -> Any:
    """Decodes a line from :func:`line_of`. It may unpickle, so it is only for mrcore's own temporary files."""
    row = json.loads(line)
    kind = line.index(b"{")
    if kind == _OTHER:
        return pickle.loads(base64.b64decode(*row.values()))
    if not kind:
        return row
    return row["text"] if kind == _STR else row["text"].encode()
