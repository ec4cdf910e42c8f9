"""Plans ``map_batches`` of rows: which columns the function returns, and which of them it leaves alone.

The trial call has no rows, because the schema is needed before the job runs, and a call with real rows could have side
effects.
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
from mrcore.plan.json_keys import without_others
from mrcore.plan.narrow_floats import float_width
from mrcore.plan.nested_types import arrow_type_of
from mrcore.plan.nodes import RowBatches, Table
from mrcore.plan.schemas import PLAIN
from mrcore.plan.text_numbers import note_once
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Field, Schema


def map_row_batches(rows: Node, function: Callable[..., Any], given: Schema, batch_rows: int, stated: Any) -> Node:
    """Returns the node of :meth:`mrcore.Dataset.map_batches`.

    Args:
        given: the schema of the rows.
        stated: the types of the returned columns by name, or a ``pyarrow.Schema``; None: a trial call shows them.
    """
    import_pyarrow()
    stored = _stored_schema(rows, given.columns)
    if stated is None:
        made, names = _tried(rows, function, given, arrow_types.schema_of(given.columns) if stored is None else stored)
    else:
        made = record_batches.columns_stated(stated)
        names = {one.name: one.name for one in made if one.name in given and one.type == given[one.name].type == "json"}
    fields = {name: given.field(given_name) for name, given_name in names.items()}
    if stored is None and stated is None:  # the function has returned text for nested values
        nested = {name: field.column for name, field in fields.items() if field.column.type == "json"}
        made = tuple([_renamed(nested[one.name], one.name) if one.name in nested else one for one in made])
    kept = [
        _kept(name, old)
        for name, old in fields.items()
        if old.column.type == "json" or old.logical != PLAIN or float_width(old.lineage)
    ]
    if rows.is_bounded and not isinstance(rows, Table):  # directly after a scan, the UDF reports other keys
        rows = without_others(rows, given.columns)
    inner = given.renamed_inner_fields({given_name: name for name, given_name in names.items()})
    made_names = {column.name for column in made}
    code = BatchFunction(function, batch_rows, given.columns, made, stored is not None, tuple(kept))
    return RowBatches(rows, code, tuple([field.column for field in inner if field.name not in made_names]))


def _tried(
    rows: Node, function: Callable[..., Any], given: Schema, arrow_schema: Any
) -> tuple[tuple[Column, ...], dict[str, str]]:
    """Calls a function without rows. Returns its columns, and the old names of those that it leaves alone."""
    arrow = import_pyarrow()
    batch = marked_batch(arrow_schema)
    with state_restored(function):
        returned = record_batches.trial_result(function, batch)
    made = record_batches.columns_of(returned.schema)
    names = kept_names(batch, returned)
    same_names = [column for column in made if column.name in arrow_schema.names]
    is_rebuilt = not names and len(same_names) > 1
    for column in same_names:
        given_type = arrow_schema.field(column.name).type
        returned_type = returned.schema.field(column.name).type
        if column.name in names or given[column.name].type != "json":
            continue
        if given_type != arrow.string():  # it got the values themselves
            if returned_type == given_type:
                names[column.name] = column.name
        elif column.type == "string" and (is_rebuilt or returned_type != arrow.string()):
            # pandas and Polars keep no marks, and return other types of strings. Then only the name tells.
            names[column.name] = column.name
        elif column.type == "string":
            note_once(
                rows,
                f"map_batches(): the function gets the nested column {column.name!r} as JSON text, and what it returns "
                f"for it stays text: state its type with schema={{{column.name!r}: 'json', ...}} to keep it nested, or "
                "as str",
            )
    return made, names


def _renamed(column: Column, name: str) -> Column:
    """Returns a nested column under a new name. Native code must not take it for lists that it has made itself."""
    arrow_name = "" if column.arrow.startswith(arrow_types.LIST_OF) else column.arrow
    return replace(column, name=name, path=(), arrow=arrow_name)


def _kept(name: str, field: Field) -> KeptColumn:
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
