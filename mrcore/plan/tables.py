"""Builds the table scans of a plan: validates the reader's arguments, and infers columns from a sample of the files."""

from __future__ import annotations

import os

import msgspec

from mrcore.base.notes import note
from mrcore.errors import InputError, StoreUnavailableError, UsageError, shown, suppress_unless_outage
from mrcore.formats.discovery.content import check_rows_are_text
from mrcore.formats.discovery.growing import without_incomplete_lines
from mrcore.formats.discovery.inputs import EXPANSION, find_inputs, sampled
from mrcore.formats.discovery.paths import options_of, with_options_of
from mrcore.formats.row_form import (
    Column,
    ColumnarForm,
    JsonLines,
    PairLines,
    Parquet,
    StoredType,
    file_format,
    open_columnar,
)
from mrcore.plan.nodes import Table
from mrcore.storage.inputs.mapped import STDIN, open_input
from mrcore.storage.inputs.remote_files import split_host_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from typing import TypeAlias

    from mrcore.formats.csv.csv_dialect import CsvOptions
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.schemas.schema import Given

    FindColumns: TypeAlias = Callable[[Sequence[Input], ColumnarForm, tuple[Column, ...]], tuple[Column, ...]]

DUPLICATES = ("error", "last")


def csv_table(
    paths: tuple[str | bytes, ...],
    options: CsvOptions,
    types: Mapping[str, str],
    raw: bool,
    schema: Given | None = None,
    *,
    may_grow: bool = False,
) -> Table:
    """Returns the scan node for CSV files.

    Args:
        types: the types that the user declared, by column name.
        schema: the user's declaration of all columns. If given, only the dialect is detected, provided that the files
            exist already.
        may_grow: another process may still be writing to the files.

    Raises:
        UsageError, InputError: see :func:`mrcore.read_csv`.
    """
    from mrcore.formats.csv.csv_dialect import stated_form
    from mrcore.formats.csv.csv_schema import find_columns, find_dialect, with_later_decimal_commas
    from mrcore.formats.schemas.time_formats import split_types

    options_of(paths).format = "csv"
    types, formats = split_types(types)
    declared_columns = _without_paths(schema_columns := _declared_columns(schema, types))
    paths = paths if declared_columns else _rereadable(paths, raw=raw)
    infers_all = options_of(paths).infers_all
    unites_columns = options_of(paths).unites_columns
    if declared_columns and options.header is False:
        options = options._replace(header=tuple([column.name for column in declared_columns]))
    try:
        inputs = _find_text_inputs(paths, raw=raw, may_grow=may_grow) if options.detect or not declared_columns else []
    except StoreUnavailableError:
        raise
    except InputError:
        if not declared_columns:
            raise
        inputs = []  # the files may exist by the time the job runs
    if declared_columns:  # opening a named pipe would block until it has a writer
        inputs = [source for source in inputs if not source.is_stream or source.path == STDIN]
    form = stated_form(options, [source.path for source in inputs] or [os.fsencode(path) for path in paths])
    encoding = form.encoding
    declared_types = types or {column.name: column.type for column in declared_columns}
    form = find_dialect(inputs, form, options, declared_types, may_grow=may_grow)
    if options.header is False and form.names is None:  # all files are empty
        form = msgspec.structs.replace(form, names=())
    if isinstance(form, PairLines) and options.header is None and len(declared_columns) == len(form.names or ()):
        names = tuple([column.name for column in declared_columns])  # the schema names the key and the value
        form = msgspec.structs.replace(form, names=names) if {*names}.isdisjoint(form.names or ()) else form
    partition_columns = _partition_columns(paths, inputs, types, declared_columns)
    file_types = {name: kind for name, kind in types.items() if name not in partition_columns}
    file_columns = declared_columns or find_columns(
        inputs, form, file_types, may_grow=may_grow, infers_all=infers_all, unites=unites_columns
    )
    detects_separators = options.detect and options.decimal is None and not form.thousands
    if (
        infers_all
        and detects_separators
        and (revised_form := with_later_decimal_commas(inputs, form, file_columns)) != form
    ):
        form = revised_form
        file_columns = find_columns(inputs, form, file_types, may_grow=may_grow, infers_all=True, unites=unites_columns)
    options_of(paths).is_sampled = not (declared_columns or infers_all or may_grow)
    if unites_columns:
        file_columns = tuple([msgspec.structs.replace(column, optional=True) for column in file_columns])
    elif not declared_columns and not infers_all and len(sampled(inputs)) < len(inputs):
        _require_sampled_schemas(paths, [[column.name for column in file_columns]])
    columns = _with_partition_columns(partition_columns, file_columns)
    if encoding and (binary_names := [column.name for column in columns if column.type == "binary"]):
        raise UsageError(
            f"cannot read binary column {binary_names[0]!r} from {encoding} text, because decoding changes the "
            "bytes: declare the column as string"
        )
    return _with_formats(Table(paths, form, columns, raw, size=_text_bytes(inputs)), formats, schema_columns)


