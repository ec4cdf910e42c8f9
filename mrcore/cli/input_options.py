"""The options that say which files of a folder or a pattern are read, and whether its folders are columns."""

from __future__ import annotations

import argparse

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.paths import Paths


def add_all_files(group: argparse._ActionsContainer) -> None:
    """Adds the option that skips nothing."""
    group.add_argument("--all-files", action="store_true", help="also read hidden files, metadata files and READMEs")


def add_store(group: argparse._ActionsContainer) -> None:
    """Adds the option that says how to reach URLs."""
    group.add_argument(
        "--store", action="append", metavar="PREFIX,...",
        help="settings for URLs: s3://b,endpoint=URL,region=R,profile=P,anonymous",
    )  # fmt: skip


def add_hive_partitioning(group: argparse._ActionsContainer) -> None:
    """Adds the option that says which folders are columns."""
    group.add_argument(
        "--hive-partitioning", choices=("auto", "on", "off"), default="auto",
        help="read name=value directories as columns; auto (default): only those below PATH or in a pattern",
    )  # fmt: skip


def input_paths(arguments: argparse.Namespace, *, is_table: bool) -> Paths:
    """Returns the paths of a verb with its options. All of them share their notes and their listing of URLs."""
    from mrcore.formats.paths import table_paths, text_paths

    all_files = getattr(arguments, "all_files", False)
    if is_table:
        hive = {"on": True, "off": False}.get(getattr(arguments, "hive_partitioning", "auto"))
        paths = table_paths(arguments.paths, all_files=all_files, hive_partitioning=hive)
    else:
        paths = text_paths(arguments.paths, all_files=all_files)
    paths.is_from_shell, paths.told = True, vars(arguments).setdefault("told_of_paths", [])
    paths.listing = vars(arguments).setdefault("listing_of_paths", [])
    return paths
