"""Plain data as a view stores it, reads it from the text of a question, and shows it as JSON.

Stored values are MessagePack, with extensions for what that lacks. No object of a user's class is stored, because to
load one would run the user's code: only the name of its class is, and whoever asks for it gets an error.
"""

from __future__ import annotations

import base64
import datetime
import decimal
import math
from typing import Any

import msgspec
from msgspec.msgpack import Ext

from mrcore.errors import CorruptionError, SerializationError, UsageError, shown
from mrcore.kernels.values.value import read_value

_TUPLE, _SET, _FROZEN, _DICT, _INT, _DECIMAL, _DATE, _TIME, _OTHER = range(9)
_AS_THEY_ARE = frozenset({str, bytes, float, bool, type(None)})
_COLLECTIONS: dict[type, int] = {tuple: _TUPLE, set: _SET, frozenset: _FROZEN}
_AS_TEXT: dict[type, int] = {decimal.Decimal: _DECIMAL, datetime.date: _DATE, datetime.datetime: _TIME}
_GATHERERS: dict[int, Any] = {_TUPLE: tuple, _SET: set, _FROZEN: frozenset, _DICT: dict}
_MAKERS: dict[int, Any] = {
    _INT: lambda text: int(text, 16),
    _DECIMAL: decimal.Decimal,
    _DATE: datetime.date.fromisoformat,
    _TIME: datetime.datetime.fromisoformat,
}


def pack(value: Any) -> bytes:
    """Returns the bytes of a value."""
    try:
        return msgspec.msgpack.encode(_packable(value))
    except (UnicodeEncodeError, RecursionError):  # a lone surrogate; a list in itself
        return msgspec.msgpack.encode(Ext(_OTHER, type(value).__name__.encode()))


def _packable(value: Any) -> Any:
    kind = type(value)
    if kind in _AS_THEY_ARE:
        return value
    if kind is int:
        return value if -(1 << 63) <= value < 1 << 63 else Ext(_INT, b"%x" % value)
    if kind is list:
        return [one if type(one) in _AS_THEY_ARE else _packable(one) for one in value]
    if kind is dict:
        return Ext(_DICT, pack([list(pair) for pair in value.items()]))
    if kind in _AS_TEXT:
        return Ext(_AS_TEXT[kind], str(value).encode())
    if kind in _COLLECTIONS:
        return Ext(_COLLECTIONS[kind], pack(list(value) if kind is tuple else sorted(value, key=pack)))
    return Ext(_OTHER, kind.__name__.encode())


def unpack(data: bytes) -> Any:
    """Returns what :func:`pack` got.

    Raises:
        SerializationError: that was no plain data.
        CorruptionError: it did not make these bytes.
    """
    try:
        return msgspec.msgpack.decode(data, ext_hook=_extension)
    except (msgspec.MsgspecError, ValueError, TypeError, KeyError, ArithmeticError, RecursionError) as error:
        raise CorruptionError("a value of a view does not parse: write the view again") from error


def _extension(code: int, data: memoryview) -> Any:
    if code in _GATHERERS:
        return _GATHERERS[code](msgspec.msgpack.decode(data, ext_hook=_extension))
    text = bytes(data).decode()
    if code == _OTHER:
        raise SerializationError(
            f"a view cannot store type {shown(text)}, because its readers run no user code: use numbers, strings, "
            "tuples, lists or dicts"
        )
    return _MAKERS[code](text)


def value_of_text(kind: str, text: bytes) -> Any:
    """Returns the value of a column's type that a text names, as CSV would have it.

    Raises:
        UsageError: it names none.
    """
    try:
        if kind in ("int", "float"):
            return int(text) if kind == "int" else float(text)
        return text.decode() if kind in ("string", "json") else read_value(kind, text)
    except (ValueError, OverflowError) as error:
        like = {"timestamp": "2026-01-31T12:30:00", "date": "2026-01-31", "bool": "true", "string": "UTF-8"}
        raise UsageError(f"invalid {kind}: {shown(text[:100])}: write it like {like.get(kind, '12')}") from error


def as_json(value: Any) -> Any:
    """Returns what strict JSON can hold of a value.

    Bytes are text if they are UTF-8, else ``{"base64": ...}``. Times, decimals, NaN and infinities are text.
    """
    kind = type(value)
    if kind is bytes:
        try:
            return value.decode()
        except UnicodeDecodeError:
            return {"base64": base64.b64encode(value).decode()}
    if kind is float and not math.isfinite(value):
        return str(value)
    if kind is dict:
        return {key if type(key) is str else repr(key): as_json(one) for key, one in value.items()}
    if kind is list or kind in _COLLECTIONS:
        return [as_json(one) for one in (value if kind in (list, tuple) else sorted(value, key=pack))]
    return value.isoformat() if isinstance(value, datetime.date) else str(value) if kind in _AS_TEXT else value
