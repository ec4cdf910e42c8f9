"""The options of commands that read tables, and the plan nodes built from these options."""

from __future__ import annotations

import argparse
import functools
import os
import re

from mrcore.base.shell import quote_path
from mrcore.base.urls import is_url
from mrcore.cli.arguments.encoding_options import decoding_in
from mrcore.cli.arguments.input_options import columnar_form_of, delimiter_of, input_paths, types_of
from mrcore.cli.arguments.options import add_form
from mrcore.cli.arguments.server_options import add_topic_input, names_server
from mrcore.cli.parser import Parser
from mrcore.errors import ErrorCode, InputError, UsageError, code_of, shown, suppress_unless_outage, with_code_of
from mrcore.formats.registry import COLUMNAR

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.formats.discovery.paths import Paths
    from mrcore.plan.nodes import Scan, Table


_CSV_OPTION_DEFAULTS: dict[str, tuple[object, ...]] = {
    **dict.fromkeys(("delimiter", "header", "escape", "comment", "decimal", "thousands"), (None,)),
    **dict.fromkeys(("lazy_quotes", "skip_spaces"), (None,)),
    **dict.fromkeys(("fill", "no_header", "has_header", "drop_empty_rows", "no_detect"), (False,)),
    "quote": (None, '"'),
    "null": ([],),
    "encoding": ("utf-8",),
    "skip_lines": (None, 0),
    "errors": ("strict",),
}
"""The CSV-only options, each with the values that count as not set."""
_TEXT_OPTIONS = {"--encoding", "--errors"}  # CSV options that also apply to plain text
_TEXT_NAME = r"\.(txt|log)(\.(gz|bz2|xz|zst|lz4))?$"


def add_rows(parser: Parser) -> argparse._ArgumentGroup:
    """Adds the input paths and the table format options. Returns the group of input options."""
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="CSV, JSON Lines, Parquet or Arrow files")
    add_form(parser)
    add_topic_input(parser)
    group = parser.group("input")
    group.add_argument("--null", action="append", default=[], metavar="TEXT", help="read this text as null, such as NA")
    group.add_argument(
        "--type",
        action="append",
        default=[],
        metavar="COLUMN=TYPE",
        help="set a column's type: int, float, string, bool, date, timestamp, binary, 'decimal(2)', "
        "'date(%%d/%%m/%%Y)' or 'timestamp(DMY)' (default: inferred from the first MiB of up to 64 files)",
    )
    group.add_argument(
        "--schema",
        metavar="FILE",
        help="all columns and types: the output of 'mrcore schema', or text such as 'id int, amount float'",
    )
    return group


def add_partition_by(parser: Parser) -> None:
    """Adds ``--partition-by``, which writes Hive-style partition directories."""
    parser.group("output").add_argument(
        "--partition-by",
        action="append",
        default=[],
        metavar="COLUMN",
        help="write Hive partitions such as country=DE/ in -o DIR; repeatable",
    )


def rows_of(arguments: argparse.Namespace, where: Sequence[str] = (), *, only_column: str = "") -> Table:
    """Returns the plan node that reads the input table, from the options of :func:`add_rows`.

    Args:
        where: conditions that the caller applies to all rows. In an object store, partitions that cannot satisfy them
            are not read.
        only_column: the only column that the caller reads, as text.
    """
    from mrcore.formats.arrow.arrow_library import NumPy
    from mrcore.plan.widening import Inference

    if arguments.requests.is_installed:  # no command that gets here runs user functions
        NumPy.is_wanted = False
    if names_server(*arguments.paths):
        from mrcore.cli.servers.datasets import read_topics

        return read_topics(arguments).plan  # type: ignore[return-value]  # a reader's plan is its table
    types = types_of(arguments)
    paths = input_paths(arguments, is_table=True)
    paths.only_column = only_column
    # A command that is rerun with widened types reuses the Inference of its first run; see mrcore.cli.main.
    key = (*arguments.paths, *arguments.type)
    inferences: dict[tuple[str, ...], Inference] = getattr(arguments, "inferences", {})
    inference = inferences.setdefault(key, Inference(functools.partial(_table_of, arguments, types)))
    infer = inference.from_all_rows if getattr(arguments, "is_widened", False) else inference.from_sample
    if where and paths and all(map(is_url, paths)):
        from mrcore.cli.rows.condition import partition_conditions
        from mrcore.plan.partition_filter import filtered_table, partition_table

        if (partitions := partition_table(paths, types)) is not None:
            return filtered_table(paths, infer, partitions, partition_conditions(where, partitions))
    return infer(paths)


