"""Converts pyarrow arrays to the engine's column types and back, and exposes their buffers to native code."""

from __future__ import annotations

import contextlib
import struct
from typing import Any

from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import (
    DECIMAL_DIGITS,
    arrow_type,
    map_leaf_types,
    schema_of,
    type_of_array,
    without_views,
)
from mrcore.formats.csv.csv_header import text_of
from mrcore.formats.json.json_text import json_of
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_TYPES
from mrcore.kernels.values.arrow import LAYOUTS, ArrowReader
from mrcore.kernels.values.cell_types import is_cell
from mrcore.kernels.values.columns import Columns
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.arrow_builder import ArrowBuilder

SIZE_BYTES = 4  # the size of an Arrow string offset

Batch = Any  # pyarrow.RecordBatch; pyarrow ships no type annotations


def is_readable_without_cast(arrow: Any, array_type: Any, kind: str) -> bool:
    """Whether native code can read an array of ``array_type`` as a column of type ``kind`` without a cast."""
    if kind in DECIMALS and arrow.types.is_decimal128(array_type):  # a lower precision has the same representation
        return bool(array_type.scale == DECIMALS.index(kind) and array_type.precision <= DECIMAL_DIGITS)
    if kind in ("string", "binary"):  # the reader of strings validates UTF-8
        plain = (arrow.string(), arrow.binary())
        large = (arrow.large_string(), arrow.large_binary())
        dictionaries = [arrow.dictionary(arrow.int32(), value_type) for value_type in plain]
        return array_type in (*plain, *dictionaries, *large, arrow.string_view(), arrow.binary_view())
    return kind == "int" and bool(array_type == arrow.int32())


def _dictionary_addresses(array: Any) -> tuple[int, ...]:
    """Returns the offset, buffer addresses and dictionary size of a dictionary-encoded array, for ``ArrowReader``."""
    valid, codes = [0 if buffer is None else buffer.address for buffer in array.indices.buffers()]
    texts = array.dictionary
    _, starts, text = [0 if buffer is None else buffer.address for buffer in texts.buffers()]
    return array.indices.offset, valid, starts + SIZE_BYTES * texts.offset, text, codes, len(texts)


def native_type(kind: str) -> str:
    """Returns the type that native code uses for a column of type ``kind``.

    Plain types and the kernels' binary encodings (cells) are unchanged. Any other type, such as an unencoded UUID, is
    held as text, under the type ``json``.
    """
    return kind if kind in PLAIN_TYPES or is_cell(kind) else "json"


def decoded(array: Any) -> Any:
    """Decodes a dictionary-encoded array. Returns any other array unchanged."""
    arrow = import_pyarrow()
    if not arrow.types.is_dictionary(array.type):
        return array
    if isinstance(array, arrow.ChunkedArray):
        return arrow.chunked_array(map(decoded, array.chunks), without_views(array.type))
    return array.dictionary.cast(without_views(array.type)).take(array.indices)


def typed_array(array: Any, kind: str) -> Any:
    """Casts a pyarrow array, which may be chunked, to the Arrow type of the column type ``kind``.

    Raises:
        pyarrow.ArrowInvalid: a value does not fit.
    """
    arrow = import_pyarrow()
    target_type = arrow_type(kind)
    if kind == "json" or array.type == target_type:
        return array
    if array.null_count == len(array):
        return arrow.nulls(len(array), target_type)
    array = decoded(array)
    if arrow.types.is_timestamp(array.type) and array.type.unit == "ns":
        from pyarrow import compute  # slow to import

        # Drop the time zone first: pyarrow would round the local time, which is ambiguous when DST ends.
        array = compute.floor_temporal(array.cast(arrow.timestamp("ns")), unit="microsecond")
    elif array.type == arrow.uuid() and kind == "string":
        return wide_text(array)
    # A direct cast requires a precision that fits every value of the integer type.
    elif arrow.types.is_integer(array.type) and arrow.types.is_decimal(target_type):
        array = array.cast(arrow.decimal128(20, 0))
    # pyarrow's direct cast does not give the nearest float.
    elif arrow.types.is_decimal(array.type) and kind == "float":
        array = array.cast(arrow.string())
    return array.cast(target_type, safe=kind != "float")  # a large int may be rounded to the nearest float


