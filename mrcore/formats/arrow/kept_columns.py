"""Lets the columns that a batch function leaves alone keep their types.

A function gets nested values as JSON text, and mrcore must know its columns before the job runs. So the trial call has
marked columns, and those that come back are the kept ones. In the job, their texts become values again.
"""

from __future__ import annotations

import json
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import has_own_type, output_type, type_of_array
from mrcore.formats.arrow.stored_arrays import OF_TEXT, value_of_text
from mrcore.formats.json.json_text import json_decoder, json_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.row_form import Column

_MARK = b"mrcore.column"


class KeptColumn(NamedTuple):
    """A column that a function returns as it got it, perhaps under another name.

    Attributes:
        given: the column that it gets. If that has nested values, it says their type in Arrow, where they have one.
    """

    name: str
    given: Column


def marked_batch(schema: Any) -> Batch:
    """Returns a batch without rows whose columns can be recognized, by their fields or by their memory."""
    arrow = import_pyarrow()
    fields = [field.with_metadata({**(field.metadata or {}), _MARK: field.name}) for field in schema]
    arrays = [arrow.nulls(1, field.type).slice(0, 0) for field in schema]  # an empty array would share its memory
    return arrow.RecordBatch.from_arrays(arrays, schema=arrow.schema(fields))


def kept_names(given: Batch, returned: Any) -> dict[str, str]:
    """Returns the names that the columns of a :func:`marked_batch` had, by their names in the table made of it."""
    names_by_address = {_address_of(array): name for name, array in zip(given.schema.names, given.columns, strict=True)}
    names_by_address.pop(None, None)
    kept = {}
    for field, array in zip(returned.schema, returned.columns, strict=True):
        mark = (field.metadata or {}).get(_MARK, b"").decode()
        name = names_by_address.get(_address_of(array.chunk(0))) if array.num_chunks else None
        name = name or mark
        if name in given.schema.names and given.schema.field(name).type == field.type:
            kept[field.name] = name
    return kept


def _address_of(array: Any) -> int | None:
    return next((buffer.address for buffer in array.buffers() if buffer is not None), None)


def restored_values(kept: KeptColumn, returned: Any, given: Batch, nulls: Sequence[str]) -> list[Any]:
    """Returns the values of a nested column, given the texts that a function has returned for a batch.

    Args:
        nulls: texts that stand for null inside of the values, as the reader has them.
    """
    originals = set(given.column(kept.given.name).drop_null().to_pylist())
    arrow_type = output_type(kept.given) if has_own_type(kept.given) else None
    decode = json_decoder(nulls) if arrow_type is None else lambda text: _typed(json.loads(text), arrow_type)
    # A text that the function has made is a string, as in any other column.
    return [decode(text.encode()) if text in originals else text for text in returned.to_pylist()]


def restored_texts(kept: KeptColumn, returned: Any, given: Batch) -> Any:
    """Does the same as :func:`restored_values` for native code, which takes JSON text."""
    arrow = import_pyarrow()
    if returned.equals(given.column(kept.given.name)):
        return returned
    originals = set(given.column(kept.given.name).to_pylist())
    return arrow.array([text if text in originals else json_of(text) for text in returned.to_pylist()], arrow.string())


def _typed(value: Any, arrow_type: Any) -> Any:
    """Undoes :func:`mrcore.formats.json.json_text.json_of` for a value of a type of Arrow: JSON has no times, for
    one.
    """
    types = import_pyarrow().types
    if isinstance(value, dict) and types.is_struct(arrow_type):
        return {key: _typed(part, arrow_type.field(key).type) for key, part in value.items()}
    if isinstance(value, list) and types.is_map(arrow_type):
        return [(_typed(key, arrow_type.key_type), _typed(item, arrow_type.item_type)) for key, item in value]
    if isinstance(value, list) and hasattr(arrow_type, "value_type"):
        return [_typed(element, arrow_type.value_type) for element in value]
    kind = type_of_array(types, arrow_type)
    if value is not None and (types.is_decimal(arrow_type) or kind == "uuid"):
        return value_of_text(str(value), arrow_type)
    if isinstance(value, str) and (types.is_time(arrow_type) or types.is_duration(arrow_type)):
        return value_of_text(value, arrow_type)
    return OF_TEXT[kind](value) if isinstance(value, str) and kind in OF_TEXT else value
