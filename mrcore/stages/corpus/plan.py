"""The reducer of a corpus stage: splits its input, and estimates its memory and disk use."""

from __future__ import annotations

import itertools

from msgspec.structs import replace

from mrcore.base.config import GIB, MIB
from mrcore.corpus.job import EXTRACTION_BYTES, FRAME, TASK_MEMORY_MIN, TASKS_MAX, CorpusJob
from mrcore.corpus.steps import (
    Classify,
    Decontaminate,
    Dedup,
    Mix,
    Rewrite,
    Score,
    Tokenize,
    Write,
    band_match_probability,
)
from mrcore.engine.scan.splits import plan_splits
from mrcore.errors import UsageError
from mrcore.formats.codecs.compressed import READABLE, kind_of
from mrcore.formats.codecs.compression import MEMORY
from mrcore.formats.row_form import Columnar
from mrcore.plan.physical.scans import Documents
from mrcore.stages.corpus.shuffle_estimate import tmp_bytes
from mrcore.stages.kind import DiskUse, DryRun, StageIdentity, StageKind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.spec import Span
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.plan.physical.explain import StageText
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph

# The usual bounds on the default split size.
SPLIT_BYTES_MIN = 4 * MIB
SPLIT_BYTES_MAX = 256 * MIB
# By default, a file larger than this is split even if no worker would be idle.
WHOLE_FILE_BYTES_MAX = 16 * GIB
# Maximum split size with a user's model: a neural model takes minutes for it, and a resumed job repeats whole tasks.
SCORE_SPLIT_BYTES_MAX = 16 * MIB
WARC_SLOWDOWN = 16  # how many times longer than a word count it takes to extract the text of web pages


