"""Converts pyarrow arrays to cells and back, without creating Python objects.

A *cell* is the kernels' binary encoding of one nested or wide value (:mod:`mrcore.kernels.values.cell_types`). This
module holds cells in ``binary`` or ``large_binary`` arrays, whose buffers the kernels read and fill.
"""

from __future__ import annotations

import functools
from typing import Any

from mrcore.errors import CorruptionError
from mrcore.formats.arrow.arrow_library import import_pyarrow, size_of
from mrcore.formats.arrow.arrow_types import without_views
from mrcore.kernels.values import cells
from mrcore.kernels.values.cell_types import Layout, is_nested, layout_in, logical_type, scale_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

DEPTH_MAX = 100  # limits recursion in the kernels; Arrow's own formats allow 64 levels
_TEXTS = {
    **dict.fromkeys(("string", "large_string", "string_view"), "string"),
    **dict.fromkeys(("binary", "large_binary", "binary_view"), "binary"),
}


class _NoLayoutError(Exception):
    """An Arrow type cannot be encoded as cells."""


# ---- types


@functools.lru_cache(1024)
def layout_of(arrow_type: Any) -> Layout | None:
    """Returns the layout of an Arrow type in the kernels' binary encoding, or None for types such as unions."""
    try:
        return _layout_of(arrow_type, 0)
    except _NoLayoutError:
        return None


def _layout_of(kind: Any, depth: int) -> Layout:
    """Builds the layout of an Arrow type in the kernels' binary encoding, or raises ``_NoLayoutError``."""
    arrow = import_pyarrow()
    types = arrow.types
    if depth > DEPTH_MAX:
        raise _NoLayoutError
    if isinstance(kind, arrow.BaseExtensionType):
        return Layout("uuid", 16) if kind.extension_name == "arrow.uuid" else _layout_of(kind.storage_type, depth)
    if types.is_dictionary(kind):
        return _layout_of(kind.value_type, depth)
    if types.is_map(kind):
        entry = tuple([_layout_of(part, depth + 2) for part in (kind.key_type, kind.item_type)])
        return Layout("list", children=(Layout("pair", children=entry),))
    if types.is_list(kind) or types.is_large_list(kind) or types.is_fixed_size_list(kind):
        return Layout("list", children=(_layout_of(kind.value_type, depth + 1),))
    if types.is_struct(kind) and kind.num_fields:
        fields = tuple([_layout_of(field.type, depth + 1) for field in kind])
        return Layout("struct", children=fields, names=tuple([field.name for field in kind]))
    return _leaf_layout(types, kind)


