"""Finds the local files that a job of the service will read, and refuses those outside its roots.

The service has checked each path of the submission. But a folder or a pattern may lead through a link to anywhere, and
only the job's process has the time to list them.
"""

from __future__ import annotations

import argparse
import os

from mrcore.base.urls import is_url
from mrcore.cli.arguments.input_options import input_paths
from mrcore.cli.overview import COMMANDS
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import like
from mrcore.service.allowed import Allowed
from mrcore.service.refusal import Refusal
from mrcore.storage.inputs.remote_files import dataset_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

_LISTS = ("against", "domains", "urls")  # options of corpus commands that take folders and patterns
_TOKENIZER_FILES = ("tokenizer.json", "tokenizer_config.json")


def check_inputs(arguments: argparse.Namespace, roots: Sequence[str]) -> None:
    """Raises InputError if the command would read a file that is not allowed."""
    allowed = Allowed(roots)
    for path in _files_read(arguments):
        try:
            allowed.resolve(path)
        except Refusal as refusal:
            raise InputError(str(refusal)) from None


def _files_read(arguments: argparse.Namespace) -> Iterator[str]:
    verb = arguments.verb
    paths = _local([path.rpartition("=")[0] for path in arguments.paths] if verb == "mix" else arguments.paths)
    if verb == "sort":  # whose operands are no patterns and no folders
        yield from paths
    elif verb in COMMANDS["corpora"]:  # their readers depend on what they find, so all files count
        yield from _found([*paths, *_local([path for name in _LISTS for path in getattr(arguments, name, None) or ()])])
        yield from _tokenizer_files(arguments.tokens if verb == "stats" else arguments.tokenizer)
    elif verb == "run":  # the same holds for a user's program
        yield from _found(paths)
    elif verb == "grep":
        from mrcore.engine.search.sources import Listing, find_sources

        listing = Listing(links=arguments.links)
        yield from [os.fsdecode(one.path) for path in paths for one in find_sources([os.fsencode(path)], listing)]
        yield from _local(arguments.pattern_files)
    else:
        is_table = verb != "streaming" and getattr(arguments, "field", "") is not None  # verbs for text have --field
        yield from _found(like(input_paths(arguments, is_table=is_table), paths))


def _local(paths: Iterable[str]) -> list[str]:
    """Leaves out datasets and URLs. The listing of a URL stays below the prefix that was checked."""
    return [path for path in paths if path != "-" and dataset_of(os.fsencode(path)) is None and not is_url(path)]


def _found(paths: Iterable[str | bytes]) -> list[str]:
    return [os.fsdecode(source.path) for source in find_inputs(paths, raw=True)]


def _tokenizer_files(path: str | None) -> list[str]:
    """Returns a tokenizer, and the configuration that is read from beside it."""
    if path is None:
        return []
    if os.path.isdir(path):
        return [os.path.join(path, name) for name in _TOKENIZER_FILES]
    return [path, os.path.join(os.path.dirname(path), _TOKENIZER_FILES[1])]
