"""The driver side of a corpus stage: prepares each filter in turn, and then writes the output.

:mod:`mrcore.stages.corpus.passes` runs the tasks, and describes the records that they exchange.

In the last pass of a local corpus job, tasks only start the writeback of their files, and the driver syncs these before
it publishes them. A worker therefore does not wait for the disk before its next task.
"""

from __future__ import annotations

import contextlib
from typing import Any

from mrcore.base.notes import note
from mrcore.corpus.corpus_files import files_of_stage, warn_about_suspicious_files
from mrcore.corpus.job import TASKS_MAX
from mrcore.corpus.report import check_groups
from mrcore.corpus.sources import note_text_files
from mrcore.corpus.steps import (
    Block,
    Classify,
    Decontaminate,
    Dedup,
    Rewrite,
    Score,
    Stats,
)
from mrcore.engine.spec import (
    PartWrite,
)
from mrcore.formats.row_form import TextLines
from mrcore.plan.physical.scans import Documents
from mrcore.runtime.stages.delivery import listed_parts
from mrcore.runtime.stages.runner import StageTasks
from mrcore.stages.corpus import model_passes
from mrcore.stages.corpus.decontamination import decontaminate
from mrcore.stages.corpus.deduplication import deduplicate
from mrcore.stages.corpus.input_checks import check_before_start
from mrcore.stages.corpus.passes import Passes
from mrcore.stages.corpus.plan import CorpusStage
from mrcore.stages.corpus.writing import Writing
from mrcore.storage.outputs.partfile import read_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.spec import TaskResult


PREPARATIONS: dict[type, Callable[[Passes, Any], None]] = {
    Dedup: deduplicate,
    Decontaminate: decontaminate,
    Classify: model_passes.classify,
    Score: model_passes.score,
    Rewrite: model_passes.rewrite,
    Block: model_passes.block,
}
"""For the filters that need passes or files of their own, the function that provides and registers their results."""


class CorpusTasks(StageTasks):
    """Runs a stage whose reducer is a :class:`CorpusStage`."""

    last_phase = "commit"

    def max_concurrent_tasks(self) -> int:
        return TASKS_MAX

    def try_run_alternative(self) -> int:
        """Runs all passes and shuffles, and returns the number of output files."""
        assert isinstance(self.stage.reducer, CorpusStage)
        job = self.stage.reducer.job
        fused = 0
        if job.extracted and not job.extracts:
            fused = self._fused_filters(self.index)
        extracted_bytes = 0
        scanned: list[TaskResult] = []
        if fused:
            from mrcore.stages.corpus.fused_extraction import extract_and_filter

            extracted_bytes, scanned = extract_and_filter(self.runner, self.index, fused)
        reads: list[Any] = [source.read for source in self.stage.sources]
        splits = [self.steps.sizing.splits[self.index, number] for number in range(len(reads))]
        corpus, *references = files_of_stage(job, reads, splits)
        passes = Passes(self.runner, self.index, job, [corpus._replace(extracted_bytes=extracted_bytes), *references])
        passes.fused = fused
        passes.scanned = scanned
        check_before_start(passes)
        if job.takes_any_bytes and not self.steps.grant.skips:  # it keeps the lines that skip_bad would remove
            self.steps.execution.record_plan_without_skips(self.index)
        for read, read_splits in zip(reads, splits, strict=True):
            if isinstance(read, Documents) and isinstance(read.form, TextLines):
                note_text_files(read.paths, read_splits.inputs)
        if job.extracts and not job.is_verbatim:
            warn_about_suspicious_files(job.extracts, passes.corpus)
        if job.extracts and not job.filters:
            reader = self.graph.readers[self.index][0]
            if self._fused_filters(reader):
                self.steps.left.put(self.index, [])  # the next stage extracts the documents itself
                return 0
            self._note_unfiltered_texts(reader)
        return self._run_steps(passes)

    def _fused_filters(self, index: int) -> int:
        from mrcore.stages.corpus.fused_extraction import fused_filters

        return fused_filters(self.steps, index)

    def _note_unfiltered_texts(self, reader: int) -> None:
        """Tells a user who has limited the temporary space why the job needs more of it than it could."""
        from mrcore.stages.corpus.fusion_plan import reason_to_store_all

        if self.steps.options.tmp_limit is not None and (
            reason := reason_to_store_all(self.graph, reader, self.steps.sizing)
        ):
            note(f"the job stores all extracted texts, because {reason}")

    def _run_steps(self, passes: Passes) -> int:
        job = passes.job
        with contextlib.ExitStack() as stack:
            stack.callback(passes.kept_text.remove)
            writing = Writing(passes, stack)
            for number in range(passes.fused, len(job.filters)):
                passes.step = number
                step = job.filters[number]
                if type(step) in PREPARATIONS:
                    PREPARATIONS[type(step)](passes, step)
            passes.step = len(job.filters)
            if isinstance(job.end, Stats):
                _measure(passes, job.end)
                return 0
            writing.write()
            files = writing.finish()
        passes.report.warn()
        self.steps.counters.add_own(passes.report.counters())
        return files


def _measure(passes: Passes, step: Stats) -> None:
    """Runs the pass that computes statistics, and merges the tasks' statistics into the stage's result."""
    from mrcore.corpus.stats import Statistics
    from mrcore.formats.text.token_counts import definition_of

    statistics = Statistics(step, passes.steps.grant.memory)
    reads = [passes.share("tokenizer", definition_of(step.tokens))] if step.tokens else []
    for result in passes.scan("measure", PartWrite("files"), [step.by], reads):
        ((path, part),) = listed_parts(result)
        statistics.merge(read_part(path, part.size, part.check))
        check_groups(len(statistics.groups), step.by)
    delivery = passes.steps.deliveries[passes.index]
    delivery.elements = statistics.rows()
    delivery.records = len(delivery.elements)
