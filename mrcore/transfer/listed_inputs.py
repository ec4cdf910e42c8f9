"""Gives input files to other machines: those on lists that a worker has made for drivers.

A reader names a file by its number on the list, and its requests prove that it has the key of the list. So nothing else
of the disk can be read, and no file that has changed since it was listed, except by growing.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from mrcore.errors import InputError
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, FileState, changed, open_input, prefix_checksum, state_of
from mrcore.storage.inputs.remote_files import count_byte
from mrcore.wire.fetch_messages import WHOLE, Kind, bytes_behind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.transfer.outgoing import Outgoing
    from mrcore.wire.fetch_messages import Request, ServerEnd

_BYTES = 256  # values of a byte


class ListedFile(NamedTuple):
    """A file on a list, as it was then.

    Attributes:
        path: absolute.
        packing: the format in which it is compressed, if it is.
        checksum: of samples of its bytes, by which it is known when it has grown; None: it may not grow.
    """

    path: bytes
    state: FileState
    packing: str
    checksum: int | None = None

    def is_intact(self, fd: int) -> bool:
        """Whether the open file is unchanged, or has only grown."""
        if state_of(os.fstat(fd)) == self.state:
            return True
        return self.checksum is not None and prefix_checksum(fd, self.state.size, SAMPLED_BYTES) == self.checksum


class InputList(NamedTuple):
    """A list, as drivers get it.

    Attributes:
        name, key: for requests.
        addresses: of the data port that answers them.
    """

    name: str
    key: bytes
    addresses: tuple[str, ...]
    files: tuple[ListedFile, ...]

    def __repr__(self) -> str:
        return f"InputList({self.name!r})"  # without the key


def answer_input(out: Outgoing, end: ServerEnd, request: Request, files: Sequence[ListedFile]) -> None:
    """Answers a request for a range of a file, or for how often a byte occurs in it.

    Raises:
        InputError: the request makes no sense, or the file has changed while it was sent. The connection has to end.
    """
    fetch = request.fetch
    (number, *others) = request.fetch.names
    if others or not number.isdecimal() or int(number) >= len(files) or fetch.partition >= _BYTES:
        raise InputError("a request for a file that is not in the list")
    file = files[int(number)]
    has_begun = False
    try:
        with open_input(file.path, file.state) as fd:
            if not file.is_intact(fd):
                raise changed(file.path)
            size = bytes_behind(file.state.size, fetch.offset, fetch.bytes_max)
            if fetch.partition == WHOLE:
                has_begun = True
                out.put(end.answer(request, 0, Kind.FILE, file.state.size))
                out.copy(fd, fetch.offset, size)
            else:
                count = count_byte(fd, bytes([fetch.partition]), fetch.offset, fetch.offset + size)
        if fetch.partition != WHOLE:
            out.put(end.answer(request, 0, Kind.COUNT, count))
    except InputError:
        if has_begun:
            raise
        out.put(end.answer(request, 0, Kind.MISSING))
    out.flush()