def _rereadable(paths: tuple[str | bytes, ...], *, raw: bool) -> tuple[str | bytes, ...]:
    """Returns the paths, with each pipe replaced by a copy if schema inference must read all rows before the job."""
    if not options_of(paths).infers_all:
        return paths
    pipes = [source.path for source in find_inputs(paths, raw=raw) if source.is_stream]
    if not pipes:
        return paths
    from mrcore.formats.discovery.held_files import with_copied_pipes

    return with_copied_pipes(options_of(paths), pipes)


def _require_sampled_schemas(paths: tuple[str | bytes, ...], schemas: Iterable[Iterable[str]]) -> None:
    """Records the sampled sets of column names, so that tasks check that every file matches one of them."""
    from mrcore.formats.schemas.schema_check import digest_of_names

    options_of(paths).schemas = tuple(dict.fromkeys(map(digest_of_names, schemas)))


def _names_in(inputs: Sequence[Input], form: ColumnarForm) -> Iterator[Iterable[str]]:
    """Yields the column names of each columnar file."""
    from mrcore.formats.parquet.parquet_footer import expect_footers, open_footer
    from mrcore.formats.schemas.schema_check import arrow_names, parquet_names

    with expect_footers(inputs):
        for source in inputs:
            with open_input(source.path) as fd:
                if isinstance(form, Parquet):
                    yield parquet_names(open_footer(fd, source.path, form))
                else:
                    yield arrow_names(open_columnar(form, fd, source.path))


def _with_formats(table: Table, formats: Mapping[str, str], declared_columns: Sequence[Column] = ()) -> Table:
    """Returns the table with the formats of its date and timestamp columns resolved, if it has any."""
    from mrcore.formats.schemas.time_formats import TIMES

    if not any(column.type in TIMES for column in (*table.columns, *table.inner)):
        return table
    from mrcore.plan.text_times import with_formats

    return with_formats(table, formats, declared_columns)


def _find_text_inputs(paths: tuple[str | bytes, ...], *, raw: bool, may_grow: bool) -> list[Input]:
    """Returns the files to sample. With ``may_grow``, they are not checked for later changes."""
    inputs = find_inputs(paths, raw=raw, look=True)
    check_rows_are_text(inputs)
    return [source._replace(state=None) for source in inputs] if may_grow else without_incomplete_lines(inputs)


def _partition_columns(
    paths: tuple[str | bytes, ...],
    inputs: Sequence[Input],
    types: Mapping[str, str],
    declared_columns: Sequence[Column],
    file_columns: Iterable[Column] = (),
) -> dict[str, Column]:
    """Returns the Hive partition columns of the paths, by name.

    Args:
        declared_columns: the user's schema, if any. Then only declared columns whose directories exist are returned.
        file_columns: the columns stored in Parquet or Arrow files.
    """
    if not declared_columns and not any(b"=" in source.path for source in inputs):
        return {}
    from mrcore.plan.folder_columns import find_folder_columns, may_have_folder_columns

    if options_of(paths).partition_filter is not None:  # infer types from all partitions, including pruned ones
        paths = with_options_of(paths, paths)
        paths.partition_filter = None
        inputs = find_inputs(paths, raw=True)
    if not declared_columns:
        return {column.name: column for column in find_folder_columns(paths, inputs, types, file_columns)}
    declared_types = {column.name: column.type for column in declared_columns}
    if not may_have_folder_columns(paths):
        return {}
    columns = find_folder_columns(paths, find_inputs(paths, raw=True), declared_types)
    return {column.name: column for column in columns if column.name in declared_types}


