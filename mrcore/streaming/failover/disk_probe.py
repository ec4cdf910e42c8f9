"""Detects a stalled local disk, which blocks a stream but not the renewal of its lease."""

from __future__ import annotations

import contextlib
import os
import tempfile
import threading
import time

from mrcore.storage.stores.request_threads import start_thread

PROBE_EVERY_S = 10.0


class DiskProbe:
    """Periodically writes and syncs a byte in a directory, on a thread of its own.

    The stream's own writes cannot tell a stalled disk from a large checkpoint or a slow function.
    """

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        self._began_s: float | None = None  # of the write in progress
        self._stopped = threading.Event()

    @property
    def stalled_s(self) -> float:
        """How long the current write has taken so far, or 0 between two writes."""
        began_s = self._began_s
        return 0.0 if began_s is None else time.monotonic() - began_s

    def start(self) -> None:
        """Starts probing."""
        start_thread(self._run)

    def stop(self) -> None:
        """Stops probing, without waiting for the disk."""
        self._stopped.set()

    def _run(self) -> None:
        while not self._stopped.wait(PROBE_EVERY_S):
            self._began_s = time.monotonic()
            # A disk that fails at once is not stalled, and the stream reports its own errors.
            with contextlib.suppress(OSError), tempfile.TemporaryFile(dir=self._folder, buffering=0) as file:
                file.write(b"\0")
                os.fdatasync(file.fileno())
            self._began_s = None
