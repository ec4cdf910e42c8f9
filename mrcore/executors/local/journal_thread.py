"""Writes a coordinator's journal in a thread of its own, so that a slow sync does not keep workers waiting."""

from __future__ import annotations

import queue
import threading
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.executors.coordinator.coordinator import Batch, Coordinator
    from mrcore.net.event_loop import EventLoop


class JournalThread:
    """Writes one batch after the other. All calls are made on the thread of the event loop.

    Args:
        done: called on that thread when a batch is written, with the error if there was one.

    Attributes:
        took_ns: how long the last batch took.
    """

    def __init__(
        self, loop: EventLoop, coordinator: Coordinator, done: Callable[[Batch, Exception | None], None]
    ) -> None:
        self._loop, self._coordinator, self._done = loop, coordinator, done
        self._batches: queue.SimpleQueue[Batch | None] = queue.SimpleQueue()
        self.is_writing, self.took_ns = False, 0
        self._written: list[tuple[Batch, Exception | None]] = []  # but not reported yet
        self._thread = threading.Thread(target=self._write_all, name="mrcore-journal", daemon=True)
        self._thread.start()

    def write(self, batch: Batch) -> None:
        """Begins to write a batch. No other batch may be at work."""
        self.is_writing = True
        self._batches.put(batch)

    def close(self) -> None:
        """Ends the thread when a batch at work is written, and reports that."""
        self._batches.put(None)
        self._thread.join()
        self._tell()

    def _write_all(self) -> None:
        while (batch := self._batches.get()) is not None:
            error, began_ns = None, time.monotonic_ns()
            try:
                self._coordinator.write(batch)
            except Exception as wrong:  # the job gets it
                error = wrong
            self.took_ns = time.monotonic_ns() - began_ns
            self._written.append((batch, error))
            self._loop.soon(self._tell)

    def _tell(self) -> None:
        if self._written:
            self.is_writing = False
            self._done(*self._written.pop())
