"""Writes what a thread of its own may take its time for. What comes while it waits for the disk is written together."""

from __future__ import annotations

import functools
import queue
import threading
import time
from typing import Generic, TypeVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.event_loop import EventLoop

W = TypeVar("W")


class WriteThread(Generic[W]):
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop: has that thread.
        write: returns when some writes are durable; the thread of this object calls it.
        written: hears, on the thread of the loop, of the last write that is durable.
        failed: hears there why nothing more is written: who has promised what is not on the disk must not go on.
        took: hears there how many nanoseconds a call of ``write`` took.
    """

    def __init__(
        self, loop: EventLoop, write: Callable[[Sequence[W]], None], written: Callable[[W], None],
        failed: Callable[[Exception], None], took: Callable[[int], None] = lambda took_ns: None,
    ) -> None:  # fmt: skip
        self._loop, self._write, self._written, self._failed = loop, write, written, failed
        self._took = took
        self._waiting: queue.SimpleQueue[W | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name="mrcore-disk", daemon=True)
        self._thread.start()

    def put(self, write: W) -> None:
        """Has something written behind all that was put before."""
        self._waiting.put(write)

    def leave(self) -> None:
        """Has the thread end when all is written."""
        self._waiting.put(None)

    def close(self) -> None:
        """Returns when all is written."""
        self.leave()
        self._thread.join()

    def _run(self) -> None:
        while (first := self._waiting.get()) is not None:
            writes, is_over = [first], False
            while not is_over and not self._waiting.empty():
                one = self._waiting.get()
                is_over = one is None
                writes += [] if one is None else [one]
            began_ns = time.monotonic_ns()
            try:
                self._write(writes)
            except Exception as error:
                self._loop.soon(lambda error=error: self._failed(error))  # type: ignore[misc]
                return
            self._loop.soon(functools.partial(self._tell, writes[-1], time.monotonic_ns() - began_ns))
            if is_over:
                return

    def _tell(self, last: W, took_ns: int) -> None:
        self._took(took_ns)
        self._written(last)
