"""Carries the keys of JSON lines that no column has through steps on columns, such as that to distinct rows.

Groups know nothing but columns. So these keys stand in one more column, as a text, while the rows are grouped. They
pass through the column files of a limit or a row index in the same way.
"""

from __future__ import annotations

import json
from typing import Any

from mrcore.engine.functions.row_makers import RowMaker
from mrcore.errors import UsageError
from mrcore.formats.row_form import CARRIED_KEYS, Column


class KeysAsText(RowMaker):
    """Returns a row whose last column has its other keys, or null. A null equals a missing key, as in a column."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...]) -> None:
        self.columns = columns
        *self.names, self.name = [column.name for column in columns]

    def __repr__(self) -> str:
        return "other keys as text"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        made = {name: row[name] for name in self.names}
        others = {key: value for key, value in row.items() if key not in made and value is not None}
        return {**made, self.name: json.dumps(others, sort_keys=True) if others else None}


class KeysOfText(RowMaker):
    """Returns a row with the keys that :class:`KeysAsText` has put into the column ``name``."""

    def __init__(self, columns: tuple[Column, ...], name: str) -> None:
        self.columns = columns
        self.name = name

    def __repr__(self) -> str:
        return "other keys of text"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        text = row.pop(self.name)
        return row if text is None else row | json.loads(text)


class RefusedKeys(KeysOfText):
    """Fails for such keys as a writer of CSV does, whose error has the job run again with all columns."""

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        key = min(json.loads(row[self.name]))
        raise ValueError(f"a row has a key that is not a column: {key!r}: state its type when the files are read")


class CarriedKeys(KeysAsText):
    """Like :class:`KeysAsText`, for rows that must come back as they were: with their nulls, and in their order."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__((*columns, CARRIED_KEYS))

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        made = {name: row[name] for name in self.names}
        others = {key: value for key, value in row.items() if key not in made}
        return {**made, self.name: json.dumps(others) if others else None}


class RestoredKeys(KeysOfText):
    """Undoes :class:`CarriedKeys`. Native code takes the batches in which no row has such keys."""

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(columns, CARRIED_KEYS.name)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        others: dict[str, Any] = json.loads(row.pop(self.name) or "{}")
        if clash := next((key for key in others if key in row), None):
            raise UsageError(f"with_row_index(): row {row[clash]} has the key {clash!r}: pass another name")
        return row | others
