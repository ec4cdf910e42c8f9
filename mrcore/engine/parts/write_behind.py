"""Writes a part in a background thread, so that checksums, compression and I/O do not block a task running alone."""

from __future__ import annotations

import contextlib
import queue
import threading
from collections.abc import Callable, Iterator

_PIECE_BYTES = 256 << 10  # the maximum size of a piece of text queued for the writer thread
_PIECES_MAX = 4  # queued pieces at which the caller blocks


@contextlib.contextmanager
def write_behind(write: Callable[[bytes], None]) -> Iterator[Callable[[bytes | memoryview], None]]:
    """Yields a function that queues copies of its data for a background thread, which calls ``write`` in order.

    The thread is joined when the ``with`` block exits. An error from ``write`` is raised by a later call, or on exit.
    """
    pieces: queue.Queue[bytes | None] = queue.Queue(_PIECES_MAX)
    errors: list[Exception] = []

    def write_all() -> None:
        while (piece := pieces.get()) is not None:
            if not errors:  # keep draining after an error, so that the caller never blocks on a full queue
                try:
                    write(piece)
                except Exception as error:  # re-raised in the caller's thread
                    errors.append(error)

    def put(text: bytes | memoryview) -> None:
        if errors:
            raise errors[0]
        for start in range(0, len(text), _PIECE_BYTES):
            pieces.put(bytes(text[start : start + _PIECE_BYTES]))

    thread = threading.Thread(target=write_all, name="mrcore-write", daemon=True)
    thread.start()
    try:
        yield put
    finally:
        try:
            pieces.put(None)
        except BaseException:  # the attempt was interrupted here; that happens only once, so the retry succeeds
            pieces.put(None)
            raise
        finally:
            thread.join()
    if errors:
        raise errors[0]
