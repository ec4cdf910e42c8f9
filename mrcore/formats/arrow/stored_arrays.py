"""Takes values that native code has no type for to Parquet and Arrow output, without a change of any bit.

They reach a writer in one of four forms:

* **Stored.** A column that only goes from a file to the output is read as ints if it has timestamps, and else as bytes:
  the cells of its type in the output. Python steps, and streams, pass these bytes on without a look at them.
  The few types without cells, such as intervals and empty structs, are MessagePack of what Arrow has in memory.
* **Cells** of a type that the plan knows (:mod:`mrcore.kernels.values.cell_types`).
* **JSON text**, as the kernels have the values of JSON files and the lists that they make of text.
* **Pickled.** Python steps write the objects of a row so (:class:`mrcore.engine.functions.row_functions.TableLine`).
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
from mrcore.formats.arrow.arrow_types import STORED, changed, type_of_array, without_views
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.kernels.values.cell_types import is_cell, is_nested, is_wide_cell, layout_in
from mrcore.kernels.values.cells import decoder_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.row_form import Column

OF_TEXT: dict[str, Callable[[str], Any]] = {
    "date": datetime.date.fromisoformat,
    "timestamp": datetime.datetime.fromisoformat,
    "binary": base64.b64decode,
}


def stored_array(array: Any, wanted: Any) -> Any:
    """Returns an array in the stored form.

    Args:
        wanted: its type in the output.

    Raises:
        pyarrow.ArrowException: its values do not have that type.
    """
    arrow = import_pyarrow()
    wanted = changed(wanted)
    if array.null_count == len(array):
        array = arrow.nulls(len(array), wanted)
    elif array.type != wanted:
        array = array.cast(without_views(array.type, is_coded=True)).cast(without_views(wanted)).cast(wanted)
    if arrow.types.is_timestamp(wanted):
        return array.view(arrow.int64())
    layout = layout_of(wanted)
    if layout is None:
        values = array.view(_storage_type(wanted)).to_pylist()
        cells = [None if value is None else msgspec.msgpack.encode(value) for value in values]
        return arrow.array(cells, arrow.large_binary())
    try:
        return cells_of(array, layout, checks_values=False)
    except OverflowError:
        raise arrow.ArrowCapacityError("a value has 2 GiB or more") from None


def _array_of_stored(array: Any, wanted: Any) -> Any:
    """Undoes :func:`stored_array` for an array of bytes."""
    if layout_of(wanted) is not None:
        return array_of_cells(array, wanted)
    values = [None if cell is None else msgspec.msgpack.decode(cell) for cell in array.to_pylist()]
    return import_pyarrow().array(values, _storage_type(wanted)).view(wanted)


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

    return changed(kind, change, as_stored=True)


def output_array(array: Any, given: str, column: Column, wanted: Any) -> Any:
    """Returns the values that reach a writer as an array of their type in the output.

    Args:
        array: of the column's plain type; bytes if native code has none for it.
        given: the type in which the kernels had these values.

    Raises:
        BadRecordError: a value does not fit.
    """
    arrow = import_pyarrow()
    try:
        if array.null_count == len(array):
            return arrow.nulls(len(array), wanted)
        if column.arrow.startswith(STORED) and column.type == "binary":
            return _array_of_stored(array, wanted)
        if column.type in PLAIN_TYPES or wanted == arrow.string():
            return array if array.type == wanted else array.cast(wanted)
        converted = _converted_natively(array, given, wanted)
        if converted is not None:
            return converted
        decode = decoder_of(given) if is_cell(given) else functools.partial(_object_of, wanted=wanted)
        return array_of([None if cell is None else decode(cell) for cell in array.to_pylist()], wanted)
    except (arrow.ArrowException, ValueError, TypeError, OverflowError) as error:
        what = f"a value that does not fit type {wanted} of the output: column {column.name}: {error}"
        remedy = "write with --plain-types, or plain_types=True, or state its type in a schema"
        raise BadRecordError(f"{what}: {remedy}") from error


def _converted_natively(array: Any, given: str, wanted: Any) -> Any:
    """Returns an array of cells or of JSON as one of a type; None if its values must become objects first."""
    if is_wide_cell(given):
        return array_of_wide_cells(array, given, wanted)
    if not is_nested(given):
        return array_of_json(array, wanted)  # which refuses pickles
    layout = layout_in(given)
    if layout == layout_of(wanted):
        return array_of_cells(array, wanted)
    try:
        return array_of_cells(array, type_of_layout(layout)).cast(wanted)
    except import_pyarrow().ArrowException:
        return None


def _object_of(cell: bytes, wanted: Any) -> Any:
    if cell.startswith(pickle.PROTO):
        return pickle.loads(cell)  # the job has just made it
    types = import_pyarrow().types
    if not types.is_list(wanted):
        return value_of_text(cell.decode(), wanted)
    values = json.loads(cell, parse_float=Decimal if types.is_decimal(wanted.value_type) else float)
    read = OF_TEXT.get(type_of_array(types, wanted.value_type))
    return values if read is None else [None if value is None else read(value) for value in values]


def value_of_text(text: str, wanted: Any) -> Any:
    """Returns the number, time of day, duration or UUID that a text spells."""
    types = import_pyarrow().types
    if types.is_time(wanted):
        return datetime.time.fromisoformat(text)
    if types.is_duration(wanted):  # as str() writes it: "-1 day, 23:59:59.999999", and in pandas "-1 days +23:59:59"
        days, _, clock = text.rpartition(" ")
        hours, minutes, seconds = map(float, clock.split(":"))
        return datetime.timedelta(int(days.partition(" ")[0] or 0), seconds, hours=hours, minutes=minutes)
    return int(text) if types.is_integer(wanted) else Decimal(text) if types.is_decimal(wanted) else uuid.UUID(text)


def array_of(values: list[Any], wanted: Any) -> Any:
    """Returns an array of Python objects, as ``to_pylist()`` makes them.

    Raises:
        pyarrow.ArrowException: a value does not fit.
    """
    arrow = import_pyarrow()

    def change(leaf: Any) -> Any:
        if isinstance(leaf, arrow.BaseExtensionType):
            return changed(leaf.storage_type, change)
        return arrow.float32() if arrow.types.is_float16(leaf) else leaf

    if "extension<arrow.uuid>" in str(wanted):
        values = _without_uuids(values)
    made = arrow.array(values, without_views(changed(wanted, change)))
    return made if made.type == wanted else made.cast(wanted)


def _without_uuids(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_uuids(one) for key, one in value.items()}
    if isinstance(value, list | tuple):
        return type(value)(map(_without_uuids, value))
    return value.bytes if isinstance(value, uuid.UUID) else value
