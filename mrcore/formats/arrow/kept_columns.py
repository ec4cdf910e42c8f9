"""Preserves the types of the columns that a user's batch function passes through unchanged.

The function receives nested values as JSON text, and mrcore must know its output columns before the job runs. So a
trial call passes it marked columns, and the marked columns that it returns are the *kept* columns. When the job runs,
their JSON text is converted back to typed values.
"""

from __future__ import annotations

import json
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import has_own_type, output_type, type_of_array
from mrcore.formats.arrow.stored_arrays import TEXT_PARSERS, value_of_text
from mrcore.formats.json.json_text import json_decoder, json_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.arrow.arrow_arrays import Batch
    from mrcore.formats.row_form import Column

_MARK = b"mrcore.column"


class KeptColumn(NamedTuple):
    """A column that a user function returns unchanged, possibly renamed.

    Attributes:
        name: the name of the column in the function's result.
        given: the input column. For nested values, it records their Arrow type, if they have one.
    """

    name: str
    given: Column


def marked_batch(schema: Any) -> Batch:
    """Returns an empty batch whose columns can be recognized later, by field metadata or by buffer address."""
    arrow = import_pyarrow()
    fields = [field.with_metadata({**(field.metadata or {}), _MARK: field.name}) for field in schema]
    arrays = [arrow.nulls(1, field.type).slice(0, 0) for field in schema]  # an empty array would share its memory
    return arrow.RecordBatch.from_arrays(arrays, schema=arrow.schema(fields))


def kept_names(input_batch: Batch, output_table: Any) -> dict[str, str]:
    """Maps the output name to the input name of each :func:`marked_batch` column that a function passed through."""
    names_by_address = {
        _address_of(array): name for name, array in zip(input_batch.schema.names, input_batch.columns, strict=True)
    }
    names_by_address.pop(None, None)
    input_names = {}
    for field, array in zip(output_table.schema, output_table.columns, strict=True):
        mark = (field.metadata or {}).get(_MARK, b"").decode()
        name = names_by_address.get(_address_of(array.chunk(0))) if array.num_chunks else None
        name = name or mark
        if name in input_batch.schema.names and input_batch.schema.field(name).type == field.type:
            input_names[field.name] = name
    return input_names


def _address_of(array: Any) -> int | None:
    """Returns the address of an array's first buffer, or None if it has no buffers."""
    return next((buffer.address for buffer in array.buffers() if buffer is not None), None)


def restored_values(column: KeptColumn, output_array: Any, input_batch: Batch, nulls: Sequence[str]) -> list[Any]:
    """Parses the JSON texts of a nested column that a user function passed through, and returns the typed values.

    Args:
        nulls: the reader's strings that stand for null inside the values.
    """
    originals = set(input_batch.column(column.given.name).drop_null().to_pylist())
    arrow_type = output_type(column.given) if has_own_type(column.given) else None
    decode = json_decoder(nulls) if arrow_type is None else lambda text: _typed(json.loads(text), arrow_type)
    # Text that the function itself produced stays a string, as in any other column.
    return [decode(text.encode()) if text in originals else text for text in output_array.to_pylist()]


def restored_texts(column: KeptColumn, output_array: Any, input_batch: Batch) -> Any:
    """Returns a nested column that a user function passed through, as JSON text for native code.

    Texts from the input batch are JSON already. Any other text is quoted as a JSON string.
    """
    arrow = import_pyarrow()
    if output_array.equals(input_batch.column(column.given.name)):
        return output_array
    originals = set(input_batch.column(column.given.name).to_pylist())
    return arrow.array(
        [text if text in originals else json_of(text) for text in output_array.to_pylist()], arrow.string()
    )


def _typed(value: Any, arrow_type: Any) -> Any:
    """Converts a parsed JSON value to the Python objects of an Arrow type, restoring times, decimals and the like.

    This is the inverse of :func:`mrcore.formats.json.json_text.json_of`.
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
    return TEXT_PARSERS[kind](value) if isinstance(value, str) and kind in TEXT_PARSERS else value