def _table_of(arguments: argparse.Namespace, types: Mapping[str, str], paths: Paths) -> Table:
    """Detects the input format, rejects options that do not apply to it, and returns the table's plan node."""
    from mrcore.formats.table_formats import format_of
    from mrcore.plan.tables import columnar_table, csv_table, json_table

    # Older versions of argparse drop the value "--".
    nulls = tuple([text if isinstance(text, str) else "--" for text in arguments.null])
    raw = arguments.compression == "none"
    form = arguments.format or format_of(paths, raw=raw, check_start=_refuse_warc)
    csv_flags = [option for option in csv_options_in(arguments) if (form, option) != ("jsonl", "--null")]
    if form != "csv" and csv_flags:
        raise UsageError(f"{csv_flags[0]} applies only to CSV, but the input is {form}: remove it")
    if form != "jsonl" and arguments.duplicates != "error":
        raise UsageError(f"--duplicates applies only to JSON Lines, but the input is {form}: remove it")
    if form == "jsonl":
        return json_table(paths, types, raw, arguments.schema, duplicates=arguments.duplicates, nulls=nulls)
    if form in COLUMNAR:
        from mrcore.executors.local.file_inspection import find_columns

        has_workers = getattr(arguments, "workers", 0) != 0 and arguments.executor == "local"
        find = functools.partial(find_columns, has_workers=has_workers)
        return columnar_table(paths, columnar_form_of(arguments, form), find, arguments.schema, types=types)
    is_stated = arguments.format or arguments.schema or types or {*csv_flags} - _TEXT_OPTIONS
    if arguments.verb in ("head", "convert") and not is_stated and not all(map(_has_csv_name, paths)):
        from mrcore.formats.discovery.inputs import find_inputs
        from mrcore.formats.plain_text import check_not_plain_text

        paths.format = form
        check_not_plain_text(find_inputs(paths, raw=raw))
    from mrcore.formats.csv.csv_dialect import CsvOptions

    options = CsvOptions(
        _header_of(arguments),
        delimiter_of(arguments),
        arguments.quote,
        arguments.escape,
        arguments.comment,
        arguments.decimal,
        arguments.thousands,
        arguments.lazy_quotes,
        arguments.skip_spaces,
        arguments.skip_lines,
        nulls,
        arguments.encoding,
        arguments.fill,
        arguments.drop_empty_rows,
        not arguments.no_detect,
        arguments.errors,
    )
    table = csv_table(paths, options, types, raw, arguments.schema)
    if options.header is None and not (arguments.format or arguments.schema) and len(table.columns) == 1:
        _note_header_of_text(table)
    return table


def _has_csv_name(path: str | bytes) -> bool:
    return os.fsdecode(path).endswith((".csv", ".tsv", ".csv.gz"))


def _note_header_of_text(table: Table) -> None:
    """Warns if the first line of a .txt or .log file is used as a CSV header although the user did not ask for it."""
    path = os.fsdecode(table.paths[0])
    if getattr(table.form, "names", None) is None and re.search(_TEXT_NAME, path):
        from mrcore.base.notes import note

        note(
            f"{path} is read as CSV of one column, and its first line is taken for the header: add --no-header if it "
            "is data, or --has-header; sort, grep and shuffle take plain lines"
        )


def _refuse_warc(path: bytes, start: bytes) -> None:
    """Raises InputError for an ARC, WET or WARC file, which would otherwise be read as a one-column CSV file."""
    if start.startswith(b"filedesc://"):
        remedy = "convert it with warcio recompress FILE NAME.warc.gz, and run mrcore extract on that"
        raise InputError(f"the input is an ARC file, not a table: {shown(path)}: {remedy}")
    if b"WARC/" not in start:
        return
    from mrcore.corpus.warc import is_warc
    from mrcore.storage.inputs.mapped import STDIN, shown_name

    if is_warc(start):
        is_piped = shown_name(path) == STDIN
        command = f"mrcore extract -o pages/ {quote_path(STDIN if is_piped else path)}"
        name = "standard input" if is_piped else shown(path)
        raise InputError(
            f"the input is a WET or WARC file, not a table: {name}: to convert it to JSON Lines, run: {command}"
        )


def _header_of(arguments: argparse.Namespace) -> bool | tuple[str, ...] | None:
    """Converts the header options to a value for ``header=`` of :func:`mrcore.read_csv`."""
    if arguments.no_header and arguments.header is not None:
        raise UsageError("--header already implies --no-header: remove one of them")
    if arguments.has_header and (arguments.no_header or arguments.header is not None):
        conflicting_flag = "--no-header" if arguments.no_header else "--header"
        raise UsageError(
            f"{conflicting_flag} is for files without a header, and conflicts with --has-header: remove one of them; "
            "to discard a header line, use --skip-lines 1"
        )
    if arguments.header is not None:
        return tuple(arguments.header.split(","))
    if arguments.has_header or arguments.no_header:
        return bool(arguments.has_header)
    return None


def csv_options_in(arguments: argparse.Namespace) -> list[str]:
    """Returns the CSV-only flags that the user has set."""
    return [
        f"--{name.replace('_', '-')}"
        for name, defaults in _CSV_OPTION_DEFAULTS.items()
        if getattr(arguments, name) not in defaults
    ]


