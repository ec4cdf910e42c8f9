"""Encodes Python-only values as bytes for the window function kernels, and decodes the results.

The encodings are those of :mod:`mrcore.plan.rewrite.over_encodings`, plus ``pickle`` for values that are only passed
through. An ``ordered`` value is a normalized key followed by a pickle. A ``wide`` value has the binary format of
``csrc/values/mr_wide.h``.
"""

from __future__ import annotations

import datetime
import pickle
from typing import Any

from mrcore.engine.expr import json_values, wide_values
from mrcore.kernels.values.cell_objects import encoder_of, wide_decoder
from mrcore.kernels.values.cell_types import wide_cell_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

Encoding = tuple[str, str, str, str]
"""The output column, the source column, the type of the values, and the name of their encoding."""

SIZE_BYTES = 4  # width of the key length that ends an ordered value


class _ChangeValues:
    """Base class of row functions that convert the non-null values of some columns."""

    def __init__(self, encodings: tuple[Encoding, ...]) -> None:
        self.encodings = encodings
        self._changes = [(name, source, self._change_for(kind, encoding)) for name, source, kind, encoding in encodings]

    def __reduce__(self) -> tuple[type[_ChangeValues], tuple[tuple[Encoding, ...]]]:
        return type(self), (self.encodings,)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        changed = dict(row)
        for name, source, change in self._changes:
            changed[name] = None if row[source] is None else change(row[source])
        return changed

    def _change_for(self, kind: str, encoding: str) -> Callable[[Any], Any]:
        """Returns the function that converts one value of type ``kind`` to or from ``encoding``."""
        raise NotImplementedError


class EncodeValues(_ChangeValues):
    """Returns a row with bytes in place of the values of some columns."""

    def _change_for(self, kind: str, encoding: str) -> Callable[[Any], Any]:
        key_of = _key_of_json if kind == "json" else _key_of_scalar
        if encoding == "ordered":
            return lambda value: _ordered(key_of(value), value)
        if encoding == "wide":
            return encoder_of(wide_cell_type(kind))
        return key_of if encoding == "key" else pickle.dumps


class DecodeValues(_ChangeValues):
    """Returns a row with the bytes that :class:`EncodeValues` wrote decoded back into Python values."""

    def _change_for(self, kind: str, encoding: str) -> Callable[[Any], Any]:
        if encoding == "ordered":
            return lambda cell: pickle.loads(cell[int.from_bytes(cell[-SIZE_BYTES:]) : -SIZE_BYTES])
        return wide_decoder(wide_cell_type(kind)) if encoding == "wide" else pickle.loads


def _ordered(key: bytes, value: Any) -> bytes:
    """Returns the ``ordered`` encoding of a value: its normalized key, its pickle, and the key's length."""
    return key + pickle.dumps(value) + len(key).to_bytes(SIZE_BYTES)


def _key_of_scalar(value: Any) -> bytes:
    """Returns a normalized key that is not a prefix of any other key."""
    return wide_values.key_of([value, None])  # the null terminates a string


def _key_of_json(value: Any) -> bytes:
    """Returns a normalized key (bytes that sort as the values do) for a possibly nested value."""
    if isinstance(value, dict):
        return b"\3" + _key_of_json(sorted(value.items(), key=lambda item: item[0]))
    if isinstance(value, list | tuple):  # a list sorts before longer lists that start with it
        return b"\2" + b"".join([b"\1" + _key_of_json(element) for element in value]) + b"\0"
    if isinstance(value, bool | int | float | str):
        value = json_values.key_of(value)  # gives 1 and 1.0 the same key
    elif isinstance(value, datetime.timedelta):
        value //= datetime.timedelta(microseconds=1)
    elif isinstance(value, datetime.time | datetime.datetime):
        value = value.isoformat()
    return _key_of_scalar(value)
