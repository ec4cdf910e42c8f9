"""Derives the types of a Parquet file's columns from its footer, exactly as pyarrow does, but without loading it.

A type follows from the physical type, its annotation, and the Arrow schema that many writers store under the key
``ARROW:schema``. Only flat columns of common types are recognized; for any other, the caller falls back to pyarrow. The
numeric constants come from ``parquet.thrift`` and Arrow's ``Schema.fbs``.

An unknown type is never guessed, because output types and stored stream state depend on the exact type.
"""

from __future__ import annotations

import binascii
import functools
import struct
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.formats.arrow import flatbuffers
from mrcore.formats.arrow.arrow_types import DECIMAL_DIGITS, WIDE_DIGITS, FieldType
from mrcore.formats.row_form import WIDE_DECIMALS
from mrcore.kernels.formats.thrift import BINARY, BOOL, INT, read_struct
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

BOOLEAN, INT32, INT64, INT96, FLOAT, DOUBLE, BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY = range(8)
REQUIRED, OPTIONAL, REPEATED = range(3)
DEPTH_MAX = 1000
CONVERTED_INTERVAL = 21
UNITS = ("s", "ms", "us", "ns")


class Leaf(NamedTuple):
    """A column as it is stored: each row group has one chunk for each leaf of the schema tree.

    Attributes:
        number: its index among the leaves.
        width: the size in bytes of a ``FIXED_LEN_BYTE_ARRAY``.
        is_flat: it is neither repeated nor inside a group.
        bits: the bit width of an annotated integer, otherwise 0.
        unit: the unit of a timestamp, one of :data:`UNITS`.
        type: None unless it is flat and recognized.
        annotation: the name of its logical type, followed by the type's parameters. The name is empty if it has none.
    """

    number: int
    path: tuple[str, ...]
    physical: int
    width: int
    is_flat: bool
    is_optional: bool
    bits: int
    is_unsigned: bool
    unit: str
    type: FieldType | None
    annotation: tuple[Any, ...] = ("",)
    repetitions: tuple[int, ...] = ()  # the repetition type of each field on its path


class Schema(NamedTuple):
    """The leaves of a file, and its columns by name, with None for a nested one."""

    leaves: tuple[Leaf, ...]
    columns: dict[str, Leaf | None]
    has_duplicates: bool


_UNIT = ((), (), ())
_LOGICAL = {
    1: ("string", ()),
    5: ("decimal", (INT, INT)),
    6: ("date", ()),
    7: ("time", (BOOL, _UNIT)),
    8: ("timestamp", (BOOL, _UNIT)),
    10: ("int", (INT, BOOL)),
    11: ("null", ()),
}
_UNION_FIELDS = 32  # more than the format has, so that an annotation of a later version is noticed
_ELEMENT = (
    INT,
    INT,
    INT,
    BINARY,
    INT,
    INT,
    INT,
    INT,
    None,
    tuple([_LOGICAL.get(number, ("", ()))[1] for number in range(1, _UNION_FIELDS)]),
)
_CONVERTED: dict[int, tuple[Any, ...]] = {
    0: ("string",),
    6: ("date",),
    7: ("time", True, "ms"),
    8: ("time", True, "us"),
    9: ("timestamp", True, "ms"),
    10: ("timestamp", True, "us"),
    **{11 + index: ("int", 8 << index % 4, index >= 4) for index in range(8)},
    CONVERTED_INTERVAL: ("interval",),
}
_CONVERTED_DECIMAL = 5
_UNANNOTATED = {
    BOOLEAN: FieldType("bool", "bool"),
    INT32: FieldType("int", "int32"),
    INT64: FieldType("int", "int64"),
    INT96: FieldType("timestamp", "timestamp[us]"),
    FLOAT: FieldType("float", "float"),
    DOUBLE: FieldType("float", "double"),
    BYTE_ARRAY: FieldType("binary", "binary"),
}
_PLAIN_NAMES = {
    "int": "int64", "float": "double", "bool": "bool", "date": "date32[day]", "timestamp": "timestamp[us]",
    "binary": "binary", "uint64": "uint64", "string": "string", "json": "string",
}  # fmt: skip


