"""Gives parts of datasets to readers, and takes parts from drivers, by the data port of a worker.

What a reader gets was compared with its checksums just before. If some bytes fail, the reader asks another holder for
these, and the coordinator hears that the copy is damaged.

Readers have the same key as the driver that writes. So parts are taken only while their dataset is being written, and
none takes the place of one that is here.
"""

from __future__ import annotations

import contextlib
import functools
import threading
import time

from mrcore.errors import BudgetError, CorruptionError, DiskFullError, InputError, ProtocolError
from mrcore.storage.outputs.checked_parts import BLOCK_BYTES
from mrcore.wire.dataset_messages import PARTS_MAX, HeldPart, list_name
from mrcore.wire.fetch_messages import WHOLE, Kind, Store, bytes_behind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.distributed.datasets.part_store import PartStore
    from mrcore.storage.outputs.checked_parts import CheckedFile, CheckedWriter
    from mrcore.transfer.outgoing import Outgoing
    from mrcore.transfer.segment_server import SegmentServer
    from mrcore.wire.fetch_messages import Fetch, Request, ServerEnd

IDLE_S = 60.0
"""A driver that has sent nothing for so long has gone, and what it has sent of a part is removed."""
UPLOADS_MAX = 256  # parts that drivers send at a time
BUSY_MS = 500
_BYTES = 256  # values of a byte


class PartPort:
    """See the module. Requests are answered on the threads of their connections.

    Args:
        store: has the parts.
        server: the data port.
    """

    def __init__(self, store: PartStore, server: SegmentServer) -> None:
        self._store = store
        self._server = server
        # What is written, or None: there is no room, and further pieces are on their way; and when the last one came.
        self._uploads: dict[tuple[str, int, str], tuple[CheckedWriter | None, float]] = {}
        self._open: dict[str, None] = {}  # datasets that are being written
        self._lock = threading.Lock()

    def serve(self, dataset: str, key: bytes) -> None:
        """Gives parts of a dataset from now on, and takes some while it is open."""
        self._server.serve_by(list_name(dataset), key, functools.partial(self._answer, dataset=dataset))

    def open(self, dataset: str) -> None:
        """Lets drivers give parts of a dataset."""
        self._open[dataset] = None

    def shut(self, dataset: str) -> None:
        """Takes no parts of a dataset any more, also none that have begun to come."""
        self._open.pop(dataset, None)

    def forget(self, dataset: str) -> None:
        """Gives and takes no parts of a dataset any more."""
        self._server.forget(list_name(dataset))

    def rest(self, idle_s: float = IDLE_S) -> None:
        """Removes what drivers have sent that are gone."""
        with self._lock:
            old = [key for key, (_, seen) in self._uploads.items() if time.monotonic() - seen >= idle_s]
            gone = [(dataset, self._uploads.pop((dataset, part, name))[0]) for dataset, part, name in old]
        for dataset, writer in gone:
            if writer is not None:
                self._store.abandon(dataset, writer)

    def _answer(self, out: Outgoing, end: ServerEnd, request: Request, dataset: str) -> None:
        if isinstance(request.asked, Store):
            out.put(end.answer(request, 0, *self._take(dataset, request.asked)))
            return out.flush()
        fetch = request.fetch
        (number, *others) = request.fetch.names
        if others or not number.isdecimal() or int(number) >= PARTS_MAX or fetch.partition >= _BYTES:
            raise InputError("a request for a part that is not in the dataset")
        has_begun = False
        try:
            with contextlib.closing(self._store.open(dataset, int(number))) as file:
                for piece in _pieces(file, fetch):
                    if isinstance(piece, int):
                        out.put(end.answer(request, 0, Kind.COUNT, piece))
                        continue
                    if not has_begun:
                        out.put(end.answer(request, 0, Kind.FILE, file.size))
                    has_begun = True
                    out.put(piece)
        except (CorruptionError, InputError) as error:
            self._store.doubt(dataset, int(number), error)
            if has_begun:
                out.flush()  # what is right, so that the reader goes on behind it
                raise
            out.put(end.answer(request, 0, Kind.DAMAGED if isinstance(error, CorruptionError) else Kind.MISSING))
        return out.flush()

    # ---- parts that drivers send ------------------------------------------------------------------

    def _take(self, dataset: str, piece: Store) -> tuple[Kind, int]:
        """Takes a piece of a part; returns what to answer.

        Raises:
            ProtocolError: it is not the next piece, or the dataset is not open. The driver begins again.
        """
        key = dataset, piece.part, piece.upload
        with self._lock:
            if self._uploads.get(key, ("", 0.0))[0] is None:
                return Kind.FULL, 0
            writer, _ = self._uploads.pop(key, (None, 0.0))
            if writer is None and len(self._uploads) >= UPLOADS_MAX:
                return Kind.BUSY, BUSY_MS
        is_next = piece.part < PARTS_MAX and piece.size == (0 if writer is None else writer.size)
        if not is_next or dataset not in self._open:
            if writer is not None:
                self._store.abandon(dataset, writer)
            raise ProtocolError("a chunk of a part is out of order, or its dataset is not being written")
        try:
            if writer is None:
                writer = self._store.begin(dataset, piece.part, piece.upload)
            if piece.check:
                ended = writer
                writer = None
                self._store.end(ended, HeldPart(dataset, piece.part, piece.size, piece.check), replaces=False)
                return Kind.STORED, piece.size
            writer.write(piece.data)
        except CorruptionError:
            return Kind.DAMAGED, 0
        except (BudgetError, DiskFullError):
            if writer is not None:
                self._store.abandon(dataset, writer)
            writer = None
        with self._lock:
            self._uploads[key] = writer, time.monotonic()
        return (Kind.FULL, 0) if writer is None else (Kind.STORED, writer.size)


def _pieces(file: CheckedFile, fetch: Fetch) -> Iterator[int | memoryview]:
    """Yields what a reader wants: how often a byte occurs, or the bytes of a range, each piece from one block."""
    at = fetch.offset
    stop = fetch.offset + bytes_behind(file.size, fetch.offset, fetch.bytes_max)
    if fetch.partition != WHOLE:
        yield file.count(fetch.partition, at, stop)
        return
    piece = memoryview(bytearray(BLOCK_BYTES))
    while True:
        size = min(stop, (at // BLOCK_BYTES + 1) * BLOCK_BYTES) - at
        file.read_into(piece[:size], at)
        yield piece[:size]
        at += size
        if at >= stop:
            return
