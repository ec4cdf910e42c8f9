"""Lets the planner read all rows of a pipe, to choose the types of an output before the job runs.

A job on files restarts after a value that does not fit such a type. A job on a pipe cannot, so the pipe is copied to a
temporary file, from which the job then reads it.
"""

from __future__ import annotations

from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import options_of, with_options_of
from mrcore.formats.discovery.spool import copy_in_place, name_of
from mrcore.formats.row_form import Csv, JsonLines
from mrcore.plan.nodes import Limit, Table, walk
from mrcore.storage.inputs import streams

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node


def copy_pipes(rows: Node) -> bool:
    """Copies the pipes from whose first rows a plan has inferred numeric text.

    Returns:
        Whether the plan reads a pipe to its end.

    Raises:
        InputError, DiskFullError: a pipe cannot be read, or its copy cannot be written.
    """
    tables = [node for node in walk(rows) if isinstance(node, Table) and _is_sampled_pipe(node)]
    # A limit may be all that ends the job on an endless pipe.
    if not tables or not rows.is_bounded or any(isinstance(node, Limit) for node in walk(rows)):
        return False
    for table in tables:
        if any(column.numbers for column in (*table.columns, *table.inner)):
            for path in table.paths:
                if (stream := streams.open_pipe(name_of(path))) is not None:
                    copy_in_place(stream)
    return True


def rereadable_paths(table: Table) -> tuple[str | bytes, ...] | None:
    """Returns a table's paths with the copy of each pipe in its place, or None if a pipe has no complete copy."""
    if table.size is not None:
        return table.paths
    pipes = [streams.open_pipe(name_of(path)) for path in table.paths]
    if not any(pipes) or not all(pipe.copy_path for pipe in pipes if pipe is not None):
        return None
    paths = [path if pipe is None else pipe.copy_path for path, pipe in zip(table.paths, pipes, strict=True)]
    return with_options_of(table.paths, paths)


def json_columns(table: Table) -> dict[str, Column]:
    """Returns the columns of a JSON pipe by name, inferred from all rows. Empty for other tables."""
    if not isinstance(table.form, JsonLines) or not _is_sampled_pipe(table) or not (paths := rereadable_paths(table)):
        return {}
    from mrcore.formats.json.json_schema import find_json_columns

    inferred = find_json_columns(find_inputs(paths, raw=table.raw, look=True), {}, table.form.nulls, infers_all=True)
    return {column.name: column for column in (*inferred.columns, *inferred.inner)}


def _is_sampled_pipe(table: Table) -> bool:
    return isinstance(table.form, Csv | JsonLines) and table.size is None and options_of(table.paths).is_sampled
