"""The main dataset sources: ``read_text()``, ``read_csv()`` and the other file readers, and ``from_items()``.

Imports are postponed so that workers which start early can do so before this process loads the dataset code.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Mapping
from typing import Any, Literal, TypeVar, overload

from mrcore.base.notes import rewritten_notes
from mrcore.base.urls import is_url
from mrcore.dataflow.arguments import Path, explains_calls, paths_of, warn
from mrcore.dataflow.lineage import Call, record
from mrcore.errors import MrcoreError, UsageError, short_tracebacks
from mrcore.executors.job_modules import COLUMNAR, ROWS
from mrcore.executors.local.early import start_for_native, start_for_objects
from mrcore.formats.discovery.paths import Paths, table_paths, text_paths

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.discovery.paths import Reader
    from mrcore.plan.nodes import Node, Table

Schema = Path | Mapping[str, str | type]
T = TypeVar("T")
ReaderT = TypeVar("ReaderT", bound="Callable[..., Any]")


def _reader(function: ReaderT) -> ReaderT:
    """Decorates a reader to accept Polars arguments, and to name Python arguments, not CLI flags, in messages."""
    supported = {"paths", *function.__kwdefaults__}  # type: ignore[misc]

    @functools.wraps(function)
    def read(*arguments: Any, **keywords: Any) -> Any:
        if keywords.get("header", True) is None:
            warn("header=None detects whether there is a header, unlike in pandas: write header=False if there is none")
        try:
            with rewritten_notes(_as_arguments):
                has_polars_value = keywords.get("encoding") == "utf8-lossy" or keywords.get("infer_schema_length") == 0
                if len(arguments) == 1 and supported.issuperset(keywords) and not has_polars_value:
                    return function(*arguments, **keywords)
                from mrcore.dataflow.readers.reader_arguments import read_translated

                return read_translated(function, arguments, keywords)
        except MrcoreError as error:
            from mrcore.plan.reader_flags import name_arguments

            name_arguments(error)
            raise

    return short_tracebacks(read)  # type: ignore[return-value]


def _as_arguments(text: str) -> str:
    """Replaces the command-line flags in a message with the equivalent Python arguments."""
    from mrcore.plan.reader_flags import as_arguments

    return as_arguments(text)


@overload
def read_text(
    paths: Path | Iterable[Path],
    *,
    encoding: None = None,
    errors: Literal["strict"] = "strict",
    compression: str = "auto",
    follow: bool = False,
    all_files: bool = False,
    delimiter: str | bytes = "\n",
    crlf: bool = True,
) -> Dataset[bytes]: ...
@overload
def read_text(
    paths: Path | Iterable[Path],
    *,
    encoding: str,
    errors: str = "strict",
    compression: str = "auto",
    follow: bool = False,
    all_files: bool = False,
    delimiter: str | bytes = "\n",
    crlf: bool = True,
) -> Dataset[str]: ...
@overload
def read_text(
    paths: Path | Iterable[Path],
    *,
    errors: Literal["replace", "ignore"],
    compression: str = "auto",
    follow: bool = False,
    all_files: bool = False,
    delimiter: str | bytes = "\n",
    crlf: bool = True,
) -> Dataset[str]: ...
@_reader
def read_text(
    paths: Path | Iterable[Path],
    *,
    encoding: str | None = None,
    errors: str = "strict",
    compression: str = "auto",
    follow: bool = False,
    all_files: bool = False,
    delimiter: str | bytes = "\n",
    crlf: bool = True,
) -> Dataset[Any]:
    r"""Returns a dataset of the lines of text files, without their LF. Nothing is opened before a result is asked for.

    A UTF-8 byte order mark is part of the first word, unless the tokenizer is ``ascii`` or ``unicode``, or the encoding
    ``utf-8-sig``.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, ``-`` for standard input, or a list of
            these.
        encoding: the encoding of the text. With it, lines, words and n-grams are str; without it, they are bytes, which
            need not be valid UTF-8. With an encoding, invalid text is an error, unless native code writes it straight
            to files.
        errors: how to handle bytes that are invalid in the encoding, as for ``bytes.decode``: ``"strict"`` fails the
            job, ``"replace"`` reads U+FFFD, and ``"ignore"`` drops them. The last two imply UTF-8 if no encoding is
            given. With them, each line must fit in memory, and ``sort()`` runs in Python; counts and indexes stay
            native and parallel.
        compression: ``"auto"`` decompresses files, reads text with a byte order mark of UTF-16 or UTF-32 as
            UTF-8, and refuses formats such as Parquet and PDF; ``"none"`` reads all bytes as they are.
        follow: follow growing files and new ones: ``words().count().changes()`` emits the updates.
        all_files: in directories and patterns, also read bookkeeping such as ``.git``, ``_temporary`` and ``*.crc``.
        delimiter: ends a record in place of LF, such as ``"\n\n"`` for paragraphs or ``"\0"``; up to 1,024 bytes.
            The records of a file are those of ``split(delimiter)``, without an empty last one. Steps on them run in
            Python, one task reads each compressed file, and ``follow`` is refused.
        crlf: each LF of a delimiter also matches CR LF, unless the delimiter has a CR. Line ends inside a record stay
            as they are. False: only the exact bytes end a record.

    Raises:
        UsageError: a path or ``compression`` is invalid, or the encoding is unknown or does not end lines with the byte
            0A.

    Example:
        >>> mr.read_text("visits.txt").take(2)
        [b'ann /home 120', b'bob /about 80']
        >>> mr.read_text("visits.txt", encoding="utf-8").take(2)
        ['ann /home 120', 'bob /about 80']
        >>> mr.read_text(["book.txt", "corpus/*.txt"]).size()
        6
    """
    decoding = ""
    user_encoding = encoding
    if encoding is not None or errors != "strict":
        from mrcore.formats.text.encodings import check_encoding, decoding_of, is_utf8_sig

        encoding = "utf-8" if encoding is None else encoding
        check_encoding(encoding)
        if (decoding := decoding_of(encoding, errors)) and not is_utf8_sig(encoding):
            encoding = "utf-8"  # tasks transcode the text to UTF-8 before they extract its keys
    from mrcore.formats.codecs.compressed import is_raw
    from mrcore.plan.nodes import Scan

    if follow:
        from mrcore.plan.nodes import FollowedScan as Scan
    input_paths = _copy_open_file(paths, "text", follow=follow) or text_paths(paths_of(paths), all_files=all_files)
    if delimiter not in ("\n", b"\n"):
        from mrcore.dataflow.readers.records import delimited_records

        raw = is_raw(compression)
        return _dataset(
            delimited_records(input_paths, delimiter, user_encoding, errors, raw=raw, follow=follow, crlf=crlf)
        )
    input_paths.decoding = decoding
    return _dataset(Scan(input_paths, encoding, is_raw(compression)))


@_reader
def read_csv(
    paths: Path | Iterable[Path],
    *,
    header: bool | Sequence[str] | None = None,
    delimiter: str | None = None,
    quote: str | None = None,
    nulls: Sequence[str] = (),
    types: Mapping[str, str | type] | None = None,
    schema: Schema | None = None,
    encoding: str = "utf-8",
    fill: bool = False,
    skip_lines: int | None = None,
    escape: str | None = None,
    comment: str | None = None,
    lazy_quotes: bool | None = None,
    skip_spaces: bool | None = None,
    decimal: str | None = None,
    thousands: str | None = None,
    drop_empty_rows: bool = False,
    detect: bool = True,
    errors: str = "strict",
    compression: str = "auto",
    follow: bool = False,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    infer_schema_length: int | None = 100,
    union_by_name: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of CSV files: dicts keyed by column name.

    It immediately samples the first MiB of each file to infer the dialect and the schema. Options that are None are
    detected, and a line on standard error reports what differs from plain CSV. A column is ``int`` if all sampled
    values are ints, ``float`` if all are numbers, and otherwise ``string``. If a later value has another type, the job
    prints a note and restarts with types inferred from all rows; the dataset's own :attr:`~Dataset.schema` does not
    change. The job fails instead if it reads a pipe, or may already have delivered a row or passed one to a function.

    These arguments of Polars work too: ``separator``, ``quote_char``, ``comment_prefix``, ``skip_rows``,
    ``null_values``, ``decimal_comma``, ``has_header``, ``new_columns``, ``schema_overrides``, ``infer_schema``,
    ``try_parse_dates``, ``encoding="utf8-lossy"``, ``columns``, ``n_rows``, ``row_index_name`` and
    ``row_index_offset``. With ``has_header=False`` the columns are ``column_0``, ``column_1`` and so on.
    ``try_parse_dates`` applies to columns whose first values are dates in digits. ``schema`` matches columns by name,
    where Polars goes by position. Arguments that only tune Polars, such as ``low_memory``, have no effect.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, or a list. An open file, such as an
            ``io.StringIO``, is copied to ``$TMPDIR``.
        header: whether the first line holds the column names; or the names, for files without a header. With None, the
            first line is data if it has a number or a time in every column of numbers or times. The columns are then
            named ``c1``, ``c2``, ...
        delimiter: a single ASCII character. A comma, a semicolon, TAB, ``|``, ``^`` and Ctrl-A are detected.
        quote: a single ASCII character, by default ``"``; empty if quotes have no meaning.
        nulls: strings that mean null when unquoted, such as ``NA``. An empty field is always null.
        types: types by column, overriding inference: ``int``, ``float``, ``string``, ``bool``, ``date``,
            ``timestamp``, ``binary``, or ``decimal(2)`` for numbers with two places.
        schema: all columns with their types, which disables inference: a dict of types, such
            as ``{"id": int}``; a file that ``mrcore schema`` has printed; or text, such as ``"id int, amount float"``.
            Rows have only these columns.
        encoding: the encoding of the files, such as ``cp1252`` or ``utf-16``. One process transcodes each file.
        errors: as for :func:`read_text`, but not with ``follow``.
        fill: pad rows that have too few fields with nulls, instead of failing.
        skip_lines: the number of lines to skip at the start of each file, before the header.
        escape: the character that escapes a quote in a quoted field, such as a backslash; empty: quotes are doubled.
        comment: lines that begin with this character are skipped; empty: no comments.
        lazy_quotes: a quote that does not start a well-formed quoted field is text, as in ``5" disk``.
        skip_spaces: ignore spaces after a delimiter.
        decimal: the decimal separator of all columns, ``.`` or ``,``. Detection decides it for each column.
        thousands: the thousands separator; empty: none.
        drop_empty_rows: drop rows with only delimiters. Otherwise they are read as nulls, and a note counts them.
        detect: False: unspecified options follow RFC 4180, with TAB as the delimiter of files called ``.tsv``.
        compression: as for :func:`read_text`.
        follow: follow growing files and new ones. The dataset is then an unbounded stream: it needs a ``window()`` and
            a sink with ``state=``.
        all_files: in directories and patterns, also read READMEs, and names that begin with ``.`` or ``_``.
        hive_partitioning: which ``name=value`` directories become columns. None: the ones below a given directory or in
            a pattern; True: all in the paths; False: none.
        infer_schema_length: None: infer the types from all rows, which reads the files once more and copies a pipe to
            ``$TMPDIR``. 0: all columns are strings. Any other number, and None with ``follow``, samples the first MiB.
        union_by_name: allow files with different columns. Rows have the columns of all files, with null where a file
            lacks a column. It cannot be combined with ``follow``.

    Raises:
        UsageError: an argument is invalid.
        InputError: a file cannot be read, is empty, or has different columns.

    Example:
        >>> mr.read_csv("sales.csv", types={"amount": "decimal(2)"}).head(2).show()
        country  year  amount
        string   int   decimal(2)
        DE       2025  40.00
        FR       2025  7.25
        >>> mr.read_csv("visits.txt", delimiter=" ", header=["user", "page", "seconds"]).take(1)
        [{'user': 'ann', 'page': '/home', 'seconds': 120}]
    """
    input_paths = _table_paths(paths, all_files=all_files, hive_partitioning=hive_partitioning, follow=follow)
    input_paths.infers_all = infer_schema_length is None and not follow
    input_paths.unites_columns = bool(union_by_name)
    start_for_native(input_paths)
    from mrcore.formats.codecs.compressed import is_raw
    from mrcore.formats.csv.csv_dialect import CsvOptions
    from mrcore.plan.tables import csv_table

    if str(header).isdigit():  # the line number of the header, as in pandas
        remedy = f"header=True, skip_lines={header}" if header else "header=True"
        raise UsageError(f"header={header}: write {remedy}, or header=False for files without a header line")
    if not _is_list(nulls) or not (isinstance(header, bool | None) or _is_list(header)):
        raise UsageError("header and nulls must be lists of str, such as header=['a', 'b'] and nulls=['NA']")
    if follow and union_by_name:
        raise UsageError("union_by_name=True cannot be combined with follow=True: follow each kind of file on its own")
    if follow and errors != "strict":
        raise UsageError(f"errors={errors!r} cannot be combined with follow=True for CSV: skip bad rows with skip_bad=")
    options = CsvOptions(
        header if header is None or isinstance(header, bool) else tuple(header),
        delimiter,
        quote,
        escape,
        comment,
        decimal,
        thousands,
        lazy_quotes,
        skip_spaces,
        skip_lines,
        tuple(nulls),
        encoding,
        fill,
        drop_empty_rows,
        detect,
        errors,
    )
    declared_types = _types(types)
    raw = is_raw(compression)
    infer = functools.partial(
        csv_table, options=options, types=declared_types, raw=raw, schema=_schema_argument(schema), may_grow=follow
    )
    format_options = {name: value for name, value in options._asdict().items() if value != getattr(CsvOptions(), name)}
    return _table(input_paths, infer, "csv", declared_types, format_options, is_stated=schema is not None, raw=raw)


