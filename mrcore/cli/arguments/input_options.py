"""The options that all readers of tables share: which files are read, and what their folders and metadata mean."""

from __future__ import annotations

import argparse

from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.paths import Paths
    from mrcore.formats.row_form import ColumnarForm

_DELIMITERS = {"tab": "\t", "\\t": "\t", "\\x01": "\x01", "\\001": "\x01"}  # as they can be typed


def add_all_files(group: argparse._ActionsContainer) -> None:
    """Adds the option that skips nothing."""
    group.add_argument("--all-files", action="store_true", help="also read hidden files, metadata files and READMEs")


def add_store(group: argparse._ActionsContainer) -> None:
    """Adds the option that says how to reach URLs."""
    group.add_argument(
        "--store",
        action="append",
        metavar="PREFIX,...",
        help="settings for URLs: s3://b,endpoint=URL,region=R,profile=P,anonymous",
    )


def add_hive_partitioning(group: argparse._ActionsContainer) -> None:
    """Adds the option that says which folders are columns."""
    group.add_argument(
        "--hive-partitioning",
        choices=("auto", "on", "off"),
        default="auto",
        help="read name=value directories as columns; auto (default): only those below PATH or in a pattern",
    )


def add_inference(group: argparse._ActionsContainer) -> None:
    """Adds the options that say from how much of the input the columns are inferred."""
    group.add_argument(
        "--infer-all", action="store_true", help="infer columns and types from all rows, not from the first MiB"
    )
    group.add_argument(
        "--union-by-name", action="store_true", help="accept files with different columns; missing ones are null"
    )


def add_columnar(group: argparse._ActionsContainer) -> None:
    """Adds the options of Parquet and Arrow input."""
    group.add_argument("--no-statistics", action="store_true", help="ignore Parquet statistics, and skip no row groups")
    group.add_argument("--no-pandas-index", action="store_true", help="do not read a named RangeIndex as a column")
    group.add_argument(
        "--clip-dates", action="store_true", help="read infinity and other times outside years 1-9999 as the nearest"
    )
    group.add_argument(
        "--rebase-dates",
        choices=("auto", "utc", "off"),
        default="auto",
        help="convert from Spark's legacy Julian calendar (default: auto); utc: assume that Spark ran in UTC",
    )


def columnar_form_of(arguments: argparse.Namespace, name: str) -> ColumnarForm:
    """Returns the form of a columnar format, with the options of :func:`add_columnar`."""
    from mrcore.formats.row_form import columnar_form

    return columnar_form(
        name,
        pandas_index=not arguments.no_pandas_index,
        clip_dates=arguments.clip_dates,
        use_statistics=not arguments.no_statistics,
        rebase_dates=arguments.rebase_dates,
    )


def types_of(arguments: argparse.Namespace) -> dict[str, str]:
    """Returns the types of ``--type`` by column."""
    types = {}
    for one in arguments.type:
        name, _, kind = one.rpartition("=")
        if not name:
            raise UsageError(f"--type {one}: write COLUMN=TYPE, such as amount=float")
        types[name] = kind
    return types


def delimiter_of(arguments: argparse.Namespace) -> str | None:
    """Returns the character of ``--delimiter``."""
    return _DELIMITERS.get(arguments.delimiter, arguments.delimiter)


def input_paths(arguments: argparse.Namespace, *, is_table: bool) -> Paths:
    """Returns the paths of a verb with its options. All of them share their notes and their listing of URLs."""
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
