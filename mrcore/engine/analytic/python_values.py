"""Turns the values that only Python has into bytes, with which the kernels of windows can work, and back.

The encodings are those of :mod:`mrcore.plan.rewrite.over_encodings`, and ``pickle`` for a value that is only moved. An
``ordered`` value is its key and its pickle, and a ``wide`` one its cell (``csrc/values/mr_wide.h``).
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
"""The name of a column that is made, that of its source, and the type and the encoding of their values."""

SIZE_BYTES = 4  # behind an ordered value: the size of its key


class _ChangeValues:
    def __init__(self, encodings: tuple[Encoding, ...]) -> None:
        self.encodings = encodings
        self._changes = [(name, source, self._change_for(kind, use)) for name, source, kind, use in encodings]

    def __reduce__(self) -> tuple[type[_ChangeValues], tuple[tuple[Encoding, ...]]]:
        return type(self), (self.encodings,)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        changed = dict(row)
        for name, source, change in self._changes:
            changed[name] = None if row[source] is None else change(row[source])
        return changed

    def _change_for(self, kind: str, encoding: str) -> Callable[[Any], Any]:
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
    """Undoes :class:`EncodeValues`."""

    def _change_for(self, kind: str, encoding: str) -> Callable[[Any], Any]:
        if encoding == "ordered":
            return lambda cell: pickle.loads(cell[int.from_bytes(cell[-SIZE_BYTES:]) : -SIZE_BYTES])
        return wide_decoder(wide_cell_type(kind)) if encoding == "wide" else pickle.loads


def _ordered(key: bytes, value: Any) -> bytes:
    return key + pickle.dumps(value) + len(key).to_bytes(SIZE_BYTES)


def _key_of_scalar(value: Any) -> bytes:
    """Returns a key that is the beginning of no other one."""
    return wide_values.key_of([value, None])  # the null ends a text


def _key_of_json(value: Any) -> bytes:
    if isinstance(value, dict):
        return b"\3" + _key_of_json(sorted(value.items(), key=lambda item: item[0]))
    if isinstance(value, list | tuple):  # a list is less than its extensions
        return b"\2" + b"".join([b"\1" + _key_of_json(element) for element in value]) + b"\0"
    if isinstance(value, bool | int | float | str):
        value = json_values.key_of(value)  # in which 1 equals 1.0
    elif isinstance(value, datetime.timedelta):
        value //= datetime.timedelta(microseconds=1)
    elif isinstance(value, datetime.time | datetime.datetime):
        value = value.isoformat()
    return _key_of_scalar(value)
