"""The step of datasets that calls a function with many elements at a time."""

from __future__ import annotations

from typing import Any, TypeVar

from mrcore.dataflow.arguments import function_of, types_of, whole_number
from mrcore.dataflow.row_making import RowMaking
from mrcore.errors import UsageError
from mrcore.formats.row_form import Columnar
from mrcore.plan import nodes
from mrcore.plan.nodes import RowBatches
from mrcore.plan.properties import columns_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.row_form import Column

T_co = TypeVar("T_co", covariant=True)


class BatchMethods(RowMaking[T_co]):
    """A part of :class:`mrcore.Dataset`."""

    __slots__ = ()

    def map_batches(
        self, function: Callable[..., Any], *, batch_rows: int = 65536, schema: Mapping[str, str | type] | Any = None
    ) -> Dataset[Any]:
        """Calls a function with many rows, or with many lines or words of a text, at a time.

        **Rows**: ``function(batch)`` gets a ``pyarrow.RecordBatch``. It returns one, or a ``pyarrow.Table``, a dict of
        arrays, or a data frame of pandas or Polars; these are the new rows. This needs the extra ``arrow``.

        >>> def score(batch):
        ...     return {"user": batch["user"], "score": model.predict(batch["features"].to_numpy())}
        >>> mr.read_parquet("events/").map_batches(score).group_by("user").agg(best=mr.max("score")).collect()

        mrcore must know the columns and types of the result before a job runs. So this method calls the function once
        with a batch that has no rows. If it cannot take that, state the result with ``schema``.

        mrcore cuts batches where it likes, so that the result of a row must not depend on other rows.

        **Text**: it must be the first step after :func:`mrcore.read_text`, or after its ``words()`` or ``lines()``. The
        new elements are the pairs that ``function(data, offsets)`` yields: pairs ``(key, value)``, or pairs of two
        equally long arrays. ``data`` is a uint8 array of the text as it was read, and ``offsets`` an int64 array of
        shape (n, 2): record ``i`` is ``data[offsets[i, 0]:offsets[i, 1]]``. Both are reused for the next batch: copy
        what you keep.

        Args:
            function: see above.
            batch_rows: most rows of a batch.
            schema: types by the names of columns, as ``{"user": str, "score": float}``, or a ``pyarrow.Schema``.

        Raises:
            UsageError: the elements are neither rows whose columns are known nor text as it was read; the words of the
                text are changed; pyarrow is missing; or the function fails for a batch without rows.
        """
        checked = function_of("map_batches", function)
        columns = columns_of(self._plan)
        if columns is None:
            if schema is not None or batch_rows != 65536:
                raise UsageError("map_batches() with batch_rows or schema: these are for rows whose columns are known")
            return self._step(_of_text, checked)
        return self._step(_of_rows, checked, columns, whole_number(batch_rows, 1, "batch_rows of"), schema)


def _of_rows(
    plan: nodes.Node, function: Callable[..., Any], columns: tuple[Column, ...], rows: int, schema: Any
) -> nodes.Node:
    from mrcore.engine.udf.program import BatchFunction
    from mrcore.formats.arrow_library import import_pyarrow
    from mrcore.formats.arrow_types import schema_of
    from mrcore.formats.record_batches import columns_made, columns_stated
    from mrcore.plan.functions.known_columns import without_others

    import_pyarrow()
    stored = _stored_schema(plan, columns)
    if schema is None:
        made = columns_made(function, schema_of(columns) if stored is None else stored)
    else:
        made = columns_stated(types_of(schema) if isinstance(schema, dict) else schema)
    if plan.is_bounded and not isinstance(plan, nodes.Table):  # directly behind files, the step notes other keys
        plan = without_others(plan, columns)
    return RowBatches(plan, BatchFunction(function, rows, columns, made, stored is not None))


def _stored_schema(plan: nodes.Node, columns: tuple[Column, ...]) -> Any:
    """Returns the schema of batches that come directly from files with lists or their like; else None."""
    if not isinstance(plan, nodes.Table) or not isinstance(plan.form, Columnar) or not plan.is_bounded:
        return None
    if any(column.in_path for column in columns) or all(column.type != "json" for column in columns):
        return None
    from mrcore.formats.arrow_ipc import open_table
    from mrcore.formats.inputs import find_inputs
    from mrcore.storage.mapped import open_input

    for first in find_inputs(plan.paths)[:1]:
        with open_input(first.path, first.state) as fd:
            return open_table(plan.form, fd, first.path).schema_given(columns)
    return None


def _of_text(plan: nodes.Node, function: Callable[..., Any]) -> nodes.Node:
    from mrcore.engine.text.keys import is_plain

    if not isinstance(plan.input if isinstance(plan, nodes.Tokens) else plan, nodes.Scan):
        raise UsageError(
            "map_batches behind another step: call it on read_text() or its words(), or on rows whose columns are known"
        )
    keys = plan.keys if isinstance(plan, nodes.Tokens) else nodes.LINES
    if not is_plain(keys) or keys.lower:
        raise UsageError("map_batches on changed words: choose tokenizer whitespace or ascii, without lower")
    return nodes.Batches(plan, function)
