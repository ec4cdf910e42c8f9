"""Converts arrays of pyarrow to cells (:mod:`mrcore.kernels.values.cell_types`) and back, without Python objects.

Cells are in arrays of ``binary`` or ``large_binary`` here. The kernels read and fill the buffers.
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

DEPTH_MAX = 100  # the kernels recurse; Arrow's own formats end at 64
_TEXTS = {
    **dict.fromkeys(("string", "large_string", "string_view"), "string"),
    **dict.fromkeys(("binary", "large_binary", "binary_view"), "binary"),
}


class _NoLayoutError(Exception):
    """Cells cannot hold a type."""


# ---- types


@functools.lru_cache(1024)
def layout_of(arrow_type: Any) -> Layout | None:
    """Returns the layout of the cells of a type; None if it has unions, or others that cells cannot hold."""
    try:
        return _layout_of(arrow_type, 0)
    except _NoLayoutError:
        return None


def _layout_of(kind: Any, depth: int) -> Layout:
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
    """Returns the most common type of Arrow that has a layout."""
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
    """Returns the type that pyarrow infers for the Python objects of a type; None if these differ with pandas.

    It would refuse maps, and take the precision of decimals from their values, so these get types that always fit.
    """
    layout = layout_of(arrow_type)
    if layout is None or any(node.unit == "ns" for node in layout.nodes()):
        return None
    return type_of_layout(_widest(layout))


def _widest(layout: Layout) -> Layout:
    if layout.kind in ("int", "float") or (layout.kind == "uint" and layout.width < 8):
        return Layout(layout.plain_type, 8)
    if layout.unit:
        return layout._replace(width=8, unit="us")
    width = {"date": 4, "binary": 0, "decimal": max(16, layout.width)}.get(layout.kind, layout.width)
    return layout._replace(width=width, children=tuple(map(_widest, layout.children)))


def _shape_of(kind: Any) -> tuple[int, int]:
    """Returns the bytes of each offset in an array, and the size of its lists if that is fixed."""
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
    """Returns the cells of an array whose type has this layout, as ``large_binary``.

    Args:
        checks_values: text must be UTF-8, and times must be of the years 1 to 9999.

    Raises:
        pyarrow.ArrowInvalid: the array is damaged.
        OverflowError: a value fails that check, or has 2 GiB or more. The argument is its index.
    """
    arrow = import_pyarrow()
    array.validate()  # the sizes of its buffers; the kernel checks the offsets in them
    plain_type = _without_codes(array.type)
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
def _without_codes(kind: Any) -> Any:
    """Returns a type without dictionaries and views."""
    return without_views(kind)


def _sources(array: Any) -> Iterator[tuple[int, ...]]:
    """Yields the fields of ``mr_arrow_source`` for an array, and for all arrays inside it."""
    array = getattr(array, "storage", array)  # view() would do that at any depth, but gives nulls a wrong length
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
    """Returns the cells of a nested or a wide type, as ``large_binary``; None if the array has other values.

    A wide array must have the plain type of its column. Errors are those of :func:`cells_of`, which checks the values.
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
    arrow = import_pyarrow()
    return arrow.Array.from_buffers(kind, rows, [None if data is None else arrow.py_buffer(data) for data in buffers])


# ---- to Arrow


def array_of_cells(binary: Any, wanted: Any) -> Any:
    """Returns an array of a type without dictionaries, given the cells of its layout as ``binary``.

    Raises:
        CorruptionError: a cell is damaged, or its list has another size than the type.
        OverflowError: the array is too long for the offsets of the type.
    """
    layout = layout_of(wanted)
    assert layout is not None
    plain_type = _without_codes(wanted)
    shapes = list(map(_shape_of, _types_in(plain_type)))
    parts = cells.codec_of(layout).to_arrow(shapes, *_addresses(binary))
    array = _assembled(plain_type, iter(parts))
    return array if plain_type == wanted else array.cast(wanted)


def _types_in(kind: Any) -> Iterator[Any]:
    kind = getattr(kind, "storage_type", kind)
    yield kind
    for index in range(kind.num_fields):
        yield from _types_in(kind.field(index).type)


def _addresses(binary: Any) -> tuple[int, int, int, int, int]:
    valid, offsets, text = map(_address, binary.buffers())
    return len(binary), binary.offset, valid, offsets, text


def _assembled(kind: Any, parts: Iterator[tuple[Any, ...]]) -> Any:
    arrow = import_pyarrow()
    if isinstance(kind, arrow.BaseExtensionType):
        return kind.wrap_array(_assembled(kind.storage_type, parts))
    length, nulls, *buffers = next(parts)
    if arrow.types.is_null(kind):
        return arrow.nulls(length)
    children = [_assembled(kind.field(index).type, parts) for index in range(kind.num_fields)]
    if arrow.types.is_map(kind) and (children[0].null_count or children[0].field(0).null_count):  # Arrow would abort
        raise CorruptionError("a map of an intermediate file is damaged: run the job again")
    own = [None if data is None else arrow.py_buffer(data) for data in buffers[: kind.num_buffers]]
    return arrow.Array.from_buffers(kind, length, own, nulls, children=children or None)


def array_of_json(binary: Any, wanted: Any) -> Any:
    """Does what :func:`array_of_cells` does for JSON texts. Returns None if Python must convert one of them."""
    layout = layout_of(wanted)
    buffers = None if layout is None else cells.codec_of(layout).from_json(*_addresses(binary))
    return None if buffers is None else array_of_cells(_binary_array(binary.type, len(binary), buffers), wanted)


def array_of_wide_cells(binary: Any, kind: str, wanted: Any) -> Any:
    """Does the same for the cells of a wide type."""
    arrow = import_pyarrow()
    if logical_type(kind) == "uuid":
        return array_of_cells(binary, wanted) if wanted == arrow.uuid() else None
    is_decimal = arrow.types.is_decimal128(wanted) and wanted.scale == scale_of(kind)
    if not is_decimal and wanted != arrow.uint64():
        return None
    buffers = cells.wide_to_arrow(*_addresses(binary), wanted.precision if is_decimal else 0)
    return None if buffers is None else _binary_array(wanted, len(binary), buffers)
