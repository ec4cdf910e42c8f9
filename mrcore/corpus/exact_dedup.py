"""The task of exact deduplication that compares the hashes of one partition, and writes the verdicts."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os

from mrcore.kernels.corpus.exact_dedup import DuplicateDocuments, Duplicates, DuplicateUnits, HashTable
from mrcore.kernels.shuffle.packed import PackedWriter
from mrcore.storage.intermediate.runfile import RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.corpus.task import Task
    from mrcore.kernels.corpus.documents import Records

# A table gets this part of the task's memory. While it grows, its old and its new arrays exist together.
TABLE_SHARE = 8
_OVERFLOW_BUCKETS = 1024
_OVERFLOW_SHARE = 10


def compare_hashes(task: Task) -> None:
    """Runs a task that keeps one of each set of equal hashes, and sends verdicts on the others to their tasks."""
    duplicates: Duplicates
    if task.step.rewrites:
        duplicates = DuplicateUnits(task.writer)
    else:
        duplicates = DuplicateDocuments(task.arguments.numbers, task.packed_writer, task.places(), bool(task.job.mark))
    open_records: Callable[[contextlib.ExitStack], Records] = functools.partial(task.records, "runs", None)
    with contextlib.ExitStack() as stack:
        # Each round settles as many hashes of each bucket as fit into memory, and divides the rest further.
        for level in itertools.count():
            overflow = stack.enter_context(contextlib.closing(_Overflow(task)))
            with contextlib.ExitStack() as inputs:
                table = HashTable(task.allocate, task.memory // TABLE_SHARE, overflow.open, level)
                ahead = None if task.step.keep == "first" else open_records(inputs)
                table.compare(open_records(inputs), ahead, duplicates)
                del table, ahead
            if not overflow.finish():
                break
            open_records = overflow.records
    if isinstance(duplicates, DuplicateDocuments) and task.arguments.reports_sizes:
        task.result_fields["sizes"] = duplicates.sizes


class _Overflow:
    """A temporary run file for the hashes that a table has no room for. It is created on first use."""

    def __init__(self, task: Task) -> None:
        self._task = task
        self._path = task.temporary_path()
        self._run: RunWriter | None = None
        self._writer: PackedWriter | None = None

    def open(self) -> PackedWriter:
        task = self._task
        self._run = RunWriter(self._path, 1, kind="buckets", sync=False, disk=task.env.disk, compress=False)
        self._writer = PackedWriter(self._run, [(0, range(_OVERFLOW_BUCKETS))], task.memory // _OVERFLOW_SHARE)
        return self._writer

    def finish(self) -> bool:
        """Completes the file, and returns whether there is one."""
        if self._run is None or self._writer is None:
            return False
        writer = self._writer
        self._writer = None
        with self._run:
            writer.flush()
        return True

    def records(self, stack: contextlib.ExitStack) -> Records:
        return self._task.records_in([self._path], 0, stack)

    def close(self) -> None:
        """Removes the file."""
        if self._run is None:
            return
        if self._writer is not None:
            self._run.abandon()
        elif self._run.size:
            os.unlink(self._path)
            if self._task.env.disk is not None:
                self._task.env.disk.give(self._run.size)
