"""Builds the plan node for the rows of data frames, Arrow data and dicts.

The rows are copied to a temporary Arrow file, which tasks scan like any other file. No Python object is created per
row, and later changes to the frame do not affect the dataset.
"""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Mapping
from typing import Any

from mrcore.base.notes import note
from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_leaves import value_types
from mrcore.formats.arrow.arrow_library import import_pyarrow, size_of
from mrcore.formats.arrow.arrow_types import without_views
from mrcore.formats.discovery.held_files import held_file
from mrcore.formats.discovery.paths import FRAME_NAME
from mrcore.formats.row_form import Arrow, file_format
from mrcore.formats.schemas.table_columns import find_table_columns
from mrcore.plan.nodes import Items
from mrcore.plan.tables import columnar_table, with_stored_kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.plan.nodes import Node

# The maximum size of a record batch in the file. Tasks split the file at batch boundaries.
BATCH_ROWS = 1 << 16
BATCH_BYTES = 4 << 20


def plan_of_frame(data: object) -> Node | None:
    """Returns a plan for the rows of a data frame or of Arrow data, or None for any other value."""
    if not (library := library_of(data)) and not hasattr(type(data), "__arrow_c_stream__"):
        return None
    call = f"from_{library or 'arrow'}"
    return materialize_arrow(call, frame_to_arrow(call, data))


def library_of(data: object) -> str:
    """Returns ``pandas`` or ``polars`` for a frame or series of that library, or a subclass; otherwise ``""``."""
    for kind in type(data).__mro__:
        library = kind.__module__.partition(".")[0]
        if library in ("pandas", "polars") and kind.__name__ in ("DataFrame", "LazyFrame", "Series"):
            return library
    return ""


def frame_to_arrow(call: str, data: Any) -> Any:
    """Converts a data frame or a list of record batches to Arrow data. Errors name the user's function ``call``."""
    arrow = import_pyarrow(f"{call}()")
    library = library_of(data)
    if library == "pandas":
        data = pandas_to_arrow(data, nan_to_null=True, include_index=None)
    elif library == "polars":
        if hasattr(data, "collect"):  # a LazyFrame
            data = data.collect()
        elif hasattr(data, "to_frame"):  # a Series
            data = data.to_frame()
        if objects := [name for name, kind in data.schema.items() if kind.is_object()]:
            raise UsageError(f"{call}(): column {objects[0]!r} has Python objects: convert or drop it first")
        if wide := [name for name, kind in data.schema.items() if "Int128" in str(kind)]:
            raise UsageError(f"{call}(): column {wide[0]!r} has 128-bit ints: cast it to pl.Int64 or pl.Decimal first")
        data = data.to_arrow()
    elif isinstance(data, list | tuple) and data and all(isinstance(batch, arrow.RecordBatch) for batch in data):
        if mismatched := next((batch for batch in data if batch.schema != data[0].schema), None):
            raise UsageError(f"{call}() needs batches of one schema, got {data[0].schema!r} and {mismatched.schema!r}")
        data = arrow.Table.from_batches(data)
    if not hasattr(data, "__arrow_c_stream__") or isinstance(data, arrow.ChunkedArray):
        raise UsageError(
            f"{call}() needs a data frame or an Arrow table, got {type(data).__name__}: mr.from_dict() takes columns, "
            "mr.from_dicts() rows, and mr.read_files() a path"
        )
    return data


def pandas_to_arrow(frame: Any, *, nan_to_null: bool, include_index: bool | None) -> Any:
    """Returns a pandas frame or series as an Arrow table; see :func:`mrcore.from_pandas`."""
    frame = frame.to_frame("value" if frame.name is None else frame.name) if frame.ndim == 1 else frame
    index = frame.index
    columns = list(frame.items())
    if include_index:
        unnamed = ["index"] if index.nlevels == 1 else [f"level_{level}" for level in range(index.nlevels)]
        names = [default if name is None else name for name, default in zip(index.names, unnamed, strict=True)]
        columns = [*[(name, index.get_level_values(level)) for level, name in enumerate(names)], *columns]
    elif include_index is None and (named := [name for name in index.names if name is not None]):
        remedy = "pass include_index=True to from_pandas() to keep it, or include_index=False to silence this note"
        note(f"the index of the pandas frame is left out: {', '.join(map(repr, named))}: {remedy}")
    arrays = [
        _array_of("from_pandas", name, values, from_pandas=nan_to_null or values.dtype.kind != "f")
        for name, values in columns
    ]
    return import_pyarrow().table(arrays, [str(name) for name, _ in columns])


def dict_rows_to_arrow(call: str, data: Any) -> Any:
    """Converts a sequence of dicts to an Arrow table. Errors name the user's function ``call``."""
    rows: list[Any] = list(data) if _is_sequence(data) else [None]
    if not all(isinstance(row, Mapping) for row in rows):
        raise UsageError(
            f"{call}() needs a dict for each row, such as [{{'a': 1}}, {{'a': 2}}]: mr.from_dict() takes columns by "
            "name, and mr.from_items() other elements"
        )
    names = dict.fromkeys(name for row in rows for name in row)
    return dict_columns_to_arrow(call, {name: [row.get(name) for row in rows] for name in names})


