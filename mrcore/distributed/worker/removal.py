"""Removes the files of steps that have ended, on a thread of its own.

A step may leave a hundred thousand files on a machine. While they go, the worker has to speak with its coordinator, and
to run tasks of other jobs.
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
    """See the module. All calls are made on the thread of the loop.

    Args:
        disk: gets the bytes of the files back.
        loop: runs what follows.
    """

    def __init__(self, disk: DiskBudget, loop: Soon) -> None:
        self._disk = disk
        self._loop = loop
        self._thread = ThreadPoolExecutor(1, "mrcore-removal")
        self._last: dict[str, Future[None]] = {}  # by job; it ends after those before it

    def begin(self, job: str, folder: bytes, start: bytes, then: Callable[[], None]) -> None:
        """Removes the files of a folder whose names begin with ``start``. Files that come later stay.

        Args:
            job: for whom it is.
            then: is called when they are gone.
        """
        paths = [os.path.join(folder, name) for name in os.listdir(folder) if name.startswith(start)]
        done = self._thread.submit(self._remove, paths)
        self._last[job] = done
        done.add_done_callback(lambda _: self._loop.soon(then))

    def _remove(self, paths: Sequence[bytes]) -> None:
        for path in paths:
            remove_counted(path, self._disk)

    def is_busy(self, job: str | None = None) -> bool:
        """Whether files of a job, or of any, are still to go."""
        self._last = {name: last for name, last in self._last.items() if not last.done()}
        return bool(self._last) if job is None else job in self._last

    def close(self) -> None:
        """Waits until all are gone."""
        self._thread.shutdown()


def remove_counted(path: bytes, disk: DiskBudget | None) -> None:
    """Removes a file, and gives its bytes back unless it has a second name. If that fails, it stays."""
    with contextlib.suppress(OSError):
        status = os.stat(path)
        os.unlink(path)
        if status.st_nlink == 1 and disk is not None:
            disk.give(status.st_size)
