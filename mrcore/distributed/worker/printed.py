"""Captures the text that user functions print on a worker, in one file per process of a job.

The job's history is on the driver, so each attempt sends its part of the file there. Only the tail of that part is
sent, because a function can print without limit.
"""

from __future__ import annotations

import os

from mrcore.executors.local.worker_slot import JobRecorder
from mrcore.storage.inputs.blobs import read_piece
from mrcore.wire.cluster_fields import TEXT_MAX, clipped


class PrintedLogs(JobRecorder):
    """Provides the log files of a job's processes, and reads the text that each attempt printed.

    Args:
        folder: the job's directory on this machine. The log files are deleted with it.
    """

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        self._sent_offsets: dict[str, int] = {}  # by process, the offset up to which its file has been sent

    def log_file(self, worker: str) -> bytes:
        """Returns the path of the file that captures a process's printed text."""
        return os.path.join(self._folder, b".printed-" + worker.encode())

    def printed(self, worker: str, part: tuple[int, int] | None) -> str:
        """Returns the tail of a process's printed text in the byte range ``part``, or else since the last call."""
        path = self.log_file(worker)
        try:
            start, stop = part or (self._sent_offsets.get(worker, 0), os.path.getsize(path))
            self._sent_offsets[worker] = stop
            if stop <= start:
                return ""
            data = read_piece(path, max(start, stop - TEXT_MAX), min(TEXT_MAX, stop - start))
        except OSError:  # logs are best effort
            return ""
        omission_note = (
            f"[mrcore: {stop - start - len(data):,} earlier bytes were omitted]\n" if len(data) < stop - start else ""
        )
        return clipped(omission_note + data.decode("utf-8", "backslashreplace"), TEXT_MAX)
