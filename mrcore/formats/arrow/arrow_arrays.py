"""Arrays of pyarrow as columns of rows, and back: their values, and where these are."""

from __future__ import annotations

import contextlib
import struct
from typing import Any

from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import (
    DECIMAL_DIGITS,
    arrow_type,
    changed,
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

SIZE_BYTES = 4  # of an offset in Arrow

Batch = Any  # pyarrow.RecordBatch; its types are not published


def is_as_stated(arrow: Any, found: Any, kind: str) -> bool:
    """Whether native code reads the values of an array as those of a column, though the types may have other names."""
    if kind in DECIMALS and arrow.types.is_decimal128(found):  # with fewer digits the bytes are the same
        return bool(found.scale == DECIMALS.index(kind) and found.precision <= DECIMAL_DIGITS)
    if kind in ("string", "binary"):  # who reads strings sees whether they are UTF-8
        plain = (arrow.string(), arrow.binary())
        large = (arrow.large_string(), arrow.large_binary())
        coded = [arrow.dictionary(arrow.int32(), one) for one in plain]
        return found in (*plain, *coded, *large, arrow.string_view(), arrow.binary_view())
    return kind == "int" and bool(found == arrow.int32())


def _coded_buffers(array: Any) -> tuple[int, ...]:
    valid, codes = [0 if buffer is None else buffer.address for buffer in array.indices.buffers()]
    texts = array.dictionary
    _, starts, text = [0 if buffer is None else buffer.address for buffer in texts.buffers()]
    return array.indices.offset, valid, starts + SIZE_BYTES * texts.offset, text, codes, len(texts)


def native_type(kind: str) -> str:
    """Returns the type as which native code has a column: without cells, wide values are text, as JSON is."""
    return kind if kind in PLAIN_TYPES or is_cell(kind) else "json"


def decoded(array: Any) -> Any:
    """Returns the values of an array that may be a dictionary."""
    arrow = import_pyarrow()
    if not arrow.types.is_dictionary(array.type):
        return array
    if isinstance(array, arrow.ChunkedArray):
        return arrow.chunked_array(map(decoded, array.chunks), without_views(array.type))
    return array.dictionary.cast(without_views(array.type)).take(array.indices)


def typed_array(array: Any, kind: str) -> Any:
    """Returns an array of pyarrow, perhaps in chunks, with the values that a column of a type has.

    Raises:
        pyarrow.ArrowInvalid: a value does not fit.
    """
    arrow = import_pyarrow()
    wanted = arrow_type(kind)
    if kind == "json" or array.type == wanted:
        return array
    if array.null_count == len(array):
        return arrow.nulls(len(array), wanted)
    array = decoded(array)
    if arrow.types.is_timestamp(array.type) and array.type.unit == "ns":
        from pyarrow import compute  # which takes a while

        # Without the zone, because pyarrow would round the local time, which clocks have twice in autumn.
        array = compute.floor_temporal(array.cast(arrow.timestamp("ns")), unit="microsecond")
    elif array.type == arrow.uuid() and kind == "string":
        return wide_text(array)
    elif arrow.types.is_integer(array.type) and arrow.types.is_decimal(wanted):  # else the type must fit all ints
        array = array.cast(arrow.decimal128(20, 0))
    elif arrow.types.is_decimal(array.type) and kind == "float":  # its own cast does not give the nearest float
        array = array.cast(arrow.string())
    return array.cast(wanted, safe=kind != "float")  # the nearest float is right for a large int


def objects_of(array: Any) -> tuple[list[Any], bool]:
    """Returns the values of an array as Python objects, and whether nanoseconds were cut off for that.

    Raises:
        ValueError, OverflowError: Python has no such value.
    """
    if "[ns" not in str(array.type):
        return array.to_pylist(), False
    arrow = import_pyarrow()

    def coarser(leaf: Any) -> Any:
        if arrow.types.is_timestamp(leaf) and leaf.unit == "ns":
            return arrow.timestamp("us", leaf.tz)
        return {"time64[ns]": arrow.time64("us"), "duration[ns]": arrow.duration("us")}.get(str(leaf), leaf)

    coarse = array.cast(changed(array.type, coarser), safe=False)
    is_cut = not coarse.cast(changed(array.type)).equals(array.cast(changed(array.type)))
    try:
        return array.to_pylist(), is_cut and "time64[ns]" in str(array.type)
    except ValueError:  # only pandas has objects with nanoseconds
        return coarse.to_pylist(), is_cut


def json_array(array: Any) -> Any:
    """Returns the values of a column of type ``json`` as text. Strings are such text already."""
    arrow = import_pyarrow()
    if type_of_array(arrow.types, array.type) == "string":
        return decoded(array).cast(arrow.string())
    if _is_list(arrow, array) and len(array) and not isinstance(array, arrow.ChunkedArray):
        with contextlib.suppress(ValueError, OverflowError):  # Python has larger ints, and the better errors
            return _json_texts(arrow, array).cast(arrow.string())
    return _texts_of_objects(arrow, array)


def _is_list(arrow: Any, array: Any) -> bool:
    return bool(arrow.types.is_list(array.type) or arrow.types.is_large_list(array.type))


def _texts_of_objects(arrow: Any, array: Any) -> Any:
    return arrow.array([json_of(value) for value in objects_of(array)[0]], arrow.string())


def _json_texts(arrow: Any, array: Any) -> Any:
    """Returns what :func:`_texts_of_objects` does, in large strings. Only rare types become Python objects."""
    from mrcore.kernels.expr.list_text import texts_of

    text = arrow.large_string()
    count = len(array)
    bits = array.offset % 8
    if count and _is_list(arrow, array):
        starts = array.offsets.cast(arrow.int64())
        offsets = memoryview(starts.buffers()[1]).cast("B")[8 * starts.offset :][: 8 * count + 8].cast("q")
        values = _batches_of(arrow, array.values.slice(offsets[0], offsets[count] - offsets[0]))
        valid = array.buffers()[0][array.offset // 8 :] if array.null_count else None
        buffers = [valid, *map(arrow.py_buffer, texts_of(values, count, offsets, bits))]
        return arrow.Array.from_buffers(text, count, buffers, offset=bits)
    if not arrow.types.is_struct(array.type) or not 0 < len(set(array.type.names)) == array.type.num_fields:
        return _texts_of_objects(arrow, array).cast(text)
    compute = import_pyarrow(with_compute=True).compute
    parts = list[Any]()
    for name, field in zip(array.type.names, array.flatten(), strict=True):
        parts.append(arrow.scalar(f"{', ' if parts else '{'}{json_of(name)}: ", text))
        buffers = [None, *map(arrow.py_buffer, texts_of(_batches_of(arrow, field), count))]
        parts.append(arrow.Array.from_buffers(text, count, buffers))
    made = compute.binary_join_element_wise(*parts, arrow.scalar("}", text), arrow.scalar("", text))
    return compute.if_else(array.is_valid(), made, arrow.scalar(None, text)) if array.null_count else made


def _batches_of(arrow: Any, array: Any) -> Iterator[Columns]:
    """Yields the values of an array in a column: as they are if JSON has their type, and else as text."""
    kind = type_of_array(arrow.types, array.type)
    if kind in ("string", "int", "float", "bool"):
        is_taken = kind == "string" and array.type in (arrow.string(), arrow.large_string())
        arrays = [array if is_taken else typed_array(array, kind)]
    else:
        kind = "json"
        arrays = [_json_texts(arrow, array)]
    columns = Columns([kind])
    reader = ArrowReader(columns)
    reader.begin(len(array), addresses_of(arrays), arrays)
    while reader.read():
        yield columns


def wide_text(array: Any) -> Any:
    """Returns the values of a column of a wide type as text."""
    arrow = import_pyarrow()
    return arrow.array([None if value is None else text_of(value) for value in array.to_pylist()], arrow.string())


def native_array(array: Any, kind: str) -> Any:
    """Returns an array of :func:`typed_array` as native code takes it."""
    return json_array(array) if kind == "json" else wide_text(array) if kind in WIDE_TYPES else array


def addresses_of(arrays: list[Any]) -> list[tuple[int, ...]]:
    """Returns where the values of arrays are, for :class:`mrcore.kernels.values.arrow.ArrowReader`.

    Args:
        arrays: as of :func:`typed_array`. The list must live as long as the addresses are used: arrays that must be
            copied are replaced in it, and more buffers are added at its end.
    """
    arrow = import_pyarrow()
    found = []
    for index, array in enumerate(tuple(arrays)):
        if arrow.types.is_dictionary(array.type):
            found.append(_coded_buffers(array))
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
            places = struct.pack(f"={len(buffers)}Q", *buffers[2:], 0, 0)
            arrays.append(arrow.py_buffer(places))
            text = arrays[-1].address
        found.append((array.offset, valid, data, text, LAYOUTS.index(layout)))
    return found


def built_batch(builder: ArrowBuilder, schema: Any) -> Batch:
    """Takes the rows of a builder as a record batch."""
    arrow = import_pyarrow()
    rows = builder.rows
    arrays = []
    for field, (valid, values, text) in zip(schema, builder.take(), strict=True):
        buffers = [_buffer_of(arrow, valid), _buffer_of(arrow, values)]
        if text is not None:
            buffers.append(_buffer_of(arrow, text))
        if text is not None and field.type not in (arrow.string(), arrow.binary()):  # of a wide type
            from mrcore.formats.arrow.stored_arrays import array_of, value_of_text

            texts = arrow.Array.from_buffers(arrow.string(), rows, buffers).to_pylist()
            arrays.append(array_of([one and value_of_text(one, field.type) for one in texts], field.type))
        else:
            arrays.append(arrow.Array.from_buffers(field.type, rows, buffers))
    return arrow.RecordBatch.from_arrays(arrays, schema=schema)


def _buffer_of(arrow: Any, data: Any) -> Any:
    if isinstance(data, bytearray):  # a bitmap; other libraries can release a copy without the GIL
        copy = arrow.allocate_buffer(len(data))
        memoryview(copy).cast("B")[:] = data
        return copy
    return arrow.py_buffer(data) if isinstance(data, memoryview) else data


def table_of(rows: Sequence[dict[str, Any]], columns: Sequence[Column] | None) -> Any:
    """Returns rows as a table of pyarrow. If the columns are not known, pyarrow finds their types.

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
            raise UsageError(f"values without a common type: column {name!r}: {error}: {remedy}") from None
    return arrow.table(arrays)
