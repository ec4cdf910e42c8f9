"""Finds and replaces the *leaves* of Arrow columns: the arrays inside of structs, lists and maps, or a flat column.

A leaf is identified by a path: the column name, followed by the names of the fields that lead to the leaf. Paths stay
valid when a reader omits other fields of a struct.
"""

from __future__ import annotations

from typing import Any

from mrcore.formats.arrow.arrow_library import import_pyarrow

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    Path = tuple[str, ...]
    ValuePath = tuple[str | None, ...]
    Changes = Mapping[Path, Callable[[Any], Any]]


def leaf_types(fields: Iterable[Any], prefix: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yields the path and the type of each leaf of a schema, in the order in which Parquet stores them."""
    for field in fields:
        storage = getattr(field.type, "storage_type", field.type)
        if storage.num_fields:
            yield from leaf_types(map(storage.field, range(storage.num_fields)), (*prefix, field.name))
        else:
            yield (*prefix, field.name), field.type


def value_types(kind: Any, prefix: ValuePath = ()) -> Iterator[tuple[ValuePath, Any]]:
    """Yields the path and the type of each leaf of an Arrow type.

    None stands for the elements of a list or map, so the paths do not depend on which program wrote the file.
    """
    types = import_pyarrow().types
    storage = getattr(kind, "storage_type", kind)
    if types.is_map(storage):
        yield from value_types(storage.key_type, (*prefix, None, "key"))
        yield from value_types(storage.item_type, (*prefix, None, "value"))
    elif hasattr(storage, "value_field"):
        yield from value_types(storage.value_type, (*prefix, None))
    elif types.is_struct(storage):
        for field in storage:
            yield from value_types(field.type, (*prefix, field.name))
    else:
        yield prefix, kind


def values_at(array: Any, path: ValuePath) -> Any:
    """Returns the flattened values at a path from :func:`value_types`. The fields of a null struct are null."""
    arrow = import_pyarrow()
    for key in path:
        array = getattr(array, "storage", array)
        if arrow.types.is_map(array.type):  # flatten() does not support maps
            entries = arrow.struct([array.type.key_field.with_name("key"), array.type.item_field.with_name("value")])
            array = array.cast(arrow.list_(entries))
        array = array.flatten() if key is None else array.flatten()[array.type.get_field_index(key)]
    return array


def transform_batch_leaves(batch: Any, changes: Changes, *, with_dictionaries: bool = False) -> Any:
    """Returns the batch with each function in ``changes`` applied to its leaf array, whose length it must keep.

    Args:
        with_dictionaries: pass a dictionary-encoded leaf as it is, instead of only the entries of its dictionary.
    """
    arrow = import_pyarrow()
    arrays = [
        _transform_array_leaves(array, (name,), changes, with_dictionaries)
        for name, array in zip(batch.schema.names, batch.columns, strict=True)
    ]
    fields = [field.with_type(array.type) for field, array in zip(batch.schema, arrays, strict=True)]
    return arrow.RecordBatch.from_arrays(arrays, schema=arrow.schema(fields, batch.schema.metadata))


def transform_schema_leaves(schema: Any, changes: Changes) -> Any:
    """Returns the schema that results from applying each function in ``changes`` to the leaf array at its path."""
    arrow = import_pyarrow()
    fields = [
        field.with_type(_transform_array_leaves(arrow.nulls(0, field.type), (field.name,), changes).type)
        for field in schema
    ]
    return arrow.schema(fields, schema.metadata)


def _transform_array_leaves(array: Any, path: Path, changes: Changes, with_dictionaries: bool = False) -> Any:
    """Rebuilds the array at ``path`` with the functions in ``changes`` applied to the leaves inside it."""
    arrow = import_pyarrow()
    kind = array.type
    if not any(leaf[: len(path)] == path for leaf in changes):
        return array
    if arrow.types.is_dictionary(kind) and not with_dictionaries:
        values = _transform_array_leaves(array.dictionary, path, changes)
        return arrow.DictionaryArray.from_arrays(array.indices, values, ordered=kind.ordered)
    if path in changes:
        return changes[path](array)
    if arrow.types.is_struct(kind):
        children = [
            _transform_array_leaves(array.field(index), (*path, field.name), changes, with_dictionaries)
            for index, field in enumerate(kind)
        ]
        fields = [field.with_type(child.type) for field, child in zip(kind, children, strict=True)]
        nulls = array.is_null() if array.null_count else None
        return arrow.StructArray.from_arrays(children, fields=fields, mask=nulls)
    if not hasattr(array, "values") or kind.num_fields != 1:  # unions and extension types stay as they are
        return array
    values = _transform_array_leaves(array.values, (*path, kind.field(0).name), changes, with_dictionaries)
    if values.type != kind.field(0).type:
        kind = _with_values(kind, kind.field(0).with_type(values.type))
    own_buffers = array.buffers()[: kind.num_buffers]
    return arrow.Array.from_buffers(kind, len(array), own_buffers, array.null_count, array.offset, [values])


def _with_values(kind: Any, field: Any) -> Any:
    """Returns a list or map type with its element field replaced by ``field``."""
    arrow = import_pyarrow()
    if arrow.types.is_map(kind):
        return arrow.map_(field.type.field(0), field.type.field(1), kind.keys_sorted)
    if arrow.types.is_fixed_size_list(kind):
        return arrow.list_(field, kind.list_size)
    return arrow.large_list(field) if arrow.types.is_large_list(kind) else arrow.list_(field)
