"""Determines which epoch directories of a stream's output a reader must read.

::

    OUT/epoch-000000000012/                 the rows of an epoch
    OUT/epoch-000000000001-000000000064/    the rows of several epochs, merged into larger files
    OUT/_CURRENT                            lists the merged directories that are live

    _CURRENT := "mrcore-current 1" LF (name LF)*        in epoch order

A listed directory supersedes all others that hold any of its epochs. An unlisted merged directory is either not yet
committed or already superseded. The list is replaced atomically, so a reader that follows it always sees each row
exactly once.
"""

from __future__ import annotations

import os
import re
from bisect import bisect_right

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.errors import InputError, shown
from mrcore.storage.epochs.replaced import CURRENT
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import read_at, sidecar_file_exists, size_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

_HEAD = b"mrcore-current 1"
_NAME = rb"epoch-([0-9]+)(?:-([0-9]+))?"


def epochs_name(first: int, last: int) -> bytes:
    """Returns the name of the merged directory for the epochs ``first`` to ``last``."""
    return b"epoch-%012d-%012d" % (first, last)


def epochs_of(name: bytes) -> tuple[int, int] | None:
    """Parses a directory name into its first and last epoch. Returns None if it is not an epoch directory."""
    match = re.fullmatch(_NAME, name) if name.startswith(b"epoch-") else None
    return None if match is None else (int(match[1]), int(match[2] or match[1]))


class Current(NamedTuple):
    """The content of ``_CURRENT``: the live merged directories of a stream's output.

    Attributes:
        ranges: the first and the last epoch of each directory, in ascending order.
    """

    ranges: tuple[tuple[int, int], ...] = ()

    def is_live(self, name: bytes) -> bool:
        """Whether a directory should be read, which it should unless it holds superseded or uncommitted epochs."""
        epochs = epochs_of(name)
        if epochs is None:
            return True
        covering = self.covering_range(epochs)
        return covering == epochs if covering else epochs[0] == epochs[1]

    def covering_range(self, epochs: tuple[int, int]) -> tuple[int, int] | None:
        """Returns the range of the live merged directory that contains all these epochs, or None."""
        index = bisect_right(self.ranges, epochs[0], key=lambda bounds: bounds[0]) - 1
        return self.ranges[index] if index >= 0 and self.ranges[index][1] >= epochs[1] else None

    def text(self) -> bytes:
        """Serializes the list in the format of ``_CURRENT``."""
        return b"".join([line + b"\n" for line in (_HEAD, *[epochs_name(*epochs) for epochs in self.ranges])])


def read_current(folder: bytes) -> Current | None:
    """Reads an output's ``_CURRENT`` file. Returns None if there is none, in which case all directories are live.

    Raises:
        InputError: the file cannot be read, or has the format of another version of mrcore.
    """
    if is_url(path := os.path.join(folder, CURRENT)) and not sidecar_file_exists(path):
        return None
    try:
        with open_input(path) as fd, reading(path):
            head, *names = read_at(fd, size_of(fd), 0).splitlines()
    except ValueError:
        head = b""
        names = []
    except InputError as error:
        if isinstance(error.__cause__, FileNotFoundError):
            return None
        raise
    if head != _HEAD:
        raise InputError(f"unknown format of the epoch list: {shown(path)}: read it with a newer mrcore")
    return Current(tuple([epochs for name in names if (epochs := epochs_of(name)) is not None]))


def without_replaced(list_files: Callable[[], Iterable[bytes]]) -> list[bytes]:
    """Lists files with the given function, and drops those in epoch directories that are not live.

    If epochs were merged during the listing, lists the files again.
    """
    previous: dict[bytes, Current | None] = {}
    while True:
        paths = list(list_files())
        # _CURRENT is written before any epoch moves.
        latest = {output: read_current(output) for output in outputs_of(paths)}
        if all(current is None for current in latest.values()):
            return paths
        if latest == previous:
            return [path for path in paths if _is_live_file(path, latest)]
        previous = latest


def outputs_of(paths: Iterable[bytes]) -> list[bytes]:
    """Returns the distinct stream output directories whose epoch directories contain these files."""
    folders = [os.path.dirname(start) for start in dict.fromkeys([path[: path.rfind(b"/") + 1] for path in paths])]
    parents_and_names = [os.path.split(folder) for folder in folders]
    return list(dict.fromkeys([output for output, name in parents_and_names if epochs_of(name) is not None]))


def _is_live_file(path: bytes, currents: dict[bytes, Current | None]) -> bool:
    """Whether a file is in a live directory, according to the ``_CURRENT`` list of its output."""
    output, name = os.path.split(os.path.dirname(path))
    current = currents.get(output)
    return current is None or current.is_live(name)
