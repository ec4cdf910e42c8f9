"""A chain of corpus steps as the reducer of a stage: what it is called, how its input is split, and what it needs."""

from __future__ import annotations

import itertools

from msgspec.structs import replace

from mrcore.base.config import GIB, MIB
from mrcore.corpus.steps import (
    Classify,
    Decontaminate,
    Dedup,
    Extract,
    Filter,
    Mix,
    Score,
    Shuffle,
    Stats,
    Step,
    Tokenize,
    Write,
    share_found,
)
from mrcore.engine.scan.splits import plan_splits
from mrcore.errors import UsageError
from mrcore.formats.codecs.compressed import READABLE, kind_of
from mrcore.formats.codecs.compression import ENDINGS, MEMORY
from mrcore.formats.row_form import Columnar, RowForm, file_format
from mrcore.plan.physical.reducers import MultiPass
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.spec import Span
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.stages import Stage

FRAME = MIB  # compressed frames end before the first record from each multiple of this offset of the input on
SPLIT_LEAST = 4 * MIB
SPLIT_MOST = 256 * MIB
FILE_MOST = 16 * GIB
TASKS_MAX = 1 << 16  # each has a partition of the verdicts
TASK_LEAST = 16 * MIB
SCORE_SPLIT_MOST = 16 * MIB  # a neural model takes minutes for that, and a resumed job repeats whole tasks
EXTRACTION_BYTES = {"warc": 48 * MIB}  # the HTML parser, and the tree of an ordinary page
READERS = {"warc": "read_warc", "files": "read_documents"}  # by the kind of extraction
_SAMPLED_FILES = 4
_SAMPLED_BYTES = 256 << 10


