"""Carries extra JSON keys, which are not in the schema, through column-based steps such as ``distinct``.

Grouping handles only columns, so the extra keys are stored as JSON text in an additional column while the rows are
grouped. They pass through the column files of a limit or a row index in the same way.
"""

from __future__ import annotations

import json
from typing import Any

from mrcore.engine.functions.row_makers import RowMaker
from mrcore.errors import ErrorCode, UsageError, with_code
from mrcore.formats.row_form import CARRIED_KEYS, Column


class KeysAsText(RowMaker):
    """Moves a row's extra keys into its last column as JSON, or null. Keys with null values count as missing."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...]) -> None:
        self.columns = columns
        *self.names, self.name = [column.name for column in columns]

    def __repr__(self) -> str:
        return "other keys as text"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        columns = {name: row[name] for name in self.names}
        extra_keys = {key: value for key, value in row.items() if key not in columns and value is not None}
        return {**columns, self.name: json.dumps(extra_keys, sort_keys=True) if extra_keys else None}


class KeysOfText(RowMaker):
    """Restores the extra keys that :class:`KeysAsText` stored in the column ``name``."""

    def __init__(self, columns: tuple[Column, ...], name: str) -> None:
        self.columns = columns
        self.name = name

    def __repr__(self) -> str:
        return "other keys of text"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        text = row.pop(self.name)
        return row if text is None else row | json.loads(text)


class RefusedKeys(KeysOfText):
    """Rejects extra keys with the CSV writer's error, which causes the job to be rerun with all columns."""

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        key = min(json.loads(row[self.name]))
        error = ValueError(f"a row has a key that is not a column: {key!r}: state its type when the files are read")
        raise with_code(error, ErrorCode.NEW_KEY)


class CarriedKeys(KeysAsText):
    """Like :class:`KeysAsText`, but preserves null values and key order, so that rows can be restored exactly."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__((*columns, CARRIED_KEYS))

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        columns = {name: row[name] for name in self.names}
        extra_keys = {key: value for key, value in row.items() if key not in columns}
        return {**columns, self.name: json.dumps(extra_keys) if extra_keys else None}


class RestoredKeys(KeysOfText):
    """Undoes :class:`CarriedKeys`. Batches in which no row has extra keys are handled natively."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(columns, CARRIED_KEYS.name)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        extra_keys: dict[str, Any] = json.loads(row.pop(self.name) or "{}")
        if clash := next((key for key in extra_keys if key in row), None):
            raise UsageError(f"with_row_index(): row {row[clash]} has the key {clash!r}: pass another name")
        return row | extra_keys