def objects_of(array: Any) -> tuple[list[Any], bool]:
    """Returns the values of an array as Python objects, and whether any nanoseconds were truncated.

    Raises:
        ValueError, OverflowError: a value cannot be represented in Python.
    """
    if "[ns" not in str(array.type):
        return array.to_pylist(), False
    arrow = import_pyarrow()

    def coarser(leaf: Any) -> Any:
        if arrow.types.is_timestamp(leaf) and leaf.unit == "ns":
            return arrow.timestamp("us", leaf.tz)
        return {"time64[ns]": arrow.time64("us"), "duration[ns]": arrow.duration("us")}.get(str(leaf), leaf)

    coarse = array.cast(map_leaf_types(array.type, coarser), safe=False)
    is_truncated = not coarse.cast(map_leaf_types(array.type)).equals(array.cast(map_leaf_types(array.type)))
    try:
        return array.to_pylist(), is_truncated and "time64[ns]" in str(array.type)
    except ValueError:  # only pandas has objects with nanoseconds
        return coarse.to_pylist(), is_truncated


def json_array(array: Any) -> Any:
    """Serializes the values of a ``json`` column to JSON text. A string array is assumed to be JSON text already."""
    arrow = import_pyarrow()
    if type_of_array(arrow.types, array.type) == "string":
        return decoded(array).cast(arrow.string())
    if _is_list(arrow, array) and len(array) and not isinstance(array, arrow.ChunkedArray):
        with contextlib.suppress(ValueError, OverflowError):  # fall back to Python for big ints and better errors
            return _json_texts(arrow, array).cast(arrow.string())
    return _texts_of_objects(arrow, array)


def _is_list(arrow: Any, array: Any) -> bool:
    return bool(arrow.types.is_list(array.type) or arrow.types.is_large_list(array.type))


def _texts_of_objects(arrow: Any, array: Any) -> Any:
    """Serializes an array to JSON strings by converting each value to a Python object."""
    return arrow.array([json_of(value) for value in objects_of(array)[0]], arrow.string())


