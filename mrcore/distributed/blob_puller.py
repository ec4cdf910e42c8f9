"""Downloads missing blobs from a peer into a blob store, one at a time. The caller does the socket I/O."""

from __future__ import annotations

import contextlib
from typing import NamedTuple

from mrcore.errors import CorruptionError, InputError, MrcoreError
from mrcore.storage.inputs.blobs import UNWRITTEN, name_of_bytes, read_piece
from mrcore.wire.blob_messages import PIECE_BYTES, AskPiece, BlobPiece

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.inputs.blobs import BlobStore, BlobWriter

PIECES_IN_FLIGHT_MAX = 4
"""The limit on outstanding piece requests.

It is high enough to keep a high-latency link busy, and low enough not to hold up other messages.
"""


class _PendingBlob(NamedTuple):
    """The size of a requested blob, and the callbacks that wait for it."""

    size: int
    callbacks: list[Callable[[MrcoreError | None], None]]


class BlobPuller:
    """Downloads blobs from one peer. The caller passes each received :class:`BlobPiece` to :meth:`receive_piece`.

    Args:
        store: receives the blobs.
        ask: sends a piece request to the peer. The caller must call :meth:`restart` after reconnecting.

    Attributes:
        switch_peer: called with the name of a blob that is missing or wrong on the peer. Returns True if it has
            redirected later requests to another peer, in which case the download starts again.
    """

    def __init__(self, store: BlobStore, ask: Callable[[AskPiece], None]) -> None:
        self._store = store
        self._ask = ask
        self._pending: dict[str, _PendingBlob] = {}
        self._writer: BlobWriter | None = None  # for the first pending blob
        self.switch_peer: Callable[[str], bool] = lambda name: False
        self._requested_offset = 0  # the offset up to which pieces of the current blob have been requested

    def request_blob(self, name: str, size: int, on_done: Callable[[MrcoreError | None], None]) -> None:
        """Requests a blob, and calls ``on_done`` with None once the store has it, or with the error on failure.

        If the store already has the blob, ``on_done`` is called immediately.
        """
        if name in self._store or self._store.unwritten(name):
            on_done(None)
            return
        self._pending.setdefault(name, _PendingBlob(size, [])).callbacks.append(on_done)
        self._request_pieces()

    def receive_piece(self, piece: BlobPiece) -> None:
        """Writes a received piece to the current blob, and requests more pieces.

        An unexpected piece, such as one requested on an earlier connection, is ignored. The exception is a memory-only
        blob, which the peer may push without a request.
        """
        writer = self._writer
        if not piece.offset and piece.data.startswith(UNWRITTEN) and name_of_bytes(piece.data) == piece.blob:
            self._store.keep_unwritten(piece.blob, piece.data)
            if writer is not None and writer.name == piece.blob:
                self._end_download(writer, None)
                self._request_pieces()
            return
        if writer is None or (piece.blob, piece.offset) != (writer.name, writer.written):
            return
        try:
            size = min(PIECE_BYTES, writer.size - writer.written)
            if len(piece.data) < size:
                raise _file_changed_error()
            writer.write(piece.data[:size])  # an input file may have grown
        except MrcoreError as error:
            self._end_download(writer, error)
        else:
            if writer.written == writer.size:
                self._finish(writer)
        self._request_pieces()

    def restart(self) -> None:
        """Repeats the requests for the pieces that have not arrived."""
        if self._writer is not None:
            self._requested_offset = self._writer.written
        self._request_pieces()

    def close(self) -> None:
        """Deletes the partial file and drops all pending requests without calling their callbacks."""
        self._pending.clear()
        if self._writer is not None:
            self._writer.clean_up()
            self._writer = None

    def _request_pieces(self) -> None:
        """Requests the next pieces of the current blob, or starts the next pending blob."""
        while self._writer is None and self._pending:
            name, pending = next(iter(self._pending.items()))
            # Another puller has downloaded it. Starting again would remove it while a job uses it.
            if name in self._store:
                self._run_callbacks(name, None)
                continue
            try:
                self._writer = self._store.begin(name, pending.size)
                self._requested_offset = 0
            except MrcoreError as error:
                self._run_callbacks(name, error)
            else:
                if not pending.size:
                    self._finish(self._writer)
        writer = self._writer
        while writer is not None and self._requested_offset < min(
            writer.size, writer.written + PIECES_IN_FLIGHT_MAX * PIECE_BYTES
        ):
            self._ask(AskPiece(writer.name, self._requested_offset))
            self._requested_offset += PIECE_BYTES

    def _finish(self, writer: BlobWriter) -> None:
        """Verifies and stores a fully received blob, and ends its download."""
        try:
            writer.finish()
        except CorruptionError:
            self._end_download(writer, _file_changed_error())
        except MrcoreError as error:
            self._end_download(writer, error)
        else:
            self._end_download(writer, None)

    def _end_download(self, writer: BlobWriter, error: MrcoreError | None) -> None:
        """Closes the writer and reports the outcome, unless the blob will be retried from another peer."""
        self._writer = None
        writer.clean_up()
        if not (isinstance(error, InputError) and self.switch_peer(writer.name)):
            self._run_callbacks(writer.name, error)

    def _run_callbacks(self, name: str, error: MrcoreError | None) -> None:
        for callback in self._pending.pop(name).callbacks:
            callback(error)


def _file_changed_error() -> InputError:
    return InputError("a file of the job is missing, or has changed since the job started: run the job again")


def piece_of(store: BlobStore, request: AskPiece) -> BlobPiece:
    """Returns the requested piece of a blob. Its data is empty if the store does not have the blob."""
    data = store.unwritten(request.blob)
    with contextlib.suppress(KeyError, OSError):  # the blob is not on disk
        data = read_piece(store.path(request.blob), request.offset, PIECE_BYTES)
    return BlobPiece(request.blob, request.offset, data)
