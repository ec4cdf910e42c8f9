"""Turns the scan of a map task, which pushes its elements, into an iterator for ``map_partitions()``.

Readers push from deep in the call stack, where they keep their state. The scan therefore runs in a thread that acts as
a coroutine: it runs only while the task's thread waits for it, and pauses whenever it reports progress or fills the
buffer. Nothing depends on timing, and at most one step of the scan is buffered.

User functions stay in the task's thread, where signals are delivered and where they opened their connections.
"""

from __future__ import annotations

import contextvars
import os
import queue
import signal
import threading

from mrcore.engine.interruption import TERMINATION_SIGNALS
from mrcore.engine.python.user_code import Enough, exit_if_forked
from mrcore.kernels.python.pull import ScanBuffer
from mrcore.storage.filesystem.files import open_directory, return_to

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.context import Context

BLOCKED_S = 1.0  # how long a cancelled task waits for a scan that is blocked in a read, as on an idle pipe


class ScanThread:
    """Runs a scan on demand. It must be closed.

    Args:
        scan: pushes to :attr:`elements`, reports to :meth:`pause`, and returns the bytes and records that it read.
        progress: gets the scan's reports, each when the elements before it have been pulled.
        ctx: its ``input`` is kept pointing at the element that was last pulled.
        cell: receives the offset of the record being scanned.
        first_offset: added to the value in the cell to give ``ctx.input.offset``.
    """

    def __init__(
        self,
        scan: Callable[[], tuple[int, int]],
        progress: Callable[[int], None],
        ctx: Context,
        cell: memoryview,
        first_offset: int,
    ) -> None:
        self.elements = ScanBuffer(cell, self.pause, self._resume)
        self._scan = scan
        self._progress = progress
        self._ctx = ctx
        self._pulled_offset = lambda: first_offset + self.elements.offset
        self._scanned_offset = self._pulled_offset  # saves the scan's offset function while the task runs
        self._thread = threading.Thread(target=contextvars.copy_context().run, args=(self._run,), daemon=True)
        self._thread.name = "mrcore-scan"
        self._to_scan: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._to_task: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._pid = os.getpid()
        self._directory = open_directory()
        self._unreported_bytes = 0
        self._is_scanning = False
        self._is_closed = False
        self._read: tuple[int, int] | None = None
        self._failure: BaseException | None = None

    @property
    def read(self) -> tuple[int, int]:
        """The bytes and the records read. Until the scan ends, only the records are known."""
        return self._read or (0, self.elements.records)

    # ---- in the task's thread

    def _resume(self) -> bool:
        """Lets the scan run until it pauses or ends. Returns False if it had ended before."""
        exit_if_forked(self._pid)  # a child process has no such thread
        if self._is_closed:
            return False
        self._progress(self._unreported_bytes)
        self._unreported_bytes = 0
        if self._failure is not None:  # deferred until now: the consumer may stop before it needs more elements
            raise self._failure
        if self._read is not None:
            return False
        users_directory = open_directory()
        try:
            os.fchdir(self._directory)  # the paths of inputs may be relative
            self._ctx.input.locate_by(self._scanned_offset)
            self._is_scanning = True
            if self._thread.ident is None:
                self._thread.start()
            else:
                self._to_scan.put(None)
            self._to_task.get()
            self._is_scanning = False
            self._scanned_offset = self._ctx.input.locate_by(self._pulled_offset)
        finally:
            return_to(users_directory)
        return True

    def close(self) -> None:
        """Ends the scan, which closes its files."""
        self._is_closed = True
        self._to_scan.put(None)
        if self._thread.ident is not None:
            self._thread.join(BLOCKED_S if self._is_scanning else None)
        os.close(self._directory)
        del self._scan  # breaks a cycle that would keep the task's buffers until a garbage collection
        self._failure = None

    # ---- in the scan's thread

    def pause(self, count: int = 0) -> None:
        """Records ``count`` consumed bytes, and blocks the scan until the task needs more elements.

        Raises:
            Enough: the task has closed the scan.
        """
        if not self._is_closed:
            self._unreported_bytes += count
            self._to_task.put(None)
            self._to_scan.get()
        if self._is_closed:
            raise Enough

    def _run(self) -> None:
        # So that these signals wake the thread that handles them.
        signal.pthread_sigmask(signal.SIG_BLOCK, TERMINATION_SIGNALS)
        try:
            self._read = self._scan()
        except BaseException as error:  # the task's thread raises it
            self._failure = None if self._is_closed else error
        finally:
            self._to_task.put(None)
