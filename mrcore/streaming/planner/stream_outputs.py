"""Chooses the line format of each sink of a stream, and the file format of each of its outputs ("ends")."""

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
    """Returns an output's write node, or raises ``UsageError`` if streams do not support it."""
    if not isinstance(end, Write) or end.single or end.folders or end.partitions:
        raise UsageError(
            "a stream must be written with write_csv(), write_tsv(), write_jsonl(), write_parquet() or write_ipc(), to "
            "a directory without partition_by"
        )
    if needs_rows and end.format not in (*ROW_FORMATS, *OF_OBJECTS):
        raise UsageError(
            f"cannot write this stream as {end.format} lines without columns: use write_jsonl() (--format jsonl), or "
            "declare the columns with named() and write CSV or TSV"
        )
    return end


def sharing_groups(ends: Sequence[Write], stored: Program | None) -> list[list[Write]]:
    """Groups consecutive outputs that can share a sink: they have the same rows, and one line format suits all.

    Shared lines are CSV, which cannot distinguish the string ``"1"`` from the number in a ``json`` column. A stream
    that was started with such a sink keeps it.
    """

    def rows_and_form(end: Write) -> tuple[object, str]:
        if end.format in COLUMNAR and _has_joined_objects(end):  # lines shared with a text output would lose the types
            return end.input.digest, "table"
        has_json = any(column.type == "json" and not column.arrow for column in end.columns)  # else its type is known
        return end.input.digest, end.format if has_json and end.format in ("jsonl", "elements") else ""

    by_rows = [list(group) for _, group in itertools.groupby(ends, lambda end: end.input.digest)]
    if stored is not None and len(stored.sinks) == len(by_rows):
        return by_rows
    return [list(group) for _, group in itertools.groupby(ends, rows_and_form)]


def _has_joined_objects(end: Write) -> bool:
    """Whether an output may contain nested values from a joined table."""
    joined = [column for node in walk(end) if isinstance(node, Join) for column in columns_of(node.right) or ()]
    return all(any(column.type == "json" for column in columns) for columns in (joined, end.columns))


def common_end(ends: Sequence[Write]) -> Node:
    """Returns one write node whose lines can serve all these outputs, which have the same rows.

    Raises:
        UsageError: no line format suits them all.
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
        raise UsageError(
            f"cannot write rows with unknown columns as {' and as '.join(forms)} at once: use one format for all sinks"
        )
    return replace(first, format="csv")  # native code converts CSV lines to all other formats


def shared_output(output: Output, ends: Sequence[Write]) -> Output:
    """Returns the formats of outputs that share a sink, given the ``output`` of their :func:`common_end`."""
    are_made_of_csv = output.form == "csv" and len(ends) > 1
    files = [
        replace(_files_of(end.format, output.columns) if are_made_of_csv else output, text=end.text) for end in ends
    ]
    return replace(files[0], others=tuple(files[1:]))


def _files_of(form: str, columns: tuple[Column, ...]) -> Output:
    """Returns the description of files in format ``form`` that are written from CSV lines."""
    if form == "csv":
        return Output(columns, "csv", head_of(form, columns))
    return Output(columns, "csv", b"", TableForm(form, columns))


def output_of(end: Write, panes: tuple[Column, ...] = ()) -> Output:
    """Returns the output format for a write node, with the pane columns appended."""
    columns = (*end.columns, *panes)
    if end.format in COLUMNAR:
        return _files_of(end.format, columns)
    return Output(columns, end.format, head_of(end.format, columns))


def element_output_of(end: Write) -> Output:
    """Returns the output format for elements that functions produce, without columns if the format needs none."""
    return Output((), end.format, b"") if end.format in ("tsv", "text", "jsonl", *OF_OBJECTS) else output_of(end)


def line_for(output: Output) -> Callable[[Any], bytes]:
    """Returns the function that formats a row as a line of ``output``."""
    return line_of(output.form if output.table is None else output.table.form, output.columns)
