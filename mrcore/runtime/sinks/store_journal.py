"""A job's journal in the object store of its output, from which a run on another machine can resume it.

The journal holds the receipts of uploaded parts, and the small files of the work directory that determine the tasks.
Each run writes a series of batches, ``journal-RUN-N.tmp`` (``docs/reference/formats/store-journal.md``). A run's first
batch repeats all earlier entries that are still valid, and only the series with the highest RUN is read. A late write
by a driver that has lost the lease therefore has no effect. Batches are written in order, so a receipt is never stored
without the planning decisions that led to it.

A background thread writes the store's journal in batches, and checks before each batch that the job still holds its
lease on the output. The pause between batches grows from 2 ms to 5 s. This limits both the number of journal objects
that a resumed run must read, and the work that a crash can lose.

If all the part files of a step (a set of tasks submitted together) are uploaded, a resumed run skips the whole step,
including its map tasks.

If only some of a stage's output files were uploaded, a resumed run recomputes all the lost intermediate files that the
stage reads. That includes files that only the uploaded outputs needed.
"""

from __future__ import annotations

import os
import re
import threading

import msgspec

from mrcore.engine.spec import TaskResult
from mrcore.errors import CorruptionError, MrcoreError, StoreUnavailableError, shown
from mrcore.storage.filesystem.files import PRIVATE, reading, write_atomically, writing
from mrcore.storage.filesystem.sealed import HEAD_SIZE, seal
from mrcore.storage.stores import access
from mrcore.storage.stores.request_threads import Request, in_parallel, is_cancelled

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterable

    from mrcore.base.urls import StoredObject
    from mrcore.storage.stores.lease import Lease

VERSION = 1
NAME = r"journal-([0-9]{1,18})-([0-9]{1,9})\.tmp"
BYTES_MAX = 1 << 30  # the size limit of a batch: enough for millions of tasks
PAUSE_STEP_S = 0.002  # the pause grows by this after each batch, so that a long job leaves few objects to read
PAUSE_MAX_S = 5.0  # the longest pause between batches
# Losing one of these files only causes tasks to be rerun.
_PROGRESS = r"steps-[0-9]+|ranges-[0-9]+|cluster-[0-9]+(?:-m)?"
_FILES = re.compile(rf"identity|cluster|tables|data-(?:table|references)(?:-of-[0-9]+)?|{_PROGRESS}")
_CLUSTER_OUTPUT = rb"j[0-9a-f]{24}-p[0-9][0-9a-z.-]{0,99}"


class DoneTask(msgspec.Struct, frozen=True, array_like=True):
    """A finished task; see :mod:`mrcore.runtime.stages.uploaded_tasks`."""

    step: int
    plan: str  # a digest of how the step is divided into tasks
    half: int
    result: TaskResult  # its output is a file name without a directory
    receipt: bytes


class Batch(msgspec.Struct):
    """A set of changes to the journal, or the merged content of several such sets."""

    version: int = VERSION
    owner: str = ""  # identifies the local work directory of the run
    files: dict[str, bytes | None] = {}  # None marks a removed file
    tasks: list[DoneTask] = []
    commit: bytes = b""  # see mrcore.runtime.pending_commit

    def add(self, later: Batch) -> None:
        """Merges a later batch into this batch."""
        self.owner = later.owner or self.owner
        self.files |= later.files
        self.tasks += later.tasks
        self.commit = later.commit or self.commit


def read_journal(prefix: str, objects: Iterable[StoredObject], overwrite: str) -> tuple[int, Batch]:
    """Returns the number and the merged content of the latest run's journal; the number is 0 if there is none.

    Args:
        prefix: the URL prefix of the journal.
        objects: a listing that includes the objects under that prefix.
        overwrite: the spelling of the overwrite option, for the error message.

    Raises:
        CorruptionError: a batch is missing or corrupt.
    """
    runs: dict[int, dict[int, StoredObject]] = {0: {}}
    for stored in objects:
        if match := re.fullmatch(NAME, stored.url.removeprefix(prefix)):
            runs.setdefault(int(match[1]), {})[int(match[2])] = stored
    run = max(runs)

    def read(number: int) -> Batch:
        problem = "it is missing"
        if (stored := runs[run].get(number)) is not None:
            problem = "it is damaged, or from a later release"
            if stored.size <= BYTES_MAX and (batch := _decode(access.read_small(stored, BYTES_MAX))) is not None:
                return batch
        url = shown(f"{prefix}journal-{run}-{number}.tmp")
        raise CorruptionError(f"corrupt journal: {url}: {problem}: start over with {overwrite}")

    content = Batch()
    for batch in in_parallel(read, range(len(runs[run]))):
        content.add(batch)
    return run, content


