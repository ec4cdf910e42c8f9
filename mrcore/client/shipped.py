"""Packs the working directory of a Hadoop Streaming job for the service."""

from __future__ import annotations

import contextlib
import os

from mrcore.client.bundle import bundle_of_files
from mrcore.stages.hadoop.shipped_files import ShippedFiles
from mrcore.stages.hadoop.syntax import words_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

_PROGRAMS = ("mapper", "combiner", "reducer")
_BUILT_IN = ("aggregate", "NONE")  # built-in reducers; never file names, even if such a file exists


def shipped_bundle(files: Iterable[str], options: Mapping[str, object]) -> tuple[bytes | None, dict[str, object]]:
    """Zips ``files`` and the local files that the mapper, combiner and reducer commands name.

    Returns the zip (None without files), and the options with the commands rewritten to use the shipped copies.

    Args:
        files: files and directories, each as ``PATH`` or ``PATH#NAME``.

    Raises:
        InputError: a file cannot be read.
        UsageError: two files have the same name, or the files are too large.
    """
    new_options = dict(options)
    with contextlib.ExitStack() as copies:
        shipped = ShippedFiles(copies)
        for path in files:
            shipped.add(path, may_rename=True)
        for name in _PROGRAMS:
            if isinstance(command := options.get(name), str) and command not in _BUILT_IN:
                words = shipped.for_command(words_of(command))
                if words != words_of(command):
                    new_options[name] = " ".join([_quoted(os.fsdecode(word)) for word in words])
        sources = {os.fsdecode(path): source for path, (_, source) in shipped.data_files(is_local=True).items()}
        return bundle_of_files(sources) if sources else None, new_options


def _quoted(word: str) -> str:
    """Quotes a word of a Hadoop command. Hadoop has no escapes, so a word never contains both kinds of quotes."""
    return f'"{word}"' if "'" in word else f"'{word}'"
