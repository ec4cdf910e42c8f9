"""Writes a part in a thread of its own, so that checksum, codec and disk do not hold up a task that runs alone."""

from __future__ import annotations

import contextlib
import queue
import threading
from collections.abc import Callable, Iterator

_PIECE_BYTES = 256 << 10
_PIECES_MAX = 4  # that wait


@contextlib.contextmanager
def write_behind(write: Callable[[bytes], None]) -> Iterator[Callable[[bytes | memoryview], None]]:
    """Yields a function that has ``write`` called later with copies of its text, in order.

    When the statement ends, so has the thread. An error of ``write`` is raised by a later call, or by the statement.
    """
    pieces: queue.Queue[bytes | None] = queue.Queue(_PIECES_MAX)
    errors: list[Exception] = []

    def write_all() -> None:
        while (piece := pieces.get()) is not None:
            if not errors:  # it goes on taking pieces, so that the caller never waits in vain
                try:
                    write(piece)
                except Exception as error:  # which is raised in the caller's thread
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
        except BaseException:  # the attempt was interrupted just now, which happens only once
            pieces.put(None)
            raise
        finally:
            thread.join()
    if errors:
        raise errors[0]
