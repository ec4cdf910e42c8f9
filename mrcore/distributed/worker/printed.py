"""What users' functions print on this machine: a file for each process of a job, whose new part each attempt sends.

The driver has the job's history, so what is printed has to travel there. Of each attempt, only the end of it does,
because a function may print as much as it likes.
"""

from __future__ import annotations

import os

from mrcore.executors.local.worker_slot import JobRecorder
from mrcore.storage.inputs.blobs import read_piece
from mrcore.wire.cluster_fields import TEXT_MAX, clipped


class PrintedLogs(JobRecorder):
    """See the module.

    Args:
        folder: of the job on this machine; the files go with it.
    """

    def __init__(self, folder: bytes) -> None:
        self._folder = folder
        self._told: dict[str, int] = {}  # by process, up to which byte of its file attempts have sent theirs

    def log_file(self, worker: str) -> bytes:
        """See :class:`JobRecorder`."""
        return os.path.join(self._folder, b".printed-" + worker.encode())

    def printed(self, worker: str, part: tuple[int, int] | None) -> str:
        """See :class:`JobRecorder`."""
        path = self.log_file(worker)
        try:
            start, stop = part or (self._told.get(worker, 0), os.path.getsize(path))
            self._told[worker] = stop
            if stop <= start:
                return ""
            data = read_piece(path, max(start, stop - TEXT_MAX), min(TEXT_MAX, stop - start))
        except OSError:  # nothing depends on a log
            return ""
        cut = f"[mrcore: {stop - start - len(data):,} earlier bytes were omitted]\n" if len(data) < stop - start else ""
        return clipped(cut + data.decode("utf-8", "backslashreplace"), TEXT_MAX)