@functools.lru_cache(16)
def parse_schema(elements: bytes, count: int, stored: bytes | None) -> Schema:
    """Parses a Parquet schema. Results are cached, because the files of a dataset mostly share one schema.

    Args:
        elements: ``count`` serialized ``SchemaElement`` structs, the nodes of the tree in depth-first order.
        stored: the value of ``ARROW:schema``.

    Raises:
        ValueError: the bytes are not a valid schema.
    """
    leaves = list[Leaf]()
    columns = list[tuple[str, Leaf | None]]()
    offset = 0
    groups: list[list[Any]] = []  # a stack of open groups: name, remaining children, and repetition
    arrow_fields: Sequence[_ArrowField | None] | None = None
    for number in range(count):
        fields, offset = read_struct(elements, offset, _ELEMENT)
        physical, width, repetition, name, children, converted, scale, precision, _, logical = fields
        while groups and not groups[-1][1]:
            groups.pop()
        if name is None or (number and not groups) or not 0 <= (children or 0) < count or len(groups) > DEPTH_MAX:
            raise ValueError("the schema is not a tree")
        if not number:
            groups.append(["", children or 0])
            arrow_fields = None if stored is None else _parse_arrow_fields(stored, children or 0)
            continue
        groups[-1][1] -= 1
        path = (*[group[0] for group in groups[1:]], name.decode())
        leaf = None
        if children or physical is None:
            groups.append([path[-1], children or 0, repetition or REQUIRED])
        elif not BOOLEAN <= physical <= FIXED_LEN_BYTE_ARRAY or repetition not in (REQUIRED, OPTIONAL, REPEATED):
            raise ValueError(f"column {path[-1]!r} has an invalid type")
        else:
            is_flat = len(path) == 1 and repetition != REPEATED
            annotation = _annotation(logical, converted, precision, scale)
            field_type = leaf_type(physical, width or 0, annotation) if is_flat else None
            if field_type is not None and arrow_fields is not None:
                field_type = _refine_with_arrow_field(field_type, annotation, arrow_fields[len(columns)])
            unit = annotation[2] if annotation[0] == "timestamp" else ""
            bits, is_signed = annotation[1:] if annotation[0] == "int" else (0, True)
            is_optional = repetition == OPTIONAL
            leaf = Leaf(
                len(leaves),
                path,
                physical,
                width or 0,
                is_flat,
                is_optional,
                bits,
                not is_signed,
                unit,
                field_type,
                annotation,
                (*[group[2] for group in groups[1:]], repetition),
            )
            leaves.append(leaf)
        if len(path) == 1:
            columns.append((path[0], leaf if leaf is not None and leaf.is_flat else None))
    if not count or any(group[1] for group in groups):
        raise ValueError("the schema is not a tree")
    by_name = dict(columns)
    return Schema(tuple(leaves), by_name, len(by_name) < len(columns))


def plain_name(kind: str) -> str:
    """Returns the name of a column type's default Arrow type, or empty if this module does not recognize that type.

    This mirrors :func:`mrcore.formats.arrow.arrow_types.arrow_type` without loading pyarrow.
    """
    if kind in DECIMALS:
        return _decimal_name(DECIMAL_DIGITS, DECIMALS.index(kind))
    if kind in WIDE_DECIMALS:
        return _decimal_name(WIDE_DIGITS, WIDE_DECIMALS.index(kind))
    return _PLAIN_NAMES.get(kind, "")


def _annotation(
    logical: list[Any] | None, converted: int | None, precision: int | None, scale: int | None
) -> tuple[Any, ...]:
    """Returns the name and the parameters of a logical type, or of the converted type that older files have."""
    if logical is None:
        if converted == _CONVERTED_DECIMAL:
            return "decimal", scale or 0, precision or 0
        return ("",) if converted is None else _CONVERTED.get(converted, ("other",))
    set_members = [number for number, fields in enumerate(logical, 1) if fields is not None]
    if len(set_members) != 1 or set_members[0] not in _LOGICAL or None in (fields := logical[set_members[0] - 1]):
        return ("other",)
    name = _LOGICAL[set_members[0]][0]
    if name in ("time", "timestamp"):
        units = [unit for unit, member in zip(UNITS[1:], fields[1], strict=True) if member is not None]
        return (name, fields[0], units[0]) if len(units) == 1 else ("other",)
    return name, *fields


