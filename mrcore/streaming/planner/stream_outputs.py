"""Decides what text a sink of a stream makes, and what the files of its ends are."""

from __future__ import annotations

import itertools
from typing import Any

from msgspec.structs import replace

from mrcore.engine.functions.row_functions import line_of
from mrcore.errors import UsageError
from mrcore.formats.csv.csv_header import head_of
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Column, TableForm
from mrcore.plan.nodes import Join, Node, Write, walk
from mrcore.plan.properties import ROW_FORMATS, columns_of
from mrcore.plan.rewrite import keep_types
from mrcore.streaming.program import OF_OBJECTS, Output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.streaming.program import Program


def check_end(end: Node, *, needs_rows: bool = True) -> Write:
    """Checks that streams can write an end, and returns it."""
    is_written = isinstance(end, Write) and not end.single and not end.folders and not end.partitions
    if not isinstance(end, Write) or not is_written or (needs_rows and end.format not in (*ROW_FORMATS, *OF_OBJECTS)):
        raise UsageError(
            "a stream must be written with write_csv(), write_tsv(), write_jsonl(), write_parquet() or write_ipc(), to "
            "a folder without partition_by"
        )
    return end


def sharing_groups(ends: Sequence[Write], stored: Program | None) -> list[list[Write]]:
    """Returns the runs of ends that one sink serves: those with the same rows, if its lines suit them all.

    Shared lines are CSV, which does not tell the string ``"1"`` from the number in a column of type ``json``. A stream
    that began with such a sink keeps it.
    """

    def rows_and_form(end: Write) -> tuple[object, str]:
        if end.format in COLUMNAR and _has_joined_objects(end):  # in lines that also suit text, they lose their types
            return end.input.digest, "table"
        has_json = any(column.type == "json" and not column.arrow for column in end.columns)  # else its type is known
        return end.input.digest, end.format if has_json and end.format in ("jsonl", "elements") else ""

    by_rows = [list(group) for _, group in itertools.groupby(ends, lambda end: end.input.digest)]
    if stored is not None and len(stored.sinks) == len(by_rows):
        return by_rows
    return [list(group) for _, group in itertools.groupby(ends, rows_and_form)]


def _has_joined_objects(end: Write) -> bool:
    """Whether an end may write nested values of a joined table."""
    joined = [column for node in walk(end) if isinstance(node, Join) for column in columns_of(node.right) or ()]
    return all(any(column.type == "json" for column in columns) for columns in (joined, end.columns))


def common_end(ends: Sequence[Write]) -> Node:
    """Returns the end whose lines all of these get, which have the same rows.

    Raises:
        UsageError: there is none.
    """
    tables = [end for end in ends if end.format in COLUMNAR]
    forms = dict.fromkeys([end.format for end in ends])
    if len(ends) == 1:
        return keep_types(ends[0])
    first = ends[0]
    if tables:
        from mrcore.plan.rewrite.output_types import with_output_types

        first = with_output_types(tables[0], is_shared=len(tables) < len(ends))
    if len(forms) == 1 or len(tables) == len(ends):
        return first
    if "tsv" in forms or not first.columns:
        raise UsageError(f"cannot write unknown columns as {' and as '.join(forms)}: use one format for all sinks")
    return replace(first, format="csv")  # native code makes all other files of rows of CSV


def shared_output(output: Output, ends: Sequence[Write]) -> Output:
    """Returns the files of some ends, given those of their :func:`common_end`."""
    are_made_of_csv = output.form == "csv" and len(ends) > 1
    files = [
        replace(_files_of(end.format, output.columns) if are_made_of_csv else output, text=end.text) for end in ends
    ]
    return replace(files[0], others=tuple(files[1:]))


def _files_of(form: str, columns: tuple[Column, ...]) -> Output:
    if form == "csv":
        return Output(columns, "csv", head_of(form, columns))
    return Output(columns, "csv", b"", TableForm(form, columns))


def output_of(end: Write, panes: tuple[Column, ...] = ()) -> Output:
    """Returns the files of an end, whose rows may have further columns."""
    columns = (*end.columns, *panes)
    if end.format in COLUMNAR:
        return _files_of(end.format, columns)
    return Output(columns, end.format, head_of(end.format, columns))


def element_output_of(end: Write) -> Output:
    """Returns the files of an end whose elements are made by functions. Their lines may need no columns."""
    return Output((), end.format, b"") if end.format in ("tsv", "text", "jsonl", *OF_OBJECTS) else output_of(end)


def line_for(output: Output) -> Callable[[Any], bytes]:
    """Returns the function that makes a line of a row, for some files."""
    return line_of(output.form if output.table is None else output.table.form, output.columns)
