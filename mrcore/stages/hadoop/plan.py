"""The only stage of a Hadoop Streaming job. It needs no optimization, so it is built without a logical plan."""

from __future__ import annotations

from mrcore.base.config import MIB
from mrcore.base.shell import quote_command
from mrcore.engine.minimum_memory import MERGE_LEAST, combiner_least
from mrcore.errors import shown
from mrcore.formats.discovery.inputs import Input, find_inputs
from mrcore.formats.discovery.paths import Paths, with_options_of
from mrcore.formats.text.text_options import TextOptions
from mrcore.plan.physical.input_splits import Splits
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import Files, Text
from mrcore.plan.physical.sizing import Sizing
from mrcore.plan.physical.stages import Source, Stage, StageGraph
from mrcore.stages.hadoop.job import StreamingJob, Words
from mrcore.stages.hadoop.splits import spans_by_lines, spans_of, split_bytes_of
from mrcore.stages.kind import DryRun, StageIdentity, StageKind

_PIPE_BUFFERS_BYTES = 4 * MIB  # the buffers of the input, and of two programs' pipes and lines


class StreamingStage(StageKind, frozen=True):
    """The stage kind of a Hadoop Streaming job. Its ``repr`` is part of the fingerprint by which the job resumes.

    Attributes:
        maps, split_bytes_least: see :func:`mrcore.stages.hadoop.splits.split_bytes_of`.
        surroundings: a digest of the programs' other inputs: environment variables, and scripts that are not shipped.
        name: the name that reports show for the job; may be empty.
    """

    job: StreamingJob
    maps: int = 1
    split_bytes_least: int = 1
    surroundings: str = ""
    name: str = ""
    folder = "hadoop"
    inspects_small_files = True
    needs_worker_processes = True  # only a worker can kill all processes that the programs leave running

    @property
    def method(self) -> str:
        return "streaming"

    def phases(self, stage: Stage) -> int:
        return 2 if self.job.reducers else 1

    def describe(self) -> str:
        job = self.job
        steps = [f"mapper {_show(job.mapper)}"]
        if job.combiner:
            steps.append(f"combiner {_show(job.combiner)}")
        if job.reducers:
            steps += [f"by key hash in {job.reducers}", self._show_reducer()]
        return " ▸ ".join(steps)

    def manifest(self, graph: StageGraph) -> dict[str, object]:
        manifest: dict[str, object] = {"verb": "streaming"}
        if self.name:
            manifest["name"] = shown(self.name)
        return manifest

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        return StageIdentity(has_rows=False, choices=[], work=[repr(self)])

    def name_tasks(self, graph: StageGraph, index: int, phase: str = "") -> str:
        return f"{graph.stages[index].sources[0].read.method}, {self.method}"

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Splits the input as Hadoop does, ignoring ``slots``, because a mapper's output can depend on its split."""
        assert isinstance(source.read, Files)
        files = _with_duplicate_inputs(inputs.inputs, source.read)
        if self.job.lines_per_map:
            spans = spans_by_lines(files, self.job.lines_per_map)
            largest_bytes = max([span.stop - span.start for span in spans], default=0)
            return inputs._replace(tasks=[(span,) for span in spans], split_bytes=largest_bytes)
        if self.job.record_delimiter:  # do not split files, because a task could not determine where a record begins
            split_bytes = 0
        elif split_bytes is None:
            split_bytes = split_bytes_of(sum([file.size or 0 for file in files]), self.maps, self.split_bytes_least)
        return inputs._replace(tasks=[(span,) for span in spans_of(files, split_bytes)], split_bytes=split_bytes)

    def dry_run(self, graph: StageGraph, index: int, sizing: Sizing) -> DryRun:
        job = self.job
        lines = [f"mapper     {_show(job.mapper)}"]
        if job.combiner:
            lines.append(f"combiner   {_show(job.combiner)}")
        if job.reducers > 0:
            lines.append(f"reduce     {job.reducers:,} task{'s' if job.reducers > 1 else ''}: {self._show_reducer()}")
        for path, _ in job.files:
            action = "unpacks" if path in job.archives else "ships"
            lines.append(f"{action:11}{shown(path)}")
        return DryRun("", lines)

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        sort_bytes = combiner_least(self.job.reducers) if self.job.reducers else 0
        return _PIPE_BUFFERS_BYTES + max(sort_bytes, (4 if self.job.combiner else 2) * MERGE_LEAST)

    def _show_reducer(self) -> str:
        if self.job.reducer:
            return f"reducer {_show(self.job.reducer)}"
        return "aggregate" if self.job.aggregates else "sorted lines"


def graph_of(reducer: StreamingStage, paths: Paths, *, raw: bool, compression: str) -> StageGraph:
    """Returns the one-stage graph of a job that reads ``paths`` and writes optionally compressed part files."""
    paths = with_options_of(paths, paths)
    paths.reader = "copy"  # programs may take any bytes
    paths.skips_hidden = True
    lines = Lines("text", reducer.job.reducers or None, text=TextOptions("", compression) if compression else None)
    return StageGraph((Stage((Source(Text(paths, raw=raw)),), reducer=reducer, emit=lines),), (0,))


def _with_duplicate_inputs(inputs: list[Input], read: Files) -> list[Input]:
    """Returns the input files, each repeated once for every input path that matches it.

    Hadoop reads such a file repeatedly, whereas mrcore's listing removes duplicates.
    """
    if len(read.paths) < 2:
        return inputs
    by_path = {source.path: source for source in inputs}
    by_inode = {source.state[:2]: source for source in inputs if source.state is not None}
    matches = []
    for path in read.paths:
        for listed_file in find_inputs(with_options_of(read.paths, [path]), raw=True):
            source = by_path.get(listed_file.path) or (listed_file.state and by_inode.get(listed_file.state[:2]))
            if source:
                matches.append(source)
    return matches if len(matches) > len(inputs) else inputs


def _show(words: Words) -> str:
    """Returns a command as shell-quoted text for display."""
    return quote_command(words)
