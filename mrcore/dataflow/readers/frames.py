"""The functions that create datasets from data frames, Arrow data or dicts.

See :mod:`mrcore.dataflow.readers.frame_tables`.

Because a frame is copied to a temporary file, pushdown, broadcast joins and clusters need no special case, and workers
do not have to be forked after the frame was created. If the plan is pickled, the pickle includes the file's bytes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from mrcore.dataflow.arguments import explains_calls
from mrcore.dataflow.dataset import Dataset
from mrcore.dataflow.readers.frame_tables import (
    dict_columns_to_arrow,
    dict_rows_to_arrow,
    frame_to_arrow,
    library_of,
    materialize_arrow,
    pandas_to_arrow,
    plan_of_frame,
)
from mrcore.errors import UsageError

_CAST = "cast the columns afterwards, as in .with_columns(mr.col('a').cast(float))"
_REMEDIES = {
    "schema_overrides": _CAST,
    "dtype": _CAST,
    "schema": f"name the columns with the keys of a dict, and {_CAST}",
    "columns": "name the columns with the keys of a dict, as in mr.from_dict({'a': [1, 2]})",
    "orient": "pass columns to mr.from_dict({'a': [1, 2]}), or rows to mr.from_dicts([{'a': 1}, {'a': 2}])",
    "index": "rows have no index: make it a column, or call with_row_index()",
    "rechunk": "remove it, because the rows are copied anyway",
    "npartitions": "remove it, because each job divides the rows among its workers",
}


@explains_calls(**_REMEDIES)
def from_arrow(data: Any) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of Arrow data. It needs the ``arrow`` extra.

    This call reads all rows, batch by batch, into a file in ``$TMPDIR``. The file is removed once this dataset and all
    datasets derived from it are garbage-collected. Column types are the same as with :func:`mrcore.read_ipc`.

    Categorical and enum columns are replaced by their values, and sort by value. Timestamps with a time zone are
    converted to UTC. A column of mixed Python objects, pandas periods or 128-bit ints raises an error that names the
    column.

    Args:
        data: a ``pyarrow.Table``, ``RecordBatch`` or ``RecordBatchReader``, a list of batches, or any object with
            ``__arrow_c_stream__``, such as a DuckDB relation.

    Raises:
        UsageError: ``data`` is not Arrow data, two columns have the same name, or pyarrow is missing.
        DiskFullError: there is not enough space for the temporary file.

    Example:
        >>> import pyarrow
        >>> mr.from_arrow(pyarrow.table({"x": [1, 2]})).collect()
        [{'x': 1}, {'x': 2}]
    """
    return _dataset_of("from_arrow", data)


@explains_calls(**_REMEDIES)
def from_polars(data: Any) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of a Polars ``DataFrame``, ``LazyFrame`` or ``Series``; see :func:`from_arrow`.

    Example:
        >>> import polars
        >>> mr.from_polars(polars.DataFrame({"x": [1, 2]})).collect()
        [{'x': 1}, {'x': 2}]
    """
    return _dataset_of("from_polars", data)


@explains_calls(**_REMEDIES)
def from_pandas(data: Any, *, nan_to_null: bool = True, include_index: bool | None = None) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of a pandas ``DataFrame`` or ``Series``; see :func:`from_arrow`.

    Column names become ``str``, and categoricals become their values.

    Args:
        nan_to_null: treat NaN in NumPy columns as null, as pandas does.
        include_index: add the data frame's index as the first columns. With None, the index is left out, and a note is
            printed if it has a name.

    Raises:
        UsageError: the values of a column have no common type, or as for :func:`from_arrow`.

    Example:
        >>> import pandas
        >>> frame = pandas.DataFrame({"x": [1.5, float("nan")]}, index=pandas.Index(["a", "b"], name="id"))
        >>> mr.from_pandas(frame, include_index=True).collect()
        [{'id': 'a', 'x': 1.5}, {'id': 'b', 'x': None}]
    """
    if library_of(data) != "pandas":
        return _dataset_of("from_pandas", data)
    return Dataset(
        materialize_arrow("from_pandas", pandas_to_arrow(data, nan_to_null=nan_to_null, include_index=include_index))
    )


@explains_calls(**_REMEDIES)
def from_dict(data: Mapping[str, Any]) -> Dataset[dict[str, Any]]:
    """Returns a dataset from a dict that maps column names to lists or arrays; see :func:`from_arrow`.

    A scalar value is repeated in each row.

    Raises:
        UsageError: the columns differ in length, or the values of a column have no common type.

    Example:
        >>> mr.from_dict({"country": ["DE", "FR"], "amount": [9.5, None], "year": 2026}).collect()
        [{'country': 'DE', 'amount': 9.5, 'year': 2026}, {'country': 'FR', 'amount': None, 'year': 2026}]
    """
    if not isinstance(data, Mapping):
        raise UsageError(
            f"from_dict() needs a dict that maps column names to values, such as {{'a': [1, 2]}}, got "
            f"{type(data).__name__}"
        )
    return Dataset(materialize_arrow("from_dict", dict_columns_to_arrow("from_dict", data)))


@explains_calls(**_REMEDIES)
def from_dicts(data: Iterable[Mapping[str, Any]]) -> Dataset[dict[str, Any]]:
    """Returns a dataset of rows, which are dicts. A key that a row lacks is null; see :func:`from_arrow`.

    Unlike the elements of :func:`mrcore.from_items`, these rows have known columns, so jobs on them can run in native
    code.

    Raises:
        UsageError: a row is not a dict, or the values of a column have no common type.

    Example:
        >>> mr.from_dicts([{"name": "ann", "age": 31}, {"name": "bob"}]).collect()
        [{'name': 'ann', 'age': 31}, {'name': 'bob', 'age': None}]
    """
    return Dataset(materialize_arrow("from_dicts", dict_rows_to_arrow("from_dicts", data)))


@explains_calls(**_REMEDIES)
def DataFrame(data: Any = None) -> Dataset[dict[str, Any]]:  # noqa: N802 - the name that Polars and pandas have
    """Returns a dataset of ``data``, using :func:`from_dict`, :func:`from_dicts` or :func:`from_arrow` as needed.

    Example:
        >>> mr.DataFrame({"x": [1, 2]}).collect()
        [{'x': 1}, {'x': 2}]
    """
    if data is None or isinstance(data, Mapping):
        return Dataset(materialize_arrow("from_dict", dict_columns_to_arrow("DataFrame", data or {})))
    if isinstance(data, Dataset):
        return data
    return Dataset(plan_of_frame(data) or materialize_arrow("from_dicts", dict_rows_to_arrow("DataFrame", data)))


def _dataset_of(call: str, data: Any) -> Dataset[dict[str, Any]]:
    """Converts a data frame or Arrow data to a dataset. A dataset is returned unchanged."""
    return data if isinstance(data, Dataset) else Dataset(materialize_arrow(call, frame_to_arrow(call, data)))