def leaf_type(physical: int, width: int, annotation: tuple[Any, ...]) -> FieldType | None:
    """Returns a leaf's type from its Parquet type alone, ignoring ``ARROW:schema``, or None if it is unrecognized."""
    match annotation:
        case ("",) if physical == FIXED_LEN_BYTE_ARRAY:
            return FieldType("binary", _fixed_name(width)) if 0 < width < 1 << 28 else None
        case ("",):
            return _UNANNOTATED[physical]
        case ("string",) if physical == BYTE_ARRAY:
            return FieldType("string", "string")
        case ("date",) if physical == INT32:
            return FieldType("date", "date32[day]")
        case ("null",) if physical == INT32:
            return FieldType("json", "null", is_null=True)
        case ("int", 8 | 16 | 32 | 64 as bits, is_signed) if physical == (INT64 if bits == 64 else INT32):
            return FieldType("int", f"{'' if is_signed else 'u'}int{bits}", is_uint64=bits == 64 and not is_signed)
        case ("time", _, unit) if physical == (INT32 if unit == "ms" else INT64):
            return FieldType("json", f"time{32 if unit == 'ms' else 64}[{unit}]")
        case ("timestamp", is_utc, unit) if physical == INT64:
            return FieldType("timestamp", zoned_name(unit, b"UTC") if is_utc else f"timestamp[{unit}]")
        case ("decimal", scale, precision) if 0 <= scale <= precision and 0 < precision <= _digits(physical, width):
            kind = DECIMALS[scale] if scale < len(DECIMALS) else WIDE_DECIMALS[scale]
            return FieldType(kind, _decimal_name(precision, scale), precision, scale)
    return None


def _digits(physical: int, width: int) -> int:
    """Returns the highest decimal128 precision that a physical type can store, or 0 if it cannot store decimals."""
    if physical == FIXED_LEN_BYTE_ARRAY:
        return len(str(1 << (8 * width - 1))) - 1 if 0 < width <= 16 else 0
    return {INT32: 9, INT64: 18, BYTE_ARRAY: WIDE_DIGITS}.get(physical, 0)


# ---- the stored Arrow schema -------------------------------------------------------------------

_INT = 2
_BINARY = 4
_UTF8 = 5
_DECIMAL = 7
_TIMESTAMP = 10
_FIXED_SIZE_BINARY = 15
_DURATION = 18
_UNCHANGED = frozenset((1, _INT, 3, _BINARY, _UTF8, 6, 8, 9, _FIXED_SIZE_BINARY))  # also null, float, bool, date, time
_LAYOUTS = {
    (19, "binary"): "large_binary", (20, "string"): "large_string", (23, "binary"): "binary_view",
    (24, "string"): "string_view",
}  # fmt: skip


class _ArrowField(NamedTuple):
    """A field of the Arrow schema that is stored under ``ARROW:schema``."""

    code: int  # the type's number in Schema.fbs
    size: int  # the bit width of a decimal, or the unit index of a duration
    zone: bytes
    indices: tuple[int, int] | None  # for a dictionary, the bit width and signedness of its indices
    is_ordered: bool  # whether the dictionary is ordered


def zone_in(name: str) -> str:
    """Returns the time zone of the timestamp type that a ``Column.arrow`` string encodes, or an empty string."""
    (original,) = _parse_arrow_fields(name.removeprefix("ipc:").encode(), 1) if name.startswith("ipc:") else (None,)
    return "" if original is None else original.zone.decode(errors="replace")


def _parse_arrow_fields(stored: bytes, count: int) -> Sequence[_ArrowField | None]:
    """Parses the ``count`` fields of a base64 Arrow schema, with None for those that only pyarrow can interpret."""
    try:
        message = binascii.a2b_base64(stored)
        buffer = message[8 if message.startswith(b"\xff\xff\xff\xff") else 4 :]
        root = flatbuffers.target_of(buffer)
        if flatbuffers.scalar(buffer, root, 1, "B") == 1 and (schema := flatbuffers.child(buffer, root, 2)):
            fields = flatbuffers.tables(buffer, schema, 1)
            if len(fields) == count:
                return [_parse_arrow_field(buffer, field) for field in fields]
    except binascii.Error, struct.error:
        return [None] * count
    return [None] * count


def _parse_arrow_field(buffer: bytes, field: int) -> _ArrowField | None:
    """Parses the Arrow field at offset ``field``. Returns None for extension types and incomplete fields."""
    keys = [flatbuffers.string(buffer, pair, 0) for pair in flatbuffers.tables(buffer, field, 6)]
    code = flatbuffers.scalar(buffer, field, 2, "B")
    details = flatbuffers.child(buffer, field, 3)
    if b"ARROW:extension:name" in keys or not details:
        return None
    size = 0
    index = None
    if code in (_DECIMAL, _DURATION):
        size = flatbuffers.scalar(buffer, details, *((2, "i", 128) if code == _DECIMAL else (0, "h", 1)))
    if dictionary := flatbuffers.child(buffer, field, 4):
        if not (indices := flatbuffers.child(buffer, dictionary, 1)):
            return None
        index = flatbuffers.scalar(buffer, indices, 0, "i"), flatbuffers.scalar(buffer, indices, 1, "B")
    is_ordered = bool(dictionary and flatbuffers.scalar(buffer, dictionary, 2, "B"))
    return _ArrowField(
        code, size, flatbuffers.string(buffer, details, 1) if code == _TIMESTAMP else b"", index, is_ordered
    )


