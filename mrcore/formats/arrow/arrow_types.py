"""Maps pyarrow types to column types, and column types to the pyarrow types that are used in output.

Column types are coarse: all integers are ``int``, and lists and structs are ``json``. The *plain type* of a column is
the default Arrow type for its column type. ``Column.arrow`` records the exact type::

    arrow := ""                  the plain type of the column: int64, double, timestamp[us], JSON text, ...
           | "plain"             the same, and the plan must not choose another (``plain_types=True``)
           | "text"              JSON text in which strings have their quotes, too
           | "list of " kind     lists that an expression makes, whose elements have the plain type of such a column
           | ["stored:"] type    with the prefix, the values are in the form of mrcore.formats.arrow.stored_arrays
    type  := a name that pyarrow.type_for_alias() knows | "interval" | "ipc:" base64 of an Arrow schema with one field
"""

from __future__ import annotations

import binascii
import contextlib
import functools
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.row_form import FOR_FRAME, WIDE_DECIMALS
from mrcore.formats.schemas.text_numbers_metadata import metadata_of
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.formats.row_form import Column

PLAIN = "plain"
TEXT = "text"
STORED = "stored:"
LIST_OF = "list of "
# The maximum number of decimal digits in an int64 and in Arrow's decimal128.
DECIMAL_DIGITS = 19
WIDE_DIGITS = 38
_IPC = "ipc:"
_INTERVAL = "interval"
_KEPT_EXTENSIONS = ("arrow.uuid", "arrow.json", "arrow.fixed_shape_tensor")
_NARROW = {**dict(zip(WIDE_DECIMALS, DECIMALS, strict=False)), "uint64": "int"}
_KINDS = {
    **dict.fromkeys(("string", "large_string", "string_view"), "string"),
    **dict.fromkeys(("binary", "large_binary", "binary_view"), "binary"),
    "extension<arrow.uuid>": "uuid",
}


class FieldType(NamedTuple):
    """The type of a column, or of a field of a struct, in one file.

    Attributes:
        kind: the column type, as in :class:`mrcore.formats.row_form.Column`.
        arrow: the pyarrow type. If the type comes from a Parquet footer, its name, or None if the footer gives none.
        precision, scale: the precision and scale of a decimal.
    """

    kind: str
    arrow: Any
    precision: int = 0
    scale: int = 0
    is_uint64: bool = False
    is_null: bool = False
    is_ordered: bool = False


def field_types(fields: Any, prefix: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], FieldType]]:
    """Yields the path and the type of each field in a pyarrow schema, including the fields of nested structs."""
    types = import_pyarrow().types
    for field in fields:
        yield (*prefix, field.name), field_type(field.type)
        if types.is_struct(field.type):
            yield from field_types(field.type, (*prefix, field.name))


def field_type(data_type: Any) -> FieldType:
    """Returns the :class:`FieldType` that describes a pyarrow type."""
    types = import_pyarrow().types
    precision, scale = (data_type.precision, data_type.scale) if types.is_decimal(data_type) else (0, 0)
    is_ordered = types.is_dictionary(data_type) and data_type.ordered
    kind = type_of_array(types, data_type)
    return FieldType(
        kind, data_type, precision, scale, types.is_uint64(data_type), types.is_null(data_type), is_ordered
    )


def type_of_array(types: Any, kind: Any) -> str:
    """Returns the column type for the pyarrow type ``kind``, or ``json`` if no other column type fits."""
    if types.is_dictionary(kind):
        kind = kind.value_type
    if types.is_integer(kind):
        return "int"
    if types.is_floating(kind):
        return "float"
    if types.is_boolean(kind):
        return "bool"
    if types.is_date(kind) or types.is_timestamp(kind):
        return "date" if types.is_date(kind) else "timestamp"
    if types.is_decimal(kind) and 0 <= kind.scale < len(DECIMALS):
        return str(DECIMALS[kind.scale])
    if types.is_decimal(kind) and 0 <= kind.scale <= kind.precision <= WIDE_DIGITS:
        return str(WIDE_DECIMALS[kind.scale])
    if types.is_fixed_size_binary(kind):
        return "binary"
    return "json" if types.is_nested(kind) else _KINDS.get(str(kind), "json")


def narrow_type(kind: str) -> str:
    """Returns the 64-bit counterpart of a wide type, as ``decimal(2)`` for ``decimal(38,2)``. Others are unchanged."""
    return _NARROW.get(kind, kind)


