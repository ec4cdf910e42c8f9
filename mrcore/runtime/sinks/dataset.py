"""Writes a job's result as a dataset that workers keep: ``cluster:NAME``.

What tasks have written stays on the workers that ran them, if they belong to the same cluster. All else is sent there.
"""

from __future__ import annotations

import contextlib
import functools
import os

from mrcore.errors import UsageError, shown
from mrcore.plan.options import ClusterPlace
from mrcore.runtime.sinks.base import Unresumed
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


class DatasetSink(Unresumed):
    """See the module.

    Args:
        name: of the dataset.
        overwrite: take the place of a dataset of this name.
        note: takes a line for the user.

    Attributes:
        cluster: where the job runs; None: here. Then the environment says where the dataset goes.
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
        self._overwrite = overwrite
        self._note = note
        self._parts: list[TaskResult] = []
        self._fetch: Fetch = lambda outputs: None
        self._writer: DatasetWriter
        self._work: WorkDir

    def files(self) -> dict[FileId, bytes]:
        """Returns no files."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Claims the name, before the job works for nothing; see :class:`mrcore.runtime.sinks.base.Sink`."""
        from mrcore.distributed.datasets.dataset_writer import DatasetWriter
        from mrcore.distributed.driver.cluster_place import cluster_at
        from mrcore.storage.outputs.output_guard import claim_dataset

        place = self.cluster
        if not isinstance(place, ClusterPlace):
            place = ClusterPlace(os.environ.get("MRCORE_COORDINATOR", ""))
        if not place.coordinator:
            raise UsageError(f"no cluster for the dataset {self._name}: set MRCORE_COORDINATOR, or run the job there")
        self._writer = DatasetWriter(
            cluster_at(place), self._name, place.replicas, self._note, replaces=self._overwrite
        )
        if self._overwrite:
            claim_dataset(self.path, is_new=False)
        with contextlib.ExitStack() as undo:
            undo.enter_context(self._writer)  # which refuses a name that is taken
            if not self._overwrite:
                claim_dataset(self.path, is_new=True)
            undo.pop_all()
        self._parts = []
        self._work = temporary(tmp)
        return self._work

    def leave(self, fetch: Fetch) -> bool:
        """Lets parts stay where they are; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self._fetch = fetch
        return True

    def take(self, part: TaskResult) -> None:
        """Keeps the part for :meth:`commit`."""
        self._parts.append(part)

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text into a part, the only one; returns its size in bytes."""
        from mrcore.engine.spec import TaskResult

        with PartWriter(os.fsencode(self._work.file("result")), sync=False) as part:
            for block in blocks:
                part.write(block)
        self.take(TaskResult(0, part.path, 0, part.size, 0, records, part.check))
        return part.size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Has workers keep the parts, and waits until the dataset is there."""
        parts = self._sources()
        self._writer.write(parts)
        return tuple([b"%s/%s" % (self.path, os.fsencode(part.name)) for part in parts])

    def prepare(self) -> None:
        """Has workers keep the parts, so that hardly anything can go wrong with the commit."""
        self._writer.write(self._sources(), is_trial=True)

    def _sources(self) -> list[PartSource]:
        from mrcore.runtime.sinks.part_names import with_names

        return [self._source(name, part) for name, part in with_names(self._parts, self.ending)]

    def _source(self, name: str, part: TaskResult) -> PartSource:
        from mrcore.distributed.datasets.dataset_writer import PartSource
        from mrcore.formats.codecs.compression import compression_in
        from mrcore.wire.dataset_messages import PartFacts

        packing = compression_in(name)
        if os.path.lexists(part.output) or not part.check:
            return PartSource(name, part.output, packing)
        output = os.path.basename(part.output).decode()
        facts = PartFacts(name, part.bytes_out, bytes.fromhex(part.check), packing, output=output)
        return PartSource(name, part.output, packing, facts, functools.partial(self._fetch, [part.output]))

    def settle(self) -> None:
        """Makes the commit final."""
        self._writer.__exit__(None, None, None)

    def undo(self) -> None:
        """Removes the dataset if it was written, and gives the name back."""
        self._writer.take_back()

    def abandon(self) -> None:
        """Does nothing: :meth:`undo` has done all."""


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
        target: what follows the colon.

    Raises:
        UsageError: the name or one of the options cannot be.
    """
    from mrcore.distributed.datasets.dataset_writer import check_name

    name = os.fsdecode(target)
    check_name(name)
    if single:
        how = f"remove {spelling.single}" if spelling.single else "use a local file"
        raise UsageError(f"a dataset cannot be a single file: cluster:{shown(target)}: {how}")
    if resume:
        raise UsageError(f"cannot resume a job that writes a dataset: cluster:{shown(target)}: run it from the start")
    return DatasetSink(name, overwrite=overwrite, spelling=spelling, note=note)
