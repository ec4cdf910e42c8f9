"""Starts worker processes ahead of a job, while the program is still importing the planner.

Importing the engine takes as long as a small job, so the program and the first worker import their modules
concurrently. Workers are forked from the program if possible, and spawned otherwise.
"""

from __future__ import annotations

import contextlib
import os
import stat
import sys
from types import FunctionType

from mrcore import resources
from mrcore.base.config import EQUAL_SPLIT_MIN, SMALL_INPUT
from mrcore.base.urls import is_url
from mrcore.errors import MrcoreError
from mrcore.executors.job_modules import COLUMNAR, EVERY_JOB, ROW_STAGES, ROWS, STORES, USER_CODE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.nodes import Node
    from mrcore.plan.options import Options

_STAT_FILES_MAX = 100  # the input size is estimated from at most this many files


def start_for_native(paths: Sequence[str | bytes], workers: int | None = None) -> None:
    """Spawns workers early for a job without user functions, unless it needs none or they can be forked later."""
    if workers == 0:
        return
    size = _size_of(paths)
    inline_bytes_max = 0 if workers else SMALL_INPUT
    if size > inline_bytes_max:
        from mrcore.executors.program_fork import can_fork

        if not can_fork():
            _start(size, workers, (*EVERY_JOB, *ROWS))


def start_for_objects(paths: Sequence[str | bytes], readers: tuple[str, ...] = ()) -> None:
    """If any path is a URL, forks the template process, from which the workers are forked later.

    This must happen now, because requests to an object store start threads, and then forking is unsafe.

    Args:
        readers: additional modules that the job's tasks will need.
    """
    if any(map(is_url, paths)) and "mrcore.executors.local.pool" not in sys.modules:
        from mrcore.executors.worker_process import is_worker

        if not is_worker():
            _fork_template((*EVERY_JOB, *readers, *STORES))


def start_for_plan(plan: Node, options: Options) -> None:
    """Starts workers ahead of a program's first job, if the job reads large files or an object store."""
    from mrcore.formats.discovery.paths import messages_of
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.nodes import Apply, Batches, Group, RowBatches, Scan, SortBy, Table, walk

    if "mrcore.executors.local.pool" in sys.modules or options.cluster is not None or options.attachments is not None:
        return
    nodes = walk(plan)
    if any(isinstance(node, Scan | Table) and messages_of(node.paths) is not None for node in nodes):
        return  # these workers need an environment variable that describes the message sources
    codes = [node.code for node in nodes if isinstance(node, Apply | Batches | RowBatches)]
    codes += [node.key for node in nodes if isinstance(node, SortBy) and node.key is not None]
    paths = [path for node in nodes if isinstance(node, Scan | Table) for path in node.paths]
    # User functions need spawned workers. Other jobs can use clones of a template forked from this process.
    if any(isinstance(code, FunctionType) and not str(code.__module__).startswith("mrcore.") for code in codes):
        if _size_of(paths) > SMALL_INPUT:
            start_for_functions(paths, options.workers)
    elif any(map(is_url, paths)) and options.workers != 0:
        start_for_objects(paths)
    elif not codes and not any(isinstance(node, Scan | Group) for node in nodes) and options.workers != 0:
        tables = [node for node in nodes if isinstance(node, Table)]
        if _size_of([path for table in tables for path in table.paths]) > SMALL_INPUT and resources.cores() > 1:
            readers = COLUMNAR if any(isinstance(table.form, Columnar) for table in tables) else ROWS
            _fork_template((*EVERY_JOB, *readers, *ROW_STAGES))


def _fork_template(modules: tuple[str, ...]) -> None:
    """Forks the template process, from which the workers are forked later.

    It imports ``modules`` on another core while the job is being planned.
    """
    from mrcore.executors.program_fork import can_fork

    if can_fork():
        from mrcore.executors.local.pool import forking_pool

        with contextlib.suppress(MrcoreError):  # the job reports the error
            pool = forking_pool()
            pool.loop.soon(lambda: pool.preload(modules))


def start_for_functions(paths: Sequence[str | bytes], workers: int | None) -> None:
    """Spawns workers for a job that runs user functions on these files.

    Args:
        workers: the maximum number of workers, or None for one per core.
    """
    if workers != 0 and (size := _size_of(paths)):
        _start(size, workers, USER_CODE)


def _size_of(paths: Sequence[str | bytes]) -> int:
    """Returns the total size of the first ``_STAT_FILES_MAX`` paths.

    Returns 0 if any of them is a glob pattern, does not exist, or is a stream, which needs a dedicated worker.
    """
    try:
        statuses = [os.stat(path) for path in paths[:_STAT_FILES_MAX] if path not in ("-", b"-")]
    except OSError, ValueError:
        return 0
    files = [status for status in statuses if stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)]
    return sum(status.st_size for status in files) if len(files) == len(paths[:_STAT_FILES_MAX]) else 0


def _start(size: int, workers: int | None, modules: tuple[str, ...]) -> None:
    """Starts as many workers as ``size`` bytes of input can keep busy. Errors are left for the job to report."""
    from mrcore.executors.local.pool import worker_pool
    from mrcore.executors.worker_process import is_worker

    if is_worker():
        return
    try:
        pool = worker_pool()
    except MrcoreError:
        return
    cores = resources.cores()
    processes = min(cores, workers or cores, max(1, size // EQUAL_SPLIT_MIN))
    pool.loop.soon(lambda: pool.prepare(processes, None, modules))
