"""The options shared by all table readers: which files to read, and how to interpret directories and metadata."""

from __future__ import annotations

import argparse

from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.paths import Paths
    from mrcore.formats.row_form import ColumnarForm

_DELIMITERS = {"tab": "\t", "\\t": "\t", "\\x01": "\x01", "\\001": "\x01"}  # spellings that are easy to type


def add_all_files(group: argparse._ActionsContainer) -> None:
    """Adds ``--all-files``, which reads the files that are normally skipped."""
    group.add_argument(
        "--all-files", action="store_true", help="also read hidden, metadata and binary files, and READMEs"
    )


def add_store(group: argparse._ActionsContainer) -> None:
    """Adds ``--store``, which configures access to object store URLs."""
    group.add_argument(
        "--store",
        action="append",
        metavar="PREFIX,...",
        help="object store settings, such as s3://b,endpoint=URL,region=R,profile=P,anonymous",
    )


def add_hive_partitioning(group: argparse._ActionsContainer) -> None:
    """Adds ``--hive-partitioning``, which reads ``name=value`` directories as columns."""
    group.add_argument(
        "--hive-partitioning",
        choices=("auto", "on", "off"),
        default="auto",
        help="turn directory names such as year=2026 into columns. The default, auto, uses only directories that are "
        "below the input PATH or part of a glob pattern",
    )


def add_inference(group: argparse._ActionsContainer) -> None:
    """Adds the options that control schema inference."""
    group.add_argument(
        "--infer-all", action="store_true", help="infer columns and types from all rows, not from the first MiB"
    )
    group.add_argument(
        "--union-by-name", action="store_true", help="accept files with different columns; missing ones are null"
    )


def add_columnar(group: argparse._ActionsContainer) -> None:
    """Adds the options of Parquet and Arrow input."""
    group.add_argument("--no-statistics", action="store_true", help="ignore Parquet statistics, and skip no row groups")
    group.add_argument(
        "--no-pandas-index",
        action="store_true",
        help="in files written by pandas, do not read a named RangeIndex as a column",
    )
    group.add_argument(
        "--clip-dates", action="store_true", help="clamp infinity and other out-of-range times to the years 1-9999"
    )
    group.add_argument(
        "--rebase-dates",
        choices=("auto", "utc", "off"),
        default="auto",
        help="convert dates that Spark wrote in its legacy Julian calendar (default: auto); utc also assumes that "
        "Spark ran in UTC",
    )


def columnar_form_of(arguments: argparse.Namespace, name: str) -> ColumnarForm:
    """Returns the reader settings for the columnar format ``name``, from the options of :func:`add_columnar`."""
    from mrcore.formats.row_form import columnar_form

    return columnar_form(
        name,
        pandas_index=not arguments.no_pandas_index,
        clip_dates=arguments.clip_dates,
        use_statistics=not arguments.no_statistics,
        rebase_dates=arguments.rebase_dates,
    )


def types_of(arguments: argparse.Namespace) -> dict[str, str]:
    """Parses the ``--type COLUMN=TYPE`` options into a dict from column name to type."""
    types = {}
    for declaration in arguments.type:
        name, equals_sign, type_name = declaration.rpartition("=")
        if not equals_sign:
            raise UsageError(f"invalid --type {declaration}: write COLUMN=TYPE, such as amount=float")
        types[name] = type_name
    return types


def delimiter_of(arguments: argparse.Namespace) -> str | None:
    """Returns the character of ``--delimiter``."""
    return _DELIMITERS.get(arguments.delimiter, arguments.delimiter)


def input_paths(arguments: argparse.Namespace, *, is_table: bool) -> Paths:
    """Returns the command's input paths, together with the options that control file discovery.

    All results for the same ``arguments`` share the notes already printed and the cached listing of URLs.
    """
    from mrcore.formats.discovery.paths import table_paths, text_paths

    all_files = getattr(arguments, "all_files", False)
    if is_table:
        hive = {"on": True, "off": False}.get(getattr(arguments, "hive_partitioning", "auto"))
        paths = table_paths(arguments.paths, all_files=all_files, hive_partitioning=hive)
        paths.infers_all = getattr(arguments, "infer_all", False)
        paths.unites_columns = getattr(arguments, "union_by_name", False)
    else:
        paths = text_paths(arguments.paths, all_files=all_files)
    paths.is_from_shell = True
    paths.told = vars(arguments).setdefault("told_of_paths", [])
    paths.listing = vars(arguments).setdefault("listing_of_paths", [])
    return paths