class CorpusJob(MultiPass, frozen=True):
    """The steps of a stage.

    The first source of its stage is the corpus, which has ``form``; a mix has several. The others are the reference
    documents of the steps that have some.

    Attributes:
        extracts: the kind of :class:`Extract` by which its tasks make JSON lines of their input; empty: they do not.
    """

    form: RowForm
    filters: tuple[Filter, ...]
    shuffle: Shuffle | Mix | None
    end: Write | Tokenize | Stats
    extracts: str = ""

    @property
    def mark(self) -> str:
        """The key for verdicts, if nothing is removed."""
        return self.end.mark if isinstance(self.end, Write) else ""

    @property
    def html(self) -> bool:
        """Whether the reports include a page."""
        return isinstance(self.end, Write) and self.end.html

    @property
    def has_reports(self) -> bool:
        """Whether there is anything to report. A plain shuffle removes nothing."""
        return bool(self.filters or self.end.by or self.tokenizer or not self.shuffle)

    @property
    def partition_by(self) -> str:
        """The column by which the output is divided among folders, if any."""
        return self.end.partition_by if isinstance(self.end, Write) else ""

    @property
    def extracted(self) -> str:
        """The kind of files of which the documents were made, by this stage or by the one before; else empty."""
        first = self.steps[0]
        return first.kind if isinstance(first, Extract) else self.extracts

    @property
    def is_verbatim(self) -> bool:
        """Whether it reads whole files as they are; see :class:`Extract`."""
        return any(isinstance(step, Extract) and step.is_verbatim for step in self.filters)

    @property
    def tokenizer(self) -> str:
        """The name of the tokenizer of its shards, its mix or its page; else empty."""
        if isinstance(self.shuffle, Mix):
            return self.shuffle.tokenizer
        return self.end.tokenizer if isinstance(self.end, Write) else ""

    @property
    def repeats_all(self) -> bool:
        """Whether each pass applies all filters again, because marks and the page need more than their reasons."""
        return bool(self.mark) or self.html

    def repeats(self, number: int) -> bool:
        """Whether each later pass applies a filter again. Otherwise they read the reasons that the first one logs."""
        step = self.filters[number]
        adds_columns = isinstance(step, Classify | Score) and bool(step.column)
        return self.repeats_all or step.rewrites or adds_columns

    @property
    def calls_user(self) -> bool:
        return any(isinstance(step, Score) for step in self.filters)

    def task_plans(self) -> tuple[TaskPlan, ...]:
        return tuple([step.model.task_plan for step in self.filters if isinstance(step, Score)])

    @property
    def slowdown(self) -> int:
        return max([16 if self.extracts == "warc" else 1, *[step.slowdown for step in self.steps]])

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps, in order."""
        return (*self.filters, *filter(None, [self.shuffle]), self.end)

    @property
    def method(self) -> str:
        is_stored = isinstance(self.end, Write) and self.end.is_stored
        return ", ".join([step.name for step in (self.steps[:-1] if is_stored else self.steps)]) or "extract"

    @property
    def _shown_steps(self) -> tuple[Step, ...]:
        """The steps without a plain write, which has nothing to tell."""
        return self.steps[:-1] if type(self.end) is Write else self.steps

    def describe(self) -> str:
        return " ▸ ".join([step.describe() for step in self._shown_steps]) or ("extract()" if self.extracts else "")

    @property
    def phases(self) -> int:
        count = 2 + bool(self.filters) if self.shuffle else 1
        if isinstance(self.end, Tokenize) or self.partition_by:
            count = 4 if self.filters and not self.partition_by else 3
        if isinstance(self.shuffle, Mix):
            count += 3
        for step in self.filters:
            if isinstance(step, Classify | Score):
                count += 1
            elif isinstance(step, Dedup):
                count += (5 if step.near else 2) + bool(step.against_field)
            elif isinstance(step, Decontaminate):
                count += 4 + (2 if step.ignore_common else 0)
        return count

    def manifest(self, stage: Stage | None = None) -> dict[str, object]:
        """Returns the verb and its options; of a chain, those of each step."""
        ending: dict[str, object] = {"mark": self.mark or None, "by": self.end.by or None}
        if isinstance(self.end, Write) and self.end.has_report_folder:
            ending["report"] = True
        if self.html:
            ending["html"] = True
        if self.partition_by:
            ending["partition"] = self.partition_by
        *others, last = self._shown_steps or self.steps
        if not others:
            verb = "tokenize" if isinstance(last, Tokenize) else last.name
            return {"verb": verb, **({} if type(last) is Write else last.options), **ending}
        steps = [{"verb": step.name, **step.options} for step in (*others, last)]
        reader = READERS.get(self.extracted) or f"read_{file_format(self.form).method}"
        name = ".".join([reader, *[step.name for step in self.steps]])
        return {"verb": "run", "name": name, "steps": steps, **ending}

    def dry_run(self) -> list[str]:
        lines = []
        for step in self._shown_steps:
            lines.append(f"step       {step}")
            if isinstance(step, Dedup) and step.near:
                tenths = [number / 10 for number in range(max(1, min(5, round(10 * step.near) - 2)), 10)]
                curve = [f"{share_found(one, step.bands, step.rows):.1%} at {one}" for one in tenths]
                lines.append(f"minhash    {step.bands} bands of {step.rows} rows find {', '.join(curve)}")
        return lines

    def compression_of(self, source: Input) -> str:
        """Returns that of the output for an input."""
        if isinstance(self.form, Columnar) or type(self.end) is not Write:
            return ""
        if self.end.compression is not None:
            return self.end.compression
        if self.extracted:
            return "gzip" if self.extracted == "warc" else ""
        kind = kind_of(source.packing)
        return kind if kind in ENDINGS else ("zstd" if kind in READABLE else "")

    def split(self, found: Splits, form: RowForm, split: int | None, slots: int) -> Splits:
        """Divides inputs among tasks. Pieces have to be joined, so a file is cut only if workers would be idle."""
        from mrcore.formats.codecs.packed_blocks import find_entries

        if self.extracts:
            from mrcore.corpus.extraction.splits import split_files

            return split_files(found, self.extracts, slots, TASKS_MAX)
        share = max(SPLIT_LEAST, -(-found.size // (2 * slots if slots > 1 else 1)))
        if self.calls_user:
            share = max(FRAME, min(SCORE_SPLIT_MOST, found.size // (8 * slots)))
        elif self.slowdown > 1:
            share = max(FRAME, -(-found.size // (4 * slots if slots > 1 else 1)))
        size = split or max(min(share, SPLIT_MOST), 4 * found.size // TASKS_MAX)
        if getattr(self.end, "compression", "") or self.calls_user or self.extracted:
            size += -size % FRAME  # compressed frames and the batches of models end there
        if found.size // size > TASKS_MAX:
            raise UsageError(f"too many map tasks: splits of {size:,} bytes: write a larger --split")
        largest = found.size if split == 0 else split or min(share + share // 2, FILE_MOST)
        tasks = list[tuple["Span", ...]]()
        first = 0
        for large, group in itertools.groupby(found.inputs, lambda one: one.bytes > largest and one.path):
            inputs = list(group)
            can_enter = kind_of(inputs[0].packing) in READABLE and not form.encoding
            planned = plan_splits(
                inputs,
                size,
                per_file=split == 0,
                whole=not large,
                entries_of=find_entries if can_enter else lambda source: (),
            )
            tasks += filter(None, [tuple(_aligned(spans, first)) for spans in planned])
            first += len(inputs)
        return found._replace(tasks=tasks, split_bytes=0 if split == 0 else size, is_equal=split is None)

    def least_memory(self, stage: Stage, splits: Splits, partitions: int) -> int:
        writer = max([MEMORY[self.compression_of(source)] for source in splits.inputs], default=0)
        reserved = max([EXTRACTION_BYTES.get(self.extracts, 0), *[step.reserved_bytes for step in self.steps]])
        return TASK_LEAST + 2 * MIB * len(self.filters) + writer + reserved

    def shuffled_bytes(self, stage: Stage, splits: Splits) -> int:
        return self.tmp_bytes(splits)

    def tmp_bytes(self, found: Splits, steps: Sequence[Step] | None = None) -> int:
        """Estimates the intermediate files of some steps, by default all, from the beginnings of a few inputs."""
        steps = self.steps if steps is None else steps
        dedups = [step for step in steps if isinstance(step, Dedup)]
        documents, lines = _estimate_counts(found, self.form) if dedups else (0, 0)
        is_divided = self.end in steps and (isinstance(self.end, Tokenize) or bool(self.partition_by))
        return (found.text_bytes if self.shuffle in steps or is_divided else 0) + sum(
            documents * (16 + step.bands * (18 + 2 * step.rows))
            if step.near
            else 32 * (lines if step.of == "lines" else documents)
            for step in dedups
        )


def _aligned(spans: Sequence[Span], first: int) -> Iterator[Span]:
    """Yields the spans with the numbers of their inputs, and with pieces that begin where a frame does."""
    for span in spans:
        piece = span.piece and tuple([end if end < 0 else end + -end % FRAME for end in span.piece])
        if span.size and (not piece or piece[0] != piece[1]):
            yield replace(span, document=first + span.document, piece=piece)


def _estimate_counts(found: Splits, form: RowForm) -> tuple[int, int]:
    """Returns about how many documents there are, and how many lines their texts have at least."""
    from mrcore.formats.codecs.decompression import open_start
    from mrcore.formats.discovery.inputs import spread
    from mrcore.formats.json.json_documents import read_up_to
    from mrcore.formats.parquet.parquet_footer import open_footer
    from mrcore.formats.row_form import Parquet

    size = 0
    documents = 0
    lines = 0
    for source in spread([one for one in found.inputs if one.size and not one.is_stream], _SAMPLED_FILES):
        if isinstance(form, Parquet):
            with open_input(source.path) as fd:
                documents += sum(group.rows for group in open_footer(fd, source.path).row_groups)
            size += source.bytes
        elif not isinstance(form, Columnar) and not form.encoding:
            with open_start(source, _SAMPLED_BYTES) as read:
                text = read_up_to(read, _SAMPLED_BYTES)
            size = size + len(text)
            documents = documents + text.count(b"\n")
            lines += text.count(b"\\n") - text.count(b"\\n\\n")
    return documents * found.size // max(1, size), (documents + lines) * found.size // max(1, size)
