"""The interface of sinks: a sink writes a result to its place, completely or not at all.

A :class:`mrcore.runtime.sinks.directory.DirectorySink` takes part files as they are, and so do a
:class:`mrcore.runtime.sinks.dataset.DatasetSink` and a :class:`mrcore.runtime.sinks.store.StoreSink`. All other sinks
are *ordered*: the job then partitions by key range, so that the partitions, one after the other, are sorted as a whole.
"""

from __future__ import annotations

from typing import Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.sinks.spelling import Spelling
    from mrcore.runtime.skipped import Skipped
    from mrcore.storage.intermediate.workdir import WorkDir
    from mrcore.storage.outputs.manifest import Part

    FileId = tuple[int, int]  # device and inode


class Sink(Protocol):
    """The place of one result. The driver opens it, gives it each part, and commits.

    After an error the driver undoes the commit, and abandons the place.
    """

    spelling: Spelling  # how errors name the options
    ordered: bool
    durable: bool  # finished files are synced before they are published
    ending: str  # of the names of part files, with its point; the driver sets it before it gives the first part
    is_resumable: bool  # a later run can go on with the work that this one leaves in its directory
    is_final: bool  # nothing brings back what its commit has replaced, so it is committed after the others
    resumed: bool  # the job goes on in an earlier run's work directory; known after open()

    @property
    def path(self) -> bytes | None:
        """Where the result goes; None if that place has no name."""
        ...

    def files(self) -> dict[FileId, bytes]:
        """The regular files that the sink would write or replace, for :mod:`mrcore.runtime.sinks.separation`."""
        ...

    def find_finished(self) -> list[Part] | None:
        """Returns the parts of a complete output, if the job is to be resumed; None if there is work to do."""
        ...

    def open(self, tmp: bytes) -> WorkDir:
        """Checks that the result can be written, and returns the job's work directory."""
        ...

    def leave(self, fetch: Callable[[Iterable[bytes]], None]) -> bool:
        """Whether parts may stay on the machines that have made them. ``fetch`` brings their files here."""
        ...

    def take(self, part: TaskResult) -> None:
        """Takes one finished part file; an ordered sink gets the parts in order.

        Of the parts that several tasks have merged, the first reports the records of all, and the others report none.
        """
        ...

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Takes text that is in no file, with its number of records; returns its size in bytes."""
        ...

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Publishes the result, with the job's identity and what it left out if there is a place for these.

        Returns:
            The paths of the outputs.
        """
        ...

    def settle(self) -> None:
        """Makes the commit final: all results of the job are published, so :meth:`undo` will not be called."""
        ...

    def undo(self) -> None:
        """Takes back what commit() published, and puts back the output that it replaced."""
        ...

    def adopt(self, task: int) -> bytes | None:
        """Returns the path of a finished output that an interrupted commit had moved to its place, or None."""
        ...

    def abandon(self) -> None:
        """Takes back what open() made. The caller has removed the work directory."""
        ...


class ResumableSink(Sink, Protocol):
    """A sink that ``is_resumable``: a directory, or a prefix of a store."""

    may_resume: bool  # the user wants to resume what an interrupted job has left
    upload: str  # the URL of the folder into which tasks upload their parts; empty: they write files
    has_begun_commit: bool  # it has changed its place in a way that undo() cannot take back

    @property
    def path(self) -> bytes:
        """Where the result goes."""
        ...

    def work_path(self, tmp: bytes) -> bytes:
        """Returns the path of the work directory that :meth:`open` would return."""
        ...

    def remove_leftovers(self, tmp: bytes) -> None:
        """Removes the work of the job whose complete output :meth:`find_finished` has found, if it was killed."""
        ...

    def replace_finished(self) -> None:
        """Lets the job replace the complete output that :meth:`find_finished` has found, as ``overwrite`` does."""
        ...


class Unresumed:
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

    def leave(self, fetch: Callable[[Iterable[bytes]], None]) -> bool:
        """Returns False: the parts are wanted here."""
        return False

    def settle(self) -> None:
        """Does nothing. :class:`mrcore.runtime.sinks.single.FileSink`, which can take a result back, has its own."""

    def undo(self) -> None:
        """Does nothing, as :meth:`settle`."""
