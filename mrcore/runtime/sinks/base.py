"""The sink interface. A sink writes a result to its destination, either completely or not at all.

:class:`mrcore.runtime.sinks.directory.DirectorySink`, :class:`mrcore.runtime.sinks.dataset.DatasetSink` and
:class:`mrcore.runtime.sinks.store.StoreSink` accept part files as they are. All other sinks are *ordered*: the job
partitions by key range for them, so that the concatenation of the partitions is sorted.
"""

from __future__ import annotations

from typing import Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from mrcore.engine.parts import MemoryParts
    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.runtime.skipped import Skipped
    from mrcore.storage.intermediate.workdir import WorkDir
    from mrcore.storage.outputs.manifest import Part

    FileId = tuple[int, int]  # device and inode


class Sink(Protocol):
    """The destination of one result. The driver opens the sink, passes it each part file, and commits.

    After an error the driver calls :meth:`undo` and then :meth:`abandon`.
    """

    spelling: Spelling  # how errors name the options
    ordered: bool
    durable: bool  # finished files are synced before they are published
    ending: str  # the extension of part files, with its dot; set by the driver before the first part
    is_resumable: bool  # a later run can resume from this run's work directory
    is_final: bool  # the output that its commit replaces cannot be restored, so it is committed last
    resumed: bool  # the job resumes in an earlier run's work directory; valid after open()
    may_resume: bool  # the user asked to resume an interrupted job
    may_overwrite: bool  # the user asked to replace an existing output
    is_external: bool  # another system commits the rows, and may reject some
    is_report: bool  # it holds the job's report, and not one of its results
    compression: str  # applies only if the result is a number; otherwise the plan specifies the compression
    memory_parts: MemoryParts | None  # where tasks in this process may leave record batches instead of files

    @property
    def path(self) -> bytes | None:
        """The path of the destination, or None if it has none."""
        ...

    def files(self) -> dict[FileId, bytes]:
        """Returns the regular files that the sink would write or replace, to check that none is an input."""
        ...

    def find_finished(self) -> list[Part] | None:
        """Returns the parts of the output if a job to be resumed is already complete, and otherwise None."""
        ...

    def open(self, tmp: bytes) -> WorkDir:
        """Checks that the result can be written, and returns the job's work directory."""
        ...

    def allow_remote_parts(self, fetch: Callable[[Iterable[bytes]], None]) -> bool:
        """Returns whether parts may stay on the workers that wrote them. ``fetch`` downloads them to the driver."""
        ...

    def take(self, part: TaskResult) -> None:
        """Accepts one finished part file. An ordered sink receives the parts in order.

        If several tasks merged the parts, the first part reports the total record count and the others report 0.
        """
        ...

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes in-memory text that contains ``records`` records, and returns its size in bytes."""
        ...

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Publishes the result, with the job's identity and the number of skipped rows if the destination has metadata.

        Returns:
            The paths of the outputs.
        """
        ...

    def settle(self) -> None:
        """Makes the commit final: all results of the job are published, so :meth:`undo` will not be called."""
        ...

    def undo(self) -> None:
        """Rolls back :meth:`commit`, and restores the output that it replaced."""
        ...

    def adopt(self, task: int) -> bytes | None:
        """Returns the path of a task's output if an interrupted commit has already moved it into place, else None."""
        ...

    def abandon(self) -> None:
        """Removes anything that :meth:`open` created. The caller has already removed the work directory."""
        ...


class ResumableSink(Sink, Protocol):
    """A sink whose job can be resumed: a directory, or a prefix in an object store."""

    discards_work: bool  # set before open(): the job starts over although may_resume is set
    has_discarded_failed_work: bool  # valid after open()
    upload: str  # the URL prefix to which tasks upload their parts; empty if they write local files
    has_begun_commit: bool  # the commit has changed the destination in a way that undo() cannot roll back

    @property
    def path(self) -> bytes:
        """The path or URL of the destination."""
        ...

    def work_path(self, tmp: bytes) -> bytes:
        """Returns the path of the work directory that :meth:`open` would return."""
        ...

    def remove_leftovers(self, tmp: bytes) -> None:
        """Removes the work files of a job that was killed after completing the output; see :meth:`find_finished`."""
        ...

    def replace_finished(self) -> None:
        """Lets the job replace the complete output that :meth:`find_finished` has found, as ``overwrite`` does."""
        ...

    def stored_identity(self) -> bytes | None:
        """Returns the identity file of an unfinished job, if the destination stores it outside the work directory."""
        ...

    def has_failed_work(self) -> bool:
        """Whether the destination holds the kept work of a run that failed. Any run may discard such work."""
        ...

    def failed_job(self) -> str:
        """Returns the ID in the history of the failed run whose work the destination holds; empty if there is none."""
        ...

    def mark_failed(self, *, has_failed: bool, job_id: str = "") -> None:
        """Records whether the work is that of a failed run; call it after :meth:`open`. Ignores write errors."""
        ...

    def obstacle_to_resuming(self) -> str:
        """Returns what the user must change before a run can resume from here; empty if nothing."""
        ...


class SinkDefaults:
    """Base of all sinks, with the values of the attributes of :class:`Sink` that only a few of them set."""

    may_resume = False
    may_overwrite = False
    is_external = False
    is_report = False
    compression = ""
    memory_parts: MemoryParts | None = None


class NonResumableSink(SinkDefaults):
    """Base of the sinks whose jobs cannot be resumed."""

    resumed = False
    is_resumable = False
    is_final = False
    ending = ""

    def find_finished(self) -> list[Part] | None:
        """Returns None, because these sinks resume nothing."""
        return None

    def adopt(self, task: int) -> bytes | None:
        """Returns None, because these sinks resume nothing."""
        return None

    def allow_remote_parts(self, fetch: Callable[[Iterable[bytes]], None]) -> bool:
        """Returns False, because this sink needs the parts on the driver."""
        return False

    def settle(self) -> None:
        """Does nothing.

        Sinks that can roll back, such as :class:`mrcore.runtime.sinks.single.FileSink`, override it.
        """

    def undo(self) -> None:
        """Does nothing. Sinks that can roll back a commit override it."""
