"""The types of pyarrow beside those of columns: which column a type gives, and which type a column has in output.

A column says little: all ints are ``int``, and lists and structs are ``json``. The rest is in ``Column.arrow``::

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
# of an int64, and of Arrow's decimal128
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
        kind: as of :class:`mrcore.formats.row_form.Column`.
        arrow: the type of pyarrow, or its name if a Parquet footer gave it; None: that footer gives no name.
        precision, scale: of a decimal.
    """

    kind: str
    arrow: Any
    precision: int = 0
    scale: int = 0
    is_uint64: bool = False
    is_null: bool = False
    is_ordered: bool = False


def field_types(fields: Any, above: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], FieldType]]:
    """Yields the path and the type of each field of a schema of pyarrow, and of the structs in it."""
    types = import_pyarrow().types
    for field in fields:
        yield (*above, field.name), field_type(field.type)
        if types.is_struct(field.type):
            yield from field_types(field.type, (*above, field.name))


def field_type(found: Any) -> FieldType:
    """Describes a type of pyarrow."""
    types = import_pyarrow().types
    precision, scale = (found.precision, found.scale) if types.is_decimal(found) else (0, 0)
    is_ordered = types.is_dictionary(found) and found.ordered
    kind = type_of_array(types, found)
    return FieldType(kind, found, precision, scale, types.is_uint64(found), types.is_null(found), is_ordered)


def type_of_array(types: Any, kind: Any) -> str:
    """Returns the type of a column with values of a type of pyarrow; ``json`` stands for all that have no other."""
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
    """Returns the type that a column of a wide one has if its values fit 64 bits."""
    return _NARROW.get(kind, kind)


def holds(found: Any, kind: str) -> bool:
    """Whether a column of a type can have a type of pyarrow in output."""
    types = import_pyarrow().types
    return bool(types.is_null(found)) or type_of_array(types, found) == narrow_type(kind)


def arrow_type(kind: str) -> Any:
    """Returns the plain type of a column's values as pyarrow has it. Values that may be anything are text."""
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
    """Returns the type of Parquet's INTERVAL, whose values are text; see
    :mod:`mrcore.formats.parquet.parquet_intervals`.
    """
    arrow = import_pyarrow()
    return arrow.opaque(arrow.string(), "interval", "parquet")


def schema_of(columns: Sequence[Column]) -> Any:
    """Returns the schema of rows with plain types, as functions get them."""
    return import_pyarrow().schema([(column.name, arrow_type(column.type)) for column in columns])


def has_own_type(column: Column) -> bool:
    """Whether a column says which type of Arrow it has."""
    return column.arrow not in ("", PLAIN, TEXT)


def output_type(column: Column) -> Any:
    """Returns the type of a column in Parquet and Arrow output."""
    if has_own_type(column):
        return _parsed(column.arrow.removeprefix(FOR_FRAME).removeprefix(STORED))
    return arrow_type("json" if column.arrow == PLAIN and is_text_if_plain(column.type) else column.type)


def is_text_if_plain(kind: str) -> bool:
    """Whether ``plain_types`` writes the values of a type as text."""
    return kind in ("json", "uuid", *WIDE_DECIMALS[len(DECIMALS) :])


def is_text_in_output(column: Column) -> bool:
    """Whether a nested or a wide column is written to Parquet and Arrow as text."""
    if has_own_type(column):
        return False
    return is_text_if_plain(column.type) if column.arrow == PLAIN else column.type == "json"


def is_spelled(column: Column) -> bool:
    """Whether a column has UUIDs, times of day, durations or intervals, which are text in CSV and JSON."""
    is_time = column.type == "json" and column.arrow.startswith(("time", "duration", _INTERVAL))
    return column.type == "uuid" or is_time


def output_schema(columns: Sequence[Column]) -> Any:
    """Returns the schema of rows in Arrow output. Dictionaries are decoded, because a file can have only one each."""
    fields = [(column.name, changed(output_type(column))) for column in columns]
    return import_pyarrow().schema(fields, metadata_of(columns))