@_reader
def read_jsonl(
    paths: Path | Iterable[Path],
    *,
    types: Mapping[str, str | type] | None = None,
    schema: Schema | None = None,
    duplicates: str = "error",
    compression: str = "auto",
    follow: bool = False,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    nulls: Sequence[str] = (),
    infer_schema_length: int | None = 100,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of JSON files: a dict for each object.

    A file holds one object per line, an array of objects, or multi-line objects. Empty lines are skipped.

    It immediately samples the first MiB of each file to infer the schema. Ints and floats together are floats, and
    a key with values of several types is of type ``json``. A key that a line lacks is None in its row. A key that is
    first seen after the first MiB is only in the rows that have it. If a job needs such a key as a column, or reads a
    later value of another type, it starts again with the schema of all rows, as for :func:`read_csv`.

    Values inside objects are columns for :meth:`Dataset.group_by`, which names them by their path: ``user.name``.

    Only the keys that a job reads are fully validated. In them, duplicates, lone surrogates, invalid UTF-8, numbers
    such as ``1e400`` and nesting deeper than 200 are errors; inside a value that is read as a whole, the last duplicate
    wins. In other keys, only brackets, quotes and the spelling of numbers and literals are checked. In a stream whose
    rows pass through Python before a window, put ``select`` before ``with_time`` to read fewer keys.

    If the sample has over 20,000 distinct keys, or over 1,000 of which the average row has under 1%, the keys are
    treated as data, and only keys in at least 1% of the rows become columns. ``distinct()`` keeps keys outside the
    schema and puts their rows last; a ``schema`` saves it a pass.

    As a key, a ``json`` column is compared in Python: ``0``, ``false`` and ``"0"`` differ, ``1`` equals ``1.0``, and
    booleans sort first, then numbers, then strings. If the column is used as numbers, markers such as ``"NA"`` become
    null, with a note, and other values are errors.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, or a list.
        types: types by column, overriding inference, as for :func:`read_csv`. Dates and timestamps are
            strings in JSON, and bytes are base64. A column of type ``string`` takes each value as it is written; one of
            type ``json`` takes values of any type.
        schema: as for :func:`read_csv`. ``user.name`` is a value in an object.
        duplicates: how to handle a duplicate key in an object: ``error``, or ``last`` to keep the last value.
        nulls: strings, numbers or words that stand for null, such as ``"NA"``, ``"-999"`` or ``"NaN"``.
        compression: as for :func:`read_text`.
        infer_schema_length: None: infer the schema from all rows, as for :func:`read_csv`. A number has no effect.
        follow, all_files, hive_partitioning: as for :func:`read_csv`.

    Raises:
        UsageError: an argument is invalid.
        InputError: a file cannot be read.

    Example:
        >>> events = mr.read_jsonl("events.jsonl")
        >>> events.take(1)
        [{'user': {'name': 'ann', 'country': 'DE'}, 'amount': 40.0}]
        >>> events.group_by("user.country").agg(mr.col("amount").sum()).collect()
        [{'user.country': 'DE', 'amount': 52.5}, {'user.country': 'FR', 'amount': 7.25}]
    """
    input_paths = _table_paths(paths, all_files=all_files, hive_partitioning=hive_partitioning, follow=follow)
    input_paths.infers_all = infer_schema_length is None and not follow
    start_for_native(input_paths)
    from mrcore.formats.codecs.compressed import is_raw
    from mrcore.plan.tables import json_table

    declared_types = _types(types)
    raw = is_raw(compression)
    nulls = (nulls,) if isinstance(nulls, str) else tuple(nulls)
    infer = functools.partial(
        json_table,
        types=declared_types,
        raw=raw,
        schema=_schema_argument(schema),
        may_grow=follow,
        duplicates=duplicates,
        nulls=nulls,
    )
    format_options = {"duplicates": duplicates, "nulls": nulls}
    return _table(input_paths, infer, "jsonl", declared_types, format_options, is_stated=schema is not None, raw=raw)


@_reader
def read_parquet(
    paths: Path | Iterable[Path],
    *,
    schema: Schema | None = None,
    follow: bool = False,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    pandas_index: bool = True,
    clip_dates: bool = False,
    use_statistics: bool = True,
    rebase_dates: str = "auto",
    union_by_name: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of Parquet files: dicts keyed by column name.

    Only the columns that a native job needs are read. Nested columns, rare types and codecs, and ``follow`` need
    pyarrow, of the extra ``arrow``.

    A decimal column has the wide type ``decimal(38,s)`` if a value needs over 64 bits or 18 places; with a precision
    above 19, also if it has 12 or more places, or has places and a sum that could exceed 64 bits. Without usable
    statistics, this call scans the column to decide.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, or a list. Columns are merged by name.
        schema: as for :func:`read_csv`. In addition to their stored type, ints may be read as ``float``, ``string``,
            ``uint64`` or a decimal; decimals as ``float`` or any decimal that fits; dates as ``timestamp``; strings,
            UUIDs and intervals as ``string`` or ``binary``; and binary as ``string``.
        follow: read each new file once it is complete. Otherwise as for :func:`read_csv`.
        all_files, hive_partitioning: as for :func:`read_csv`.
        pandas_index: add a named ``RangeIndex``, which pandas stores only in the metadata, as the last column. It is
            called ``__index_level_0__`` if a column has its name. An index without a name is left out, with a note
            unless it counts from 0. So is an index whose length differs from the file's.
        clip_dates: clamp dates and timestamps outside the years 1 to 9999, such as ``infinity``, to that range instead
            of failing. In nanoseconds, ``infinity`` is stored as a valid time in the year 2262, and is read as that
            time.
        use_statistics: skip row groups by their statistics, where the program that wrote the file is known to get
            them right. False: ignore all statistics.
        rebase_dates: how to read files that Spark wrote in its legacy Julian calendar. ``"auto"`` reads the times that
            Spark meant, and fails at a timestamp before 1900 unless the file's time zone is UTC; ``"utc"`` assumes that
            the zone is UTC; ``"off"`` reads the times as they are stored. Spark records its time zone from version 3.2
            on. With ``"utc"``, a time in another zone is off by the amount that the zone's offset has changed since
            that time.
        union_by_name: in an object store, merge the columns of all objects instead of a sample. The columns of local
            files are always merged.

    Raises:
        UsageError: the files need pyarrow, which is missing.
        InputError: a file cannot be read, is corrupt, or has a type that conflicts with another file's.

    Example:
        >>> result = mr.read_csv("sales.csv").write_parquet("sales.parquet")
        >>> mr.read_parquet("sales.parquet").filter(year=2026).select("amount").collect()
        [{'amount': 12.5}, {'amount': 8.0}]
    """
    input_paths = _table_paths(paths, all_files=all_files, hive_partitioning=hive_partitioning, follow=follow)
    input_paths.unites_columns = bool(union_by_name)
    return _columnar(
        input_paths,
        "parquet",
        schema,
        pandas_index=pandas_index,
        clip_dates=clip_dates,
        use_statistics=use_statistics,
        rebase_dates=rebase_dates,
    )


@_reader
def read_ipc(
    paths: Path | Iterable[Path],
    *,
    schema: Schema | None = None,
    follow: bool = False,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    pandas_index: bool = True,
    clip_dates: bool = False,
    union_by_name: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of Arrow IPC files (Feather), in the file format or the streaming format.

    Large files are mapped into memory. Arguments and errors are those of :func:`read_parquet`.

    Example:
        >>> result = mr.read_csv("sales.csv").write_ipc("sales.arrow", single=True)
        >>> mr.read_ipc("sales.arrow").take(1)
        [{'country': 'DE', 'year': 2025, 'amount': 40.0}]
    """
    input_paths = _table_paths(paths, all_files=all_files, hive_partitioning=hive_partitioning, follow=follow)
    input_paths.unites_columns = bool(union_by_name)
    return _columnar(input_paths, "arrow", schema, pandas_index=pandas_index, clip_dates=clip_dates)


@_reader
def read_files(
    paths: Path | Iterable[Path],
    *,
    format: str | None = None,  # noqa: A002
    schema: Schema | None = None,
    follow: bool = False,
    all_files: bool = False,
    hive_partitioning: bool | None = None,
    pandas_index: bool = True,
    clip_dates: bool = False,
    use_statistics: bool = True,
    rebase_dates: str = "auto",
    infer_schema_length: int | None = 100,
    union_by_name: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns a dataset of the rows of files in any format.

    ``schema``, ``follow``, ``all_files``, ``hive_partitioning``, ``infer_schema_length`` and ``union_by_name`` are as
    in :func:`read_csv`, which has more options. The remaining arguments are those of :func:`read_parquet`, and have no
    effect on formats that lack them.

    Args:
        format: a value of ``--format``, such as ``"parquet"``. None: detected by magic bytes and file names.

    Example:
        >>> mr.read_files("sales.csv").columns
        ['country', 'year', 'amount']
        >>> mr.read_files("events.jsonl").columns
        ['user', 'amount']
    """
    from mrcore.formats.table_formats import check_format, format_of

    path_options: dict[str, Any] = {"all_files": all_files, "hive_partitioning": hive_partitioning, "follow": follow}
    input_paths = _table_paths(paths, **path_options)
    input_paths.is_quiet = True
    start_for_objects(input_paths, ROWS)
    name = format_of(input_paths, raw=False) if format is None else check_format(format)
    input_paths.is_quiet = False
    if name == "csv":
        return read_csv(
            input_paths,
            schema=schema,
            infer_schema_length=infer_schema_length,
            union_by_name=union_by_name,
            **path_options,
        )
    if name == "jsonl":
        return read_jsonl(input_paths, schema=schema, infer_schema_length=infer_schema_length, **path_options)
    columnar_paths = _table_paths(input_paths, **path_options)
    columnar_paths.unites_columns = bool(union_by_name)
    return _columnar(
        columnar_paths,
        name,
        schema,
        pandas_index=pandas_index,
        clip_dates=clip_dates,
        use_statistics=use_statistics,
        rebase_dates=rebase_dates,
    )


# Aliases for compatibility with Polars. All readers are lazy.
scan_csv = read_csv
scan_ipc = read_ipc
scan_parquet = read_parquet
read_json = read_jsonl
read_ndjson = read_jsonl
scan_ndjson = read_jsonl


def _is_list(value: object) -> bool:
    """Whether a value is an iterable other than str or bytes."""
    return hasattr(value, "__iter__") and not isinstance(value, str | bytes)


def _table_paths(paths: Any, *, all_files: bool, hive_partitioning: bool | None, follow: bool) -> Paths:
    """Converts the first argument of a table reader, which is paths or an open file, to :class:`Paths`."""
    return _copy_open_file(paths, "table", follow=follow) or table_paths(
        paths_of(paths), all_files=all_files, hive_partitioning=hive_partitioning, follow=follow
    )


def _copy_open_file(source: Any, reader: Reader, *, follow: bool) -> Paths | None:
    """Copies an open file to a temporary file and returns its path. Returns None if ``source`` is ordinary paths."""
    # Already copied by a reader that called this one.
    if isinstance(source, Paths) and (hasattr(source, "folder") or source.copies):
        return source
    if not hasattr(source, "read") or isinstance(source, os.PathLike):
        return None
    if follow:
        raise UsageError("follow=True needs paths, got an open file: pass its name")
    from mrcore.formats.discovery.held_files import copy_of

    return copy_of(source, reader)


def _columnar(paths: Paths, name: str, schema: Schema | None, **options: Any) -> Dataset[Any]:
    """Returns the dataset of a columnar format, with the options of :func:`mrcore.formats.row_form.columnar_form`."""
    from mrcore.executors.local.file_inspection import find_columns
    from mrcore.formats.row_form import columnar_form
    from mrcore.plan.tables import columnar_table

    form = columnar_form(name, **options)
    # A stream's state saves these arguments. Omit them if all are defaults, to match the states of earlier releases,
    # which saved none.
    format_options = {} if form == columnar_form(name) else options
    infer = functools.partial(
        columnar_table, form=form, find=find_columns, schema=_schema_argument(schema), may_grow=paths.is_followed
    )
    return _table(paths, infer, name, {}, format_options, is_stated=schema is not None)


def _table(
    paths: Paths,
    infer: Callable[[Paths], Table],
    form: str,
    types: Mapping[str, str],
    format_options: Mapping[str, object],
    *,
    is_stated: bool,
    raw: bool = False,
) -> Dataset[dict[str, Any]]:
    """Returns the dataset of a table reader, for bounded or followed files.

    Args:
        infer: builds the table's plan node from the paths.
        form: the name of the file format.
        types: the column types that the user declared.
        format_options: the reader's arguments that affect parsing. A stream saves them in its state.
        is_stated: whether the user declared the whole schema.
    """
    if not paths.is_followed:
        start_for_objects(paths, ROWS if form in ("csv", "jsonl") else COLUMNAR)
        if form not in ("csv", "jsonl") or is_stated or paths.infers_all:
            return _bounded_table(paths, infer, types)
        from mrcore.plan.widening import Inference

        # The schema comes from a sample, so record how to infer it from all rows if a job fails on it.
        inference = Inference(infer)
        rows = _bounded_table(paths, inference.from_sample, types)
        record(rows, Call(_bounded_table, (paths, inference.from_all_rows, types), {}, inference))
        return rows
    from mrcore.dataflow.readers.followed_tables import InferredTable, followed

    arguments = repr([*sorted(types.items()), *format_options.items()])
    if not is_stated:
        return InferredTable(paths, functools.partial(infer, paths), form, types, arguments, raw=raw).dataset()
    table = infer(paths)
    return followed(table, {column.name: column.type for column in table.columns}, arguments)


def _bounded_table(paths: Paths, infer: Callable[[Paths], Table], types: Mapping[str, str]) -> Dataset[Any]:
    """Returns the dataset of a table that is not followed. For URLs, schema inference may be postponed."""
    if paths and all(map(is_url, paths)):
        from mrcore.dataflow.readers.partitioned_rows import read_objects

        return read_objects(paths, infer, types)
    return _dataset(infer(paths))


def _schema_argument(schema: Schema | None) -> Any:
    """Normalizes a ``schema`` argument: a mapping gets mrcore's type names, and a path, text or None is unchanged."""
    return schema if isinstance(schema, str | bytes | os.PathLike | None) else _types(schema)


def _types(types: Any) -> dict[str, str]:
    """Returns mrcore's type name for each column in ``types``. None gives an empty dict."""
    if types is None:
        return {}
    from mrcore.dataflow.readers.reader_arguments import types_translated

    return types_translated(types)


@explains_calls()
def from_items(items: Iterable[T]) -> Dataset[T]:
    """Returns a dataset of in-memory Python objects, in order.

    Objects that cannot be pickled are rejected when the job runs.

    Example:
        >>> mr.from_items(range(5)).map(lambda number: number**2).collect()
        [0, 1, 4, 9, 16]
    """
    try:
        iterator = iter(items)
    except TypeError:
        raise UsageError(f"from_items() needs an iterable, got {items!r}: pass a list of the items") from None
    from mrcore.plan.nodes import Items

    return _dataset(Items(tuple(iterator)))


def _dataset(node: Node) -> Dataset[Any]:
    from mrcore.dataflow.dataset import Dataset

    return Dataset(node)
