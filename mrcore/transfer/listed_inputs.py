"""Serves input files to other machines, from the file lists that a worker has created for drivers.

A reader names a file by its index in the list, and authenticates with the list's key. So no other file can be read, nor
one that has changed since it was listed, except by appending.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from mrcore.errors import InputError
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, FileState, changed, open_input, prefix_checksum, state_of
from mrcore.storage.inputs.remote_files import count_byte
from mrcore.wire.fetch_messages import WHOLE, Kind, answer_body_size

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.transfer.outgoing import Outgoing
    from mrcore.wire.fetch_messages import Request, ServerEnd

_BYTES = 256  # values of a byte


class ListedFile(NamedTuple):
    """A file in a list, with its state at the time of listing.

    Attributes:
        path: its absolute path.
        packing: its compression format, if any.
        checksum: a checksum of samples of its bytes, which identifies it after it has grown. None if it must not grow.
    """

    path: bytes
    state: FileState
    packing: str
    checksum: int | None = None

    def is_intact(self, fd: int) -> bool:
        """Returns whether the open file is unchanged, or has only grown."""
        if state_of(os.fstat(fd)) == self.state:
            return True
        return self.checksum is not None and prefix_checksum(fd, self.state.size, SAMPLED_BYTES) == self.checksum


class InputList(NamedTuple):
    """A list of input files, as sent to a driver.

    Attributes:
        name, key: identify and authenticate requests for its files.
        addresses: the addresses of the data port that serves them.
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
        InputError: the request is invalid, or the file changed while it was sent. The connection must be closed.
    """
    fetch = request.fetch
    (number, *extra_names) = request.fetch.names
    if extra_names or not number.isdecimal() or int(number) >= len(files) or fetch.partition >= _BYTES:
        raise InputError("the requested file is not in the list of inputs")
    file = files[int(number)]
    has_begun = False
    try:
        with open_input(file.path, file.state) as fd:
            if not file.is_intact(fd):
                raise changed(file.path)
            size = answer_body_size(file.state.size, fetch.offset, fetch.bytes_max)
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
