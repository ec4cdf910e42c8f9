"""Makes the plan's node for the rows of files: checks what the user says of them, and looks at their first bytes."""

from __future__ import annotations

import os

import msgspec

from mrcore.base.notes import note
from mrcore.errors import InputError, StoreUnavailableError, UsageError, shown, suppress_unless_outage
from mrcore.formats.discovery.content import check_rows_are_text
from mrcore.formats.discovery.growing import without_incomplete_lines
from mrcore.formats.discovery.inputs import EXPANSION, find_inputs, sampled
from mrcore.formats.discovery.paths import like, options_of
from mrcore.formats.row_form import Column, ColumnarForm, JsonLines, Parquet, StoredType, file_format, open_columnar
from mrcore.plan.nodes import Table
from mrcore.storage.inputs.mapped import STDIN, open_input
from mrcore.storage.inputs.remote_files import host_and_place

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
    """Returns the rows of CSV files.

    Args:
        types: by column, those that the user states.
        schema: what the user states of all columns. Then only the dialect is detected, if there are files yet.
        may_grow: somebody writes to the files.

    Raises:
        UsageError, InputError: see :func:`mrcore.read_csv`.
    """
    from mrcore.formats.csv.csv_dialect import stated_form
    from mrcore.formats.csv.csv_schema import find_columns, find_dialect, with_later_decimal_commas
    from mrcore.formats.schemas.time_formats import split_types

    types, formats = split_types(types)
    stated = _without_paths(given := _stated(schema, types))
    paths = paths if stated else _rereadable(paths, raw=raw)
    infers_all = options_of(paths).infers_all
    unites = options_of(paths).unites_columns
    if stated and options.header is False:
        options = options._replace(header=tuple([column.name for column in stated]))
    try:
        inputs = _find(paths, raw=raw, may_grow=may_grow) if options.detect or not stated else []
    except StoreUnavailableError:
        raise
    except InputError:
        if not stated:
            raise
        inputs = []  # they may be there when the job runs
    if stated:  # to open a named pipe would wait for its writer
        inputs = [source for source in inputs if not source.is_stream or source.path == STDIN]
    form = stated_form(options, [source.path for source in inputs] or [os.fsencode(path) for path in paths])
    encoding = form.encoding
    kinds = types or {column.name: column.type for column in stated}
    form = find_dialect(inputs, form, options, kinds, may_grow=may_grow)
    if options.header is False and form.names is None:  # all files are empty
        form = msgspec.structs.replace(form, names=())
    folders = _folders(paths, inputs, types, stated)
    own = {name: kind for name, kind in types.items() if name not in folders}
    file_columns = stated or find_columns(inputs, form, own, may_grow=may_grow, infers_all=infers_all, unites=unites)
    detects_separators = options.detect and options.decimal is None and not form.thousands
    if infers_all and detects_separators and (later := with_later_decimal_commas(inputs, form, file_columns)) != form:
        form = later
        file_columns = find_columns(inputs, form, own, may_grow=may_grow, infers_all=True, unites=unites)
    options_of(paths).is_sampled = not (stated or infers_all or may_grow)
    if unites:
        file_columns = tuple([msgspec.structs.replace(column, optional=True) for column in file_columns])
    elif not stated and not infers_all and len(sampled(inputs)) < len(inputs):
        _have_checked(paths, [[column.name for column in file_columns]])
    columns = _beside_folders(folders, file_columns)
    if encoding and (binary := [column.name for column in columns if column.type == "binary"]):
        raise UsageError(f"binary column {binary[0]!r} in {encoding} text, which is decoded: state it as string")
    return _with_formats(Table(paths, form, columns, raw, size=_text_bytes(inputs)), formats, given)


def _rereadable(paths: tuple[str | bytes, ...], *, raw: bool) -> tuple[str | bytes, ...]:
    """Returns the paths, with a copy in the place of each pipe if inference reads all rows before the job does."""
    if not options_of(paths).infers_all:
        return paths
    pipes = [source.path for source in find_inputs(paths, raw=raw) if source.is_stream]
    if not pipes:
        return paths
    from mrcore.formats.discovery.held_files import with_copied_pipes

    return with_copied_pipes(options_of(paths), pipes)