def _decode(sealed: bytes) -> Batch | None:
    """Decodes a journal batch; returns None if its checksum, encoding, version or file names are invalid."""
    if seal(encoded := sealed[HEAD_SIZE:]) != sealed:
        return None
    try:
        batch = msgspec.msgpack.decode(encoded, type=Batch)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None
    return batch if batch.version == VERSION and all(map(_FILES.fullmatch, batch.files)) else None


def restore_files(content: Batch, work: bytes) -> None:
    """Restores a journal's files into an empty work directory. The identity is written last, to mark completion."""
    # A cluster repeats a task whose output it has delivered, unless the driver still has the file.
    files = {
        task.result.output: task.receipt
        for task in content.tasks
        if task.receipt and re.fullmatch(_CLUSTER_OUTPUT, task.result.output)
    }
    files |= {name.encode(): text for name, text in content.files.items() if text is not None}
    for name in sorted(files, key=lambda name: name == b"identity"):
        with writing(path := os.path.join(work, name)):
            write_atomically(path, files[name], mode=PRIVATE, sync=name.decode() in content.files)


class StoreJournal:
    """Writes one run's journal batches in the background. Only the thread that runs the job's steps may call it.

    Args:
        prefix: the URL of a batch without its number and extension.
        earlier: the journal content of earlier runs, with ``owner`` set to this run's.
        work: the local work directory.
    """

    def __init__(self, prefix: str, earlier: Batch, work: bytes, lease: Lease) -> None:
        self.earlier = earlier
        self._prefix = prefix
        self._work = work
        self.lease = lease
        self._file_states: dict[str, tuple[int, int, int]] = {}  # as of the last save
        self._has_begun = False
        self._count = 0  # the number of batches written
        self._writer: Request[None] | None = None
        self._is_awaited = threading.Event()
        self._lock = threading.Lock()  # guards the attributes below
        self._pending: Batch | None = None
        self._is_writing = False
        self._error: MrcoreError | None = None

    def keep_steps(self, numbers: Container[int]) -> None:
        """Discards any pending commit and the tasks of steps not in ``numbers``. Call it before the first write."""
        self.earlier.tasks = [task for task in self.earlier.tasks if task.step in numbers]
        self.earlier.commit = b""

    def save_files(self) -> None:
        """Adds the changed files of the local work directory to the journal.

        Waits for the upload on the first call, and if a changed file determines the names or definitions of tasks.
        """
        changed: dict[str, bytes | None] = {}
        states = {}
        with reading(self._work):
            for name in filter(_FILES.fullmatch, os.listdir(os.fsdecode(self._work))):
                with open(os.path.join(self._work, name.encode()), "rb") as file:
                    status = os.fstat(file.fileno())
                    states[name] = status.st_ino, status.st_mtime_ns, status.st_size
                    if states[name] != self._file_states.get(name):
                        changed[name] = file.read()
        changed |= dict.fromkeys(self._file_states.keys() - states.keys())
        self._file_states = states
        is_first = not self._has_begun
        if changed or is_first:
            self.append(Batch(files=changed))
        if is_first or not all(re.fullmatch(_PROGRESS, name) for name in changed):
            self.flush()

    def append(self, changes: Batch) -> None:
        """Adds to the next batch, without waiting for the store. Raises the error of an earlier batch."""
        with self._lock:
            if self._error is not None:
                raise self._error
            self._pending = self._pending or Batch()
            if not self._has_begun:
                self._has_begun = True
                self._pending.add(msgspec.structs.replace(self.earlier, files={}))
            self._pending.add(changes)
            if not self._is_writing:
                self._writer = Request(self._write_pending)
                self._is_writing = True

    def flush(self) -> None:
        """Waits until all appended changes are in the store."""
        self._is_awaited.set()
        if self._writer is not None:
            self._writer.result()
        self._is_awaited.clear()

    def close(self, timeout_s: float) -> None:
        """Waits up to ``timeout_s`` seconds for the remaining batches, and then cancels their upload."""
        self._is_awaited.set()
        if self._writer is not None:
            self._writer.wait(timeout_s)
            self._writer.cancel()

    def _write_pending(self) -> None:
        """Uploads pending batches, with a growing pause between them, until none is left. Runs in the background."""
        while not is_cancelled():
            with self._lock:
                batch = self._pending
                self._pending = None
                if batch is None:
                    self._is_writing = False
                    return
            try:
                self._put(seal(msgspec.msgpack.encode(batch)))
            except MrcoreError as error:
                self._error = error
                raise
            self._count += 1
            self._is_awaited.wait(min(PAUSE_MAX_S, PAUSE_STEP_S * self._count))

    def _put(self, sealed: bytes) -> None:
        """Uploads one batch, retrying during a store outage until the journal is flushed or closed."""
        while True:
            try:
                self.lease.check()
                if not is_cancelled():
                    access.put(f"{self._prefix}{self._count}.tmp", sealed, guard=self.lease.check)
                return
            except StoreUnavailableError:  # tasks that do not need the store continue during its outage
                if self._is_awaited.is_set():
                    raise
                self._is_awaited.wait(1.0)
