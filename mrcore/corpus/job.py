"""Describes a chain of corpus steps to the driver and the tasks of its stage; see :mod:`mrcore.stages.corpus`."""

from __future__ import annotations

import msgspec

from mrcore.base.config import MIB
from mrcore.corpus.steps import (
    Classify,
    Dedup,
    DocumentStep,
    Extract,
    Filter,
    Mix,
    Score,
    Shuffle,
    Stats,
    Step,
    Tokenize,
    Write,
)
from mrcore.formats.codecs.compressed import READABLE, kind_of
from mrcore.formats.codecs.compression import ENDINGS
from mrcore.formats.row_form import Columnar, RowForm, TextLines, file_format

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.inputs import Input

# The input is divided into frames of this size; each one's first record starts a new compressed output frame.
FRAME = MIB
TASKS_MAX = 1 << 16  # each task needs its own partition for the verdicts on its documents
# The minimum memory of a task.
TASK_MEMORY_MIN = 16 * MIB
EXTRACTION_BYTES = {"warc": 48 * MIB}  # memory for the HTML parser and the tree of a typical page
READERS = {"warc": "read_warc", "files": "read_documents"}  # the reader's API name, by kind of extraction


class CorpusJob(msgspec.Struct, frozen=True):
    """The steps that one corpus stage runs.

    The ``repr`` is part of the digest that identifies the job when it resumes.

    The stage's first source is the corpus, in the format ``form``; a mix has several such sources. The remaining
    sources are the reference documents of the steps that use them.

    Attributes:
        extracts: the kind of :class:`Extract` with which the tasks convert their input to JSON lines; empty if the
            input needs no extraction.
        extraction: the extraction step, if it keeps HTML or headers. A stage that only extracts for the next stage has
            no filters.
        takes_any_bytes: as in :class:`mrcore.plan.physical.scans.Documents`.
    """

    form: RowForm
    filters: tuple[Filter, ...]
    shuffle: Shuffle | Mix | None
    end: Write | Tokenize | Stats
    extracts: str = ""
    extraction: Extract | None = None
    takes_any_bytes: bool = False

    def __repr__(self) -> str:
        # Omit the default and the last field, so that jobs started by a release without them can still resume.
        return f"{super().__repr__().rpartition(', takes_any_bytes=')[0].removesuffix(', extraction=None')})"

    @property
    def only_compares_bytes(self) -> bool:
        """Whether exact deduplication is the only use that the steps make of the texts."""
        readers = [step for step in self.steps if hasattr(step, "field")]
        return bool(readers) and all(isinstance(step, Dedup) and step.compares_bytes for step in readers)

    @property
    def has_exact_dedup(self) -> bool:
        """Whether any step removes exact duplicates."""
        return any(isinstance(step, Dedup) and not step.near for step in self.filters)

    @property
    def mark(self) -> str:
        """The column that receives each document's verdict if the job marks instead of removing; else empty."""
        return self.end.mark if isinstance(self.end, Write) else ""

    @property
    def html(self) -> bool:
        """Whether the reports include the HTML page."""
        return isinstance(self.end, Write) and self.end.html

    @property
    def has_reports(self) -> bool:
        """Whether there is anything to report. A plain shuffle removes nothing."""
        return bool(self.filters or self.end.by or self.tokenizer or not self.shuffle)

    @property
    def partition_by(self) -> str:
        """The column by which the output is partitioned into directories, or an empty string."""
        return self.end.partition_by if isinstance(self.end, Write) else ""

    @property
    def extracted(self) -> str:
        """The kind of files from which this stage or the previous one extracted the documents; else empty."""
        first = self.steps[0]
        return first.kind if isinstance(first, Extract) else self.extracts

    @property
    def is_verbatim(self) -> bool:
        """Whether the job reads whole files without decoding them; see :class:`Extract`."""
        return any(isinstance(step, Extract) and step.is_verbatim for step in self.filters)

    @property
    def tokenizer(self) -> str:
        """The name of the tokenizer for the token shards, the mix or the HTML report; empty if there is none."""
        if isinstance(self.shuffle, Mix):
            return self.shuffle.tokenizer
        return self.end.tokenizer if isinstance(self.end, Write) else ""

    @property
    def tokenizer_bytes(self) -> int:
        """The memory that the tokenizer needs."""
        return max([step.reserved_bytes for step in self.steps[len(self.filters) :]])

    @property
    def page_field(self) -> str:
        """The field whose tokens the HTML report counts: the last one that a step names, or else ``text``."""
        return next((step.field for step in reversed(self.steps) if hasattr(step, "field")), "text")

    @property
    def needs_original_texts(self) -> bool:
        """Whether the output or the reports use the column ``text`` of removed documents, or as it was read."""
        return bool(self.mark) or "text" in (self.end.by, self.partition_by)

    @property
    def fusible_filters(self) -> int:
        """The number of leading filters that can run inside the extraction, which is itself the first of them."""
        for number, step in enumerate(() if self.needs_original_texts else self.filters):
            if not isinstance(step, DocumentStep) or (step.rewrites and getattr(step, "field", "") != "text"):
                return number
        return 0 if self.needs_original_texts else len(self.filters)

    @property
    def changed_field(self) -> str:
        """The field whose texts the steps change, or an empty string. A job changes at most one."""
        return next((getattr(step, "field", "") for step in self.filters if step.rewrites), "")

    def changes(self, column: str) -> bool:
        """Returns whether the steps change a column, or a field inside it."""
        return bool(column) and f"{self.changed_field}.".startswith(f"{column}.")

    @property
    def outdated_partition(self) -> str:
        """The column whose Hive partitions in the input's paths may differ from the output's records; else empty."""
        return "" if self.mark or self.extracted or isinstance(self.form, TextLines) else self.changed_field

    @property
    def repeats_all(self) -> bool:
        """Whether every pass reapplies all filters.

        Marks and the HTML report need more detail than the logged removal reasons. So do reports that show a changed
        column, because the log removes a document before the steps that have changed it.
        """
        return bool(self.mark) or self.html or self.changes("id") or self.changes(self.end.by)

    def repeats(self, number: int) -> bool:
        """Returns whether later passes reapply a filter, instead of reading the removal reasons that it logged."""
        step = self.filters[number]
        adds_columns = isinstance(step, Classify | Score) and bool(step.column)
        return self.repeats_all or step.rewrites or adds_columns

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps, in order."""
        return (*self.filters, *filter(None, [self.shuffle]), self.end)

    @property
    def shown_steps(self) -> tuple[Step, ...]:
        """The steps to display: all except a plain final write."""
        return self.steps[:-1] if type(self.end) is Write else self.steps

    def manifest(self) -> dict[str, object]:
        """Returns the job's manifest entry: its verb and options, or for a chain, the verb and options of each step."""
        output_options: dict[str, object] = {"mark": self.mark or None, "by": self.end.by or None}
        if isinstance(self.end, Write) and self.end.has_report_folder:
            output_options["report"] = True
        if self.html:
            output_options["html"] = True
        if self.partition_by:
            output_options["partition"] = self.partition_by
        *earlier_steps, last = self.shown_steps or self.steps
        if not earlier_steps:
            verb = "tokenize" if isinstance(last, Tokenize) else last.name
            return {"verb": verb, **({} if type(last) is Write else last.options), **output_options}
        steps = [{"verb": step.name, **step.options} for step in (*earlier_steps, last)]
        reader = READERS.get(self.extracted) or f"read_{file_format(self.form).method}"
        name = ".".join([reader, *[step.name for step in self.steps]])
        return {"verb": "run", "name": name, "steps": steps, **output_options}

    def compression_of(self, source: Input) -> str:
        """Returns the codec for an input's output file, or an empty string for no compression."""
        if isinstance(self.form, Columnar) or type(self.end) is not Write:
            return ""
        if self.end.compression is not None:
            return self.end.compression
        if self.extracted:
            return "gzip" if self.extracted == "warc" else ""
        kind = kind_of(source.packing)
        return kind if kind in ENDINGS else ("zstd" if kind in READABLE else "")
