"""A chain of corpus steps, as the driver and all tasks of its stage know it; see :mod:`mrcore.stages.corpus`."""

from __future__ import annotations

import msgspec

from mrcore.base.config import MIB
from mrcore.corpus.steps import (
    Classify,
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
from mrcore.formats.row_form import Columnar, RowForm, file_format

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.inputs import Input

FRAME = MIB  # compressed frames end before the first record from each multiple of this offset of the input on
TASKS_MAX = 1 << 16  # each has a partition of the verdicts
TASK_LEAST = 16 * MIB
EXTRACTION_BYTES = {"warc": 48 * MIB}  # the HTML parser, and the tree of an ordinary page
READERS = {"warc": "read_warc", "files": "read_documents"}  # by the kind of extraction


class CorpusJob(msgspec.Struct, frozen=True):
    """The steps of a stage. Its ``repr`` is a part of the digest by which the job resumes.

    The first source of its stage is the corpus, which has ``form``; a mix has several. The others are the reference
    documents of the steps that have some.

    Attributes:
        extracts: the kind of :class:`Extract` by which its tasks make JSON lines of their input; empty: they do not.
        extraction: that step, if it keeps HTML or headers. A stage that extracts for the next one has no filters.
    """

    form: RowForm
    filters: tuple[Filter, ...]
    shuffle: Shuffle | Mix | None
    end: Write | Tokenize | Stats
    extracts: str = ""
    extraction: Extract | None = None

    def __repr__(self) -> str:
        # A job of a release that lacked this field must still resume.
        return super().__repr__().replace(", extraction=None)", ")")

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
    def steps(self) -> tuple[Step, ...]:
        """All steps, in order."""
        return (*self.filters, *filter(None, [self.shuffle]), self.end)

    @property
    def shown_steps(self) -> tuple[Step, ...]:
        """The steps without a plain write, which has nothing to tell."""
        return self.steps[:-1] if type(self.end) is Write else self.steps

    def manifest(self) -> dict[str, object]:
        """Returns the verb and its options; of a chain, those of each step."""
        ending: dict[str, object] = {"mark": self.mark or None, "by": self.end.by or None}
        if isinstance(self.end, Write) and self.end.has_report_folder:
            ending["report"] = True
        if self.html:
            ending["html"] = True
        if self.partition_by:
            ending["partition"] = self.partition_by
        *others, last = self.shown_steps or self.steps
        if not others:
            verb = "tokenize" if isinstance(last, Tokenize) else last.name
            return {"verb": verb, **({} if type(last) is Write else last.options), **ending}
        steps = [{"verb": step.name, **step.options} for step in (*others, last)]
        reader = READERS.get(self.extracted) or f"read_{file_format(self.form).method}"
        name = ".".join([reader, *[step.name for step in self.steps]])
        return {"verb": "run", "name": name, "steps": steps, **ending}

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
