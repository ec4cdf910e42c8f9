"""Sends files to workers, which keep them as parts of a dataset. Each part goes to one worker; others copy it there."""

from __future__ import annotations

import contextlib
import math
import os
import time
from threading import Event
from typing import NamedTuple

from xxhash import xxh3_64

from mrcore.errors import DiskFullError, MrcoreError, ProtocolError, shown
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import read_at
from mrcore.transfer.connection_pool import keep_connection, take_connection
from mrcore.transfer.remote_reader import CUT, SILENCE_S, DataConnection
from mrcore.wire.dataset_messages import list_name
from mrcore.wire.fetch_messages import PIECE_BYTES_MAX, Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.wire.dataset_messages import Holder

READ_BYTES = 18 * PIECE_BYTES_MAX  # about a MiB
AHEAD = 32  # pieces that are on their way without an answer
SYNC_S = 300.0
"""How long a worker may need at the end of a part, until its disk has all of it."""
PATIENCE_S = 30.0
_PAUSE_S = 0.5


class SentPart(NamedTuple):
    """What was sent: bytes, and XXH3-64 of them."""

    size: int
    check: bytes


def send_part(
    holders: Sequence[Holder], dataset: str, key: bytes, number: int, path: bytes, is_over: Event | None = None
) -> SentPart:
    """Sends a file to the first worker that takes it. Which one is asked first depends on the number.

    Args:
        is_over: nobody wants the part any more when it is set.

    Raises:
        DiskFullError: none of them has room.
        MrcoreError: none of them takes it, or the file cannot be read.
    """
    addresses = [one for at in range(len(holders)) for one in holders[(at + number) % len(holders)].addresses]
    give_up = math.inf
    last = MrcoreError("no worker is available")
    while addresses:
        for address in list(addresses):
            try:
                return _send(address, dataset, key, number, path, is_over or Event())
            except DiskFullError as error:
                addresses.remove(address)
                last = error
            except CUT as error:
                last = MrcoreError(f"cannot send {shown(path)} to the worker at {address}: {error}: see its log")
                give_up = min(give_up, time.monotonic() + PATIENCE_S)  # a large part may have taken longer until now
        if addresses and time.monotonic() >= give_up:
            break
        time.sleep(_PAUSE_S if addresses else 0)
    raise last


def _send(address: str, dataset: str, key: bytes, number: int, path: bytes, is_over: Event) -> SentPart:
    connection = take_connection(address, list_name(dataset))
    if connection is not None:
        with contextlib.suppress(*CUT):  # the other side ends a connection on which nothing was said for a while
            return _send_on(connection, address, dataset, number, path, is_over)
    return _send_on(DataConnection(address, list_name(dataset), key), address, dataset, number, path, is_over)


def _send_on(
    connection: DataConnection, address: str, dataset: str, number: int, path: bytes, is_over: Event
) -> SentPart:
    """Sends a file on a connection, and leaves that to the next part."""
    upload = os.urandom(8).hex()
    size = 0
    check = xxh3_64()
    ahead = 0
    try:
        for piece in _pieces(path):
            if is_over.is_set():
                raise MrcoreError("writing the dataset was cancelled")
            connection.give(number, upload, size, piece)
            check.update(piece)
            size = size + len(piece)
            ahead = ahead + 1
            if ahead > AHEAD:
                _take_answer(connection, address)
                ahead -= 1
        connection.give(number, upload, size, b"", check.digest())
        connection.wait_longer(SYNC_S)
        for _ in range(ahead + 1):
            _take_answer(connection, address)
    except BaseException:
        connection.close()
        raise
    connection.wait_longer(SILENCE_S)
    keep_connection(address, list_name(dataset), connection)
    return SentPart(size, check.digest())


def _pieces(path: bytes) -> Iterator[bytes]:
    with open_input(path) as fd:
        offset = 0
        while data := read_at(fd, READ_BYTES, offset):
            offset += len(data)
            for start in range(0, len(data), PIECE_BYTES_MAX):
                yield data[start : start + PIECE_BYTES_MAX]


def _take_answer(connection: DataConnection, address: str) -> None:
    answer = connection.answer()
    if answer.kind is Kind.FULL:
        how = "free some, or raise its --disk"
        raise DiskFullError(f"no space left for parts of datasets on the worker at {address}: {how}")
    if answer.kind is not Kind.STORED:
        raise ProtocolError(f"it answers with {answer.kind.name.lower()}")
