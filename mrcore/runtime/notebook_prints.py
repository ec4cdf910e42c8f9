"""Shows in a notebook cell the text that user functions print in worker processes.

Local workers write to log files in the job's history. This module tails those files, so a line appears even if its task
hangs or crashes. Remote workers send the tail of each attempt's output as an event.
"""

from __future__ import annotations

import collections
import contextlib

from mrcore.base.notes import note
from mrcore.executors.job_events import AttemptBegan, Noted
from mrcore.storage.inputs.blobs import read_piece

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.executors.job_events import JobEvent
    from mrcore.runtime.job_control import JobControl

SHOWN_BYTES_MAX = 32 << 10  # per job, because a line for every record would freeze the browser


class NotebookPrints:
    """Collects and shows the text that one job's functions print.

    Events may come from any thread, but only one thread at a time may call :meth:`show`.
    """

    def __init__(self, control: JobControl) -> None:
        self._control = control
        self._offsets: dict[bytes, int] = {}  # log path -> bytes shown so far
        self._received: collections.deque[str] = collections.deque()
        self._bytes_left = SHOWN_BYTES_MAX  # negative once the output is truncated
        control.add(self._read)

    def _read(self, event: JobEvent) -> None:
        """Handles a job event: starts tailing a worker's log, or queues text that a remote worker printed."""
        if isinstance(event, AttemptBegan) and event.worker and self._control.log_file is not None:
            self._offsets.setdefault(self._control.log_file(event.worker), 0)
        elif isinstance(event, Noted) and event.kind == "printed" and self._bytes_left >= 0:
            self._received.append(event.text)

    def show(self, *, has_ended: bool = False) -> None:
        """Prints the new output. Until the job ends, incomplete lines are held back so that they do not interleave."""
        while self._received:
            self._print(self._received.popleft().encode())
        for path, offset in self._offsets.copy().items():
            if self._bytes_left < 0:
                return
            try:
                text = read_piece(path, offset, self._bytes_left + 1)
            except OSError:  # the worker is remote, or has not opened its log yet
                continue
            if not has_ended and len(text) <= self._bytes_left:
                text = text[: text.rfind(b"\n") + 1]
            self._offsets[path] += len(text)
            self._print(text)

    def _print(self, text: bytes) -> None:
        """Prints text up to the job's byte limit, and shows a note when the limit is first exceeded."""
        if not text or self._bytes_left < 0:
            return
        lines = text[: self._bytes_left].decode(errors="replace").removesuffix("\n")
        with contextlib.suppress(OSError, ValueError):  # the kernel is shutting down
            print(lines, flush=True)
        self._bytes_left -= len(text)
        if self._bytes_left < 0:
            job_id = self._control.job_id
            rest = f"for the rest, run: mrcore jobs logs {job_id}" if job_id else "the rest is left out"
            note(f"the job's functions have printed more than {SHOWN_BYTES_MAX >> 10} KiB: {rest}")
