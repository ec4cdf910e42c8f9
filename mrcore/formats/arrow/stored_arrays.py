"""Takes values that native code has no type for to Parquet and Arrow output, without a change of any bit.

They travel in one of three forms:

* **Stored.** A column that only goes from a file to the output is read as ints if it has timestamps, and else as bytes:
  each value is MessagePack of what Arrow has in memory, so times and decimals are numbers and bytes there.
* **Pickled.** Python functions write the objects of a row so
  (:class:`mrcore.engine.functions.row_functions.TableLine`).
* **JSON text**, as native code makes it of ``mr.collect`` and ``mr.top_k``.
"""

from __future__ import annotations

import base64
import datetime
import json
import pickle
import uuid
from decimal import Decimal
from typing import Any

import msgspec

from mrcore.errors import BadRecordError
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import STORED, changed, type_of_array, without_views
from mrcore.formats.json.json_text import decode_json
from mrcore.formats.row_form import PLAIN_TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.formats.row_form import Column

OBJECT_ROWS = 128  # that are Python objects at a time, which take ten times the memory of a vector of floats
_IN_JSON = ("string", "int", "float", "bool")
OF_TEXT: dict[str, Callable[[str], Any]] = {
    "date": datetime.date.fromisoformat, "timestamp": datetime.datetime.fromisoformat, "binary": base64.b64decode,
}  # fmt: skip


def stored_array(array: Any, wanted: Any) -> Any:
    """Returns an array in the stored form.

    Args:
        wanted: its type in the output.

    Raises:
        pyarrow.ArrowException: its values do not have that type.
    """
    arrow, wanted = import_pyarrow(), changed(wanted)
    if array.null_count == len(array):
        array = arrow.nulls(len(array), wanted)
    elif array.type != wanted:
        array = array.cast(without_views(array.type, is_coded=True)).cast(without_views(wanted)).cast(wanted)
    if arrow.types.is_timestamp(wanted):
        return array.view(arrow.int64())
    encode, plain = msgspec.msgpack.Encoder().encode, array.view(_storage_type(wanted))
    values = (value for piece in _pieces(plain) for value in piece)
    return arrow.array([None if value is None else encode(value) for value in values], arrow.large_binary())


def _pieces(array: Any) -> Iterator[list[Any]]:
    return (array.slice(start, OBJECT_ROWS).to_pylist() for start in range(0, len(array), OBJECT_ROWS))


def _storage_type(kind: Any) -> Any:
    """Returns a type with the same layout, whose values are ints, floats, bytes, lists and dicts."""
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


def output_array(array: Any, column: Column, wanted: Any) -> Any:
    """Returns the values that reach a writer as an array of their type in the output.

    Args:
        array: of the column's plain type; bytes if native code has none for it.

    Raises:
        BadRecordError: a value does not fit.
    """
    arrow = import_pyarrow()
    try:
        if array.null_count == len(array):
            return arrow.nulls(len(array), wanted)
        if column.arrow.startswith(STORED) and column.type == "binary":
            decode, plain = msgspec.msgpack.Decoder().decode, _storage_type(wanted)
            pieces = [arrow.array([cell and decode(cell) for cell in cells], plain) for cells in _pieces(array)]
            return arrow.concat_arrays(pieces).view(wanted)
        if column.type in PLAIN_TYPES or wanted == arrow.string():
            return array if array.type == wanted else array.cast(wanted)
        if arrow.types.is_list(wanted) and type_of_array(arrow.types, wanted.value_type) in _IN_JSON:
            lists = [cell and (decode_json if cell[:1] == b"[" else pickle.loads)(cell) for cell in array.to_pylist()]
            return array_of(lists, wanted)
        return array_of([cell and _object_of(cell, wanted) for cell in array.to_pylist()], wanted)
    except (arrow.ArrowException, ValueError, TypeError, OverflowError) as error:
        what = f"a value that does not fit type {wanted} of the output: column {column.name}: {error}"
        remedy = "write with --plain-types, or plain_types=True, or state its type in a schema"
        raise BadRecordError(f"{what}: {remedy}") from error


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
