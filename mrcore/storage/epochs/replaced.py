"""Locates output files of a stream that were moved away after being merged into a larger file.

::

    OUT/epoch-000000000012/part-00000.csv              where a job listed the file
    OUT/_replaced/epoch-000000000012/part-00000.csv    where it stays for some minutes after the merge

This lets a job continue that started before the merge. :mod:`mrcore.streaming.sinks.merged_epochs` moves the files and
later removes them. Opening any other file has no extra cost.
"""

from __future__ import annotations

import re
from typing import TypeVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

REPLACED = b"_replaced"
CURRENT = b"_CURRENT"  # lists the merged directories; see mrcore.formats.discovery.epoch_folders
_IN_EPOCH = rb"(epoch-[0-9]+(?:-[0-9]+)?(?:/[^/]*)?)/?\Z"

T = TypeVar("T")


def replaced_path(path: bytes) -> bytes | None:
    """Returns the path under ``_replaced`` of an epoch directory or a file in it, or None for any other path."""
    match = re.search(_IN_EPOCH, path)
    if match is None or (match.start() and path[match.start() - 1 : match.start()] != b"/"):
        return None
    return path[: match.start()] + REPLACED + b"/" + match[1]


def with_replaced_fallback(path: bytes, operation: Callable[[bytes], T]) -> T:
    """Returns ``operation(path)``, retrying under ``_replaced`` if a stream has moved the file or directory there.

    Args:
        operation: must raise FileNotFoundError if its path does not exist.
    """
    try:
        return operation(path)
    except FileNotFoundError:
        moved_path = replaced_path(path)
        if moved_path is not None:
            try:
                return operation(moved_path)
            except FileNotFoundError:
                pass
        raise
