"""Gets the blobs that a store lacks over a connection, one after the other, without a socket."""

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

ASKED_MAX = 4
"""Pieces that are asked for and have not come: enough to keep a long way busy, and few enough for other messages."""


class _Wanted(NamedTuple):
    size: int
    told: list[Callable[[MrcoreError | None], None]]


class BlobPuller:
    """Asks one peer for blobs. The caller sends what ``ask`` gets, and passes on each :class:`BlobPiece` that comes.

    Args:
        store: takes the blobs.
        ask: sends a message. The caller calls :meth:`restart` when another connection has taken the place of this one.

    Attributes:
        turn: hears of a blob that the peer does not have rightly; returns whether another peer is asked from now on.
    """

    def __init__(self, store: BlobStore, ask: Callable[[AskPiece], None]) -> None:
        self._store = store
        self._ask = ask
        self._wanted: dict[str, _Wanted] = {}
        self._writer: BlobWriter | None = None  # of the first one that is wanted
        self.turn: Callable[[str], bool] = lambda name: False
        self._asked = 0  # offset up to which pieces of it were asked for

    def want(self, name: str, size: int, told: Callable[[MrcoreError | None], None]) -> None:
        """Calls ``told`` as soon as the store has a blob: at once if it has it. With an error, it will not get it."""
        if name in self._store or self._store.unwritten(name):
            told(None)
            return
        self._wanted.setdefault(name, _Wanted(size, [])).told.append(told)
        self._go_on()

    def take(self, piece: BlobPiece) -> None:
        """Takes a piece. One that was not asked for, as on a connection before this one, is ignored.

        An unwritten blob need not be asked for.
        """
        writer = self._writer
        if not piece.offset and piece.data.startswith(UNWRITTEN) and name_of_bytes(piece.data) == piece.blob:
            self._store.keep_unwritten(piece.blob, piece.data)
            if writer is not None and writer.name == piece.blob:
                self._end(writer, None)
                self._go_on()
            return
        if writer is None or (piece.blob, piece.offset) != (writer.name, writer.written):
            return
        try:
            size = min(PIECE_BYTES, writer.size - writer.written)
            if len(piece.data) < size:
                raise _changed()
            writer.write(piece.data[:size])  # an input file may have grown
        except MrcoreError as error:
            self._end(writer, error)
        else:
            if writer.written == writer.size:
                self._finish(writer)
        self._go_on()

    def restart(self) -> None:
        """Asks again for what has not come."""
        if self._writer is not None:
            self._asked = self._writer.written
        self._go_on()

    def close(self) -> None:
        """Leaves no unfinished file. Nobody is told any more."""
        self._wanted.clear()
        if self._writer is not None:
            self._writer.leave()
            self._writer = None

    def _go_on(self) -> None:
        """Asks for the next pieces of the blob that is being written, or begins the next blob."""
        while self._writer is None and self._wanted:
            name, wanted = next(iter(self._wanted.items()))
            if name in self._store:  # another puller has brought it, and to begin anew would take it from its job
                self._tell(name, None)
                continue
            try:
                self._writer = self._store.begin(name, wanted.size)
                self._asked = 0
            except MrcoreError as error:
                self._tell(name, error)
            else:
                if not wanted.size:
                    self._finish(self._writer)
        writer = self._writer
        while writer is not None and self._asked < min(writer.size, writer.written + ASKED_MAX * PIECE_BYTES):
            self._ask(AskPiece(writer.name, self._asked))
            self._asked += PIECE_BYTES

    def _finish(self, writer: BlobWriter) -> None:
        try:
            writer.finish()
        except CorruptionError:
            self._end(writer, _changed())
        except MrcoreError as error:
            self._end(writer, error)
        else:
            self._end(writer, None)

    def _end(self, writer: BlobWriter, error: MrcoreError | None) -> None:
        self._writer = None
        writer.leave()
        if not (isinstance(error, InputError) and self.turn(writer.name)):
            self._tell(writer.name, error)

    def _tell(self, name: str, error: MrcoreError | None) -> None:
        for told in self._wanted.pop(name).told:
            told(error)


def _changed() -> InputError:
    return InputError("a file of the job is missing, or has changed since the job started: run the job again")


def piece_of(store: BlobStore, ask: AskPiece) -> BlobPiece:
    """Returns the answer of a process that has a store."""
    data = store.unwritten(ask.blob)
    with contextlib.suppress(KeyError, OSError):  # it is gone
        data = read_piece(store.path(ask.blob), ask.offset, PIECE_BYTES)
    return BlobPiece(ask.blob, ask.offset, data)
