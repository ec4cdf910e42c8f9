"""Writes a running stream's status next to its history record, where other processes can read it.

A separate thread does this, because the status is needed most when the stream is stuck in a user function.
"""

from __future__ import annotations

import contextlib
import threading
import time

import msgspec

from mrcore.storage.job_history.stream_records import write_status
from mrcore.streaming.runner.status import published_checkpoint, status_of_loop

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.runner.loop import StreamLoop

INTERVAL_S = 1.0
PAUSE_BY_COST = 100
"""The minimum pause between updates, as a multiple of the last update's CPU time.

An update stats every file, so with thousands of files updates become less frequent and use at most 1 % of a core.
"""


class Publisher:
    """Writes a stream's status periodically in a background thread, from construction until :meth:`stop`."""

    def __init__(self, loop: StreamLoop) -> None:
        self._loop = loop
        self._is_over = threading.Event()
        state = loop.state
        state.checkpoint = published_checkpoint(state.path, state.settled)
        self._thread = threading.Thread(target=self._run, name="mrcore-status", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stops the thread and waits for it to exit."""
        self._is_over.set()
        self._thread.join()

    def publish(self) -> None:
        """Takes a sample, and writes the status."""
        loop = self._loop
        with contextlib.suppress(OSError):  # the stream runs fine without its status file
            status = status_of_loop(loop)
            loop.meter.sample(loop.rows_out, status.lag_bytes, status.lag_messages)
            status = msgspec.structs.replace(status, series=loop.meter.series)
            write_status(loop.state.path, msgspec.json.encode(status))

    def _run(self) -> None:
        cost_s = 0.0
        while not self._is_over.wait(max(INTERVAL_S, PAUSE_BY_COST * cost_s)):
            began_s = time.thread_time()
            self.publish()
            cost_s = time.thread_time() - began_s