def _have_checked(paths: tuple[str | bytes, ...], schemas: Iterable[Iterable[str]]) -> None:
    """Has tasks check that each object has the column names of one in the sample."""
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


def _with_formats(table: Table, formats: Mapping[str, str], stated: Sequence[Column] = ()) -> Table:
    from mrcore.formats.schemas.time_formats import TIMES

    if not any(column.type in TIMES for column in (*table.columns, *table.inner)):
        return table
    from mrcore.plan.text_times import with_formats

    return with_formats(table, formats, stated)


def _find(paths: tuple[str | bytes, ...], *, raw: bool, may_grow: bool) -> list[Input]:
    """Returns the files to look at. Those that may grow need not stay as they are."""
    inputs = find_inputs(paths, raw=raw, look=True)
    check_rows_are_text(inputs)
    return [one._replace(state=None) for one in inputs] if may_grow else without_incomplete_lines(inputs)


def _folders(
    paths: tuple[str | bytes, ...],
    inputs: Sequence[Input],
    types: Mapping[str, str],
    stated: Sequence[Column],
    inside: Iterable[Column] = (),
) -> dict[str, Column]:
    """Returns the columns that folders stand for. With a schema, only those that it states, if the folders exist.

    Args:
        inside: the columns of Parquet or Arrow files.
    """
    if not stated and not any(b"=" in source.path for source in inputs):
        return {}
    from mrcore.plan.folder_columns import find_folder_columns, may_have_folder_columns

    if options_of(paths).partition_filter is not None:  # the types follow from the names of all partitions
        paths = like(paths, paths)
        paths.partition_filter = None
        inputs = find_inputs(paths, raw=True)
    if not stated:
        return {column.name: column for column in find_folder_columns(paths, inputs, types, inside)}
    kinds = {column.name: column.type for column in stated}
    if not may_have_folder_columns(paths):
        return {}
    found = find_folder_columns(paths, find_inputs(paths, raw=True), kinds)
    return {column.name: column for column in found if column.name in kinds}


