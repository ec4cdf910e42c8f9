"""Carries values that have no native type to Parquet and Arrow output, bit for bit.

They reach a writer in one of four forms:

* **Stored.** A column that is only copied from a file to the output is read as ints if it holds timestamps, and
  otherwise as bytes: the cell encoding of its output type. Python steps and streams treat these bytes as opaque. The
  few types with no cell encoding, such as intervals and empty structs, use MessagePack of Arrow's raw values.
* **Cells** of a type that the plan knows (:mod:`mrcore.kernels.values.cell_types`).
* **JSON text**, which the kernels use for values from JSON files and for lists that they build from text.
* **Pickled** objects from Python steps (:class:`mrcore.engine.functions.row_functions.TableLine`).
"""

from __future__ import annotations

import base64
import datetime
import functools
import json
import pickle
import uuid
from decimal import Decimal
from typing import Any

import msgspec

from mrcore.errors import BadRecordError
from mrcore.formats.arrow.arrow_cells import (
    array_of_cells,
    array_of_json,
    array_of_wide_cells,
    cells_of,
    layout_of,
    type_of_layout,
)
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import STORED, map_leaf_types, type_of_array, without_views
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.kernels.values.cell_types import is_cell, is_nested, is_wide_cell, layout_in
from mrcore.kernels.values.cells import decoder_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.row_form import Column

TEXT_PARSERS: dict[str, Callable[[str], Any]] = {
    "date": datetime.date.fromisoformat,
    "timestamp": datetime.datetime.fromisoformat,
    "binary": base64.b64decode,
}


def stored_array(array: Any, target_type: Any) -> Any:
    """Encodes an array for lossless transport to the output: timestamps as int64, and other values as opaque bytes.

    Args:
        target_type: the type of the column in the output.

    Raises:
        pyarrow.ArrowException: the values cannot be cast to that type.
    """
    arrow = import_pyarrow()
    target_type = map_leaf_types(target_type)
    if array.null_count == len(array):
        array = arrow.nulls(len(array), target_type)
    elif array.type != target_type:
        array = array.cast(without_views(array.type, is_coded=True)).cast(without_views(target_type)).cast(target_type)
    if arrow.types.is_timestamp(target_type):
        return array.view(arrow.int64())
    layout = layout_of(target_type)
    if layout is None:
        values = array.view(_storage_type(target_type)).to_pylist()
        cells = [None if value is None else msgspec.msgpack.encode(value) for value in values]
        return arrow.array(cells, arrow.large_binary())
    try:
        return cells_of(array, layout, checks_values=False)
    except OverflowError:
        raise arrow.ArrowCapacityError("a value is too large for Arrow: it must be smaller than 2 GiB") from None


def _array_of_stored(array: Any, target_type: Any) -> Any:
    """Decodes the bytes from :func:`stored_array` into an array of ``target_type``."""
    if layout_of(target_type) is not None:
        return array_of_cells(array, target_type)
    values = [None if cell is None else msgspec.msgpack.decode(cell) for cell in array.to_pylist()]
    return import_pyarrow().array(values, _storage_type(target_type)).view(target_type)


def _storage_type(kind: Any) -> Any:
    """Returns a type with the same buffers, whose values are ints, floats, bytes, lists and dicts."""
    arrow = import_pyarrow()

    def change(leaf: Any) -> Any:
        if isinstance(leaf, arrow.BaseExtensionType):
            return _storage_type(leaf.storage_type)
        if arrow.types.is_decimal(leaf) or arrow.types.is_interval(leaf):
            return arrow.binary(leaf.byte_width)
        if arrow.types.is_temporal(leaf) or arrow.types.is_float16(leaf):
            return arrow.type_for_alias(f"int{leaf.bit_width}")
        return leaf

    return map_leaf_types(kind, change, as_stored=True)


