"""All sinks of a job: their results are published together, or none is.

The job uses the work directory of its main sink: the first one that writes to a prefix or else a directory, because a
later run can resume the work there. The group commits the other sinks first and the main one last, so that a complete
main result means that all are complete. Until then it can take back each result, and each place keeps the files that
prove it is ours. Nothing brings back what datasets and stores replace, so they come after the other sinks, and a commit
that has reached a prefix of a store can only go forward. Datasets even follow a main directory, when the parts of all
of them are on the workers: no job that writes a dataset can be resumed. So does a database, which would get its rows
twice if a job were resumed between its commit and the directory's.
"""

from __future__ import annotations

from typing import cast

from mrcore.base.ids import parse_step
from mrcore.errors import MrcoreError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    import contextlib
    from collections.abc import Mapping, Sequence

    from mrcore.plan.options import ClusterPlace, EnginePlace
    from mrcore.runtime.sinks.base import ResumableSink, Sink
    from mrcore.runtime.sinks.dataset import DatasetSink
    from mrcore.runtime.sinks.store import StoreSink
    from mrcore.runtime.skipped import Skipped
    from mrcore.storage.intermediate.workdir import WorkDir


def resumable(sink: Sink | None) -> ResumableSink | None:
    """Returns the sink if it is resumable."""
    return cast("ResumableSink", sink) if sink is not None and sink.is_resumable else None


class SinkGroup:
    """Does for all sinks of a job what :class:`mrcore.runtime.sinks.base.Sink` describes for one.

    Args:
        ends: the stages that make the results.
        sinks: one for each of these stages; None: the result stays in memory. Another one may follow, for the reports
            of a corpus job.
        cluster: where the job runs; None: on this machine.

    Attributes:
        main: the sink whose work directory the job uses; None: all results stay in memory.
        stores: the sinks that write to a prefix. The first is the main one.
        is_half_committed: a commit has failed that cannot be undone, so the work must be kept.
    """

    def __init__(
        self, ends: Sequence[int], sinks: Sequence[Sink | None], cluster: ClusterPlace | EnginePlace | None = None
    ) -> None:
        self.sinks = sinks
        self._datasets = _datasets_among(sinks)
        for dataset in self._datasets:
            dataset.cluster = cluster
        self._by_stage = dict(zip(ends, sinks, strict=False))
        named = [sink for sink in sinks if sink is not None]
        lasting = sorted([sink for sink in named if sink.is_resumable], key=lambda sink: not sink.is_final)
        self.main = next(iter(lasting or named), None)
        self.stores = cast("list[StoreSink]", [sink for sink in lasting if sink.is_final])
        self._others = [sink for sink in named if sink is not self.main]
        self.is_half_committed = False
        self._works: list[tuple[Sink, WorkDir]] = []
        self._left: list[Sink] = []  # sinks whose work a later run can resume

    @property
    def is_resumable(self) -> bool:
        """Whether there is a directory in which an interrupted job can leave its work."""
        return self.main is not None and self.main.is_resumable

    @property
    def folders(self) -> list[bytes]:
        """The directories that results go into."""
        return [one.path for one in self.sinks if one is not None and one.is_resumable and one.path is not None]

    @property
    def resumed(self) -> bool:
        """Whether the job resumes the work of an earlier run; known after :meth:`open`."""
        return self.main is not None and self.main.resumed

    def open(self, tmp: bytes, stack: contextlib.ExitStack) -> WorkDir:
        """Opens all sinks and returns the job's work directory. ``stack`` removes the work directories of all sinks."""
        assert self.main is not None
        try:
            for sink in (self.main, *self._others):
                self._works.append((sink, stack.enter_context(sink.open(tmp))))
        except BaseException:
            for sink, work in self._works:
                if sink.resumed:  # nothing has run yet that the earlier run's work could be lost for
                    work.keep()
            raise
        return self._works[0][1]

    def adopt(self, stages: int, step: str, task: int) -> bytes | None:
        """See :meth:`mrcore.runtime.sinks.base.Sink.adopt`; the job has so many stages."""
        found = parse_step(step)
        sink = None if found is None else self._by_stage.get(found[0] % stages)
        return None if sink is None else sink.adopt(task)

    def commit(
        self, jobs: Sequence[Mapping[str, object]], identities: Sequence[bytes | None], skipped: Skipped | None = None
    ) -> list[tuple[bytes, ...]]:
        """Commits all sinks; returns the output paths of each.

        Args:
            jobs, identities: one for each sink, as for :meth:`mrcore.runtime.sinks.base.Sink.commit`.
            skipped: what the job left out.
        """
        outputs: dict[int, tuple[bytes, ...]] = {}
        if len(self.sinks) > 1:
            for dataset in self._datasets:
                dataset.prepare()
        has_external = any(getattr(sink, "is_external", False) for sink in self.sinks)
        last = self.main if self.is_resumable and not self._datasets and not has_external else None
        ranks = [(sink is not None and (sink.is_final or sink is last), sink is self.main) for sink in self.sinks]
        try:
            for at, sink in sorted(enumerate(self.sinks), key=lambda one: ranks[one[0]]):
                outputs[at] = () if sink is None else sink.commit(jobs[at], identities[at], skipped)
        except BaseException as error:
            begun = next((one for one in map(resumable, self.sinks) if one is not None and one.has_begun_commit), None)
            self.is_half_committed = begun is not None
            if begun is not None and isinstance(error, MrcoreError):
                error.args = (f"{error}; then finish the commit to {shown(begun.path)} with {begun.spelling.resume}",)
            raise
        for sink in (self.main, *self._others):
            if sink is not None:
                sink.settle()
        return [outputs[at] for at in range(len(self.sinks))]

    def keep(self, *, begun: bool) -> None:
        """Leaves the work in directories for a run that resumes it, and undoes the other sinks.

        Args:
            begun: this run has done some work; else only an earlier run's work is left.
        """
        for sink, work in self._works:
            if sink.resumed or ((begun or self.is_half_committed) and sink.is_resumable):
                work.keep()
                self._left.append(sink)
            else:
                sink.undo()

    def undo(self) -> None:
        """Takes back what :meth:`commit` did, if not all sinks were committed."""
        for sink, _ in self._works:
            sink.undo()

    def abandon(self) -> None:
        """Abandons all sinks but those whose work is left."""
        for sink in (*self._others, *([self.main] if self.main is not None else [])):
            if sink not in self._left:
                sink.abandon()


def _datasets_among(sinks: Sequence[Sink | None]) -> list[DatasetSink]:
    if not any(sink is not None and sink.is_final for sink in sinks):  # most jobs need not load their module
        return []
    from mrcore.runtime.sinks.dataset import DatasetSink

    return [sink for sink in sinks if isinstance(sink, DatasetSink)]
