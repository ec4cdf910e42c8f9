"""Converts Arrow tables to pandas without rounding ints, which pyarrow turns into floats if there is a null."""

from __future__ import annotations

from typing import Any

from mrcore.formats.arrow.arrow_library import import_pyarrow

_EXACT_MAX = 1 << 53  # up to here, a float holds every int


def pandas_frame(table: Any) -> Any:
    """Returns a ``pyarrow.Table`` as a ``pandas.DataFrame``.

    A column whose ints a float would round gets a nullable int type, or Python ints if they are in lists or structs.
    """
    frame = table.to_pandas()
    for index, column in enumerate(table.columns):
        if not _would_be_rounded(column.chunks):
            continue
        if import_pyarrow().types.is_integer(column.type):
            nullable = frame.iloc[:0, index].astype("UInt64" if column.type == "uint64" else "Int64").dtype
            frame.isetitem(index, column.to_pandas(types_mapper={column.type: nullable}.get))
        else:
            frame.isetitem(index, column.to_pandas(integer_object_nulls=True))
    return frame


def _would_be_rounded(chunks: list[Any]) -> bool:
    """Whether the chunks of a column have nulls beside ints that exceed the precision of floats, at any depth."""
    if not chunks:
        return False
    arrow = import_pyarrow()
    kind = chunks[0].type
    if arrow.types.is_struct(kind):
        return any(_would_be_rounded([*field]) for field in zip(*[chunk.flatten() for chunk in chunks], strict=True))
    if arrow.types.is_map(kind):
        return _would_be_rounded([chunk.items for chunk in chunks])
    if hasattr(kind, "value_field"):
        return _would_be_rounded([chunk.flatten() for chunk in chunks])
    if not arrow.types.is_integer(kind) or not any(chunk.null_count for chunk in chunks):
        return False
    from pyarrow import compute

    extremes = compute.min_max(arrow.chunked_array(chunks)).as_py()
    return any(abs(extreme or 0) > _EXACT_MAX for extreme in extremes.values())
