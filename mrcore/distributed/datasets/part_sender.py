"""Uploads files to workers as dataset parts. Each part is sent to one worker, from which the others copy it."""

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
from mrcore.transfer.remote_reader import CONNECTION_ERRORS, SILENCE_S, DataConnection
from mrcore.wire.dataset_messages import list_name
from mrcore.wire.fetch_messages import PIECE_BYTES_MAX, Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.wire.dataset_messages import Holder

READ_BYTES = 18 * PIECE_BYTES_MAX  # about a MiB
UNACKNOWLEDGED_MAX = 32  # the limit on unacknowledged pieces
SYNC_S = 300.0
"""How long a worker may take to sync a completed part to disk."""
UPLOAD_RETRY_S = 30.0
_PAUSE_S = 0.5


class SentPart(NamedTuple):
    """The size in bytes and the XXH3-64 checksum of an uploaded part."""

    size: int
    check: bytes


def send_part(
    holders: Sequence[Holder], dataset: str, key: bytes, number: int, path: bytes, is_over: Event | None = None
) -> SentPart:
    """Uploads a file to the first worker that accepts it. The part number determines which is tried first.

    Args:
        is_over: cancels the upload when set.

    Raises:
        DiskFullError: no worker has enough free space.
        MrcoreError: no worker accepts the part, or the file cannot be read.
    """
    addresses = [
        address for index in range(len(holders)) for address in holders[(index + number) % len(holders)].addresses
    ]
    deadline = math.inf
    last_error = MrcoreError("no worker is available")
    while addresses:
        for address in list(addresses):
            try:
                return _send(address, dataset, key, number, path, is_over or Event())
            except DiskFullError as error:
                addresses.remove(address)
                last_error = error
            except CONNECTION_ERRORS as error:
                last_error = MrcoreError(f"cannot send {shown(path)} to the worker at {address}: {error}: see its log")
                # The timeout starts at the first failure, because a large part may take longer than it to send.
                deadline = min(deadline, time.monotonic() + UPLOAD_RETRY_S)
        if addresses and time.monotonic() >= deadline:
            break
        time.sleep(_PAUSE_S if addresses else 0)
    raise last_error


def _send(address: str, dataset: str, key: bytes, number: int, path: bytes, is_over: Event) -> SentPart:
    """Uploads a file to one address, on a pooled connection if that works and otherwise on a new one."""
    connection = take_connection(address, list_name(dataset))
    if connection is not None:
        with contextlib.suppress(*CONNECTION_ERRORS):  # the worker closes idle connections
            return _send_on(connection, address, dataset, number, path, is_over)
    return _send_on(DataConnection(address, list_name(dataset), key), address, dataset, number, path, is_over)


def _send_on(
    connection: DataConnection, address: str, dataset: str, number: int, path: bytes, is_over: Event
) -> SentPart:
    """Uploads a file on a connection, and then returns the connection to the pool."""
    upload = os.urandom(8).hex()
    size = 0
    check = xxh3_64()
    unacknowledged = 0
    try:
        for piece in _pieces(path):
            if is_over.is_set():
                raise MrcoreError("writing the dataset was cancelled")
            connection.give(number, upload, size, piece)
            check.update(piece)
            size = size + len(piece)
            unacknowledged = unacknowledged + 1
            if unacknowledged > UNACKNOWLEDGED_MAX:
                _await_acknowledgement(connection, address)
                unacknowledged -= 1
        connection.give(number, upload, size, b"", check.digest())
        connection.set_timeout(SYNC_S)
        for _ in range(unacknowledged + 1):
            _await_acknowledgement(connection, address)
    except BaseException:
        connection.close()
        raise
    connection.set_timeout(SILENCE_S)
    keep_connection(address, list_name(dataset), connection)
    return SentPart(size, check.digest())


def _pieces(path: bytes) -> Iterator[bytes]:
    with open_input(path) as fd:
        offset = 0
        while data := read_at(fd, READ_BYTES, offset):
            offset += len(data)
            for start in range(0, len(data), PIECE_BYTES_MAX):
                yield data[start : start + PIECE_BYTES_MAX]


def _await_acknowledgement(connection: DataConnection, address: str) -> None:
    """Reads the reply to one piece, and raises an error unless the worker stored it."""
    answer = connection.answer()
    if answer.kind is Kind.FULL:
        remedy = "free some disk space, or raise the worker's --disk"
        raise DiskFullError(f"no space left for parts of datasets on the worker at {address}: {remedy}")
    if answer.kind is not Kind.STORED:
        raise ProtocolError(f"the worker rejected the upload with the status {answer.kind.name.lower()}")