def output_array(array: Any, kernel_type: str, column: Column, target_type: Any) -> Any:
    """Converts the values that reach a writer to an array of their output type.

    Args:
        array: the values in the column's default Arrow type, or as bytes if the column has no native type.
        kernel_type: the type in which the kernels held these values.

    Raises:
        BadRecordError: a value does not fit.
    """
    arrow = import_pyarrow()
    try:
        if array.null_count == len(array):
            return arrow.nulls(len(array), target_type)
        if column.arrow.startswith(STORED) and column.type == "binary":
            return _array_of_stored(array, target_type)
        if column.type in PLAIN_TYPES or target_type == arrow.string():
            return array if array.type == target_type else array.cast(target_type)
        converted = _converted_natively(array, kernel_type, target_type)
        if converted is not None:
            return converted
        decode = decoder_of(kernel_type) if is_cell(kernel_type) else functools.partial(_object_of, wanted=target_type)
        return array_of([None if cell is None else decode(cell) for cell in array.to_pylist()], target_type)
    except (arrow.ArrowException, ValueError, TypeError, OverflowError) as error:
        problem = f"a value does not fit type {target_type} of the output: column {column.name}: {error}"
        remedy = "write with --plain-types, or plain_types=True, or state its type in a schema"
        raise BadRecordError(f"{problem}: {remedy}") from error


def _converted_natively(array: Any, kernel_type: str, target_type: Any) -> Any:
    """Converts JSON text, or values in the kernels' binary encoding, to an array of ``target_type`` in native code.

    Returns None if the caller must fall back to Python.
    """
    if is_wide_cell(kernel_type):
        return array_of_wide_cells(array, kernel_type, target_type)
    if not is_nested(kernel_type):
        return array_of_json(array, target_type)  # returns None for pickles
    layout = layout_in(kernel_type)
    if layout == layout_of(target_type):
        return array_of_cells(array, target_type)
    try:
        return array_of_cells(array, type_of_layout(layout)).cast(target_type)
    except import_pyarrow().ArrowException:
        return None


def _object_of(cell: bytes, wanted: Any) -> Any:
    """Decodes a pickled or textual value to a Python object for the Arrow type ``wanted``."""
    if cell.startswith(pickle.PROTO):
        return pickle.loads(cell)  # safe: this job created the pickle
    types = import_pyarrow().types
    if not types.is_list(wanted):
        return value_of_text(cell.decode(), wanted)
    values = json.loads(cell, parse_float=Decimal if types.is_decimal(wanted.value_type) else float)
    parse = TEXT_PARSERS.get(type_of_array(types, wanted.value_type))
    return values if parse is None else [None if value is None else parse(value) for value in values]


def value_of_text(text: str, target_type: Any) -> Any:
    """Parses text as a number, time of day, duration or UUID, according to the Arrow type ``target_type``."""
    types = import_pyarrow().types
    if types.is_time(target_type):
        return datetime.time.fromisoformat(text)
    # As str() writes it: "-1 day, 23:59:59.999999", and in pandas "-1 days +23:59:59".
    if types.is_duration(target_type):
        days, _, clock = text.rpartition(" ")
        hours, minutes, seconds = map(float, clock.split(":"))
        return datetime.timedelta(int(days.partition(" ")[0] or 0), seconds, hours=hours, minutes=minutes)
    return (
        int(text)
        if types.is_integer(target_type)
        else Decimal(text)
        if types.is_decimal(target_type)
        else uuid.UUID(text)
    )


def array_of(values: list[Any], target_type: Any) -> Any:
    """Builds an array of ``target_type`` from Python objects. This is the inverse of ``to_pylist()``.

    Raises:
        pyarrow.ArrowException: a value does not fit.
    """
    arrow = import_pyarrow()

    def change(leaf: Any) -> Any:
        if isinstance(leaf, arrow.BaseExtensionType):
            return map_leaf_types(leaf.storage_type, change)
        return arrow.float32() if arrow.types.is_float16(leaf) else leaf

    if "extension<arrow.uuid>" in str(target_type):
        values = _without_uuids(values)
    array = arrow.array(values, without_views(map_leaf_types(target_type, change)))
    return array if array.type == target_type else array.cast(target_type)


def _without_uuids(value: Any) -> Any:
    """Returns the value with every UUID in it, at any depth, replaced by its 16 bytes."""
    if isinstance(value, dict):
        return {key: _without_uuids(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return type(value)(map(_without_uuids, value))
    return value.bytes if isinstance(value, uuid.UUID) else value
