"""Commits all sinks of a job together: either every result is published, or none is.

The job uses the work directory of its *main* sink. That is the first sink that writes to an object store prefix, or
else the first that writes to a directory, because a later run can resume from there.

The commit order follows from these rules:

- The main sink is committed last, so a complete main result implies that all results are complete. Until then the other
  results can be rolled back, and each destination keeps the files which prove that it belongs to mrcore.
- Cluster datasets and object stores cannot restore the data that they replace, so they come after the sinks that can. A
  commit that has modified a store prefix can only be rolled forward.
- Cluster datasets come even after a main directory, once the parts of all datasets are on the workers. A job that
  writes a dataset cannot be resumed anyway.
- A database also comes after a main directory. It would get its rows twice if the job were resumed between its commit
  and the directory's.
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
    """Returns the sink if it is resumable, and otherwise None."""
    return cast("ResumableSink", sink) if sink is not None and sink.is_resumable else None


class SinkGroup:
    """Opens, commits and rolls back all sinks of a job as a unit.

    Args:
        ends: the indexes of the stages that produce the results.
        sinks: a sink for each of these stages, or None if its result stays in memory. An extra sink may follow, for the
            report directory that the user has named.
        cluster: the cluster that runs the job; None for a local job.

    Attributes:
        main: the sink whose work directory the job uses; None if all results stay in memory.
        report: that extra sink, or None.
        stores: the sinks that write to an object store prefix. The first of them is the main sink.
        is_half_committed: a commit failed and cannot be rolled back, so the work must be kept.
    """

    def __init__(
        self, ends: Sequence[int], sinks: Sequence[Sink | None], cluster: ClusterPlace | EnginePlace | None = None
    ) -> None:
        self.sinks = sinks
        self.report = cast("ResumableSink", sinks[-1]) if len(sinks) > len(ends) else None
        self._datasets = _datasets_among(sinks)
        for dataset in self._datasets:
            dataset.cluster = cluster
        self._by_stage = dict(zip(ends, sinks, strict=False))
        actual_sinks = [sink for sink in sinks if sink is not None]
        resumable_sinks = sorted(
            [sink for sink in actual_sinks if sink.is_resumable], key=lambda sink: not sink.is_final
        )
        self.main = next(iter(resumable_sinks or actual_sinks), None)
        self.stores = cast("list[StoreSink]", [sink for sink in resumable_sinks if sink.is_final])
        self._others = [sink for sink in actual_sinks if sink is not self.main]
        self.is_half_committed = False
        self._works: list[tuple[Sink, WorkDir]] = []
        self._sinks_kept_for_resume: list[Sink] = []  # sinks whose work a later run can resume

    @property
    def is_resumable(self) -> bool:
        """Whether there is a directory in which an interrupted job can leave its work."""
        return self.main is not None and self.main.is_resumable

    @property
    def resumable_sinks(self) -> list[ResumableSink]:
        """The sinks that write to a directory or to a store prefix."""
        return [*filter(None, map(resumable, self.sinks))]

    @property
    def writes_dataset(self) -> bool:
        """Whether a sink writes a cluster dataset, so that the job cannot be resumed."""
        return bool(self._datasets)

    @property
    def folders(self) -> list[bytes]:
        """The output directories and store prefixes of the resumable sinks."""
        return [sink.path for sink in self.sinks if sink is not None and sink.is_resumable and sink.path is not None]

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
                if sink.resumed:  # no task has run yet, so do not discard the earlier run's work
                    work.keep()
            raise
        return self._works[0][1]

    def adopt(self, stages: int, step: str, task: int) -> bytes | None:
        """Returns the path of a task's output if an interrupted commit has already published it, else None.

        Args:
            stages: the number of stages in the job.
        """
        parsed_step = parse_step(step)
        sink = None if parsed_step is None else self._by_stage.get(parsed_step[0] % stages)
        return None if sink is None else sink.adopt(task)

    def commit(
        self, jobs: Sequence[Mapping[str, object]], identities: Sequence[bytes | None], skipped: Skipped | None = None
    ) -> list[tuple[bytes, ...]]:
        """Commits all sinks; returns the output paths of each.

        Args:
            jobs, identities: one for each sink, as for :meth:`mrcore.runtime.sinks.base.Sink.commit`.
            skipped: the malformed rows that the job skipped.
        """
        outputs: dict[int, tuple[bytes, ...]] = {}
        if len(self.sinks) > 1:
            for dataset in self._datasets:
                dataset.prepare()
        has_external = any(sink is not None and sink.is_external for sink in self.sinks)
        last = self.main if self.is_resumable and not self._datasets and not has_external else None
        # Commit the sinks that can be rolled back first. Within each of the two groups, the main sink comes last.
        ranks = [(sink is not None and (sink.is_final or sink is last), sink is self.main) for sink in self.sinks]
        try:
            for index, sink in sorted(enumerate(self.sinks), key=lambda entry: ranks[entry[0]]):
                outputs[index] = () if sink is None else sink.commit(jobs[index], identities[index], skipped)
        except BaseException as error:
            partial = next(
                (
                    candidate
                    for candidate in map(resumable, self.sinks)
                    if candidate is not None and candidate.has_begun_commit
                ),
                None,
            )
            self.is_half_committed = partial is not None
            if partial is not None and isinstance(error, MrcoreError):
                error.args = (
                    f"{error}; then finish the commit to {shown(partial.path)} with {partial.spelling.resume}",
                )
            raise
        for sink in (self.main, *self._others):
            if sink is not None:
                sink.settle()
        return [outputs[index] for index in range(len(self.sinks))]

    def keep(self, *, begun: bool) -> None:
        """Keeps the work directories of resumable sinks for a later run, and rolls back the other sinks.

        Args:
            begun: whether this run has done any work. If not, only an earlier run's work is kept.
        """
        for sink, work in self._works:
            if sink.resumed or ((begun or self.is_half_committed) and sink.is_resumable):
                work.keep()
                self._sinks_kept_for_resume.append(sink)
            else:
                sink.undo()

    def undo(self) -> None:
        """Rolls back a :meth:`commit` that did not complete for all sinks."""
        for sink, _ in self._works:
            sink.undo()

    def abandon(self) -> None:
        """Abandons all sinks except those whose work is kept for a later run."""
        for sink in (*self._others, *([self.main] if self.main is not None else [])):
            if sink not in self._sinks_kept_for_resume:
                sink.abandon()


def _datasets_among(sinks: Sequence[Sink | None]) -> list[DatasetSink]:
    if not any(sink is not None and sink.is_final for sink in sinks):  # spares most jobs the import
        return []
    from mrcore.runtime.sinks.dataset import DatasetSink

    return [sink for sink in sinks if isinstance(sink, DatasetSink)]