def _beside_folders(folders: Mapping[str, Column], columns: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the columns of files, and behind them those that folders stand for.

    If both have a column, that of the folders counts, unless it only comes from a pattern and has no stated type.
    """
    own = {column.name for column in columns}
    kept = [column for column in folders.values() if not (column.optional and column.name in own)]
    added = {column.name: msgspec.structs.replace(column, optional=False) for column in kept}
    return (*[column for column in columns if column.name not in added], *added.values())


def _stated(
    schema: Given | None, types: Mapping[str, str], *, is_json: bool = False, is_wide: bool = False
) -> tuple[Column, ...]:
    """Returns the columns of a schema; none if there is no schema."""
    if schema is None:
        return ()
    from mrcore.formats.schemas.schema import read_schema

    if types:
        raise UsageError(f"types cannot be combined with a schema: state them in the schema: {', '.join(types)}")
    return read_schema(schema, is_json=is_json, is_wide=is_wide)


def _without_paths(columns: Sequence[Column]) -> tuple[Column, ...]:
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
    """Returns the rows of JSON; see :func:`mrcore.read_jsonl`."""
    from mrcore.formats.json.json_schema import find_json_columns, names_documents, stated_json_columns
    from mrcore.formats.schemas.time_formats import split_types

    if duplicates not in DUPLICATES:
        raise UsageError(f"duplicates={duplicates!r}: write {' or '.join(DUPLICATES)}")
    keeps_last = duplicates == "last"
    types, formats = split_types(types)
    if stated := _stated(schema, types, is_json=True):
        found = stated_json_columns(stated)
        form = JsonLines(True, keeps_last, tuple(nulls), not may_grow and names_documents(paths, raw=raw))
        columns = _beside_folders(_folders(paths, [], types, found.columns), found.columns)
        return _with_formats(Table(paths, form, columns, raw, found.inner), formats, stated)
    paths = _rereadable(paths, raw=raw)
    inputs = _find(paths, raw=raw, may_grow=may_grow)
    folders = _folders(paths, inputs, types, ())
    own = {name: kind for name, kind in types.items() if name not in folders}
    options = options_of(paths)
    found = find_json_columns(inputs, own, nulls, infers_all=options.infers_all, unites=options.unites_columns)
    options.is_sampled = not (found.is_whole or options.infers_all or may_grow)
    for text in found.notes:
        note(text)
    form = JsonLines(False, keeps_last, tuple(nulls), found.has_documents)
    columns = _beside_folders(folders, found.columns)
    return _with_formats(Table(paths, form, columns, raw, found.inner, size=_text_bytes(inputs)), formats)


def with_stored_kind(table: Table, kind: str, paths: Sequence[tuple[str | None, ...]]) -> Table:
    """Returns a table whose values have a ``StoredType`` at some paths, which begin with the name of a column."""

    def marked(column: Column) -> Column:
        own = column.path or (column.name,)
        added = [StoredType(path[len(own) :], kind) for path in paths if path[: len(own)] == own]
        return msgspec.structs.replace(column, stored_types=(*column.stored_types, *added))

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
    """Returns the rows of columnar files; see :func:`mrcore.read_parquet`.

    Args:
        find: returns the columns of files, as :func:`mrcore.formats.schemas.table_columns.find_table_columns` does.
        may_grow: somebody writes files. Those that are not complete say nothing yet.
        types: of partition columns, as the user states them.
    """
    kind = file_format(form)
    if there := next((path for path in map(os.fsencode, paths) if host_and_place(path)), None):
        raise UsageError(f"cannot read {kind.title} from a worker's disk: {shown(there)}: move it to shared storage")
    from mrcore.formats.schemas.table_columns import as_growing, columns_and_inner

    if stated := _stated(schema, types or {}, is_json=True, is_wide=True):
        found = tuple[Column, ...]()
        is_sample = False
        if not may_grow:
            with suppress_unless_outage(InputError):  # a job says so, if it reads the file
                some = sampled(inputs := find_inputs(paths))
                found = find(some, form, stated)
                is_sample = len(some) < len(inputs)
        if is_sample:  # the other objects may have wider types, and lack any column
            found = tuple([msgspec.structs.replace(column, arrow="") for column in found])
        columns, inner = columns_and_inner(stated, found)
        if is_sample:
            columns = tuple([msgspec.structs.replace(column, optional=True) for column in columns])
        return Table(paths, form, _beside_folders(_folders(paths, [], {}, columns), columns), inner=inner)
    inputs = find_inputs(paths)
    if may_grow:
        inputs = [source._replace(state=None) for source in inputs if _is_complete(source, form)]
        if not inputs:
            raise InputError("no file is complete yet: state the columns, such as schema='ts timestamp, user string'")
    some = inputs if options_of(paths).unites_columns else sampled(inputs)
    (columns, inner) = columns_and_inner((), find(some, form, ()))
    size = _text_bytes(inputs)
    if len(some) < len(inputs):
        _have_checked(paths, _names_in(some, form))
    folders = _folders(paths, inputs, types or {}, (), columns)
    if other := next((name for name in types or () if name not in folders), None):
        raise UsageError(f"--type is for CSV, JSON and partition columns: state the type of {other!r} in --schema")
    if may_grow:
        columns = tuple(map(as_growing, columns))
        inner = tuple(map(as_growing, inner))
    size = size * EXPANSION if size and kind.is_compressed else size
    return Table(paths, form, _beside_folders(folders, columns), inner=inner, size=size)


def _is_complete(source: Input, form: ColumnarForm) -> bool:
    with open_input(source.path) as fd:
        return file_format(form).is_complete(fd)


def _text_bytes(inputs: Sequence[Input]) -> int | None:
    """Returns about how many bytes of text the inputs have; None if one of them is a stream."""
    return None if any(source.is_stream for source in inputs) else sum(source.bytes for source in inputs)
