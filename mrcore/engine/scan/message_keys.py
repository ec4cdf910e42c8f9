"""Splits message keys into columns. The row parsers then convert the values to the column types."""

from __future__ import annotations

import contextlib
import operator
from typing import Any

import msgspec

from mrcore.errors import BadRecordError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

# Numbers stay text, because a float would lose the digits of a decimal.
_decode_json = msgspec.json.Decoder(float_hook=msgspec.Raw).decode
_NOT_JSON = (msgspec.DecodeError, ValueError, RecursionError)


def key_columns(
    keys: Sequence[Any], names: Sequence[str], decode: Callable[[bytes], Any] | None, faults: dict[int, str]
) -> dict[str, Sequence[Any]]:
    """Decodes message keys, and returns the values of each key column by name.

    Args:
        decode: converts a key to a dict, or to the value of the only column. If None, keys are decoded as JSON.
        faults: receives the reason for each invalid key, by index. A missing field is an error, because a null would
            match no row.
    """
    decode = decode or _decode_json
    with contextlib.suppress(BadRecordError, KeyError, TypeError, *_NOT_JSON):  # fast path, without a Python loop
        decoded = list(map(decode, keys))
        if len(names) == 1 and None not in keys and dict not in map(type, decoded):
            return {names[0]: decoded}
        return {name: list(map(operator.itemgetter(name), decoded)) for name in names}
    rows = []
    for index, key in enumerate(keys):
        try:
            rows.append(_values_of(key, names, decode))
        except BadRecordError as error:
            faults.setdefault(index, str(error))
            rows.append([None] * len(names))
    return dict(zip(names, zip(*rows, strict=True), strict=True))


def _values_of(key: bytes | None, names: Sequence[str], decode: Callable[[bytes], Any]) -> list[Any]:
    """Returns the named fields of one key. Raises BadRecordError if the key is missing, invalid or incomplete."""
    if key is None:
        raise BadRecordError("a message without a key, which key_schema= needs")
    try:
        fields = decode(key)
    except (BadRecordError, *_NOT_JSON) as error:
        raise BadRecordError(f"the key {shown(key[:80])}, which may need key_format='text' ({error})") from None
    if not isinstance(fields, dict):
        fields = {names[0]: fields}
    elif fields.keys() == {"schema", "payload"} and isinstance(fields["payload"], dict):  # Kafka Connect's envelope
        fields |= fields["payload"]
    if missing := [name for name in names if name not in fields]:
        raise BadRecordError(f"the key {shown(key[:80])}, which lacks the field {missing[0]!r} of key_schema=")
    return [fields[name] for name in names]
