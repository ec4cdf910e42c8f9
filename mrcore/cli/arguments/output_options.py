"""The options that control a command's output format and the escaping of terminal output."""

from __future__ import annotations

import argparse

from mrcore.errors import UsageError
from mrcore.formats.registry import FORMATS

OUTPUT_FORMATS = ("csv", "tsv", *[name for name in FORMATS if name != "csv"])


def add_output_format(group: argparse._ActionsContainer) -> None:
    """Adds ``--to`` and the options for output types, compression and escaping."""
    group.add_argument(
        "--to",
        choices=OUTPUT_FORMATS,
        help="output format (default: the format in the file name; otherwise csv for table rows, and tsv for counts "
        "and key-value pairs)",
    )
    group.add_argument(
        "--plain-types",
        action="store_true",
        help="write Parquet and Arrow with int64, double, naive timestamps and JSON text, instead of keeping the "
        "input's column types",
    )
    add_output_compression(group)
    add_escape_formulas(group)
    group.add_argument(
        "--no-escape-formulas",
        action="store_true",
        help="write every cell exactly (default: in a single CSV or TSV file, put an apostrophe before text that a "
        "spreadsheet would run, such as =SUM(A1:A9))",
    )
    add_raw_control_chars(group)


def add_output_compression(group: argparse._ActionsContainer) -> None:
    """Adds ``--output-compression``, which overrides the compression implied by the file name."""
    group.add_argument(
        "--output-compression",
        choices=("auto", "none", "gzip", "zstd", "bzip2", "xz", "lz4"),
        default="auto",
        help="compress the output (default: by file name, such as .gz or .zst)",
    )


def add_escape_formulas(group: argparse._ActionsContainer) -> None:
    """Adds ``--escape-formulas``, for output that will be opened in a spreadsheet."""
    group.add_argument(
        "--escape-formulas",
        action="store_true",
        help="put an apostrophe before all CSV or TSV text that starts with =, +, - or @, so that no spreadsheet takes "
        "it for a formula",
    )


def escape_formulas_in(arguments: argparse.Namespace) -> bool | None:
    """Returns the options of :func:`add_output_format` as the ``escape_formulas`` of a write method."""
    if arguments.escape_formulas and arguments.no_escape_formulas:
        raise UsageError("--escape-formulas and --no-escape-formulas contradict each other: remove one of them")
    if arguments.no_escape_formulas:
        return False
    return True if arguments.escape_formulas else None


def add_raw_control_chars(group: argparse._ActionsContainer) -> None:
    """Adds the option that lets control codes through to a terminal."""
    group.add_argument("--raw-control-chars", action="store_true", help="do not escape control codes on a terminal")
