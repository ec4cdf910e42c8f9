"""Checks that a submitted job reads only local files under the service's allowed roots.

The service has already checked each submitted path. But a directory or a glob pattern may contain symlinks to anywhere,
and listing them is slow, so it is left to the job's process.
"""

from __future__ import annotations

import argparse
import os

from mrcore.base.urls import is_url
from mrcore.cli.arguments.input_options import input_paths
from mrcore.cli.overview import COMMANDS
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import with_options_of
from mrcore.service.allowed import AllowedPaths
from mrcore.service.refusal import Refusal
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

_PATH_LIST_OPTIONS = ("against", "domains", "urls")  # corpus options that accept directories and patterns
_TOKENIZER_FILES = ("tokenizer.json", "tokenizer_config.json")


def check_inputs(arguments: argparse.Namespace, roots: Sequence[str]) -> None:
    """Raises InputError if the command would read a file that is not allowed."""
    allowed = AllowedPaths(roots)
    for path in _files_read(arguments):
        try:
            allowed.resolve(path)
        except Refusal as refusal:
            raise InputError(str(refusal)) from None


def _files_read(arguments: argparse.Namespace) -> Iterator[str]:
    """Yields every local file that the command may read."""
    verb = arguments.verb
    paths = _local([path.rpartition("=")[0] for path in arguments.paths] if verb == "mix" else arguments.paths)
    if verb == "sort":  # sort does not expand patterns or directories
        yield from paths
    elif verb in COMMANDS["corpora"]:  # the reader depends on the files found, so check them all
        yield from _expand_paths(
            [*paths, *_local([path for name in _PATH_LIST_OPTIONS for path in getattr(arguments, name, None) or ()])]
        )
        yield from _tokenizer_files(arguments.tokens if verb == "stats" else arguments.tokenizer)
    elif verb == "run":  # a user's program may also read any of the files
        yield from _expand_paths(paths)
    elif verb == "grep":
        from mrcore.engine.search.sources import Listing, find_sources

        listing = Listing(links=arguments.links)
        yield from [os.fsdecode(source.path) for path in paths for source in find_sources([os.fsencode(path)], listing)]
        yield from _local(arguments.pattern_files)
    else:
        # Text commands read a table only with --field.
        is_table = verb != "streaming" and getattr(arguments, "field", "") is not None
        yield from _expand_paths(with_options_of(input_paths(arguments, is_table=is_table), paths))


def _local(paths: Iterable[str]) -> list[str]:
    """Returns the local paths, without standard input, cluster datasets and URLs.

    URLs need no further check, because listing a URL stays under the prefix that the service checked.
    """
    return [path for path in paths if path != "-" and dataset_of(os.fsencode(path)) is None and not is_url(path)]


def _expand_paths(paths: Iterable[str | bytes]) -> list[str]:
    """Expands directories and glob patterns into a list of file paths."""
    return [os.fsdecode(source.path) for source in find_inputs(paths, raw=True)]


def _tokenizer_files(path: str | None) -> list[str]:
    """Returns the paths of a tokenizer file and of the configuration file in the same directory."""
    if path is None:
        return []
    if os.path.isdir(path):
        return [os.path.join(path, name) for name in _TOKENIZER_FILES]
    return [path, os.path.join(os.path.dirname(path), _TOKENIZER_FILES[1])]
