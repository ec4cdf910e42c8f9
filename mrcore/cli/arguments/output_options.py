"""The options that control a command's output format and the escaping of terminal output."""

from __future__ import annotations

import argparse

from mrcore.formats.registry import FORMATS

OUTPUT_FORMATS = ("csv", "tsv", *[name for name in FORMATS if name != "csv"])


def add_output_format(group: argparse._ActionsContainer) -> None:
    """Adds ``--to`` and the options for output types, compression and escaping."""
    group.add_argument(
        "--to",
        choices=OUTPUT_FORMATS,
        help="output format. Table rows default to the format in the file name, or csv. Counts and key-value pairs "
        "default to tsv",
    )
    group.add_argument(
        "--plain-types",
        action="store_true",
        help="write Parquet and Arrow with int64, double, naive timestamps and JSON text, instead of keeping the "
        "input's column types",
    )
    add_output_compression(group)
    add_escape_formulas(group)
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
        help="put an apostrophe before CSV or TSV text that starts with =, +, - or @, so that spreadsheets do not run "
        "it as a formula",
    )


def add_raw_control_chars(group: argparse._ActionsContainer) -> None:
    """Adds the option that lets control codes through to a terminal."""
    group.add_argument("--raw-control-chars", action="store_true", help="do not escape control codes on a terminal")
