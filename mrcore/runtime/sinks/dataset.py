"""Writes a job's result as a cluster dataset, ``cluster:NAME``, which is stored on the workers.

If the job runs on the same cluster, each part stays on the worker that wrote it. All other parts are uploaded.
"""

from __future__ import annotations

import contextlib
import functools
import os

from mrcore.errors import UsageError, shown
from mrcore.plan.options import ClusterPlace
from mrcore.runtime.sinks.base import NonResumableSink
from mrcore.runtime.sinks.spelling import COMMAND, Spelling
from mrcore.storage.intermediate.workdir import WorkDir, temporary
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from mrcore.distributed.datasets.dataset_writer import DatasetWriter, PartSource
    from mrcore.engine.spec import TaskResult
    from mrcore.plan.options import EnginePlace
    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped

    Fetch = Callable[[Iterable[bytes]], None]


class DatasetSink(NonResumableSink):
    """A sink that stores a result on a cluster's workers as a named dataset.

    Args:
        name: the name of the dataset.
        overwrite: whether to replace an existing dataset with this name.
        note: shows a line of text to the user.

    Attributes:
        cluster: the cluster that runs the job. If None, the job runs locally, and ``MRCORE_COORDINATOR`` names the
            cluster that stores the dataset.
    """

    ordered = False
    durable = False
    is_final = True

    def __init__(
        self,
        name: str,
        *,
        overwrite: bool = False,
        spelling: Spelling = COMMAND,
        note: Callable[[str], None] = lambda text: None,
    ) -> None:
        self.path = b"cluster:" + os.fsencode(name)
        self.spelling = spelling
        self.cluster: ClusterPlace | EnginePlace | None = None
        self._name = name
        self.may_overwrite = overwrite
        self._note = note
        self._parts: list[TaskResult] = []
        self._fetch: Fetch = lambda outputs: None
        self._writer: DatasetWriter
        self._work: WorkDir

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Reserves the dataset's name, so that a conflict fails before any work; returns the work directory."""
        from mrcore.distributed.datasets.dataset_writer import DatasetWriter
        from mrcore.distributed.driver.cluster_place import cluster_at
        from mrcore.storage.outputs.output_guard import claim_dataset

        place = self.cluster
        if not isinstance(place, ClusterPlace):
            place = ClusterPlace(os.environ.get("MRCORE_COORDINATOR", ""))
        if not place.coordinator:
            raise UsageError(
                f"no cluster is configured for the dataset {self._name}: set MRCORE_COORDINATOR, or run the job on a "
                "cluster"
            )
        self._writer = DatasetWriter(
            cluster_at(place), self._name, place.replicas, self._note, replaces=self.may_overwrite
        )
        if self.may_overwrite:
            claim_dataset(self.path, is_new=False)
        with contextlib.ExitStack() as undo:
            undo.enter_context(self._writer)  # raises if the name is taken
            if not self.may_overwrite:
                claim_dataset(self.path, is_new=True)
            undo.pop_all()
        self._parts = []
        self._work = temporary(tmp)
        return self._work

    def allow_remote_parts(self, fetch: Fetch) -> bool:
        """Returns True, because parts may stay on the workers, and saves ``fetch`` in case one must be downloaded."""
        self._fetch = fetch
        return True

    def take(self, part: TaskResult) -> None:
        """Keeps the part for :meth:`commit`."""
        self._parts.append(part)

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text as the dataset's only part, and returns its size in bytes."""
        from mrcore.engine.spec import TaskResult

        with PartWriter(os.fsencode(self._work.file("result")), sync=False) as part:
            for block in blocks:
                part.write(block)
        self.take(TaskResult(0, part.path, 0, part.size, 0, records, part.check))
        return part.size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Stores the parts on the workers, waits until the dataset exists, and returns the paths of its parts."""
        parts = self._sources()
        self._writer.write(parts)
        return tuple([b"%s/%s" % (self.path, os.fsencode(part.name)) for part in parts])

    def prepare(self) -> None:
        """Stores the parts on the workers without publishing them, so that the commit is unlikely to fail."""
        self._writer.write(self._sources(), is_trial=True)

    def _sources(self) -> list[PartSource]:
        """Returns a description of each received part for the dataset writer, under its final file name."""
        from mrcore.runtime.sinks.part_names import with_names

        return [self._source(name, part) for name, part in with_names(self._parts, self.ending)]

    def _source(self, name: str, part: TaskResult) -> PartSource:
        """Describes a part for the dataset writer, either as a local file or as an output still held by a worker."""
        from mrcore.distributed.datasets.dataset_writer import PartSource
        from mrcore.formats.codecs.compression import compression_in
        from mrcore.wire.dataset_messages import PartFacts

        compression = compression_in(name)
        if os.path.lexists(part.output) or not part.check:
            return PartSource(name, part.output, compression)
        output = os.path.basename(part.output).decode()
        facts = PartFacts(name, part.bytes_out, bytes.fromhex(part.check), compression, output=output)
        return PartSource(name, part.output, compression, facts, functools.partial(self._fetch, [part.output]))

    def settle(self) -> None:
        """Makes the commit final."""
        self._writer.__exit__(None, None, None)

    def undo(self) -> None:
        """Removes the dataset if it was written, and releases its name."""
        self._writer.take_back()

    def abandon(self) -> None:
        """Does nothing, because :meth:`undo` has already cleaned up."""


def dataset_sink(
    target: bytes,
    *,
    single: bool,
    overwrite: bool,
    resume: bool,
    spelling: Spelling,
    note: Callable[[str], None] = lambda text: None,
) -> DatasetSink:
    """Returns the sink for ``cluster:NAME``.

    Args:
        target: the dataset name, without the ``cluster:`` prefix.

    Raises:
        UsageError: the name is invalid, or ``single`` or ``resume`` is set.
    """
    from mrcore.distributed.datasets.dataset_writer import check_name

    name = os.fsdecode(target)
    check_name(name)
    if single:
        remedy = f"remove {spelling.single}" if spelling.single else "use a local file"
        raise UsageError(f"a dataset cannot be a single file: cluster:{shown(target)}: {remedy}")
    if resume:
        raise UsageError(f"cannot resume a job that writes a dataset: cluster:{shown(target)}: run it from the start")
    return DatasetSink(name, overwrite=overwrite, spelling=spelling, note=note)
