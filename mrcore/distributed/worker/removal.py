"""Deletes the files of finished steps on a background thread.

A step may leave a hundred thousand files on a machine. While they are deleted, the worker must keep responding to its
coordinator and running the tasks of other jobs.
"""

from __future__ import annotations

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future

    from mrcore.distributed.worker.place import Soon
    from mrcore.storage.intermediate.budget import DiskBudget


class Removal:
    """A queue of background file deletions. Used only on the event loop thread.

    Args:
        disk: the disk budget to which the freed bytes are returned.
        loop: runs the completion callbacks.
    """

    def __init__(self, disk: DiskBudget, loop: Soon) -> None:
        self._disk = disk
        self._loop = loop
        self._thread = ThreadPoolExecutor(1, "mrcore-removal")
        self._last: dict[str, Future[None]] = {}  # each job's latest deletion, which finishes after its earlier ones

    def begin(self, job: str, folder: bytes, start: bytes, then: Callable[[], None]) -> None:
        """Starts deleting the files in a directory whose names begin with ``start``. Files created later are kept.

        Args:
            job: the job that owns the files.
            then: called once they are deleted.
        """
        paths = [os.path.join(folder, name) for name in os.listdir(folder) if name.startswith(start)]
        future = self._thread.submit(self._remove, paths)
        self._last[job] = future
        future.add_done_callback(lambda _: self._loop.soon(then))

    def _remove(self, paths: Sequence[bytes]) -> None:
        for path in paths:
            remove_counted(path, self._disk)

    def is_busy(self, job: str | None = None) -> bool:
        """Returns whether deletions are pending for the given job, or for any job if it is None."""
        self._last = {name: future for name, future in self._last.items() if not future.done()}
        return bool(self._last) if job is None else job in self._last

    def close(self) -> None:
        """Waits for all pending deletions."""
        self._thread.shutdown()


def remove_counted(path: bytes, disk: DiskBudget | None) -> None:
    """Deletes a file, and returns its size to the disk budget unless it has another hard link. Ignores errors."""
    with contextlib.suppress(OSError):
        status = os.stat(path)
        os.unlink(path)
        if status.st_nlink == 1 and disk is not None:
            disk.give(status.st_size)