class CorpusStage(StageKind, frozen=True):
    """A stage of corpus steps. It reads the same splits in several passes, and runs its own shuffles between them."""

    job: CorpusJob
    folder = "corpus"
    reads_input_twice = True

    @property
    def method(self) -> str:
        job = self.job
        is_stored = isinstance(job.end, Write) and job.end.is_stored
        return ", ".join([step.name for step in (job.steps[:-1] if is_stored else job.steps)]) or "extract"

    @property
    def calls_user(self) -> bool:
        return any(isinstance(step, Score | Rewrite) for step in self.job.filters)

    @property
    def slowdown(self) -> int:
        return max([WARC_SLOWDOWN if self.job.extracts == "warc" else 1, *[step.slowdown for step in self.job.steps]])

    @property
    def _is_quick_dedup(self) -> bool:
        """Whether the job removes exact duplicates, and has no step that takes much longer than reading."""
        return self.job.has_exact_dedup and self.slowdown == 1 and not self.calls_user

    def describe(self) -> str:
        steps = " ▸ ".join([step.describe() for step in self.job.shown_steps])
        return steps or ("extract()" if self.job.extracts else "")

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Divides the input files among map tasks, keeping files whole where possible.

        A file is split only if workers would otherwise be idle, because its output pieces must be concatenated
        afterwards.
        """
        from mrcore.formats.codecs.compressed_blocks import find_entries

        assert isinstance(source.read, Documents)
        job = self.job
        slots = slots or 1
        if job.extracts:
            from mrcore.corpus.extraction.splits import split_files

            return split_files(inputs, job.extracts, slots, TASKS_MAX)
        # Aim for 2 tasks per slot, 4 for slow steps, and 8 for user functions.
        bytes_per_task = max(SPLIT_BYTES_MIN, -(-inputs.size // (2 * slots if slots > 1 else 1)))
        if self.calls_user:
            bytes_per_task = max(FRAME, min(SCORE_SPLIT_BYTES_MAX, inputs.size // (8 * slots)))
        elif self.slowdown > 1:
            bytes_per_task = max(FRAME, -(-inputs.size // (4 * slots if slots > 1 else 1)))
        split_size = split_bytes or max(min(bytes_per_task, SPLIT_BYTES_MAX), 4 * inputs.size // TASKS_MAX)
        if getattr(job.end, "compression", "") or self.calls_user or job.extracted:
            split_size += -split_size % FRAME  # compressed frames and model batches end at multiples of FRAME
        if inputs.size // split_size > TASKS_MAX:
            raise UsageError(
                f"too many map tasks: splits of {split_size:,} bytes would need more than {TASKS_MAX:,} tasks: write "
                "a larger --split"
            )
        is_per_file = split_bytes == 0
        if is_per_file:
            whole_bytes_max = inputs.size
        else:
            whole_bytes_max = split_bytes or min(bytes_per_task + bytes_per_task // 2, WHOLE_FILE_BYTES_MAX)
        # The three short steps of exact deduplication would each wait for a last task with several files.
        is_short = self._is_quick_dedup and not split_bytes and slots > 1
        group_bytes = max(SPLIT_BYTES_MIN, split_size // 2, 4 * inputs.size // TASKS_MAX) if is_short else split_size
        tasks = list[tuple["Span", ...]]()
        first_document = 0
        # Each large file is a group of its own, and the small files between them are grouped together.
        groups = itertools.groupby(inputs.inputs, lambda file: file.bytes > whole_bytes_max and file.path)
        for large_path, group in groups:
            files = list(group)
            can_seek = kind_of(files[0].packing) in READABLE and not source.read.form.encoding
            task_spans = plan_splits(
                files,
                split_size if large_path else group_bytes,
                per_file=is_per_file,
                whole=not large_path,
                entries_of=find_entries if can_seek else lambda file: (),
            )
            tasks += filter(None, [tuple(_aligned(spans, first_document)) for spans in task_spans])
            first_document += len(files)
        return inputs._replace(tasks=tasks, split_bytes=0 if is_per_file else split_size, is_equal=split_bytes is None)

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        job = self.job
        writer_bytes = max([MEMORY[job.compression_of(file)] for file in splits.inputs], default=0)
        reserved_bytes = max([EXTRACTION_BYTES.get(job.extracts, 0), *[step.reserved_bytes for step in job.steps]])
        return TASK_MEMORY_MIN + 2 * MIB * len(job.filters) + writer_bytes + reserved_bytes

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        return DiskUse(other_bytes=tmp_bytes(self.job, splits, self.job.steps), is_upper_bound=False)

    def phases(self, stage: Stage) -> int:
        job = self.job
        count = 1
        if isinstance(job.end, Tokenize) or job.partition_by:
            count = 4 if job.filters and not job.partition_by else 3
        elif job.shuffle:
            count = 3 if job.filters else 2
        if isinstance(job.shuffle, Mix):
            count += 3
        for step in job.filters:
            if isinstance(step, Classify | Score | Rewrite):
                count += 1
            elif isinstance(step, Dedup):
                rounds = 2 if step.of == "substrings" else 1
                count += 5 if step.near else 2 * rounds
                if step.against_field:  # the passes over the reference documents
                    count += rounds
            elif isinstance(step, Decontaminate):
                count += 6 if step.ignore_common else 4
        return count

    def task_plans(self, graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
        return tuple([step.model.task_plan for step in self.job.filters if isinstance(step, Score | Rewrite)])

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        modules = super().worker_modules(stage)
        reads = [source.read for source in stage.sources if isinstance(source.read, Documents)]
        if self.job.has_exact_dedup:
            modules = (*modules, "corpus.exact_dedup", "engine.parts.range_writer")
        if any(isinstance(step, Dedup) and step.finds_passages for step in self.job.filters):
            modules = (*modules, "corpus.passages")
        if self.job.extracted and not self.job.extracts and self.job.fusible_filters > 1:
            modules = (*modules, "corpus.fusion")
        has_tables = any(isinstance(read.form, Columnar) for read in reads)
        return (*modules, "pyarrow", "corpus.tables") if has_tables else modules

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        job = self.job
        models: dict[int, str] = {}  # the fingerprint of each user function, by the index of its filter
        for number, step in enumerate(job.filters):
            if isinstance(step, Score | Rewrite):
                from mrcore.engine.python.fingerprint import fingerprint

                models[number] = fingerprint(step.model.task_plan.compile())
        passes = [[repr(step), models.get(number, "")] for number, step in enumerate(job.filters)]
        if passes:
            passes[0].append(self._common_to_passes())
        work = [repr(job), *models.values()] if models else [graph.stages[index].work_repr(job)]
        if self._is_quick_dedup:
            work.append("small groups")  # mrcore 0.12.0 and earlier gave more files to each task
        if any(map(job.changes, ("id", job.end.by, job.partition_by))):
            work.append("changed columns")  # mrcore 0.13.0 and earlier used the input's values
        return StageIdentity(has_rows=True, choices=[], work=work, passes=passes)

    def _common_to_passes(self) -> str:
        """Returns what every pass depends on, even if it comes from a later step."""
        job = self.job
        # These determine the splits, and so the documents' positions; see split_input().
        splitting = self.calls_user or (
            self.slowdown > 1 or (job.has_exact_dedup and "short"),
            bool(getattr(job.end, "compression", "")),
        )
        sources = job.shuffle.sources if isinstance(job.shuffle, Mix) else ()
        # A pass validates the fields of all steps, and logs more about each removal for a mark or an HTML report.
        fields = sorted({getattr(step, "field", "text") for step in job.steps})
        # Filters that run inside the extraction store only what the end needs, and count tokens for its HTML report.
        stored = job.extracted and (job.needs_original_texts, job.html and (job.tokenizer, job.page_field))
        common = (job.form, job.extracts, job.extraction, splitting, sources, fields, job.mark, job.html, stored)
        # A pass also logs less if the reports show a changed column; see CorpusJob.repeats_all.
        return repr((*common, "changed columns") if job.changes("id") or job.changes(job.end.by) else common)

    def manifest(self, graph: StageGraph) -> dict[str, object]:
        """Returns the manifest of the corpus steps, which describe the job even if other stages produce their input."""
        return self.job.manifest()

    def name_tasks(self, graph: StageGraph, index: int, phase: str = "") -> str:
        """Returns one name for all phases, because each pass runs all steps so far."""
        return f"{graph.stages[index].sources[0].read.method}, {self.method}"

    def explain(self, graph: StageGraph, index: int, sources_max: int | None = None) -> StageText:
        from mrcore.plan.physical.explain import fused_text, join_operator_texts

        return fused_text(graph.stages[index], sources_max, reduce=join_operator_texts(["in passes", self.describe()]))

    def dry_run(self, graph: StageGraph, index: int, sizing: Sizing) -> DryRun:
        if self.job.extracts and not self.job.filters:
            from mrcore.stages.corpus.extraction_estimate import dry_run_of_extraction

            return dry_run_of_extraction(graph, index, sizing)
        lines = []
        for step in self.job.shown_steps:
            lines.append(f"step       {step}")
            if isinstance(step, Dedup) and step.near:
                similarities = [tenths / 10 for tenths in range(max(1, min(5, round(10 * step.near) - 2)), 10)]
                curve = [
                    f"{band_match_probability(value, step.bands, step.rows):.1%} at {value}" for value in similarities
                ]
                lines.append(f"minhash    {step.bands} bands of {step.rows} rows find {', '.join(curve)}")
        return DryRun("", lines)


def _aligned(spans: Sequence[Span], first_document: int) -> Iterator[Span]:
    """Yields the spans, renumbered and aligned to multiples of ``FRAME`` bytes.

    Adds ``first_document`` to each span's file index. If a span covers only part of its file's text (``piece``), rounds
    both bounds up. Drops the spans that are empty, or that the rounding makes empty.
    """
    for span in spans:
        piece = span.piece and tuple([end if end < 0 else end + -end % FRAME for end in span.piece])
        if span.size and (not piece or piece[0] != piece[1]):
            yield replace(span, document=first_document + span.document, piece=piece)
