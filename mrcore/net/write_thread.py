"""A background writer for journals and replicated logs, so that a slow sync does not block the event loop."""

from __future__ import annotations

import collections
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
    """Writes items in order, with group commit: items queued during one write go into the next one together.

    Args:
        write: runs on the writer thread, and returns when the items are durable.
        done: runs on the event loop thread after each write, with its last item and its error, if any.
        stop_on_error: write nothing after an error, because a replica's log must have no gap.

    Attributes:
        took_ns: duration of the write that was reported last.
    """

    def __init__(
        self,
        loop: EventLoop,
        write: Callable[[Sequence[W]], None],
        done: Callable[[W, Exception | None], None],
        *,
        name: str,
        stop_on_error: bool,
    ) -> None:
        self._loop = loop
        self._write = write
        self._done = done
        self._stop_on_error = stop_on_error
        self._queue: queue.SimpleQueue[W | None] = queue.SimpleQueue()
        self._results: collections.deque[tuple[list[W], Exception | None, int]] = collections.deque()
        self._unreported = 0
        self.took_ns = 0
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    @property
    def is_writing(self) -> bool:
        """Whether ``done`` has yet to be called for an item."""
        return self._unreported > 0

    def write(self, item: W) -> None:
        """Queues an item. Call it on the event loop thread."""
        self._unreported += 1
        self._queue.put(item)

    def stop(self, *, wait: bool) -> None:
        """Ends the writer thread when the queue is empty. Any thread may call this."""
        self._queue.put(None)
        if wait:
            self._thread.join()

    def close(self) -> None:
        """Waits for the queued writes, and reports them before it returns. Call it on the event loop thread."""
        self.stop(wait=True)
        while self._results:
            self._report()

    def _run(self) -> None:
        """Runs the writer thread: writes all queued items as one batch, and posts each result to the event loop."""
        while (item := self._queue.get()) is not None:
            items = [item]
            error = None
            while not self._queue.empty() and (item := self._queue.get()) is not None:
                items.append(item)
            began_ns = time.monotonic_ns()
            try:
                self._write(items)
            except Exception as failure:  # passed to `done`
                error = failure
            self._results.append((items, error, time.monotonic_ns() - began_ns))
            self._loop.soon(self._report)
            if item is None or (error is not None and self._stop_on_error):
                return

    def _report(self) -> None:
        """Passes the result of the oldest unreported write to the ``done`` callback."""
        if self._results:  # else `close` has reported it
            items, error, self.took_ns = self._results.popleft()
            self._unreported -= len(items)
            self._done(items[-1], error)


def journal_writer(
    loop: EventLoop, write: Callable[[W], None], done: Callable[[W, Exception | None], None]
) -> WriteThread[W]:
    """Returns the writer of a coordinator's journal. The caller queues a batch only while ``is_writing`` is false."""
    return WriteThread(loop, lambda batches: write(*batches), done, name="mrcore-journal", stop_on_error=False)
