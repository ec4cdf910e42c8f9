"""Values as text in JSON. As in native code, NaN and infinities, which JSON has not, are read, and written as null."""

from __future__ import annotations

import base64
import datetime
import json
import math
from decimal import Decimal
from typing import Any

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from mrcore.kernels.values.cells import JsonNormalizer

_decode = msgspec.json.Decoder().decode


class _HasDecimalError(ValueError):
    """JSON has such numbers, but its encoder does not write them."""


def decode_json(text: bytes) -> Any:
    """Returns the value of a text, which may have ``NaN``, ``Infinity`` and ``-Infinity``.

    Raises:
        msgspec.DecodeError: it has another fault.
    """
    try:
        return _decode(text)
    except msgspec.DecodeError:
        if b"NaN" not in text and b"Infinity" not in text:
            raise
    # The standard library takes these words, but also half a surrogate pair and 1e400, so the rest is checked first.
    _decode(text.replace(b"-Infinity", b"null").replace(b"Infinity", b"null").replace(b"NaN", b"null"))
    try:
        return json.loads(text)
    except ValueError as error:
        raise msgspec.DecodeError(str(error)) from None


def json_decoder(nulls: Collection[str]) -> Callable[[bytes], Any]:
    """Returns :func:`decode_json`, or a function like it for which these strings, numbers and words are null."""

    def cleared(value: Any) -> Any:
        if type(value) is dict:
            return {key: cleared(one) for key, one in value.items()}
        if type(value) is list:
            return [cleared(one) for one in value]
        return None if (value if type(value) is str else json.dumps(value)) in nulls else value

    return (lambda text: cleared(decode_json(text))) if nulls else decode_json


def json_encoder(default: Callable[[Any], Any]) -> Callable[[Any], str]:
    """Returns a function that makes text of a value: times in the form of ISO 8601, decimals with all their places.

    Args:
        default: returns something that JSON has for an object that it has not, or raises.
    """

    def plain(value: Any) -> Any:
        if isinstance(value, datetime.date):
            return value.isoformat()
        if isinstance(value, datetime.time | datetime.timedelta):
            return str(value)
        if type(value) is Decimal:
            raise _HasDecimalError
        return default(value)

    encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False, default=plain).encode

    def text_of(value: Any) -> str:
        try:
            return encode(value)
        except ValueError:
            return _spelled(_without_nan(value), encode)

    return text_of


def text_in_json(value: Any) -> str:
    """Returns the text that stands for an object which JSON has not; that of bytes is base64."""
    return base64.b64encode(value).decode() if isinstance(value, bytes) else str(value)


def json_of(value: Any) -> str | None:
    """Returns a value of type ``json`` as text, as record batches have it; None if it is null."""
    return None if value is None else json.dumps(value, ensure_ascii=False, default=text_in_json)


row_text = json_encoder(text_in_json)
"""Returns a value as a row of known columns has it in JSON lines."""

exact_text = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=text_in_json).encode
"""Returns a value as JSON that keeps NaN and infinities, for a column of text in Parquet or Arrow."""


def field_text(value: Any) -> bytes:
    """Returns a value as a field of CSV has it, without quotes: times in the form of ISO 8601, and lists as JSON."""
    if type(value) is str:
        return value.encode()
    if isinstance(value, bool | dict | list):
        return row_text(value).encode()
    if isinstance(value, bytes):
        return value
    if isinstance(value, datetime.date):
        return value.isoformat().encode()
    return (format(value, "f") if type(value) is Decimal else str(value)).encode()


def json_normalizer() -> JsonNormalizer:
    """Returns the kernel that makes columns of JSON canonical: as :data:`exact_text` writes their values."""
    from mrcore.kernels.values.cells import JsonNormalizer

    def normalize(text: bytes) -> bytes | None:
        try:
            return exact_text(decode_json(text)).encode()
        except (msgspec.DecodeError, UnicodeDecodeError):
            return None

    return JsonNormalizer(normalize)


def _spelled(value: Any, encode: Callable[[Any], str]) -> str:
    if type(value) is Decimal:
        return format(value, "f") if value.is_finite() else "null"
    if isinstance(value, dict):
        keys = [encode({key: 0})[1:-2] for key in value]  # "key":
        values = [_spelled(one, encode) for one in value.values()]
        return "{" + ",".join([key + one for key, one in zip(keys, values, strict=True)]) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join([_spelled(one, encode) for one in value]) + "]"
    return encode(value)


def _without_nan(value: Any) -> Any:
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    if isinstance(value, dict):
        return {key: _without_nan(one) for key, one in value.items()}
    return [_without_nan(one) for one in value] if isinstance(value, list | tuple) else value
