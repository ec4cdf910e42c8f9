"""Converts the values of Avro's logical types.

fastavro's own conversions round a decimal to its stated precision, count a month as a number of days, and differ
between its releases. So ours are registered as custom logical types, under prefixed names that do not affect other
users of fastavro.
"""

from __future__ import annotations

import datetime
import decimal
import struct
import uuid
from typing import Any

from mrcore.errors import BadRecordError

PREFIX = "mrcore-"
REFUSED = "refused"
DECIMAL_DIGITS_MAX = 18
"""The number of digits that always fit in a decimal column."""
DECIMAL_BYTES_MAX = 1024
"""The size limit for an encoded decimal, because formatting a number takes time quadratic in its length."""

_EPOCH = datetime.datetime(1970, 1, 1)
_NANOSECONDS = {"millis": 1_000_000, "micros": 1000, "nanos": 1}
_TIMES = {("int", "time-millis"): 1000, ("long", "time-micros"): 1}


def logical_type_of(node: dict[str, Any]) -> dict[str, Any]:
    """Returns the attributes of mrcore's logical type for an Avro type.

    As Avro specifies, an unknown or invalid logical type is ignored, which gives an empty dict.
    """
    kind = node["type"]
    logical = str(node.get("logicalType"))
    family, _, unit = logical.removeprefix("local-").partition("-")
    if kind == "long" and family == "timestamp" and unit in _NANOSECONDS:
        return {"logicalType": PREFIX + "timestamp", "nanoseconds": _NANOSECONDS[unit]}
    if (kind, logical) in _TIMES:
        return {"logicalType": PREFIX + "time", "microseconds": _TIMES[kind, logical]}
    if kind in ("bytes", "fixed") and logical == "decimal":
        precision = node.get("precision")
        scale = node.get("scale", 0)
        if type(precision) is int and type(scale) is int and 0 <= scale <= min(precision, DECIMAL_BYTES_MAX):
            return {"logicalType": PREFIX + logical, "precision": precision, "scale": scale}
    if (kind, logical, node.get("size")) in (("int", "date", None), ("fixed", "uuid", 16), ("fixed", "duration", 12)):
        return {"logicalType": PREFIX + logical}
    return {}


def _timestamp(count: int, schema: dict[str, Any], _: object) -> datetime.datetime:
    return _EPOCH + datetime.timedelta(0, 0, count * schema["nanoseconds"] // 1000)


def _date(days: int, *_: object) -> datetime.date:
    return _EPOCH.date() + datetime.timedelta(days)


def _time(count: int, schema: dict[str, Any], _: object) -> datetime.time:
    since_midnight = datetime.timedelta(0, 0, count * schema["microseconds"])
    if since_midnight.days:
        raise ValueError(f"a time of day of {since_midnight}")
    return (_EPOCH + since_midnight).time()


def _decimal(unscaled: bytes, schema: dict[str, Any], _: object) -> str:
    """Returns an Avro decimal, given as a big-endian unscaled integer, as text such as ``12.50``."""
    if len(unscaled) > DECIMAL_BYTES_MAX:
        raise ValueError(f"a decimal of {len(unscaled):,} bytes")
    return format(decimal.Decimal(f"{int.from_bytes(unscaled, signed=True)}e-{schema['scale']}"), "f")


def _uuid(value: bytes, *_: object) -> str:
    return str(uuid.UUID(bytes=value))


def _duration(value: bytes, *_: object) -> dict[str, int]:
    return dict(zip(("months", "days", "milliseconds"), struct.unpack("<3I", value), strict=True))


def _refuse(value: None, schema: dict[str, Any], _: object) -> None:
    raise BadRecordError(f"a message with {schema['what']}")


def _resolved_record(record: dict[str, Any], schema: dict[str, Any], _: object) -> dict[str, Any]:
    """Returns a decoded record with the reader's fields, each taken from its source field or its default."""
    return {name: record[source] if source else schema["defaults"][name] for name, source in schema["sources"].items()}


def _resolved_symbol(symbol: str, schema: dict[str, Any], _: object) -> Any:
    """Returns an enum symbol if the reader's schema has it, and otherwise the reader's default symbol."""
    if symbol not in schema["known"] and schema["other"] is None:
        raise BadRecordError(f"a message with the symbol {symbol}, for which reader_schema= has no default")
    return symbol if symbol in schema["known"] else schema["other"]


READERS: dict[str, Any] = {
    f"record-{PREFIX}resolved": _resolved_record,
    f"enum-{PREFIX}resolved": _resolved_symbol,
    **{f"{kind}-{PREFIX}float": lambda number, *_: float(number) for kind in ("int", "long", "float")},
    f"long-{PREFIX}timestamp": _timestamp,
    f"int-{PREFIX}date": _date,
    f"int-{PREFIX}time": _time,
    f"long-{PREFIX}time": _time,
    f"bytes-{PREFIX}decimal": _decimal,
    f"fixed-{PREFIX}decimal": _decimal,
    f"fixed-{PREFIX}uuid": _uuid,
    f"fixed-{PREFIX}duration": _duration,
    f"null-{PREFIX}{REFUSED}": _refuse,
}
"""The conversion functions to register in ``fastavro.read.LOGICAL_READERS``."""
