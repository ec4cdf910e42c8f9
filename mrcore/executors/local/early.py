"""Starts worker processes before a job needs them, while the program loads what plans the job.

To load the engine takes as long as a small job, so the program and the first worker each load their part at the same
time. Workers that cannot be forked from the program are spawned.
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
from mrcore.executors.job_modules import COLUMNAR, EVERY_JOB, FUNCTIONS, PROGRAMS, ROW_STAGES, ROWS, STORES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.nodes import Node
    from mrcore.plan.options import Options

_LOOKS_MAX = 100  # most files whose size is looked at


def start_for_native(paths: Sequence[str | bytes], workers: int | None = None) -> None:
    """Spawns workers for a native job on these files, if it will need some and cannot fork them."""
    if workers != 0 and (size := _size_of(paths)) > (0 if workers else SMALL_INPUT):
        from mrcore.executors.program_fork import can_fork

        if not can_fork():
            _start(size, workers, (*EVERY_JOB, *ROWS))


def start_for_objects(paths: Sequence[str | bytes], readers: tuple[str, ...] = ()) -> None:
    """Forks the template before the first request for any of these paths, because that starts threads.

    Args:
        readers: the modules that its tasks will need besides.
    """
    if any(map(is_url, paths)) and "mrcore.executors.local.pool" not in sys.modules:
        from mrcore.executors.worker_process import is_worker

        if not is_worker():
            _fork_template((*EVERY_JOB, *readers, *STORES))


def start_for_plan(plan: Node, options: Options) -> None:
    """Starts processes for a program's first job, if it reads files that are not small."""
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.nodes import Apply, Batches, Group, RowBatches, Scan, SortBy, Table, walk

    if "mrcore.executors.local.pool" in sys.modules or options.cluster is not None or options.attachments is not None:
        return
    nodes = walk(plan)
    if any(isinstance(node, Scan | Table) and hasattr(node.paths, "messages") for node in nodes):
        return  # its workers need a variable with the sources
    codes = [node.code for node in nodes if isinstance(node, Apply | Batches | RowBatches)]
    codes += [node.key for node in nodes if isinstance(node, SortBy) and node.key is not None]
    paths = [path for node in nodes if isinstance(node, Scan | Table) for path in node.paths]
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
    """Forks the template of the workers, which loads the code of tasks on another core while the job is planned."""
    from mrcore.executors.program_fork import can_fork

    if can_fork():
        from mrcore.executors.local.pool import forking_pool

        with contextlib.suppress(MrcoreError):  # the job reports the error
            pool = forking_pool()
            pool.loop.soon(lambda: pool.preload(modules))


def start_for_functions(paths: Sequence[str | bytes], workers: int | None) -> None:
    """Spawns workers for a job that runs user functions on these files.

    Args:
        workers: most that the job will use; None: one for each core.
    """
    if workers != 0 and (size := _size_of(paths)):
        _start(size, workers, (*EVERY_JOB, *FUNCTIONS, *PROGRAMS))


def _size_of(paths: Sequence[str | bytes]) -> int:
    """Returns the size of files; 0 for a pattern, a path that does not exist, or a stream, which has its own worker."""
    try:
        found = [os.stat(path) for path in paths[:_LOOKS_MAX] if path not in ("-", b"-")]
    except (OSError, ValueError):
        return 0
    files = [one for one in found if stat.S_ISREG(one.st_mode) or stat.S_ISDIR(one.st_mode)]
    return sum(one.st_size for one in files) if len(files) == len(paths[:_LOOKS_MAX]) else 0


def _start(size: int, workers: int | None, modules: tuple[str, ...]) -> None:
    """Starts as many processes as the input keeps busy. If they cannot be started, the job reports the error."""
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
