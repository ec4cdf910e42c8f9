"""Builds the sink of a plan that writes files, for both the CLI and the Python API."""

from __future__ import annotations

import msgspec

from mrcore.base.notes import note
from mrcore.formats.registry import COLUMNAR
from mrcore.plan.nodes import Node, Write, WriteFiles
from mrcore.plan.properties import reads_json, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column
    from mrcore.formats.text.text_options import TextOptions


def write_of(
    elements: Node,
    form: str,
    columns: tuple[Column, ...] = (),
    *,
    single: bool,
    reducers: int | None,
    by: tuple[str, ...] = (),
    text: TextOptions | None = None,
    plain_types: bool = False,
) -> Write:
    """Returns the sink node that writes ``elements`` to files.

    Args:
        form, columns, text: as in :class:`mrcore.plan.nodes.Write`.
        by: the names of the Hive partition columns.
        plain_types: write Parquet and Arrow with basic types, instead of the exact types of the input.

    Raises:
        UsageError: pyarrow is missing, or see :func:`mrcore.plan.folder_writes.write_in_folders`.
    """
    if form in COLUMNAR:
        from mrcore.formats.arrow.arrow_library import import_pyarrow

        import_pyarrow()
        if plain_types:
            columns = tuple([msgspec.structs.replace(column, arrow="plain") for column in columns])
    else:
        _note_zones(elements, columns)
    end = Write(elements, form, single, reducers, columns, text=text)
    if by:
        from mrcore.plan.folder_writes import write_in_folders

        end = msgspec.structs.replace(write_in_folders(elements, form, reducers, columns, by), text=text)
    if elements.is_bounded and reads_json(elements):
        end = WriteFiles(end.input, end.format, end.single, end.partitions, end.columns, end.folders, end.text)
    if form in COLUMNAR and any(column.type in ("string", "json") for column in columns):
        from mrcore.plan.typed_outputs import writing_numbers

        return writing_numbers(end)
    return end


def _note_zones(rows: Node, columns: tuple[Column, ...]) -> None:
    """Prints a note for each column that the program converted to a time zone, which text output cannot keep."""
    schema = schema_of(rows) if columns else None
    for field in () if schema is None else schema.fields:
        if field.logical.zone and not field.logical.is_zone_ignored:
            note(
                f"column {field.name!r} is written in UTC, because text output has no time zones: apply "
                f".dt.replace_time_zone(None) for the local times of {field.logical.zone}"
            )