def dict_columns_to_arrow(call: str, columns: Mapping[Any, Any]) -> Any:
    """Converts a dict of lists, arrays and scalars to an Arrow table. Errors name the user's function ``call``."""
    arrow = import_pyarrow(f"{call}()")
    arrays = {
        name: _array_of(call, name, values, from_pandas=library_of(values) == "pandas")
        for name, values in columns.items()
        if _is_sequence(values)
    }
    if len(lengths := {len(array): name for name, array in arrays.items()}) > 1:
        details = ", ".join([f"{name!r} has {length:,}" for length, name in lengths.items()])
        raise UsageError(f"{call}() needs columns of equal length, but their numbers of values differ: {details}")
    row_count = next(iter(lengths), 1)
    all_arrays = [
        arrays[name]
        if name in arrays
        else arrow.repeat(_array_of(call, name, [value], from_pandas=False)[0], row_count)
        for name, value in columns.items()
    ]
    return arrow.table(all_arrays, [str(name) for name in columns])


def _is_sequence(data: object) -> bool:
    return isinstance(data, Iterable) and not isinstance(data, str | bytes | Mapping)


def _array_of(call: str, name: object, values: Any, *, from_pandas: bool) -> Any:
    """Converts the values of the column ``name`` to an Arrow array. Raises ``UsageError`` for mixed types."""
    arrow = import_pyarrow(f"{call}()")
    if str(getattr(values, "dtype", "")).startswith("period"):  # pyarrow would turn periods into ints
        raise UsageError(f"{call}(): column {name!r} has periods: convert it with .dt.to_timestamp() or .astype(str)")
    try:
        if library_of(values) == "polars":
            return values.to_arrow()
        values = list(values) if iter(values) is values else values
        array = arrow.array(values, from_pandas=from_pandas)
        # Pyarrow silently coerces datetimes mixed with dates, and str mixed with bytes.
        coerced_type = {"date32[day]": datetime.datetime, "binary": str}.get(str(array.type))
        if coerced_type is not None and any(isinstance(value, coerced_type) for value in values):
            raise TypeError(f"some values have type {coerced_type.__name__}")
        return array
    except (arrow.ArrowException, OverflowError, TypeError, ValueError) as error:
        reason = str(error).partition("\n")[0]
        problem = f"the values of column {name!r} have no common type: {reason}"
        raise UsageError(f"{call}(): {problem}: convert them first, for example to str") from None


def materialize_arrow(call: str, data: Any) -> Node:
    """Copies Arrow data to a temporary file, and returns the plan node that scans it."""
    arrow = import_pyarrow()
    try:
        reader = data.to_reader() if isinstance(data, arrow.Table) else arrow.RecordBatchReader.from_stream(data)
    except (arrow.ArrowException, OSError) as error:
        raise UsageError(f"{call}() needs a table, and cannot read this {type(data).__name__}: {error}") from error
    names = reader.schema.names
    if len(set(names)) < len(names):
        duplicate = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"{call}(): two columns are called {duplicate!r}: rename one")
    if not names:
        return Items(())
    # Decode dictionaries and views: a file allows only one dictionary per column, and each slice of a string view would
    # be written with all of the view's strings.
    schema = arrow.schema([(field.name, without_views(field.type)) for field in reader.schema])
    rows = 0
    with held_file(FRAME_NAME, "table") as (paths, file), arrow.ipc.new_file(file, schema) as writer:
        for batches in _coalesce_batches(_batches_of(call, reader, schema)):
            writer.write_batch(batch := arrow.concat_batches(batches) if batches[1:] else batches[0])
            rows += batch.num_rows
    paths.is_frame = True
    paths.origin = f"{call}({rows:,} row{'s' if rows != 1 else ''})"
    table = columnar_table(
        paths, Arrow(), lambda inputs, form, stated: find_table_columns(inputs, file_format(form).open, stated)
    )
    if schema == reader.schema:
        return table
    ordered = [path for path, kind in value_types(arrow.struct(reader.schema)) if getattr(kind, "ordered", False)]
    return with_stored_kind(table, "ordered", ordered)  # the copy no longer records which dictionaries were ordered


def _batches_of(call: str, reader: Any, schema: Any) -> Iterator[Any]:
    """Yields the rows cast to ``schema``, split into batches within ``BATCH_ROWS`` and about ``BATCH_BYTES``."""
    arrow = import_pyarrow()
    try:
        for input_batch in reader:
            for start in range(0, input_batch.num_rows, BATCH_ROWS):
                arrays = map(_plain, input_batch.slice(start, BATCH_ROWS).columns, schema.types)
                batch = arrow.RecordBatch.from_arrays(list(arrays), schema=schema)
                step = max(1, batch.num_rows // (1 + size_of(batch) // BATCH_BYTES))
                yield from (batch.slice(offset, step) for offset in range(0, batch.num_rows, step))
    except (arrow.ArrowException, OSError) as error:  # an Arrow stream reports its producer's errors as OSError
        raise UsageError(f"{call}() cannot read the rows: {error}") from error


def _plain(array: Any, kind: Any) -> Any:
    """Casts an Arrow array to the type ``kind``, decoding it if it is a dictionary array."""
    if array.type == kind:
        return array
    if import_pyarrow().types.is_dictionary(array.type):  # cast first, because take() does not support views
        return array.dictionary.cast(kind).take(array.indices)
    return array.cast(kind)


def _coalesce_batches(batches: Iterable[Any]) -> Iterator[Sequence[Any]]:
    """Yields lists of consecutive batches that together stay within ``BATCH_ROWS`` and ``BATCH_BYTES``."""
    pending = list[Any]()
    rows = 0
    size = 0
    for batch in batches:
        if pending and (rows + batch.num_rows > BATCH_ROWS or size + size_of(batch) > BATCH_BYTES):
            yield pending
            pending = []
            rows = 0
            size = 0
        pending.append(batch)
        rows = rows + batch.num_rows
        size = size + size_of(batch)
    if pending:
        yield pending