def _refine_with_arrow_field(
    field_type: FieldType, annotation: tuple[Any, ...], original: _ArrowField | None
) -> FieldType | None:
    """Refines a Parquet type with its original Arrow type. Returns None if only pyarrow can determine the result."""
    if original is None:
        return None
    code = original.code
    if original.indices is not None:
        field_type = field_type._replace(is_ordered=original.is_ordered)
        is_known = field_type.arrow in ("string", "binary") and original.indices[0] in (8, 16, 32, 64)
        return field_type._replace(arrow=_dictionary_name(field_type.kind, *original.indices)) if is_known else None
    if code == _TIMESTAMP and field_type.kind == "timestamp":
        if annotation[:2] != ("timestamp", True) or not original.zone:
            return field_type
        return field_type._replace(arrow=zoned_name(annotation[2], original.zone) if original.zone.isascii() else None)
    if code == _DECIMAL and field_type.precision:
        return field_type if original.size == 128 else field_type._replace(arrow=None)
    if code == _DURATION and field_type.arrow == "int64" and 0 <= original.size < len(UNITS):
        return FieldType("json", f"duration[{UNITS[original.size]}]")
    if (code, field_type.arrow) in _LAYOUTS:
        return field_type._replace(arrow=_LAYOUTS[code, field_type.arrow])
    return field_type if code in _UNCHANGED else None


# ---- names of types that have no alias ---------------------------------------------------------
# Such a name is a serialized Arrow schema with one field. These templates are pyarrow's bytes around the parameters.

_MESSAGE = "10000000 00000a00 0c000600 05000800 0a000000 00010400"
_SCHEMA = "0c000000 08000800 00000400 08000000 04000000 01000000 14000000"
_FIELD = "10001400 08000600 07000c00 00001000 10000000 000001{:02x} 10000000 {:02x}000000 04000000 00000000 00000000"
_CODED_FIELD = (
    "10001800 08000600 07000c00 10001400 10000000 000001{:02x} 14000000 {:02x}000000 1c000000 04000000"
    " 00000000 00000000 00000000"
)
_ONE_PARAMETER = "00000600 08000400 06000000"


def _name(template: str, tail: bytes) -> str:
    """Builds an ``ipc:`` type name from the hex template of a serialized Arrow schema and its packed parameters."""
    body = bytes.fromhex(f"{_MESSAGE} {template}") + tail
    body += bytes(-len(body) % 8)
    return "ipc:" + binascii.b2a_base64(struct.pack("<ii", -1, len(body)) + body, newline=False).decode()


def _fixed_name(width: int, code: int = _FIXED_SIZE_BINARY) -> str:
    """Returns the ``Column.arrow`` name of a fixed-size binary, or of another type with one int parameter."""
    return _name(f"{_SCHEMA} {_FIELD.format(code, 0x18)} {_ONE_PARAMETER}", struct.pack("<i", width))


def _decimal_name(precision: int, scale: int) -> str:
    """Returns the ``Column.arrow`` name of a decimal128 type."""
    if not scale:
        return _fixed_name(precision, _DECIMAL)
    template = f"{_SCHEMA} {_FIELD.format(_DECIMAL, 0x1C)} 00000000 08000c00 04000800 08000000"
    return _name(template, struct.pack("<ii", precision, scale))


def zoned_name(unit: str, zone: bytes) -> str:
    """Returns the ``Column.arrow`` name of a timestamp type with a time zone."""
    template = f"{_SCHEMA} {_FIELD.format(_TIMESTAMP, 0x1C)} 00000000 08000c00 06000800 08000000"
    return _name(template, struct.pack("<2xhii", UNITS.index(unit), 4, len(zone)) + zone + b"\0")


def _dictionary_name(kind: str, bits: int, is_signed: int) -> str:
    """Returns the ``Column.arrow`` name of a dictionary of strings or binaries.

    Indices of fewer than 32 bits become int32, as in :func:`mrcore.formats.arrow.arrow_types.name_of`.
    """
    code = _UTF8 if kind == "string" else _BINARY
    if is_signed or bits < 32:
        template = (
            f"04000000 bcffffff 04000000 01000000 14000000 {_CODED_FIELD.format(code, 0x40)}"
            " 08000800 00000400 08000000 0c000000 08000c00 08000700 08000000 00000001"
        )
    else:
        template = f"{_SCHEMA} {_CODED_FIELD.format(code, 0x3C)} 08000a00 00000400 08000000 0c000000 {_ONE_PARAMETER}"
    return _name(template, struct.pack("<ihhi", max(bits, 32), 4, 4, 4))