def is_valid_output_type(data_type: Any, kind: str) -> bool:
    """Whether a column of type ``kind`` can be written with the given pyarrow type."""
    types = import_pyarrow().types
    return bool(types.is_null(data_type)) or type_of_array(types, data_type) == narrow_type(kind)


def arrow_type(kind: str) -> Any:
    """Returns the default pyarrow type for a column type. ``json`` maps to a string."""
    arrow = import_pyarrow()
    if kind in DECIMALS:
        return arrow.decimal128(DECIMAL_DIGITS, DECIMALS.index(kind))
    if kind in WIDE_DECIMALS:
        return arrow.decimal128(WIDE_DIGITS, WIDE_DECIMALS.index(kind))
    types = {
        "int": arrow.int64,
        "float": arrow.float64,
        "bool": arrow.bool_,
        "date": arrow.date32,
        "timestamp": lambda: arrow.timestamp("us"),
        "binary": arrow.binary,
        "uint64": arrow.uint64,
        "uuid": arrow.uuid,
    }
    return types.get(kind, arrow.string)()


@functools.cache
def interval_type() -> Any:
    """Returns the pyarrow type that represents Parquet's INTERVAL as text.

    See :mod:`mrcore.formats.parquet.parquet_intervals`.
    """
    arrow = import_pyarrow()
    return arrow.opaque(arrow.string(), "interval", "parquet")


def schema_of(columns: Sequence[Column]) -> Any:
    """Returns the pyarrow schema that user functions receive, with the default Arrow type for each column."""
    return import_pyarrow().schema([(column.name, arrow_type(column.type)) for column in columns])


def has_own_type(column: Column) -> bool:
    """Whether a column specifies an exact Arrow type instead of the default for its column type."""
    return column.arrow not in ("", PLAIN, TEXT)


def output_type(column: Column) -> Any:
    """Returns the type of a column in Parquet and Arrow output."""
    if has_own_type(column):
        return _parse_type_name(column.arrow.removeprefix(FOR_FRAME).removeprefix(STORED))
    return arrow_type("json" if column.arrow == PLAIN and is_text_if_plain(column.type) else column.type)


def is_text_if_plain(kind: str) -> bool:
    """Whether ``plain_types`` writes the values of a type as text."""
    return kind in ("json", "uuid", *WIDE_DECIMALS[len(DECIMALS) :])


def is_text_in_output(column: Column) -> bool:
    """Whether Parquet and Arrow output has text for a column of nested values, UUIDs or large decimals."""
    if has_own_type(column):
        return False
    return is_text_if_plain(column.type) if column.arrow == PLAIN else column.type == "json"


def is_formatted_as_text(column: Column) -> bool:
    """Whether a column has UUIDs, times of day, durations or intervals, which are text in CSV and JSON."""
    is_time = column.type == "json" and column.arrow.startswith(("time", "duration", _INTERVAL))
    return column.type == "uuid" or is_time


def output_schema(columns: Sequence[Column]) -> Any:
    """Returns the schema of Arrow output. Dictionaries are decoded, because a file allows only one per column."""
    fields = [(column.name, map_leaf_types(output_type(column))) for column in columns]
    return import_pyarrow().schema(fields, metadata_of(columns))


def name_of(data_type: Any, kind: str) -> str:
    """Encodes a pyarrow type as a string for ``Column.arrow``.

    Returns an empty string if the type is the default for the column type ``kind``, or cannot be written.
    """
    if data_type is None or (data_type == arrow_type(kind) and kind != "json"):
        return ""
    if data_type == interval_type():
        return _INTERVAL
    arrow = import_pyarrow()
    with contextlib.suppress(ValueError):
        if arrow.type_for_alias(str(data_type)) == data_type:
            return "" if kind == "json" and data_type == arrow.string() else str(data_type)
    try:
        writable = map_leaf_types(data_type, _writable_leaf_type)
    except TypeError:
        return ""
    if arrow.types.is_nested(writable):
        writable = without_views(writable)  # pandas does not support views inside lists
    if arrow.types.is_dictionary(data_type) and type_of_array(arrow.types, writable) in ("string", "binary"):
        # The output merges several dictionaries, so their order is lost and narrow indices may overflow.
        index = data_type.index_type if data_type.index_type.bit_width >= 32 else arrow.int32()
        writable = arrow.dictionary(index, without_views(writable))
    return _IPC + binascii.b2a_base64(arrow.schema([("", writable)]).serialize(), newline=False).decode()


