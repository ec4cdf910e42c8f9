"""Finds files of a stream's output whose rows are in a larger file by now.

::

    OUT/epoch-000000000012/part-00000.csv              where a job has found the file
    OUT/_replaced/epoch-000000000012/part-00000.csv    where it is now, for some minutes

So a job that began before the larger file was there goes on; :mod:`mrcore.streaming.sinks.merged_epochs` moves and
removes them. For all other files, this costs nothing.
"""

from __future__ import annotations

import re
from typing import TypeVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

REPLACED = b"_replaced"
CURRENT = b"_CURRENT"  # the list of the larger folders; see mrcore.formats.discovery.epoch_folders
_IN_EPOCH = rb"(epoch-[0-9]+(?:-[0-9]+)?(?:/[^/]*)?)/?\Z"

T = TypeVar("T")


def replaced_path(path: bytes) -> bytes | None:
    """Returns where the folder of an epoch, or a file in it, would be; None: the path names something else."""
    found = re.search(_IN_EPOCH, path)
    if found is None or (found.start() and path[found.start() - 1 : found.start()] != b"/"):
        return None
    return path[: found.start()] + REPLACED + b"/" + found[1]


def where_it_is(path: bytes, do: Callable[[bytes], T]) -> T:
    """Does something with a file or folder at its place, or at that which it has now.

    Args:
        do: raises a FileNotFoundError if there is nothing.
    """
    try:
        return do(path)
    except FileNotFoundError:
        moved = replaced_path(path)
        if moved is not None:
            try:
                return do(moved)
            except FileNotFoundError:
                pass
        raise
