"""Starts worker processes before a job needs them, while the program loads what plans the job.

To start a process and load the engine there takes as long as a small job.
"""

from __future__ import annotations

import os
import stat

from mrcore import resources
from mrcore.config import SPLIT_MIN
from mrcore.errors import MrcoreError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_ROW_MODULES = ("engine.rows.group_tasks", "engine.scan.row_reader")
_LOOKS_MAX = 100  # most files whose size is looked at


def start_for(paths: Sequence[str | bytes], small: int, workers: int | None = None, *, rows: bool = False) -> None:
    """Does :func:`start_early` for a job that will read these files: as many processes as they keep busy.

    Where this is not clear at once, none is started: for a pattern, a path that does not exist, and a stream, whose
    reader is started for it.

    Args:
        small: up to so many bytes, the job needs no worker unless ``workers`` says so.
        workers: most that the job will use; None: one for each core.
        rows: native code will group the rows of the files, most probably.
    """
    try:
        found = [os.stat(path) for path in paths[:_LOOKS_MAX]]
    except (OSError, ValueError):
        return
    cores, size = resources.cores(), sum(one.st_size for one in found)
    if (workers or size > small) and all(stat.S_ISREG(one.st_mode) or stat.S_ISDIR(one.st_mode) for one in found):
        from mrcore.executors.local.pool import JOB_MODULES

        modules = (*JOB_MODULES, *_ROW_MODULES) if rows else JOB_MODULES
        start_early(min(cores, workers or cores, 1 + size // SPLIT_MIN), modules)


def start_early(processes: int, modules: tuple[str, ...] = ()) -> None:
    """Has worker processes started, unless there are enough idle ones, or this is a worker itself.

    They end if no job needs them within half a minute. If they cannot be started, the job reports the error.

    Args:
        modules: of mrcore, which they load at once.
    """
    from mrcore.executors.local.pool import worker_pool
    from mrcore.executors.worker_process import is_worker

    if is_worker():
        return
    try:
        pool = worker_pool()
    except MrcoreError:
        return
    pool.loop.soon(lambda: pool.prepare(processes, None, modules))
