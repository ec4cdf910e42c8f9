"""Plans ``map_batches`` on rows: determines which columns the function returns, and which are unchanged.

The function is tried on an empty batch, because the schema is needed before the job runs and a call with real rows
could have side effects.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from mrcore.engine.operators.program import BatchFunction
from mrcore.engine.python.trial_state import state_restored
from mrcore.formats.arrow import arrow_types, record_batches
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.kept_columns import KeptColumn, kept_names, marked_batch
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.row_form import Columnar, file_format
from mrcore.plan.json_keys import without_extra_keys
from mrcore.plan.narrow_floats import float_width
from mrcore.plan.nested_types import arrow_type_of
from mrcore.plan.nodes import RowBatches, Table
from mrcore.plan.text_numbers import note_once
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Field, Schema


def map_row_batches(
    rows: Node, function: Callable[..., Any], input_schema: Schema, batch_rows: int, declared_schema: Any
) -> Node:
    """Returns the node of :meth:`mrcore.Dataset.map_batches`.

    Args:
        declared_schema: the output types by column name, or a ``pyarrow.Schema``; None: infer them by a trial call.
    """
    import_pyarrow()
    stored_schema = _stored_schema(rows, input_schema.columns)
    if declared_schema is None:
        output_columns, input_names = _infer_by_trial_call(
            rows,
            function,
            input_schema,
            arrow_types.schema_of(input_schema.columns) if stored_schema is None else stored_schema,
        )
    else:
        output_columns = record_batches.declared_columns(declared_schema)
        input_names = {
            column.name: column.name
            for column in output_columns
            if column.name in input_schema and column.type == input_schema[column.name].type == "json"
        }
    fields = {name: input_schema.field(input_name) for name, input_name in input_names.items()}
    if stored_schema is None and declared_schema is None:  # the function has returned text for nested values
        nested = {name: field.column for name, field in fields.items() if field.column.type == "json"}
        output_columns = tuple(
            [
                _renamed(nested[column.name], column.name) if column.name in nested else column
                for column in output_columns
            ]
        )
    unchanged_columns = [
        _unchanged_column(name, field)
        for name, field in fields.items()
        if field.column.type == "json" or not field.logical.is_plain or float_width(field.lineage)
    ]
    # Directly after a scan, the UDF step itself reports extra JSON keys.
    if rows.is_bounded and not isinstance(rows, Table):
        rows = without_extra_keys(rows, input_schema.columns)
    inner = input_schema.renamed_inner_fields({input_name: name for name, input_name in input_names.items()})
    output_names = {column.name for column in output_columns}
    code = BatchFunction(
        function, batch_rows, input_schema.columns, output_columns, stored_schema is not None, tuple(unchanged_columns)
    )
    return RowBatches(rows, code, tuple([field.column for field in inner if field.name not in output_names]))


def _infer_by_trial_call(
    rows: Node, function: Callable[..., Any], input_schema: Schema, arrow_schema: Any
) -> tuple[tuple[Column, ...], dict[str, str]]:
    """Calls the user function on an empty batch to infer its output.

    Returns the output columns, and a dict from output name to input name for the columns that it returns unchanged.
    """
    arrow = import_pyarrow()
    batch = marked_batch(arrow_schema)
    with state_restored(function):
        result = record_batches.trial_result(function, batch)
    output_columns = record_batches.columns_of(result.schema)
    input_names = kept_names(batch, result)
    same_names = [column for column in output_columns if column.name in arrow_schema.names]
    is_rebuilt = not input_names and len(same_names) > 1
    for column in same_names:
        input_type = arrow_schema.field(column.name).type
        returned_type = result.schema.field(column.name).type
        if column.name in input_names or input_schema[column.name].type != "json":
            continue
        if input_type != arrow.string():  # the function received nested values instead of JSON text
            if returned_type == input_type:
                input_names[column.name] = column.name
        elif column.type == "string" and (is_rebuilt or returned_type != arrow.string()):
            # pandas and Polars drop the batch's marks and return other string types, so match the column by name.
            input_names[column.name] = column.name
        elif column.type == "string":
            note_once(
                rows,
                f"map_batches(): the function gets the nested column {column.name!r} as JSON text, so the returned "
                f"column stays text: pass schema={{{column.name!r}: 'json', ...}} to keep the column nested, or "
                "declare it as str to keep the text",
            )
    return output_columns, input_names


def _renamed(column: Column, name: str) -> Column:
    """Returns a nested column under a new name, without the Arrow tag that marks lists built by native code."""
    arrow_name = "" if column.arrow.startswith(arrow_types.LIST_OF) else column.arrow
    return replace(column, name=name, path=(), arrow=arrow_name)


def _unchanged_column(name: str, field: Field) -> KeptColumn:
    """Describes an input field that the user function returns unchanged as column ``name``."""
    if field.column.type != "json":
        return KeptColumn(name, field.column)
    return KeptColumn(name, replace(field.column, arrow=arrow_types.name_of(arrow_type_of(field.lineage, {}), "")))


def _stored_schema(rows: Node, columns: tuple[Column, ...]) -> Any:
    """Returns the Arrow schema of batches that come directly from files with nested columns; otherwise None."""
    if not isinstance(rows, Table) or not isinstance(rows.form, Columnar) or not rows.is_bounded:
        return None
    if any(column.in_path for column in columns) or all(column.type != "json" for column in columns):
        return None
    for first in find_inputs(rows.paths)[:1]:
        with open_input(first.path, first.state) as fd:
            return file_format(rows.form).open(fd, first.path).schema_given(columns)
    return None
