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

    A UTF-8 byte order mark at the start of a file is kept, so ``words()`` includes it in the first word. To avoid that,
    pass ``encoding="utf-8-sig"``, or use the ``ascii`` or ``unicode`` tokenizer.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, ``-`` for standard input, or a list of
            these.
        encoding: the encoding of the text. With it, lines, words and n-grams are str; without it, they are bytes, which
            need not be valid UTF-8. Text that is invalid in the encoding is an error, except that text which native
            code writes straight to output files is not checked.
        errors: how to handle bytes that are invalid in the encoding, as for ``bytes.decode``: ``"strict"`` fails the
            job, ``"replace"`` reads U+FFFD, and ``"ignore"`` drops them. The last two imply UTF-8 if no encoding is
            given. They also require each line to fit in memory, and make ``sort()`` run in Python. Counting and
            indexing still run in native code, in parallel.
        compression: ``"auto"`` decompresses compressed files, and refuses binary formats such as Parquet and PDF. It
            also converts UTF-16 and UTF-32 text to UTF-8, if the text has a byte order mark. ``"none"`` reads all bytes
            as they are.
        follow: keep reading as files grow and new files appear, which makes the dataset a stream. For example,
            ``words().count().changes()`` then emits updated word counts.
        all_files: in directories and patterns, also read binary files, editors' swap files, and bookkeeping files such
            as ``.git``, ``_temporary`` and ``*.crc``.
        delimiter: the string that ends a record, instead of LF: for example, ``"\n\n"`` for paragraphs, or ``"\0"``.
            It may have up to 1,024 bytes. A file is divided as by Python's ``split(delimiter)``, except that an
            empty last record is dropped. With a delimiter, later steps run in Python, each compressed file is read
            by a single task, and ``follow`` is not allowed.
        crlf: let each LF in ``delimiter`` also match CR LF, unless the delimiter itself contains a CR. Line ends inside
            a record are not changed. If False, only the exact bytes of the delimiter end a record.

    Raises:
        UsageError: a path or ``compression`` is invalid, or the encoding is unknown or does not end lines with the
            single byte 0x0A (LF).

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
        from mrcore.formats.text.encodings import scan_decoding

        encoding, decoding = scan_decoding("utf-8" if encoding is None else encoding, errors)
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

    This call immediately reads a sample, the first MiB of each of the first 64 files, to infer the column types. It
    also detects format options that you leave as None, such as the delimiter, and reports on standard error how the
    files differ from plain CSV.

    A column is ``int`` if all its sampled values are ints, ``float`` if all are numbers, and otherwise ``string``.

    If a job meets a value that does not fit its column's inferred type, it prints a note and restarts with types
    inferred from all rows. The dataset's own :attr:`~Dataset.schema` does not change. The job fails instead of
    restarting if it reads a pipe, or if a row may already have reached the output or one of your functions.

    These arguments of Polars' ``read_csv`` are accepted too: ``separator``, ``quote_char``, ``comment_prefix``,
    ``skip_rows``, ``null_values``, ``decimal_comma``, ``has_header``, ``new_columns``, ``schema_overrides``,
    ``infer_schema``, ``try_parse_dates``, ``encoding="utf8-lossy"``, ``columns``, ``n_rows``, ``row_index_name`` and
    ``row_index_offset``.

    When you port a call from Polars:

    - With ``has_header=False``, the columns are named ``column_0``, ``column_1`` and so on.
    - ``try_parse_dates`` applies to columns whose first values are dates written in digits, such as ``2026-01-31``.
    - ``schema`` matches columns by name, whereas Polars matches them by position.
    - Arguments that only tune Polars, such as ``low_memory``, have no effect.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, or a list. An open file, such as an
            ``io.StringIO``, is copied to ``$TMPDIR``.
        header: whether the first line holds the column names. For files without a header, you can pass a list of names.
            With None, mrcore guesses: it treats the first line as data if that line has a number or a time in every
            column where the other lines do. The columns are then named ``c1``, ``c2`` and so on.
        delimiter: the field delimiter, a single ASCII character. By default, mrcore detects a comma, a semicolon, TAB,
            ``|``, ``^`` or Ctrl-A.
        quote: the quote character, a single ASCII character; by default ``"``. Pass ``""`` to treat quotes as ordinary
            text.
        nulls: strings that mean null when unquoted, such as ``NA``. An empty field is always null.
        types: types by column, overriding inference: ``int``, ``float``, ``string``, ``bool``, ``date``,
            ``timestamp``, ``binary``, or ``decimal(2)`` for numbers with two places.
        schema: all columns with their types, which disables inference. Rows then have only these columns. Pass a dict
            such as ``{"id": int}``, a string such as ``"id int, amount float"``, or a file with the output of
            ``mrcore schema``.
        encoding: the encoding of the files, such as ``cp1252`` or ``utf-16``. One process transcodes each file.
        errors: how to handle bytes that are invalid in the encoding; see :func:`read_text`. It cannot be combined with
            ``follow``.
        fill: pad rows that have too few fields with nulls, instead of failing.
        skip_lines: the number of lines to skip at the start of each file, before the header.
        escape: the character that escapes a quote in a quoted field, such as a backslash. With ``""``, a quote is
            escaped by doubling it.
        comment: lines that begin with this character are skipped. With ``""``, no line is a comment.
        lazy_quotes: treat a stray quote as ordinary text, as in ``5" disk``. Well-formed quoted fields are still
            parsed.
        skip_spaces: ignore spaces after a delimiter.
        decimal: the decimal separator of all columns, ``.`` or ``,``. By default, it is detected separately for each
            column.
        thousands: the thousands separator, or ``""`` if numbers have none.
        drop_empty_rows: drop rows with only delimiters. Otherwise they are read as nulls, and a note counts them.
        detect: whether to detect the format options that you leave unset. If False, they follow RFC 4180, except that
            ``.tsv`` files are delimited by TAB.
        compression: whether to decompress files: ``"auto"`` or ``"none"``; see :func:`read_text`.
        follow: keep reading as files grow and new files appear. The dataset is then an unbounded stream: it needs a
            ``window()`` and a sink with ``state=``.
        all_files: in directories and patterns, also read hidden files, READMEs, metadata files and directories such as
            ``_old``. It also permits naming the files of a Delta Lake table.
        hive_partitioning: which ``name=value`` directories, such as ``year=2026/``, become columns. With None, these
            are the directories below a directory that you pass, or in a glob pattern. True uses all such directories in
            the paths, and False uses none.
        infer_schema_length: how much input is read to infer the column types.
            - None reads all rows. This costs an extra pass over the files, and a pipe is copied to ``$TMPDIR``. With
              ``follow``, only the usual sample is read.
            - 0 turns inference off, so all columns are strings.
            - Any other number reads the usual sample: the first MiB of each of the first 64 files.
        union_by_name: allow files with different columns. Rows have the columns of all files, with null where a file
            lacks a column. It cannot be combined with ``follow``.

    Raises:
        UsageError: an argument is invalid.
        InputError: a file cannot be read, is empty, or has different columns from the other files.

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

    This call immediately reads a sample, the first MiB of each of the first 64 files, to infer the schema. A key with
    both ints and floats has the type ``float``, and a key with any other mix of types has the type ``json``. If an
    object lacks a key of the schema, its row has None for that key.

    A key that does not occur in the sample appears only in the rows that have it. If a job needs such a key as a
    column, it restarts with a schema inferred from all rows, as with :func:`read_csv`. The job also restarts if it
    reads a value that does not fit the inferred type.

    To use a value inside a nested object as a column, for example in :meth:`Dataset.group_by`, name it by its path,
    such as ``user.name``.

    A job fully validates only the JSON keys that it reads:

    - In keys that the job reads, the following are errors: duplicate keys, lone surrogates, invalid UTF-8, out-of-range
      numbers such as ``1e400``, and more than 200 levels of nesting. However, if the job reads a nested object as a
      whole, the last of any duplicate keys inside that object wins.
    - In keys that the job does not read, only brackets, quotes and the spelling of numbers and literals are checked.

    If a stream passes its rows through Python before a window, put ``select`` before ``with_time``, so that the stream
    reads fewer keys.

    Some files use keys as data, with a key for each user ID, for example. In such files, only the keys that occur in at
    least 1% of the rows become columns. mrcore applies this rule if the sample has over 20,000 distinct keys, or if it
    has over 1,000 and the average row contains under 1% of them.

    ``distinct()`` preserves keys that are not in the schema, and puts the rows that have such keys last. Passing
    ``schema`` saves ``distinct()`` one pass over the input.

    When a column of type ``json`` is a grouping or sort key, its values are compared in Python. ``0``, ``false`` and
    ``"0"`` are all different, while ``1`` equals ``1.0``. Booleans sort first, then numbers, then strings.

    When a column of type ``json`` is used as numbers, as in a sum, missing-value markers such as ``"NA"`` become null,
    and a note is printed. Any other non-numeric value is an error.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, or a list.
        types: types by column, overriding inference, as for :func:`read_csv`. Dates and timestamps are
            strings in JSON, and bytes are base64. A column of type ``string`` takes each value as it is written; one of
            type ``json`` takes values of any type.
        schema: all columns with their types, as for :func:`read_csv`. Name a nested value by its path, such as
            ``user.name``.
        duplicates: how to handle a duplicate key in an object: ``error``, or ``last`` to keep the last value.
        nulls: strings, numbers or words that stand for null, such as ``"NA"``, ``"-999"`` or ``"NaN"``.
        compression: whether to decompress files: ``"auto"`` or ``"none"``; see :func:`read_text`.
        infer_schema_length: pass None to infer the schema from all rows, as for :func:`read_csv`. A number has no
            effect.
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

    A job that runs in native code reads only the columns that it needs. Nested columns, uncommon types and codecs, and
    ``follow`` require pyarrow, which the ``arrow`` extra installs.

    A decimal column with ``s`` places is normally read as the 64-bit type ``decimal(s)``. It is read as the 128-bit
    type ``decimal(38,s)`` if a value needs more than 64 bits or more than 18 places.

    A decimal column whose declared precision exceeds 19 is also read with 128 bits in two more cases: if it has 12 or
    more places, or if it has at least one place and its sum could exceed 64 bits.

    mrcore chooses between 64-bit and 128-bit decimals from the file's statistics. If the file has no usable statistics,
    this call scans the column.

    Args:
        paths: a file, a directory with its subdirectories, a glob pattern, or a list. Columns are merged by name.
        schema: all columns with their types, as for :func:`read_csv`. A type may differ from the stored type:
            - Ints may be read as ``float``, ``string``, ``uint64`` or a decimal.
            - Decimals may be read as ``float``, or as any decimal type that fits the values.
            - Dates may be read as ``timestamp``.
            - Strings, UUIDs and intervals may be read as ``string`` or ``binary``, and binary values as ``string``.
        follow: watch for new files, and read each one once it is complete. The dataset is then a stream, as with
            :func:`read_csv`.
        all_files, hive_partitioning: as for :func:`read_csv`.
        pandas_index: add a named ``RangeIndex``, which pandas stores only in the metadata, as the last column. If
            another column already has the index's name, the added column is called ``__index_level_0__``. An index is
            left out if it has no name, or if its length differs from the file's row count. A note reports this, except
            for an unnamed index that counts from 0.
        clip_dates: clamp dates and timestamps outside the years 1 to 9999, such as ``infinity``, to that range instead
            of failing. In a column with nanosecond precision, ``infinity`` is stored as a valid time in the year 2262,
            and is read as that time.
        use_statistics: use the files' statistics to skip row groups that cannot match a filter. Statistics are trusted
            only if the program that wrote the file is known to get them right. If False, all statistics are ignored.
        rebase_dates: how to read files that Spark wrote in its legacy Julian calendar.
            - ``"auto"`` converts dates and times to the values that Spark meant. It fails on a timestamp before 1900,
              unless the file records UTC as its time zone. Spark records the zone from version 3.2 on.
            - ``"utc"`` converts them on the assumption that Spark ran in UTC. If Spark ran in another zone, an old
              timestamp is off by however much that zone's UTC offset has changed since.
            - ``"off"`` reads dates and times as they are stored.
        union_by_name: in an object store, collect the columns from all files, not just from a sample of the files. The
            columns of local files are always merged.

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
        format: the file format, such as ``"parquet"``, with the same choices as the command-line option ``--format``.
            By default, it is detected from the files' names and first bytes.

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
    if isinstance(source, Paths) and (source.folder is not None or source.copies):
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