def _with_partition_columns(partition_columns: Mapping[str, Column], columns: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the columns stored in the files, followed by the partition columns.

    If both have a column, the partition column wins, unless it comes only from a glob pattern and has no declared type.
    """
    names_in_files = {column.name for column in columns}
    effective_columns = [
        column for column in partition_columns.values() if not (column.optional and column.name in names_in_files)
    ]
    appended_columns = {column.name: msgspec.structs.replace(column, optional=False) for column in effective_columns}
    return (*[column for column in columns if column.name not in appended_columns], *appended_columns.values())


def _declared_columns(
    schema: Given | None, types: Mapping[str, str], *, is_json: bool = False, is_wide: bool = False
) -> tuple[Column, ...]:
    """Returns the columns of the user's schema, or ``()`` if there is no schema."""
    if schema is None:
        return ()
    from mrcore.formats.schemas.schema import read_schema

    if types:
        raise UsageError(f"types cannot be combined with a schema: state them in the schema: {', '.join(types)}")
    return read_schema(schema, is_json=is_json, is_wide=is_wide)


def _without_paths(columns: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the columns with only their names and types."""
    return tuple([Column(column.name, column.type) for column in columns])


def json_table(
    paths: tuple[str | bytes, ...],
    types: Mapping[str, str],
    raw: bool,
    schema: Given | None = None,
    *,
    may_grow: bool = False,
    duplicates: str = "error",
    nulls: Sequence[str] = (),
) -> Table:
    """Returns the scan node for JSON files; see :func:`mrcore.read_jsonl`."""
    from mrcore.formats.json.json_schema import find_json_columns, may_have_json_documents, stated_json_columns
    from mrcore.formats.schemas.time_formats import split_types

    if duplicates not in DUPLICATES:
        raise UsageError(f"duplicates={duplicates!r}: write {' or '.join(DUPLICATES)}")
    options_of(paths).format = "jsonl"
    keeps_last = duplicates == "last"
    types, formats = split_types(types)
    if declared_columns := _declared_columns(schema, types, is_json=True):
        json_schema = stated_json_columns(declared_columns)
        form = JsonLines(True, keeps_last, tuple(nulls), not may_grow and may_have_json_documents(paths, raw=raw))
        columns = _with_partition_columns(
            _partition_columns(paths, [], types, json_schema.columns), json_schema.columns
        )
        return _with_formats(Table(paths, form, columns, raw, json_schema.inner), formats, declared_columns)
    paths = _rereadable(paths, raw=raw)
    inputs = _find_text_inputs(paths, raw=raw, may_grow=may_grow)
    partition_columns = _partition_columns(paths, inputs, types, ())
    file_types = {name: kind for name, kind in types.items() if name not in partition_columns}
    options = options_of(paths)
    json_schema = find_json_columns(
        inputs,
        file_types,
        nulls,
        infers_all=options.infers_all,
        unites=options.unites_columns,
        only=options.only_column,
    )
    options.is_sampled = not (json_schema.is_whole or options.infers_all or may_grow)
    for text in json_schema.notes:
        note(text)
    form = JsonLines(False, keeps_last, tuple(nulls), json_schema.has_documents)
    columns = _with_partition_columns(partition_columns, json_schema.columns)
    return _with_formats(Table(paths, form, columns, raw, json_schema.inner, size=_text_bytes(inputs)), formats)


def with_stored_kind(table: Table, kind: str, paths: Sequence[tuple[str | None, ...]]) -> Table:
    """Returns the table with a ``StoredType`` of ``kind`` recorded at each path. A path starts with a column name."""

    def marked(column: Column) -> Column:
        prefix = column.path or (column.name,)
        new_types = [StoredType(path[len(prefix) :], kind) for path in paths if path[: len(prefix)] == prefix]
        return msgspec.structs.replace(column, stored_types=(*column.stored_types, *new_types))

    columns = tuple(map(marked, table.columns))
    return msgspec.structs.replace(table, columns=columns, inner=tuple(map(marked, table.inner)))


def columnar_table(
    paths: tuple[str | bytes, ...],
    form: ColumnarForm,
    find: FindColumns,
    schema: Given | None = None,
    *,
    may_grow: bool = False,
    types: Mapping[str, str] | None = None,
) -> Table:
    """Returns the scan node for Parquet or Arrow files; see :func:`mrcore.read_parquet`.

    Args:
        find: returns the columns of files, as :func:`mrcore.formats.schemas.table_columns.find_table_columns` does.
        may_grow: another process may still be writing files. Incomplete files are ignored.
        types: the types that the user declared for partition columns.
    """
    format_info = file_format(form)
    options_of(paths).format = format_info.name
    if worker_path := next((path for path in map(os.fsencode, paths) if split_host_path(path)), None):
        raise UsageError(
            f"cannot read {format_info.title} from a worker's disk: {shown(worker_path)}: move it to shared storage"
        )
    from mrcore.formats.schemas.table_columns import as_growing, columns_and_inner

    if declared_columns := _declared_columns(schema, types or {}, is_json=True, is_wide=True):
        file_columns = tuple[Column, ...]()
        is_sample = False
        if not may_grow:
            with suppress_unless_outage(InputError):  # the job reports the error if it reads the file
                sampled_inputs = sampled(inputs := find_inputs(paths))
                file_columns = find(sampled_inputs, form, declared_columns)
                is_sample = len(sampled_inputs) < len(inputs)
        if is_sample:  # unsampled files may have wider types, or lack any column
            file_columns = tuple([msgspec.structs.replace(column, arrow="") for column in file_columns])
        columns, inner = columns_and_inner(declared_columns, file_columns)
        if is_sample:
            columns = tuple([msgspec.structs.replace(column, optional=True) for column in columns])
        return Table(
            paths, form, _with_partition_columns(_partition_columns(paths, [], {}, columns), columns), inner=inner
        )
    inputs = find_inputs(paths)
    if may_grow:
        inputs = [source._replace(state=None) for source in inputs if _is_complete(source, form)]
        if not inputs:
            raise InputError(
                "cannot infer the schema, because no file is complete yet: state the columns, such as schema='ts "
                "timestamp, user string'"
            )
    sampled_inputs = inputs if options_of(paths).unites_columns else sampled(inputs)
    (columns, inner) = columns_and_inner((), find(sampled_inputs, form, ()))
    size = _text_bytes(inputs)
    if len(sampled_inputs) < len(inputs):
        _require_sampled_schemas(paths, _names_in(sampled_inputs, form))
    partition_columns = _partition_columns(paths, inputs, types or {}, (), columns)
    if invalid_name := next((name for name in types or () if name not in partition_columns), None):
        raise UsageError(
            f"--type is for CSV, JSON and partition columns: state the type of {invalid_name!r} in --schema"
        )
    if may_grow:
        columns = tuple(map(as_growing, columns))
        inner = tuple(map(as_growing, inner))
    size = size * EXPANSION if size and format_info.is_compressed else size
    return Table(paths, form, _with_partition_columns(partition_columns, columns), inner=inner, size=size)


def _is_complete(source: Input, form: ColumnarForm) -> bool:
    with open_input(source.path) as fd:
        return file_format(form).is_complete(fd)


def _text_bytes(inputs: Sequence[Input]) -> int | None:
    """Returns the estimated size of the inputs as text, in bytes, or None if any of them is a stream."""
    return None if any(source.is_stream for source in inputs) else sum(source.bytes for source in inputs)
