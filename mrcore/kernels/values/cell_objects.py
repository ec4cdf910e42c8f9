"""Converts between encoded values (cells, see :mod:`mrcore.kernels.values.cell_types`) and Python objects.

The objects are the same that pyarrow produces. Decoding is on the hot path of ``collect()``, so
:mod:`mrcore.kernels.values.cells` does most of it natively. Encoding is needed only for rows that Python steps pass
back to the kernels, and serves as the plain-Python reference for the format.
"""

from __future__ import annotations

import datetime
import functools
import json
import struct
from decimal import Decimal
from typing import Any

from mrcore.kernels.values.cell_types import JSON_TEXT, TICKS_PER_SECOND, is_nested, layout_in, logical_type, scale_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.kernels.values.cell_types import Layout

    Decoder = Callable[[bytes], Any]
    Encoder = Callable[[Any], bytes]

WIDE_BYTES = 16
# A flag in a list's element count: the elements have a fixed width, no nulls and no length prefixes.
_PACKED = 1 << 31
_DAY_MS = 86_400_000
_EPOCH = datetime.datetime(1970, 1, 1)
_MICROSECOND = datetime.timedelta(microseconds=1)
_FLOATS = {2: "<e", 4: "<f", 8: "<d"}

_canonical_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode
_decode_prefix = json.JSONDecoder().raw_decode  # skips the encoding detection and whitespace checks of loads()


# ---- decoding


def decode_text(text: bytes | str) -> Any:
    """Parses canonical JSON text, and returns the Python value."""
    return _decode_prefix(text if isinstance(text, str) else text.decode())[0]


def wide_decoder(kind: str) -> Decoder:
    """Returns a function that decodes the bytes of a UUID, or of a number wider than int64, to a Python object."""
    if logical_type(kind) == "uuid":
        return _decode_uuid
    return lambda cell: number_of_units(int.from_bytes(cell, signed=True), kind)


def number_of_units(units: int, kind: str) -> int | Decimal:
    """Returns an unscaled integer as a Decimal with the scale of ``kind``, or unchanged for an integer type."""
    return Decimal(f"{units}E-{scale_of(kind)}") if kind.startswith("decimal") else units


def _decode_uuid(cell: bytes) -> Any:
    import uuid

    return uuid.UUID(bytes=cell)


def leaf_decoder(layout: Layout) -> Decoder | None:
    """Returns a function that decodes a scalar in a nested value, or None if native code decodes this layout."""
    if layout.kind == "uuid":
        return _decode_uuid
    if layout.kind == "decimal":
        return lambda leaf: Decimal(f"{int.from_bytes(leaf, 'little', signed=True)}E{-layout.scale}")
    if layout.kind not in ("time", "duration") and not layout.zone:
        return None
    ticks = TICKS_PER_SECOND[layout.unit]

    def duration(leaf: bytes) -> datetime.timedelta:
        return _MICROSECOND * (int.from_bytes(leaf, "little", signed=True) * 10**6 // ticks)

    if layout.kind == "time":
        return lambda leaf: (_EPOCH + duration(leaf)).time()
    if layout.kind == "duration":
        return duration
    epoch = _EPOCH.replace(tzinfo=datetime.UTC)
    return lambda leaf: (epoch + duration(leaf)).astimezone(_zone(layout.zone))


@functools.lru_cache(64)
def _zone(name: str) -> datetime.tzinfo | None:
    """Returns the time zone for an IANA name, or for an offset such as ``+02:00``."""
    if name.startswith(("+", "-")):
        return datetime.datetime.strptime(name, "%z").tzinfo
    import zoneinfo

    try:
        return zoneinfo.ZoneInfo(name)
    except zoneinfo.ZoneInfoNotFoundError:
        if name.upper() != "UTC":  # UTC works without a time zone database
            raise
        return datetime.UTC


# ---- encoding


@functools.lru_cache(256)
def encoder_of(kind: str) -> Encoder:
    """Returns a function that encodes a Python value as bytes. The value must have type ``kind`` and not be None."""
    if kind == JSON_TEXT:
        return lambda value: _canonical_json(value).encode()
    if is_nested(kind):
        return _layout_encoder(layout_in(kind))
    if logical_type(kind) == "uuid":
        return lambda value: value.bytes
    scale = scale_of(kind)

    def encode_wide(value: int | Decimal) -> bytes:
        units = units_of(value, scale)
        return units.to_bytes(max(WIDE_BYTES, units.bit_length() // 8 + 1), signed=True)

    return encode_wide


def units_of(value: int | Decimal, scale: int) -> int:
    """Returns ``value * 10**scale``, rounded down to an int. The result does not depend on the decimal context."""
    numerator, denominator = value.as_integer_ratio()
    if scale < 0:
        return int(numerator // (denominator * 10**-scale))
    return int(numerator * 10**scale // denominator)


def member_of(cell: bytes | None) -> bytes:
    """Frames an encoded value as a member of a list or struct: its length plus 1 as LEB128, then its bytes.

    A null is a single zero byte.
    """
    if cell is None:
        return b"\0"
    length = len(cell) + 1
    prefix = bytearray()
    while length >= 0x80:
        prefix.append(length & 0x7F | 0x80)
        length >>= 7
    return b"%b%c%b" % (bytes(prefix), length, cell)


def _layout_encoder(layout: Layout) -> Encoder:
    """Returns a function that encodes a list, struct, map entry or scalar with the given layout as bytes."""
    encoders = [_layout_encoder(child) for child in layout.children]

    def encode_list(values: Any) -> bytes:
        cells = [None if value is None else encoders[0](value) for value in values]
        if layout.children[0].width and None not in cells:
            return (len(cells) | _PACKED).to_bytes(4, "little") + b"".join(filter(None, cells))
        return len(cells).to_bytes(4, "little") + b"".join(map(member_of, cells))

    def encode_fields(values: Any) -> bytes:
        fields = zip(encoders, values, strict=True)
        return b"".join([member_of(None if value is None else encode(value)) for encode, value in fields])

    if layout.kind == "struct":
        return lambda fields: encode_fields([fields[name] for name in layout.names])
    if layout.kind == "list":
        return encode_list
    if layout.kind == "pair":
        return encode_fields
    return _leaf_encoder(layout)


def _leaf_encoder(layout: Layout) -> Encoder:
    """Returns a function that encodes a scalar with the given layout as bytes. Numbers are little-endian."""

    def of_int(number: int) -> bytes:
        return number.to_bytes(layout.width, "little", signed=layout.kind != "uint")

    def of_duration(duration: datetime.timedelta) -> bytes:
        return of_int(duration // _MICROSECOND * TICKS_PER_SECOND[layout.unit] // 10**6)

    def of_timestamp(time: datetime.datetime) -> bytes:
        return of_duration(time - (_EPOCH if time.tzinfo is None else _EPOCH.replace(tzinfo=datetime.UTC)))

    encoders: dict[str, Encoder] = {
        "float": lambda number: struct.pack(_FLOATS[layout.width], number),
        "string": str.encode,
        "binary": bytes,
        "date": lambda day: of_int((day - _EPOCH.date()).days * (_DAY_MS if layout.width == 8 else 1)),
        "timestamp": of_timestamp,
        "time": lambda time: of_timestamp(datetime.datetime.combine(_EPOCH, time)),
        "duration": of_duration,
        "decimal": lambda number: of_int(units_of(number, layout.scale)),
        "uuid": lambda value: value.bytes,
    }
    return encoders.get(layout.kind, of_int)
