"""The folders of a stream's output, and which of them have the rows that a reader wants.

::

    OUT/epoch-000000000012/                 the rows of an epoch
    OUT/epoch-000000000001-000000000064/    those of several epochs, in larger files
    OUT/_CURRENT                            names the folders of several epochs that count

    _CURRENT := "mrcore-current 1" LF (name LF)*        by the numbers of their epochs

A folder that the list names takes the place of all others that have some of its epochs. A folder of several epochs that
the list does not name is not there yet, or not any more. The list is replaced as a whole. So whoever follows it has
each row once, at any moment.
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
from mrcore.storage.inputs.remote_files import is_beside_output, read_at, size_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

_HEAD = b"mrcore-current 1"
_NAME = rb"epoch-([0-9]+)(?:-([0-9]+))?"


def epochs_name(first: int, last: int) -> bytes:
    """Returns the name of the folder that has several epochs."""
    return b"epoch-%012d-%012d" % (first, last)


def epochs_of(name: bytes) -> tuple[int, int] | None:
    """Returns the first and the last epoch that a folder has; None: it is none of epochs."""
    found = re.fullmatch(_NAME, name) if name.startswith(b"epoch-") else None
    return None if found is None else (int(found[1]), int(found[2] or found[1]))


class Current(NamedTuple):
    """The folders of several epochs that count.

    Attributes:
        ranges: the first and the last epoch of each, in their order.
    """

    ranges: tuple[tuple[int, int], ...] = ()

    def counts(self, name: bytes) -> bool:
        """Whether the rows of a folder are wanted."""
        epochs = epochs_of(name)
        if epochs is None:
            return True
        taker = self.taker(epochs)
        return taker == epochs if taker else epochs[0] == epochs[1]

    def taker(self, epochs: tuple[int, int]) -> tuple[int, int] | None:
        """Returns the folder that has all of these epochs; None: there is none."""
        at = bisect_right(self.ranges, epochs[0], key=lambda found: found[0]) - 1
        return self.ranges[at] if at >= 0 and self.ranges[at][1] >= epochs[1] else None

    def text(self) -> bytes:
        """Returns what the file has."""
        return b"".join([line + b"\n" for line in (_HEAD, *[epochs_name(*epochs) for epochs in self.ranges])])


def read_current(folder: bytes) -> Current | None:
    """Returns the list of an output; None: it has none, so all folders in it count.

    Raises:
        InputError: it cannot be read, or another version of mrcore has written it.
    """
    if is_url(path := os.path.join(folder, CURRENT)) and not is_beside_output(path):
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


def without_replaced(look: Callable[[], Iterable[bytes]]) -> list[bytes]:
    """Returns the files that a look finds, but for those of epochs whose rows are in other files.

    If such epochs were merged during the look, it looks again.
    """
    before: dict[bytes, Current | None] = {}
    while True:
        paths = list(look())
        now = {output: read_current(output) for output in outputs_of(paths)}  # written before any epoch has moved
        if all(current is None for current in now.values()):
            return paths
        if now == before:
            return [path for path in paths if _counts(path, now)]
        before = now


def outputs_of(paths: Iterable[bytes]) -> list[bytes]:
    """Returns the folders that have epochs with these files."""
    folders = [os.path.dirname(start) for start in dict.fromkeys([path[: path.rfind(b"/") + 1] for path in paths])]
    found = [os.path.split(folder) for folder in folders]
    return list(dict.fromkeys([output for output, name in found if epochs_of(name) is not None]))


def _counts(path: bytes, currents: dict[bytes, Current | None]) -> bool:
    output, name = os.path.split(os.path.dirname(path))
    current = currents.get(output)
    return current is None or current.counts(name)