def text_of_files(arguments: argparse.Namespace) -> Scan:
    """Returns the plan node that reads a counting command's text: the files' lines, or the column ``--field``.

    Without ``--field``, the text of JSON lines is their field ``text``.
    """
    from mrcore.plan.nodes import Scan

    if arguments.field is not None:
        if arguments.format == "text":
            raise UsageError("--format text reads plain lines, which have no fields: remove it or --field")
        return column_of(arguments)
    counts_words = getattr(arguments, "of", None) != "lines"
    if arguments.format == "jsonl" and counts_words:
        return _text_field_of(arguments, os.fsencode(arguments.paths[0]))
    is_table = arguments.format not in (None, "text")
    if is_table or {*csv_options_in(arguments)} - _TEXT_OPTIONS or arguments.duplicates != "error":
        raise UsageError(
            "--format, --duplicates and the CSV options read the input as a table, so they require a text column: "
            "add --field COLUMN"
        )
    paths = input_paths(arguments, is_table=False)
    paths.decoding = decoding_in(arguments)
    raw = arguments.compression == "none"
    if counts_words and not raw and arguments.format is None:
        paths.refuses_json = True
        if json_path := _find_json_input(paths, arguments):
            return _text_field_of(arguments, json_path)
    return Scan(paths, raw=raw)


def _find_json_input(paths: Paths, arguments: argparse.Namespace) -> bytes:
    """Returns the path of the first file if all the input files are JSON, and otherwise empty bytes.

    Raises:
        UsageError: only some files are JSON lines, or one of them lacks the field ``text``.
    """
    from mrcore.formats.discovery.inputs import Found, find_inputs
    from mrcore.formats.discovery.paths import LastListing

    inputs = []
    is_followed = getattr(arguments, "follow", False)
    paths.is_quiet = is_followed  # a stream skips other files
    with suppress_unless_outage(InputError):  # the job reports it, and a stream may wait for its files
        inputs = find_inputs(paths)
        paths.found = LastListing([] if is_followed else [Found(paths, False, tuple(inputs))])
    paths.is_quiet = False
    if not any(source.first_byte == b"{" or source.packing or b"json" in source.path[-6:] for source in inputs):
        return b""
    from mrcore.formats.counted_json import find_json, find_without_text
    from mrcore.formats.discovery.content import NAME_THE_FIELD, json_as_text_error

    json_file, is_all_json = find_json(inputs, {*map(os.fsencode, paths)})
    if json_file is not None and not is_all_json:
        raise json_as_text_error(json_file.path, "count the JSON files separately, with --field to name their text")
    if json_file is not None and (odd_file := find_without_text(inputs)) is not None:
        raise json_as_text_error(odd_file.path, f"its first rows have no string in a field text: {NAME_THE_FIELD}")
    return b"" if json_file is None else json_file.path


def _text_field_of(arguments: argparse.Namespace, path: bytes) -> Scan:
    """Returns the plan node that reads the field ``text`` of JSON input, of which ``path`` is the first file."""
    from mrcore.formats.discovery.content import NAME_THE_FIELD, json_as_text_error

    if getattr(arguments, "follow", False):
        raise json_as_text_error(path, "count a field without --follow, using --field, or in a Python stream")
    if arguments.tokenizer.startswith("regex:"):  # the pattern may well be meant for the keys and quotes
        raise json_as_text_error(path, "apply the pattern to one field with --field, as in --field text")
    arguments.field = "text"
    arguments.format = "jsonl"
    try:
        return column_of(arguments)
    except UsageError as error:
        if code_of(error)[0] != ErrorCode.MISSING_COLUMN:
            raise
        raise with_code_of(error, json_as_text_error(path, f"{error}: {NAME_THE_FIELD}")) from None


def column_of(arguments: argparse.Namespace) -> Scan:
    """Returns the plan node that reads the column ``--field`` as text. Numbers are read as they are written."""
    import msgspec

    from mrcore.dataflow.methods.column_checks import check_column
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.nodes import Scan

    table = rows_of(arguments, only_column=arguments.field)
    columns = (*table.columns, *table.inner)
    check_column(arguments.field, {column.name: "string" for column in columns})
    field_column = next(column for column in columns if column.name == arguments.field)
    if not isinstance(table.form, Columnar):
        field_column = msgspec.structs.replace(field_column, type="string", guessed=False)
    elif field_column.type in ("int", "binary", "uuid", "uint64"):
        field_column = msgspec.structs.replace(field_column, type="string")
    elif field_column.type != "string":
        raise UsageError(
            f"column {field_column.name} has type {field_column.type}, but --field needs text: convert it first"
        )
    return Scan(table.paths, None, table.raw, table.form, field_column)