def _leaf_layout(types: Any, kind: Any) -> Layout:
    """Returns the layout of a non-nested Arrow type in the kernels' binary encoding, or raises ``_NoLayoutError``."""
    if str(kind) in _TEXTS:
        return Layout(_TEXTS[str(kind)])
    if types.is_null(kind) or types.is_boolean(kind):
        return Layout("null") if types.is_null(kind) else Layout("bool", 1)
    if types.is_decimal(kind):
        return Layout("decimal", kind.byte_width, scale=kind.scale)
    tests = {
        "int": types.is_signed_integer,
        "uint": types.is_unsigned_integer,
        "float": types.is_floating,
        "date": types.is_date,
        "timestamp": types.is_timestamp,
        "time": types.is_time,
        "duration": types.is_duration,
        "binary": types.is_fixed_size_binary,
    }
    name = next((name for name, test in tests.items() if test(kind)), None)
    if name is None or not kind.bit_width:
        raise _NoLayoutError
    return Layout(name, kind.bit_width // 8, unit=getattr(kind, "unit", ""), zone=getattr(kind, "tz", None) or "")


def type_of_layout(layout: Layout) -> Any:
    """Returns the most common of the Arrow types that have this layout in the kernels' binary encoding."""
    arrow = import_pyarrow()
    bits = 8 * layout.width
    if layout.kind == "list" and layout.children[0].kind == "pair":
        return arrow.map_(*map(type_of_layout, layout.children[0].children))
    if layout.kind == "list":
        return arrow.list_(type_of_layout(layout.children[0]))
    if layout.children:
        return arrow.struct(zip(layout.names or ("key", "value"), map(type_of_layout, layout.children), strict=True))
    if layout.kind == "decimal":
        return getattr(arrow, f"decimal{bits}")({32: 9, 64: 18, 128: 38, 256: 76}[bits], layout.scale)
    if layout.kind == "timestamp":
        return arrow.timestamp(layout.unit, layout.zone or None)
    if layout.unit:
        return getattr(arrow, f"time{bits}" if layout.kind == "time" else "duration")(layout.unit)
    if layout.kind == "binary":
        return arrow.binary(layout.width or -1)
    names = {"bool": "bool_", "null": "null", "string": "string", "uuid": "uuid"}
    return getattr(arrow, names.get(layout.kind, f"{layout.kind}{bits}"))()


def inferred_type(arrow_type: Any) -> Any:
    """Returns the type that pyarrow would infer after converting values of this type to Python objects.

    Returns None if the kernels cannot encode the type, or if the objects depend on whether pandas is installed. pyarrow
    would reject maps and derive the precision of decimals from their values, so both get types that always fit.
    """
    layout = layout_of(arrow_type)
    if layout is None or any(node.unit == "ns" for node in layout.nodes()):
        return None
    return type_of_layout(_widest(layout))


def _widest(layout: Layout) -> Layout:
    """Returns the layout after a round trip through Python objects: 64-bit numbers, microseconds and so on."""
    if layout.kind in ("int", "float") or (layout.kind == "uint" and layout.width < 8):
        return Layout(layout.plain_type, 8)
    if layout.unit:
        return layout._replace(width=8, unit="us")
    width = {"date": 4, "binary": 0, "decimal": max(16, layout.width)}.get(layout.kind, layout.width)
    return layout._replace(width=width, children=tuple(map(_widest, layout.children)))


def _shape_of(kind: Any) -> tuple[int, int]:
    """Returns the offset width in bytes and the fixed list size of an Arrow type, each 0 if it does not apply."""
    types = import_pyarrow().types
    if types.is_list(kind) or types.is_map(kind) or types.is_string(kind) or types.is_binary(kind):
        return 4, 0
    if types.is_large_list(kind) or types.is_large_string(kind) or types.is_large_binary(kind):
        return 8, 0
    return 0, kind.list_size if types.is_fixed_size_list(kind) else 0


def _address(buffer: Any) -> int:
    return 0 if buffer is None else int(buffer.address)


# ---- from Arrow


def cells_of(array: Any, layout: Layout, *, checks_values: bool) -> Any:
    """Converts each value of an array to a cell, the kernels' binary encoding, and returns a ``large_binary`` array.

    Args:
        checks_values: require text to be UTF-8, and times to be in the years 1 to 9999.

    Raises:
        pyarrow.ArrowInvalid: the array is corrupt.
        OverflowError: a value fails that check, or is 2 GiB or larger. The exception's argument is its index.
    """
    arrow = import_pyarrow()
    array.validate()  # checks the buffer sizes; the kernel checks the offsets
    plain_type = _without_dictionaries(array.type)
    if plain_type != array.type:
        array = array.cast(without_views(array.type, is_coded=True)).cast(plain_type)
    sources = list(_sources(array))
    size = size_of(array) + 4 * len(array)
    try:
        buffers = cells.codec_of(layout).from_arrow(sources, size, checks_values)
    except ValueError as error:
        raise arrow.ArrowInvalid(f"value {error.args[0]} of a batch has invalid offsets") from None
    return _binary_array(arrow.large_binary(), len(array), buffers)


@functools.lru_cache(256)
def _without_dictionaries(kind: Any) -> Any:
    """Returns the type with dictionary and view types replaced by plain types."""
    return without_views(kind)


def _sources(array: Any) -> Iterator[tuple[int, ...]]:
    """Yields the buffer addresses and sizes of an array, and of all arrays nested in it, in preorder.

    Each tuple has the fields of the C struct ``mr_arrow_source``.
    """
    # view() would unwrap extension types at any depth, but it gives null arrays a wrong length.
    array = getattr(array, "storage", array)
    kind = array.type
    valid, values, text = [*array.buffers()[: kind.num_buffers], None, None, None][:3]
    text_size = 0 if text is None else text.size
    valid_address = _address(valid) if array.null_count else 0
    yield valid_address, _address(values), _address(text), array.offset, len(array), text_size, *_shape_of(kind)
    if import_pyarrow().types.is_struct(kind):
        for index in range(kind.num_fields):
            yield from _sources(array.field(index))
    elif kind.num_fields:
        yield from _sources(array.values)


def column_cells(array: Any, kind: str) -> Any:
    """Converts a nested or wide column to a ``large_binary`` array of cells, the kernels' binary encoding of values.

    Returns None if the array's type does not match ``kind``. A wide array (large decimals, uint64 or UUIDs) must have
    the default Arrow type of its column. Checks the values and raises like :func:`cells_of`.
    """
    arrow = import_pyarrow()
    if array.null_count == len(array):
        return arrow.nulls(len(array), arrow.large_binary())
    if is_nested(kind) or array.type == arrow.uuid():
        layout = layout_in(kind) if is_nested(kind) else Layout("uuid", 16)
        return cells_of(array, layout, checks_values=True) if layout_of(array.type) == layout else None
    array.validate()
    valid, values = map(_address, array.buffers())
    buffers = cells.wide_from_arrow(len(array), array.offset, valid, values, array.type.byte_width)
    return _binary_array(arrow.large_binary(), len(array), buffers)


def _binary_array(kind: Any, rows: int, buffers: tuple[Any, ...]) -> Any:
    """Wraps buffers from a kernel in a pyarrow array of type ``kind``, without copying."""
    arrow = import_pyarrow()
    return arrow.Array.from_buffers(kind, rows, [None if data is None else arrow.py_buffer(data) for data in buffers])


# ---- to Arrow


def array_of_cells(binary: Any, target_type: Any) -> Any:
    """Decodes a ``binary`` array of cells, the kernels' encoding of values, into an array of ``target_type``.

    That type must contain no dictionaries.

    Raises:
        CorruptionError: a cell is corrupt, or the length of a list differs from the fixed size of its type.
        OverflowError: the array is too long for the offsets of the type.
    """
    layout = layout_of(target_type)
    assert layout is not None
    plain_type = _without_dictionaries(target_type)
    shapes = list(map(_shape_of, _types_in(plain_type)))
    parts = cells.codec_of(layout).to_arrow(shapes, *_addresses(binary))
    array = _assembled(plain_type, iter(parts))
    return array if plain_type == target_type else array.cast(target_type)


def _types_in(kind: Any) -> Iterator[Any]:
    """Yields a type and all types nested in it, in preorder. Extension types are replaced by their storage types."""
    kind = getattr(kind, "storage_type", kind)
    yield kind
    for index in range(kind.num_fields):
        yield from _types_in(kind.field(index).type)


def _addresses(binary: Any) -> tuple[int, int, int, int, int]:
    """Returns the length and offset of a binary array, and the addresses of its validity, offset and data buffers."""
    valid, offsets, text = map(_address, binary.buffers())
    return len(binary), binary.offset, valid, offsets, text


def _assembled(kind: Any, parts: Iterator[tuple[Any, ...]]) -> Any:
    """Builds an array of type ``kind`` from the length, null count and buffers of each nested array, in preorder."""
    arrow = import_pyarrow()
    if isinstance(kind, arrow.BaseExtensionType):
        return kind.wrap_array(_assembled(kind.storage_type, parts))
    length, nulls, *buffers = next(parts)
    if arrow.types.is_null(kind):
        return arrow.nulls(length)
    children = [_assembled(kind.field(index).type, parts) for index in range(kind.num_fields)]
    if arrow.types.is_map(kind) and (children[0].null_count or children[0].field(0).null_count):  # Arrow would abort
        raise CorruptionError("a map value in an intermediate file is damaged: run the job again")
    arrow_buffers = [None if data is None else arrow.py_buffer(data) for data in buffers[: kind.num_buffers]]
    return arrow.Array.from_buffers(kind, length, arrow_buffers, nulls, children=children or None)


def array_of_json(binary: Any, target_type: Any) -> Any:
    """Parses JSON texts into an array of ``target_type``. Returns None if the caller must fall back to Python."""
    layout = layout_of(target_type)
    buffers = None if layout is None else cells.codec_of(layout).from_json(*_addresses(binary))
    return None if buffers is None else array_of_cells(_binary_array(binary.type, len(binary), buffers), target_type)


def array_of_wide_cells(binary: Any, kind: str, target_type: Any) -> Any:
    """Decodes large decimals, uint64 or UUIDs from the kernels' binary encoding into an array of ``target_type``.

    Returns None if Python must convert them instead.
    """
    arrow = import_pyarrow()
    if logical_type(kind) == "uuid":
        return array_of_cells(binary, target_type) if target_type == arrow.uuid() else None
    is_decimal = arrow.types.is_decimal128(target_type) and target_type.scale == scale_of(kind)
    if not is_decimal and target_type != arrow.uint64():
        return None
    buffers = cells.wide_to_arrow(*_addresses(binary), target_type.precision if is_decimal else 0)
    return None if buffers is None else _binary_array(target_type, len(binary), buffers)
