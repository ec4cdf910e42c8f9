"""A task's environment in its process: file locations, disk budget, progress callbacks and reusable memory."""

from __future__ import annotations

import os
from typing import Any

import msgspec
from xxhash import xxh3_64_hexdigest, xxh3_128_hexdigest

from mrcore.engine.skipped_rows import SkipLog
from mrcore.engine.spec import NO_DOCUMENT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from typing import Protocol, TypeVar

    from mrcore.base.ids import AttemptId, Trace
    from mrcore.engine.record_page import Record, RecordPage
    from mrcore.engine.spec import Code, KeyRange, Span
    from mrcore.engine.task_pass import TaskPass
    from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
    from mrcore.storage.intermediate.budget import DiskBudget

    class Kept(Protocol):
        """An object whose memory the next task can reuse if it needs an equal configuration (``scheme``)."""

        @property
        def scheme(self) -> object: ...

    K = TypeVar("K", bound=Kept)
    S = TypeVar("S")
    T = TypeVar("T")


class TaskEnv:
    """The state that a process keeps between tasks, and the callbacks through which a task reports.

    Args:
        progress: called with the number of input bytes consumed since the last call, at least every few MiB; may raise
            to stop the task.
        note: called with a kind, ``log`` or ``status``, and a text from a user function.
        skip: the records that a task with user functions must skip, as identified in :mod:`mrcore.engine.record_page`.
        page: the shared page on which such a task publishes its current record.

    Attributes:
        skip, page: may be set before each task.
        contain: limits the memory that user functions may map; called after they are loaded and before they run.
        folder: the directory of the job's files.
        is_apart: whether ``folder`` is a remote worker's own directory, which holds copies of the files that specs name
            (:mod:`mrcore.engine.needs`).
        output: the path of the file that the attempt writes.
        task_name: the name that all attempts of the task share; empty outside a worker.
        runs: the paths of the run files that the step's map tasks wrote, in task order.
        disk: the job's budget for intermediate files, if it has one.
        left_out: collects the rows that the current task skips.
        current_pass: selects the records to run and handles their failures, if the task may skip some.
        definitions: keeps the globals of the user's script for the job's next task; if None, each task loads its own.
        traceparent: the trace context of the current attempt, for user functions; empty if the job is not traced.
    """

    def __init__(
        self,
        progress: Callable[[int], None] = lambda count: None,
        note: Callable[[str, str], None] = lambda kind, text: None,
        skip: Collection[Record] = (),
        page: RecordPage | None = None,
    ) -> None:
        self.progress = progress
        self.note = note
        self.skip = skip
        self.page = page
        self._reusable: Kept | None = None
        self._shared: dict[str, tuple[object, Any]] = {}
        self.contain: Callable[[Code], None] = lambda code: None
        self.folder = b""
        self.output = b""
        self.task_name = ""
        self.is_apart = False
        self.runs: tuple[bytes, ...] = ()
        self.disk: DiskBudget | None = None
        self.left_out = SkipLog()
        self.current_pass: TaskPass | None = None
        self.definitions: LoadedDefinitions | None = None
        self.traceparent = ""

    def take(self, kind: Callable[[S], K], scheme: S) -> K:
        """Returns an empty ``kind(scheme)``, reusing the previous task's object if it matches.

        Return it with :meth:`give` only if the task succeeded.
        """
        reusable = self._reusable
        self._reusable = None
        if reusable is not None and type(reusable) is kind and reusable.scheme == scheme:
            return reusable  # type: ignore[return-value]  # it is a K: `kind` is its class
        del reusable  # free its memory before allocating the replacement
        return kind(scheme)

    def give(self, sink: Kept) -> None:
        """Keeps an object from :meth:`take`, which must be empty, for the next task."""
        self._reusable = sink

    def free_kept(self) -> None:
        """Frees the object saved by :meth:`give` for the next task, but not those cached by :meth:`share`."""
        self._reusable = None

    def share(self, kind: str, scheme: object, make: Callable[[], T]) -> T:
        """Returns a read-only object that is cached across tasks, calling ``make`` if ``scheme`` has changed.

        One object is cached for each ``kind``.
        """
        if kind not in self._shared or self._shared[kind][0] != scheme:
            self._shared.pop(kind, None)  # free its memory before allocating the replacement
            self._shared[kind] = scheme, make()
        cached: T = self._shared[kind][1]
        return cached

    def drop(self) -> None:
        """Frees the memory that is kept for the next map task, for example because a reduce task begins."""
        self._reusable = None
        self._shared.clear()

    def file(self, name: bytes) -> bytes:
        """Returns the local path of a file that a spec names, which belongs to this job or to an earlier job."""
        return os.path.join(self.folder, worker_copy_name(name) if self.is_apart else name)

    def located(self, span: Span) -> Span:
        """Returns the span with its local path if an earlier stage wrote its file, and otherwise unchanged."""
        return msgspec.structs.replace(span, path=self.file(span.path)) if span.document == NO_DOCUMENT else span

    def run_file(self, name: bytes, partition: int, keys: KeyRange | None = None) -> bytes:
        """Returns the path from which to read a partition or key range: the whole run file, or a fetched slice."""
        path = self.file(name)
        if not self.is_apart or os.path.lexists(path):
            return path
        if keys is not None and keys.bounds and os.path.lexists(range_path := slice_name(path, partition, keys.bounds)):
            return range_path
        return slice_name(path, partition)


def traceparent_of(trace: Trace | None, attempt: AttemptId) -> str:
    """Returns the W3C ``traceparent`` of an attempt, with the same span ID as in :mod:`mrcore.telemetry.spans`."""
    if trace is None:
        return ""
    trace_id, job, is_sampled = trace
    return f"00-{trace_id}-{xxh3_64_hexdigest(f'{job}/{attempt}'.encode())}-0{is_sampled:d}"


def worker_copy_name(name: bytes) -> bytes:
    """Returns the name of a file's copy in a remote worker's directory, given its name or path in a spec."""
    return name if b"/" not in name else b"copy-" + xxh3_128_hexdigest(name).encode()


def slice_name(path: bytes, partition: int, keys: tuple[bytes, bytes | None] | None = None) -> bytes:
    """Returns the name, or path, of a slice of a run file (:mod:`mrcore.storage.intermediate.run_slices`)."""
    range_suffix = b"" if keys is None else b"-" + xxh3_128_hexdigest(msgspec.msgpack.encode(keys)).encode()
    return b"%s@%d%s" % (path, partition, range_suffix)