def name_of(found: Any, kind: str) -> str:
    """Returns what ``Column.arrow`` has for a type; empty if it is the plain one of ``kind``, or cannot be written."""
    if found is None or (found == arrow_type(kind) and kind != "json"):
        return ""
    if found == interval_type():
        return _INTERVAL
    arrow = import_pyarrow()
    with contextlib.suppress(ValueError):
        if arrow.type_for_alias(str(found)) == found:
            return "" if kind == "json" and found == arrow.string() else str(found)
    try:
        made = changed(found, _checked)
    except TypeError:
        return ""
    if arrow.types.is_nested(made):
        made = without_views(made)  # which pandas does not take inside of lists
    if arrow.types.is_dictionary(found) and type_of_array(arrow.types, made) in ("string", "binary"):
        # Rows of several dictionaries come together, so their order is lost, and narrow indices may not do.
        index = found.index_type if found.index_type.bit_width >= 32 else arrow.int32()
        made = arrow.dictionary(index, without_views(made))
    return _IPC + binascii.b2a_base64(arrow.schema([("", made)]).serialize(), newline=False).decode()


def _checked(leaf: Any) -> Any:
    """Refuses a type that Parquet does not have, or whose values pyarrow cannot make of Python objects."""
    arrow = import_pyarrow()
    if isinstance(leaf, arrow.BaseExtensionType) and not leaf.extension_name.startswith("arrow."):
        return changed(leaf.storage_type, _checked)  # as a process has it that lacks the library of the type
    if isinstance(leaf, arrow.BaseExtensionType):
        is_kept = leaf.extension_name in _KEPT_EXTENSIONS or leaf == interval_type()
    elif arrow.types.is_decimal(leaf):
        is_kept = 0 <= leaf.scale <= leaf.precision
    else:
        is_kept = not (leaf.num_fields or arrow.types.is_nested(leaf) or arrow.types.is_interval(leaf))
    if not is_kept:
        raise TypeError(leaf)
    return leaf


@functools.lru_cache(1024)
def _parsed(name: str) -> Any:
    arrow = import_pyarrow()
    if name.startswith(LIST_OF):
        return arrow.list_(arrow_type(name.removeprefix(LIST_OF)))
    if name == _INTERVAL:
        return interval_type()
    if not name.startswith(_IPC):
        return arrow.type_for_alias(name)
    return arrow.ipc.read_schema(arrow.py_buffer(binascii.a2b_base64(name.removeprefix(_IPC)))).types[0]


def changed(
    kind: Any, change: Callable[[Any], Any] = lambda leaf: leaf, *, as_stored: bool = False, is_coded: bool = False
) -> Any:
    """Returns a type without dictionaries, in which each type inside of lists, structs and maps is changed.

    Args:
        as_stored: maps become the lists of structs that they are in memory, and fields are named by their places.
        is_coded: dictionaries stay.
    """
    arrow = import_pyarrow()
    types = arrow.types

    def inner(field: Any) -> Any:
        return field.with_type(changed(field.type, change, as_stored=as_stored, is_coded=is_coded))

    if types.is_dictionary(kind):
        values = changed(kind.value_type, change, as_stored=as_stored)
        return arrow.dictionary(kind.index_type, values) if is_coded else values
    if types.is_struct(kind) and kind.num_fields:
        fields = [inner(field) for field in kind]
        return arrow.struct([one.with_name(str(at)) for at, one in enumerate(fields)] if as_stored else fields)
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
    """Returns a type in which views of strings and of bytes are plain ones: pyarrow can do little with views."""
    arrow = import_pyarrow()
    plain = {"string_view": arrow.string(), "binary_view": arrow.binary()}
    return changed(kind, lambda leaf: plain.get(str(leaf), leaf), is_coded=is_coded)


def common_type(found: Iterable[Any]) -> Any:
    """Returns a type that has the values of all of these; None if there is none, or it is the plain one."""
    arrow = import_pyarrow()
    kinds = list(dict.fromkeys(found))
    kinds = [kind for kind in kinds if not arrow.types.is_null(kind)] or kinds
    if len(kinds) == 1:
        return kinds[0]
    kinds = [without_views(kind) for kind in kinds]
    if len({type_of_array(arrow.types, kind) for kind in kinds}) != 1:
        return None
    if arrow.types.is_timestamp(kinds[0]):
        units = {kind.unit for kind in kinds}
        zones = {kind.tz for kind in kinds}
        zone = kinds[0].tz if len(zones) == 1 else None if None in zones else "UTC"
        return arrow.timestamp(kinds[0].unit if len(units) == 1 else "us", zone)  # nanoseconds end in 2262
    try:
        return arrow.unify_schemas([arrow.schema([("", one)]) for one in kinds], promote_options="permissive").types[0]
    except arrow.ArrowException:
        return None
