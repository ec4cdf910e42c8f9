"""Carries extra JSON keys, which are not in the schema, through column-based steps such as ``distinct``.

Grouping handles only columns, so the extra keys are stored as JSON text in an additional column while the rows are
grouped. They pass through column files, such as those of a limit or a window function, in the same way.
"""

from __future__ import annotations

import json
import re
from typing import Any

from mrcore.engine.functions.row_makers import RowMaker
from mrcore.errors import ErrorCode, UsageError, with_code
from mrcore.formats.row_form import CARRIED_KEYS, Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


def refusal_of(key: str) -> ValueError:
    """Returns the CSV writer's error for an extra key, which causes the job to be rerun with all columns."""
    error = ValueError(f"a row has a key that is not a column: {key!r}: state its type when the files are read")
    return with_code(error, ErrorCode.NEW_KEY)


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


class KeysAlsoAsText(KeysAsText):
    """Like :class:`KeysAsText`, but the row keeps the keys as well."""

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        return super().__call__(row) | row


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
    """Rejects the extra keys that :class:`KeysAsText` stored."""

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        raise refusal_of(min(json.loads(row[self.name])))


class CarriedKeys(KeysAsText):
    """Like :class:`KeysAsText`, but preserves null values and key order, so that rows can be restored exactly."""

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        columns = {name: row[name] for name in self.names}
        extra_keys = {key: value for key, value in row.items() if key not in columns}
        return {**columns, self.name: json.dumps(extra_keys) if extra_keys else None}


class RestoredKeys(KeysOfText):
    """Undoes :class:`CarriedKeys`. Batches in which no row has extra keys are handled natively."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...]) -> None:
        super().__init__(columns, CARRIED_KEYS.name)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        extra_keys: dict[str, Any] = json.loads(row.pop(self.name) or "{}")
        if clash := next((key for key in extra_keys if key in row), None):
            if clash != self.columns[0].name:  # only a row index comes before the input's columns
                raise refusal_of(clash)
            raise UsageError(f"with_row_index(): row {row[clash]} has the key {clash!r}: pass another name")
        return row | extra_keys


class SelectedWithKeys:
    """Applies a projection to a row, and adds the keys that are not among the names ``known``."""

    def __init__(self, project: Callable[[dict[str, Any]], dict[str, Any]], known: tuple[str, ...]) -> None:
        self._project = project
        self._known = frozenset(known)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        projected = self._project(row)
        return projected if self._known.issuperset(row) else _add_keys(projected, row, self._known)


class LateFields(RowMaker):
    """Copies the unknown fields of objects to the row. ``objects`` has each column and its known fields."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...], objects: tuple[tuple[str, tuple[str, ...]], ...]) -> None:
        self.columns = columns
        self.objects = objects
        self._known_fields = [(name, frozenset(fields)) for name, fields in objects]

    def __repr__(self) -> str:
        return "other fields as keys"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        for name, known in self._known_fields:
            if isinstance(fields := row[name], dict) and not known.issuperset(fields):
                row = _add_keys(dict(row), fields, known)
        return row


def _add_keys(row: dict[str, Any], source: dict[str, Any], known: frozenset[str]) -> dict[str, Any]:
    """Adds the keys of ``source`` that are not ``known`` to a row, which must not have them, and returns that row."""
    for key, value in source.items():
        if key not in known:
            if key in row:
                raise refusal_of(key)
            row[key] = value
    return row


class MatchedKeys(RowMaker):
    """Drops the extra keys that match a regular expression in ``ignored``, and rejects those that match ``refused``."""

    columns: tuple[Column, ...]

    def __init__(
        self, columns: tuple[Column, ...], inner: tuple[Column, ...], ignored: tuple[str, ...], refused: tuple[str, ...]
    ) -> None:
        self.columns = columns
        self.inner = inner
        self.ignored = ignored
        self.refused = refused
        self._names = frozenset([column.name for column in columns])

    def __repr__(self) -> str:
        return "match other keys"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        if self._names.issuperset(row):
            return row
        for key in row:
            if self._matches(key, self.refused):
                raise refusal_of(key)
        return {key: value for key, value in row.items() if not self._matches(key, self.ignored)}

    def _matches(self, key: str, patterns: tuple[str, ...]) -> bool:
        return key not in self._names and any(re.search(pattern, key) for pattern in patterns)