def _writable_leaf_type(leaf: Any) -> Any:
    """Returns the type in which to write a leaf type.

    Raises:
        TypeError: Parquet does not support the type, or pyarrow cannot build its values from Python objects.
    """
    arrow = import_pyarrow()
    if isinstance(leaf, arrow.BaseExtensionType) and not leaf.extension_name.startswith("arrow."):
        # As seen by a process without the extension's library.
        return map_leaf_types(leaf.storage_type, _writable_leaf_type)
    if isinstance(leaf, arrow.BaseExtensionType):
        is_supported = leaf.extension_name in _KEPT_EXTENSIONS or leaf == interval_type()
    elif arrow.types.is_decimal(leaf):
        is_supported = 0 <= leaf.scale <= leaf.precision
    else:
        is_supported = not (leaf.num_fields or arrow.types.is_nested(leaf) or arrow.types.is_interval(leaf))
    if not is_supported:
        raise TypeError(leaf)
    return leaf


@functools.lru_cache(1024)
def _parse_type_name(name: str) -> Any:
    """Returns the pyarrow type that a ``Column.arrow`` string encodes."""
    arrow = import_pyarrow()
    if name.startswith(LIST_OF):
        return arrow.list_(arrow_type(name.removeprefix(LIST_OF)))
    if name == _INTERVAL:
        return interval_type()
    if not name.startswith(_IPC):
        return arrow.type_for_alias(name)
    return arrow.ipc.read_schema(arrow.py_buffer(binascii.a2b_base64(name.removeprefix(_IPC)))).types[0]


def map_leaf_types(
    kind: Any, change: Callable[[Any], Any] = lambda leaf: leaf, *, as_stored: bool = False, is_coded: bool = False
) -> Any:
    """Returns an Arrow type with ``change`` applied to each leaf type, and dictionaries replaced by their value types.

    Args:
        as_stored: convert maps to lists of structs, which is their memory layout, and name fields by position.
        is_coded: keep dictionary types.
    """
    arrow = import_pyarrow()
    types = arrow.types

    def inner(field: Any) -> Any:
        return field.with_type(map_leaf_types(field.type, change, as_stored=as_stored, is_coded=is_coded))

    if types.is_dictionary(kind):
        values = map_leaf_types(kind.value_type, change, as_stored=as_stored)
        return arrow.dictionary(kind.index_type, values) if is_coded else values
    if types.is_struct(kind) and kind.num_fields:
        fields = [inner(field) for field in kind]
        return arrow.struct(
            [field.with_name(str(index)) for index, field in enumerate(fields)] if as_stored else fields
        )
    if types.is_map(kind):
        if as_stored:
            return arrow.list_(inner(kind.field(0)))
        return arrow.map_(inner(kind.key_field), inner(kind.item_field), kind.keys_sorted)
    if types.is_fixed_size_list(kind):
        return arrow.list_(inner(kind.value_field), kind.list_size)
    if types.is_list(kind) or types.is_large_list(kind):
        return (arrow.list_ if types.is_list(kind) else arrow.large_list)(inner(kind.value_field))
    return change(kind)


def without_views(kind: Any, *, is_coded: bool = False) -> Any:
    """Returns the type with plain strings and binaries in place of views, for which pyarrow has little support.

    Dictionaries are also replaced by their value types, unless ``is_coded`` is set.
    """
    arrow = import_pyarrow()
    plain = {"string_view": arrow.string(), "binary_view": arrow.binary()}
    return map_leaf_types(kind, lambda leaf: plain.get(str(leaf), leaf), is_coded=is_coded)


def common_type(data_types: Iterable[Any]) -> Any:
    """Returns a common supertype of pyarrow types, or None if there is none or the column's default type applies."""
    arrow = import_pyarrow()
    kinds = list(dict.fromkeys(data_types))
    kinds = [kind for kind in kinds if not arrow.types.is_null(kind)] or kinds
    if len(kinds) == 1:
        return kinds[0]
    kinds = [without_views(kind) for kind in kinds]
    if len({type_of_array(arrow.types, kind) for kind in kinds}) != 1:
        return None
    if arrow.types.is_timestamp(kinds[0]):
        units = {kind.unit for kind in kinds}
        zones = {kind.tz for kind in kinds}
        fallback_zone = None if None in zones else "UTC"
        zone = kinds[0].tz if len(zones) == 1 else fallback_zone
        return arrow.timestamp(kinds[0].unit if len(units) == 1 else "us", zone)  # nanoseconds end in 2262
    try:
        return arrow.unify_schemas([arrow.schema([("", kind)]) for kind in kinds], promote_options="permissive").types[
            0
        ]
    except arrow.ArrowException:
        return None