def _json_texts(arrow: Any, array: Any) -> Any:
    """Serializes an array to JSON text, as a ``large_string`` array.

    The values equal those of :func:`_texts_of_objects`, but only rare types are converted to Python objects.
    """
    from mrcore.kernels.expr.list_text import texts_of

    text_type = arrow.large_string()
    count = len(array)
    bit_offset = array.offset % 8
    if count and _is_list(arrow, array):
        starts = array.offsets.cast(arrow.int64())
        offsets = memoryview(starts.buffers()[1]).cast("B")[8 * starts.offset :][: 8 * count + 8].cast("q")
        values = _batches_of(arrow, array.values.slice(offsets[0], offsets[count] - offsets[0]))
        valid = array.buffers()[0][array.offset // 8 :] if array.null_count else None
        buffers = [valid, *map(arrow.py_buffer, texts_of(values, count, offsets, bit_offset))]
        return arrow.Array.from_buffers(text_type, count, buffers, offset=bit_offset)
    if not arrow.types.is_struct(array.type) or not 0 < len(set(array.type.names)) == array.type.num_fields:
        return _texts_of_objects(arrow, array).cast(text_type)
    # Serialize a struct by concatenating its keys and its serialized fields, row by row.
    compute = import_pyarrow(with_compute=True).compute
    parts = list[Any]()
    for name, field in zip(array.type.names, array.flatten(), strict=True):
        parts.append(arrow.scalar(f"{', ' if parts else '{'}{json_of(name)}: ", text_type))
        buffers = [None, *map(arrow.py_buffer, texts_of(_batches_of(arrow, field), count))]
        parts.append(arrow.Array.from_buffers(text_type, count, buffers))
    objects = compute.binary_join_element_wise(*parts, arrow.scalar("}", text_type), arrow.scalar("", text_type))
    return compute.if_else(array.is_valid(), objects, arrow.scalar(None, text_type)) if array.null_count else objects


def _batches_of(arrow: Any, array: Any) -> Iterator[Columns]:
    """Yields an array as single-column native batches. Values that are not JSON scalars become JSON text."""
    kind = type_of_array(arrow.types, array.type)
    if kind in ("string", "int", "float", "bool"):
        needs_no_cast = kind == "string" and array.type in (arrow.string(), arrow.large_string())
        arrays = [array if needs_no_cast else typed_array(array, kind)]
    else:
        kind = "json"
        arrays = [_json_texts(arrow, array)]
    columns = Columns([kind])
    reader = ArrowReader(columns)
    reader.begin(len(array), addresses_of(arrays), arrays)
    while reader.read():
        yield columns


def wide_text(array: Any) -> Any:
    """Formats an array of a wide type (large decimals, uint64 or UUIDs) as strings."""
    arrow = import_pyarrow()
    return arrow.array([None if value is None else text_of(value) for value in array.to_pylist()], arrow.string())


def native_array(array: Any, kind: str) -> Any:
    """Prepares an array for native code: JSON values, large decimals, uint64 and UUIDs are converted to text.

    The array must already have been cast to the column type ``kind`` by :func:`typed_array`.
    """
    if kind == "json":
        return json_array(array)
    return wide_text(array) if kind in WIDE_TYPES else array


def addresses_of(arrays: list[Any]) -> list[tuple[int, ...]]:
    """Returns the buffer addresses and the layout of each array, for :class:`mrcore.kernels.values.arrow.ArrowReader`.

    Args:
        arrays: results of :func:`typed_array`. Keep this list alive while the addresses are in use: arrays that must be
            copied are replaced in it, and extra buffers are appended to it.
    """
    arrow = import_pyarrow()
    addresses = []
    for index, array in enumerate(tuple(arrays)):
        if arrow.types.is_dictionary(array.type):
            addresses.append(_dictionary_addresses(array))
            continue
        if arrow.types.is_null(array.type):
            array = arrow.array([None] * len(array), arrow.bool_())
            arrays[index] = array
        buffers = [0 if buffer is None else buffer.address for buffer in array.buffers()]
        valid, data, text = (*buffers, 0, 0)[:3]
        layout = "narrow" if array.type in (arrow.int32(), arrow.date32()) else "plain"
        if array.type in (arrow.large_string(), arrow.large_binary()):
            layout = "large"
        elif array.type in (arrow.string_view(), arrow.binary_view()):
            layout = "views"
            buffer_pointers = struct.pack(f"={len(buffers)}Q", *buffers[2:], 0, 0)
            arrays.append(arrow.py_buffer(buffer_pointers))
            text = arrays[-1].address
        addresses.append((array.offset, valid, data, text, LAYOUTS.index(layout)))
    return addresses


def built_batch(builder: ArrowBuilder, schema: Any) -> Batch:
    """Removes all rows from a builder and returns them as a record batch."""
    arrow = import_pyarrow()
    rows = builder.rows
    arrays = []
    for field, (valid, values, text) in zip(schema, builder.take(), strict=True):
        buffers = [_buffer_of(arrow, valid), _buffer_of(arrow, values)]
        if text is not None:
            buffers.append(_buffer_of(arrow, text))
        if text is not None and field.type not in (arrow.string(), arrow.binary()):  # a wide type, held as text
            from mrcore.formats.arrow.stored_arrays import array_of, value_of_text

            texts = arrow.Array.from_buffers(arrow.string(), rows, buffers).to_pylist()
            arrays.append(array_of([value and value_of_text(value, field.type) for value in texts], field.type))
        else:
            arrays.append(arrow.Array.from_buffers(field.type, rows, buffers))
    return arrow.RecordBatch.from_arrays(arrays, schema=schema)


def _buffer_of(arrow: Any, data: Any) -> Any:
    """Converts a buffer of the native builder to a pyarrow buffer. Only bitmaps are copied."""
    if isinstance(data, bytearray):  # a bitmap; other libraries can release a copy without the GIL
        copy = arrow.allocate_buffer(len(data))
        memoryview(copy).cast("B")[:] = data
        return copy
    return arrow.py_buffer(data) if isinstance(data, memoryview) else data


def table_of(rows: Sequence[dict[str, Any]], columns: Sequence[Column] | None) -> Any:
    """Converts row dicts to a pyarrow table. If ``columns`` is None, pyarrow infers the types.

    Raises:
        UsageError: the values of a column have no type in common.
    """
    arrow = import_pyarrow()
    if columns is not None and all(column.type in PLAIN_TYPES for column in columns):
        return arrow.Table.from_pylist(rows, schema=schema_of(columns))
    arrays = {}
    types = {column.name: column.type for column in columns or ()}
    for name in dict.fromkeys(name for row in rows for name in row) | types:
        try:
            arrays[name] = arrow.array([row.get(name) for row in rows])
            if arrow.types.is_null(arrays[name].type) and types.get(name) in PLAIN_TYPES:
                arrays[name] = arrow.nulls(len(rows), arrow_type(types[name]))
        except (arrow.ArrowInvalid, arrow.ArrowTypeError) as error:
            remedy = f"cast it to one type, as with_columns({name}=mr.col({name!r}).cast(str)) does before a union"
            raise UsageError(f"the values have no common type: column {name!r}: {error}: {remedy}") from None
    return arrow.table(arrays)
