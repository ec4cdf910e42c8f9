"""The environment of a task in its process: files, disk budget, callbacks for progress, and memory to be reused."""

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
    from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
    from mrcore.storage.intermediate.budget import DiskBudget

    class Kept(Protocol):
        """An object whose memory the next task can reuse, if its scheme is the same."""

        @property
        def scheme(self) -> object: ...

    K = TypeVar("K", bound=Kept)
    S = TypeVar("S")
    T = TypeVar("T")


class TaskEnv:
    """What a process keeps from task to task, and the callbacks by which a task reports.

    Args:
        progress: called with the number of input bytes consumed since the last call, at least every few MiB; may raise
            to stop the task.
        note: called with a kind, ``log`` or ``status``, and a text of the user's function.
        skip: the names of records that a task with users' functions skips (:mod:`mrcore.engine.record_page`).
        page: the page on which such a task names the record at work.

    Attributes:
        skip, page: may be set before each task.
        contain: called after users' functions are loaded and before any is called; limits the memory that they may map.
        folder: the folder of the job's files.
        is_apart: whether the folder is this machine's own, and has copies of what tasks need, for the names that their
            specs have (:mod:`mrcore.engine.needs`).
        output: the path of the file that the attempt writes.
        runs: the paths of the run files that the step's map tasks wrote, in task order.
        disk: the job's budget for intermediate files, if it has one.
        left_out: is told what the task at work leaves out.
        definitions: keeps the globals of the user's script for the job's next task; None: each task loads its own.
        traceparent: names the span of the attempt at work, for users' functions; empty: the job has no trace.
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
        self._kept: Kept | None = None
        self._shared: dict[str, tuple[object, Any]] = {}
        self.contain: Callable[[Code], None] = lambda code: None
        self.folder = b""
        self.output = b""
        self.is_apart = False
        self.runs: tuple[bytes, ...] = ()
        self.disk: DiskBudget | None = None
        self.left_out = SkipLog()
        self.definitions: LoadedDefinitions | None = None
        self.traceparent = ""

    def take(self, kind: Callable[[S], K], scheme: S) -> K:
        """Returns an empty ``kind``, if possible in memory used before. Give it back only if the task had no error."""
        kept = self._kept
        self._kept = None
        if kept is not None and type(kept) is kind and kept.scheme == scheme:
            return kept  # type: ignore[return-value]  # it is a K: `kind` is its class
        del kept  # its memory must be free before the next one takes as much
        return kind(scheme)

    def give(self, sink: Kept) -> None:
        """Keeps an object from :meth:`take`, which must be empty, for the next task."""
        self._kept = sink

    def free_kept(self) -> None:
        """Frees the object that :meth:`give` has kept, but not those of :meth:`share`."""
        self._kept = None

    def share(self, kind: str, scheme: object, make: Callable[[], T]) -> T:
        """Returns what ``make`` returned for this scheme, which several tasks read. There is one of each kind."""
        if kind not in self._shared or self._shared[kind][0] != scheme:
            self._shared.pop(kind, None)  # its memory must be free before the next one takes as much
            self._shared[kind] = scheme, make()
        found: T = self._shared[kind][1]
        return found

    def drop(self) -> None:
        """Frees the memory that is kept for the next map task, for example because a reduce task begins."""
        self._kept = None
        self._shared.clear()

    def file(self, name: bytes) -> bytes:
        """Returns the path of a file that a spec names: one in the job's folder, or one that an earlier job left."""
        return os.path.join(self.folder, name_apart(name) if self.is_apart else name)

    def located(self, span: Span) -> Span:
        """Returns a span with the path of its file here, if an earlier stage wrote that; else the span itself."""
        return msgspec.structs.replace(span, path=self.file(span.path)) if span.document == NO_DOCUMENT else span

    def run_file(self, name: bytes, partition: int, keys: KeyRange | None = None) -> bytes:
        """Returns the path of a run file that has a partition or a range of it: the file, or a slice of it."""
        path = self.file(name)
        if not self.is_apart or os.path.lexists(path):
            return path
        if keys is not None and keys.bounds and os.path.lexists(of_range := slice_name(path, partition, keys.bounds)):
            return of_range
        return slice_name(path, partition)


def traceparent_of(trace: Trace | None, attempt: AttemptId) -> str:
    """Returns the W3C ``traceparent`` of an attempt's span, whose id is that of :mod:`mrcore.telemetry.spans`."""
    if trace is None:
        return ""
    trace_id, job, is_sampled = trace
    return f"00-{trace_id}-{xxh3_64_hexdigest(f'{job}/{attempt}'.encode())}-0{is_sampled:d}"


def name_apart(name: bytes) -> bytes:
    """Returns the name that a copy of a file has in a folder apart, from the name or path that a spec has for it."""
    return name if b"/" not in name else b"copy-" + xxh3_128_hexdigest(name).encode()


def slice_name(path: bytes, partition: int, keys: tuple[bytes, bytes | None] | None = None) -> bytes:
    """Returns the name, or path, of a slice of a run file (:mod:`mrcore.storage.intermediate.run_slices`)."""
    of_keys = b"" if keys is None else b"-" + xxh3_128_hexdigest(msgspec.msgpack.encode(keys)).encode()
    return b"%s@%d%s" % (path, partition, of_keys)
