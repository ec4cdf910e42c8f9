"""The scan task of a corpus pass: applies the preceding filters, then hashes, searches, counts or writes documents."""

from __future__ import annotations

import array
import collections
import contextlib
import functools
import importlib
import itertools
from typing import Any

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.base.skip_limit import SKIPS_MAX
from mrcore.corpus.fields import joined_text, parts_of, single_text
from mrcore.corpus.filters import batch_columns_read_by, filter_of
from mrcore.corpus.job import EXTRACTION_BYTES, TASK_MEMORY_MIN
from mrcore.corpus.kept_text import open_text
from mrcore.corpus.lines import FAULTS, NO_TEXT, LineReader, LineWriter, missing_field_hint
from mrcore.corpus.masking import count_masked
from mrcore.corpus.pieces import Kind
from mrcore.corpus.report import check_groups
from mrcore.corpus.steps import (
    SELECTED_FIELDS_MAX,
    Block,
    Classify,
    Decontaminate,
    Dedup,
    Mask,
    Mix,
    Rewrite,
    Score,
    Shuffle,
    Stats,
    Where,
    field_selections,
)
from mrcore.corpus.task import FIRST, LOG, OWN, SUMMARY
from mrcore.corpus.values import canonical, partition_value_json, rank_of, utf8_of, value_of
from mrcore.engine.scan.unpacking import held_by_unpacking, plain
from mrcore.engine.skipped_rows import TEXT_BYTES, SkippedRow, failure_reason
from mrcore.engine.spec import RowSource, ShuffleWrite
from mrcore.errors import BadRecordError, InputError, UsageError, shown
from mrcore.formats.codecs.compression import MEMORY
from mrcore.formats.discovery.folders import columns_in
from mrcore.formats.registry import ARROW_MEMORY
from mrcore.formats.row_form import Columnar, JsonLines, TextLines
from mrcore.kernels.corpus import contamination, dedup
from mrcore.kernels.corpus.documents import FIELDS_MAX, SKIPPED, Documents, Places
from mrcore.kernels.strings.normalization import FORMS
from mrcore.storage.inputs.mapped import changed, open_input, show_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.corpus.attribution import Attributor
    from mrcore.corpus.extraction.stored_batches import Event
    from mrcore.corpus.model_calls import Document
    from mrcore.corpus.task import Task, Totals
    from mrcore.engine.spec import Span

_PASSES = {
    "predict": "mrcore.corpus.classifier.predict",
    "score": "mrcore.corpus.scoring.score_documents",
    "rewrite": "mrcore.corpus.rewriting.rewrite_documents",
    "tokenize": "mrcore.corpus.tokens.encoding.tokenize",
    "count tokens": "mrcore.corpus.mixing.count_tokens",
    "scatter epochs": "mrcore.corpus.mixing.scatter_epochs",
    "filter pages": "mrcore.corpus.fusion.filter_pages",
    "divide": "mrcore.corpus.partitioning.divide",
}
"""The pass functions that are defined in their steps' modules. Each takes the scan and is imported on demand."""
# The maximum size of the cache with which a dedup task drops repeated lines or paragraphs.
_REPEAT_CACHE_MAX = 64 << 20
_OR_SKIP = "or skip it with --skip-bad N (skip_bad=N)"


class Scan:
    """Runs a task whose source is a corpus, or the reference documents of a step.

    Attributes:
        names: the names of the fields loaded into the batch.
        is_reference: whether the task reads reference documents.
        is_joined: whether Python builds their texts from values of any type.
        span, reader: the span that the current batch comes from, and its reader.
        languages: the JSON-encoded labels that the first classifier assigned to the batch.
        earlier_events: for the HTML report, what the filters did to a batch before it was stored.
        skipped_inputs: how many parts of files the extraction has skipped.
        skip_log, skipped_by_log: where the current filter lists the documents that it skips, and how many went to
            each such log.
        page_field, attributor: the field that the HTML report measures, and what collects its data.
        counted: the token count records that the tokenizer's pass sent for the batch.
    """

    def __init__(self, task: Task) -> None:
        assert isinstance(task.spec.source, RowSource)
        self.task = task
        self.source = task.spec.source
        self._job = task.job
        self._step = task.step
        self.is_reference = task.function == "against"
        self._is_first = task.arguments.logged < 0
        self._option = "against-field" if self.is_reference else "field"
        self._has_page = task.job.html and task.function in ("write", "report", "filter pages")
        self.page_field = task.arguments.page_field or task.job.page_field
        self._fused = 0 if self.is_reference else task.arguments.fused
        self._choose_fields()
        form = self.source.form
        outputs = task.arguments.outputs
        reserved = ARROW_MEMORY if isinstance(form, Columnar) else held_by_unpacking(self.source, task.memory)
        reserved += max([MEMORY[codec] for codec, _ in outputs], default=0) + EXTRACTION_BYTES.get(task.job.extracts, 0)
        if "tokenizer" in task.reads:
            reserved += task.job.tokenizer_bytes
        if task.fuses_filters:
            reserved += sum(step.reserved_bytes for step in task.job.filters)
        elif isinstance(self._step, Classify | Score | Rewrite):
            reserved += self._step.reserved_bytes
        task.memory = max(TASK_MEMORY_MIN // 2, task.memory - reserved)
        takes_any_bytes = task.job.takes_any_bytes and not self.source.skips  # skip_bad removes invalid lines
        self.batch = Documents(
            task.allocate,
            map(str.encode, self.names),
            isinstance(form, JsonLines),
            getattr(form, "keeps_last", False),
            task.arguments.first_task + task.spec.task,
            takes_any_bytes=takes_any_bytes,
        )
        self.span: Span
        self.reader: Any
        self.languages: list[bytes | None] | None = None
        self.earlier_events: list[Event] = []
        self.skipped_inputs = 0
        self.skip_log = task.env.left_out
        self.skipped_by_log: collections.Counter[object] = collections.Counter()
        self.counted: list[bytes | None] = []
        self._changes_texts = any(step.rewrites for step in task.job.filters)
        self._edit_lines: Callable[[memoryview], None] | None = None
        if self._changes_texts and getattr(form, "keeps_last", False) and not (self.is_reference or task.job.mark):
            from mrcore.corpus.repeated_keys import erase_earlier_values

            self._edit_lines = functools.partial(erase_earlier_values, field=task.job.changed_field)
        # Lines that need no validation and that no step has edited are hashed where they are.
        self._hashes_lines = (
            isinstance(form, TextLines)
            and takes_any_bytes
            and self._step == Dedup(against_field=getattr(self._step, "against_field", ()))
            and not self._changes_texts
        )
        self.attributor: Attributor | None = None
        self._start = 0
        self._skipped = 0
        self._documents = 0
        self._bytes = 0
        self._present: set[str] = set()  # columns present in at least one document
        self._groups: set[bytes] = set()
        self._field_texts: list[list[bytes | None]] = []  # per reference document; None for a null or absent field

    def _choose_fields(self) -> None:
        """Determines which fields the batch loads as texts and as raw values, and which texts may be integers."""
        texts = [step.field for step in self._job.steps if hasattr(step, "field")]
        values = [*self._step.columns, self._job.end.by, self._job.mark, *self._columns_of_steps()]
        if self.task.fuses_filters:
            texts.append("text")
        self.is_joined = False
        if self.is_reference:
            texts = list(self._step.against_field)
            values = [getattr(self._step, "within", "")]
            self.is_joined = len(texts) > 1 or isinstance(self._step, Decontaminate)
            self.is_joined &= not isinstance(self.source.form, TextLines)
        elif self._has_page:
            from mrcore.corpus import attribution

            texts.append(self.page_field)
            values += attribution.COLUMNS
        if self.is_joined:
            values = texts + values
            texts = []
        values += [part for name in texts for part in parts_of(name)]
        self.names = list(dict.fromkeys(filter(None, ["id", *texts, *values])))
        if len(self.names) > FIELDS_MAX:
            raise UsageError(
                f"the job needs {len(self.names)} fields, but a corpus job reads at most {FIELDS_MAX}: use fewer fields"
            )
        self._texts, self._values = [
            [*map(self.names.index, filter(None, field_names))] for field_names in (texts, ["id", *values])
        ]
        changed_columns = filter(self._job.changes, dict.fromkeys(["id", *values]))
        self._changed_columns = [] if self.is_reference else list(changed_columns)
        # An integer is accepted as a text only by exact dedup of whole values, and only if the user named its column.
        steps = [self._step] if self.is_reference else self._job.steps
        exact_dedups = [step for step in steps if isinstance(step, Dedup) and not (step.near or step.rewrites)]
        other_text_fields = [getattr(step, "field", "") for step in steps if step not in exact_dedups]
        self._keys = {*texts} - {"text", *other_text_fields} if exact_dedups else set()

    def _columns_of_steps(self) -> Iterator[str]:
        """Yields the fields that the filters read or add, and the partition column. Unused names are empty."""
        filters = self._job.filters
        for number, step in enumerate(filters):
            if isinstance(step, Classify | Score):
                yield from dict(step.new_columns)
            elif isinstance(step, Where):
                yield from batch_columns_read_by(step, filters[:number])
            if isinstance(step, Block) or self.task.fuses_filters:
                yield from step.columns
        yield "extraction" if self._job.extracted == "warc" else ""
        yield self._job.partition_by

    def run(self) -> None:
        """Runs the task's pass over all spans and records the counts for its result."""
        task = self.task
        step = self._step
        if task.function in _PASSES:
            module, _, name = _PASSES[task.function].rpartition(".")
            getattr(importlib.import_module(module), name)(self)
        elif isinstance(step, Dedup) and step.finds_passages:
            from mrcore.corpus.passages import send_passages

            send_passages(self, step)
        elif isinstance(step, Dedup):
            self._hash(step)
        elif isinstance(step, Decontaminate):
            self._search(step)
        elif isinstance(step, Shuffle):
            for _ in self.batches():
                self.scatter(epoch=0)
        elif isinstance(step, Stats):
            self._measure(step)
        else:
            self._write()
        task.result_fields |= {
            "records_in": self._documents - self._skipped,
            "bytes_in": self._bytes,
            "skipped": self._skipped,
        }
        task.result_fields["types"] = tuple(sorted(self._present))

    # ---- reading

    def batches(self) -> Iterator[None]:
        """Yields each time that ``self.batch`` has been refilled and the preceding filters have been applied."""
        return itertools.chain.from_iterable(self.spans())

    def spans(self) -> Iterator[Iterator[None]]:
        """Yields one iterator per span, which refills and filters ``self.batch`` at each step."""
        task = self.task
        log = self.task.env.left_out
        counts = []
        filters = self._filters()
        stack = task.stack.enter_context(contextlib.ExitStack())
        for planned in self.source.spans[:1] if self._job.extracts == "files" else self.source.spans:
            self._open(planned, stack)
            span = self.span
            self._start = self.batch.position
            log.begin(self.file_name, goes_on=span.start > 0)
            yield self._filtered(filters)
            counts.append(self.batch.position - self._start)
            if span.cut and self._is_first:
                if not self.may_skip:
                    raise InputError(span.cut)
                self._skipped = self._skipped + 1
                self._documents = self._documents + 1
                log.add(SkippedRow(span.path, span.stop, -1, counts[-1], "line", "", span.cut.partition(":")[0], b""))
            log.end(counts[-1])
            stack.close()
            if not self._job.extracts and not self._fused:  # otherwise the reader counts
                self.count_bytes(span.stop - span.start)
        task.result_fields["sizes"] = tuple(counts)

    def _filters(self) -> list[tuple[int, Callable[[], None]]]:
        """Returns the (step number, filter) pairs to apply to each batch.

        The filters with number -1 restore what an earlier pass has done.
        """
        task = self.task
        filters: list[tuple[int, Callable[[], None]]] = []
        if "log" in task.reads:
            filters.append((-1, functools.partial(self.batch.replay, task.records("log"))))
        if any(step.rewrites for step in self._job.filters[: self._fused]):
            # Edited documents are written from their texts.
            filters.append((-1, functools.partial(self.decode, "text")))
        stop = 0 if self.is_reference or task.fuses_filters else task.arguments.step
        for number, step in enumerate(self._job.filters[self._fused : stop], self._fused):
            if number >= task.arguments.logged or self._job.repeats(number):
                filters.append((number, filter_of(self, number, step)))
        if "counts" in task.reads:
            from mrcore.corpus.mixing import by_epochs
            from mrcore.corpus.tokens.encoding import by_counts

            mix = self._job.shuffle
            filters.append((len(self._job.filters), by_epochs(self, mix) if isinstance(mix, Mix) else by_counts(self)))
        return filters

    def _open(self, planned: Span, stack: contextlib.ExitStack) -> None:
        """Opens a span, setting ``self.span`` and ``self.reader``."""
        if self._job.extracts:
            from mrcore.corpus.extraction.readers import FilesReader, WarcReader

            self.span = planned
            self.reader = WarcReader(self) if self._job.extracts == "warc" else FilesReader(self)
            return
        # A where() step has its own reader, and two readers cannot share a stream that is decompressed on the fly.
        if any(isinstance(step, Where) for step in self._job.filters):
            span = stack.enter_context(plain(planned, self.source, self.task.env))
        else:
            span = stack.enter_context(open_text(self.task, planned, self.source))
        self.span = span
        fd = stack.enter_context(open_input(span.place, span.state))
        if self._fused:
            from mrcore.corpus.extraction.stored_batches import StoredBatchReader

            self.reader = StoredBatchReader(self, fd)
            return
        if not isinstance(form := self.source.form, Columnar):
            self.reader = LineReader(self.batch, fd, span, form, self._edit_lines)
            return
        from mrcore.corpus.tables import Fields, TableReader

        arguments = self.task.arguments
        fields = Fields(self.names, self._texts, self._values, self._keys, self._option)
        reads_all_columns = bool(arguments.outputs or arguments.layout)
        self.reader = TableReader(self.batch, fd, span, form, fields, self._job if reads_all_columns else None)
        if arguments.layout:
            self.reader.check(arguments.layout)
        if isinstance(self._step, Dedup) and not reads_all_columns:
            self.reader.prefer_native_scan(self.task.env.folder)

    def count_bytes(self, size: int) -> None:
        """Adds to the decompressed bytes that the task has read."""
        self._bytes += size

    def _filtered(self, filters: list[tuple[int, Callable[[], None]]]) -> Iterator[None]:
        """Yields after reading, filtering and decoding each batch of the current span.

        If the task writes a shuffle, the batch's removals are then logged for later passes.
        """
        task = self.task
        job = self._job
        batch = self.batch
        validates_records = self._is_first and (bool(job.filters) or job.shuffle is None) and not job.extracts
        needs_text = hasattr(self._step, "field") and task.function not in ("report", "scatter epochs")
        if self._hashes_lines:
            needs_text = False
            validates_records = False
        for _ in self.reader.batches(task.env.progress):
            self._documents += batch.count
            if not self._fused:
                self.languages = None
                self.earlier_events = []
            self.begin_batch()
            for number, apply in filters:
                self.apply_filter(number, apply)
            if self.is_joined:
                self._read_fields()
            elif needs_text:
                self.decode(self._step.against_field[0] if self.is_reference else self._step.field)
            elif validates_records or self.reader.lacks_newline:
                self.decode()
            if job.mark and self._is_first and not self.is_reference and any(batch.column(self.names.index(job.mark))):
                raise InputError(
                    f"column {job.mark!r} exists already: {shown(self.span.path)}: give the mark column another name"
                )
            yield
            if isinstance(task.spec.target, ShuffleWrite):
                batch.log(task.writer, LOG, job.repeats_all)

    def begin_batch(self) -> None:
        """Prepares the HTML report's data for a batch that has just been loaded."""
        if self.attributor is not None:
            self.attributor.begin_batch()

    def apply_filter(self, number: int, apply: Callable[[], None]) -> None:
        """Calls the function of filter ``number``, and records what it has done in the columns and for the report."""
        apply()
        if self._changed_columns and number in range(len(self._job.filters)) and self._job.filters[number].rewrites:
            from mrcore.corpus.changed_columns import update_columns

            update_columns(self, self._job.filters[number], self._changed_columns)
        if self.attributor is not None:
            self.attributor.after_step(number)

    def decode(self, name: str = "") -> None:
        """Loads a field as the batch's texts, skipping or rejecting malformed records.

        Without a name, only validates.
        """
        for index, fault in self.read_texts(name):
            self.skip(index, fault, name if fault > 2 and not isinstance(self.source.form, TextLines) else "")

    def read_texts(self, name: str) -> list[tuple[int, int]]:
        """Loads a field as the batch's texts, and returns the index and fault code of each malformed record."""
        field = self.names.index(name) if name else -1
        if field == self.batch.field or field == -1 < self.batch.field:
            return []
        faults: list[tuple[int, int]] = self.reader.decode(field)
        composed = self._compose_texts(name, [index for index, fault in faults if fault == NO_TEXT])
        if not composed:
            return faults
        view = self.batch.texts.view
        bounds = enumerate(itertools.pairwise(self.batch.offsets))
        texts = [composed[index] if index in composed else bytes(view[start:stop]) for index, (start, stop) in bounds]
        return sorted([fault for fault in faults if fault[0] not in composed] + self._set_texts(texts, field))

    def _compose_texts(self, name: str, indexes: Sequence[int]) -> dict[int, bytes]:
        """Builds texts for the documents at ``indexes``, whose field is not a string, and returns them by index.

        See :mod:`mrcore.corpus.fields`.
        """
        if not indexes:
            return {}
        field_values = self.batch.column(self.names.index(name))
        parts = list(map(self.column, parts_of(name)))
        composed = {}
        for index in indexes:
            if field_values[index]:
                text = single_text(field_values[index], is_key=name in self._keys, may_be_empty=name != "text")
            else:
                text = joined_text([values[index] for values in parts])
            if text is not None:
                composed[index] = text
        for step in self._job.filters if composed and not self.is_reference else ():
            if step.rewrites and getattr(step, "field", "") == name:
                problem = (
                    f"{step.name}() changes texts, but cannot write back to {name!r}, which is a list of chat "
                    "messages or several columns"
                )
                remedy = "name one column of strings, or use a step that only removes documents"
                raise UsageError(f"{problem}: {self.reader.place(min(composed))}: {remedy}")
        return composed

    def skip(self, index: int, fault: int | tuple[str, str], column: str = "") -> None:
        """Skips and logs a malformed record, or raises ``BadRecordError`` if no more records may be skipped."""
        problem, remedy = FAULTS[fault] if isinstance(fault, int) else fault
        (position, offset, line) = self.batch.record(index)
        log = self.skip_log
        if not self.may_skip:
            is_misnamed = fault == NO_TEXT and column not in (available_fields := self.reader.keys(index))
            remedy = missing_field_hint(column, available_fields, self._option) if is_misnamed else f": {remedy}"
            place = self.reader.place(index) + (f", column {shown(column)}" if column else "")
            if line:
                place += f": {shown(line[:60].rstrip())}{'...' if len(line) > 61 else ''}"
            raise BadRecordError(f"{problem}: {place}{remedy}; {_OR_SKIP}")
        self.batch.reasons[index] = SKIPPED
        self._skipped = self._skipped + 1
        self.skipped_by_log[log] += 1
        if not log.is_full:
            byte = offset if line else -1
            rows_before = position - self._start
            text = line[:TEXT_BYTES].rstrip(b"\r\n")
            log.add(SkippedRow(self.file_name, offset, byte, rows_before, self.reader.unit, column, problem, text))

    @property
    def file_name(self) -> bytes:
        """The name of the current file for the user. For extracted documents, it is that of the original file."""
        if self.task.fuses_filters:
            return self.task.arguments.file_names[self.span.document]
        if self._job.extracted and not self._job.extracts and not self.is_reference:
            return self.span.path.split(b"/", 2)[-1]  # after the intermediate directory and the file's number
        return self.span.path

    @property
    def may_skip(self) -> bool:
        """Whether the task's limit allows one more record to be skipped."""
        return self._skipped - self.skipped_inputs < self.source.skips

    def skip_failed(self, document: Document, exception: str) -> None:
        """Counts and logs a document of the current span on which a user function raised ``exception``, or crashed."""
        self._skipped += 1
        log = self.skip_log
        self.skipped_by_log[log] += 1
        if log.is_full:
            return
        reason = failure_reason(exception)
        before = document.position - self._start
        if not self._job.extracted:
            byte = document.place if self.reader.unit == "line" else -1
            text = utf8_of(document.text[:TEXT_BYTES])[:TEXT_BYTES]
            log.add(SkippedRow(self.file_name, document.place, byte, before, self.reader.unit, "", reason, text))
            return
        # The sort key must differ from those of skip_input(), which the extraction has listed under the same name.
        at = SKIPS_MAX + 1 + document.place
        path = self.file_name
        if self._job.extracted == "files":  # the ID is the name of the document's own file
            path = utf8_of(value_of(document.id))
            before = -1
        log.add(SkippedRow(path, at, -1, before, "row", "", reason, (b'{"id":%b}' % document.id)[:TEXT_BYTES]))

    def skip_input(self, path: bytes, offset: int, fault: tuple[str, str]) -> None:
        """Skips and logs an unreadable part of a file, or raises ``BadRecordError`` if nothing more may be skipped."""
        problem, remedy = fault
        if self.skipped_inputs >= self.source.skips:
            raise BadRecordError(f"{problem}: {show_input(path)}, byte {offset}: {remedy}; {_OR_SKIP}")
        self.skipped_inputs += 1
        self._skipped += 1
        self._documents += 1
        log = self.task.env.left_out
        if not log.is_full:
            # The skip count serves as the sort key, because all whole files of a task share one span.
            log.add(SkippedRow(path, self.skipped_inputs, offset, -1, "row", "", problem, b""))

    def _read_fields(self) -> None:
        """Decodes the fields of reference documents. A document is malformed only if it lacks all of them."""
        self.decode()
        names = self._step.against_field
        self._field_texts = []
        for index, raw_values in enumerate(zip(*map(self.column, names), strict=True)):
            if not any(raw_values) and self.batch.reasons[index] is None:
                self.skip(index, NO_TEXT, names[0])
            self._field_texts.append([None if value is None else utf8_of(value) for value in map(value_of, raw_values)])

    def _set_texts(self, texts: Sequence[bytes], field: int = 0) -> list[tuple[int, int]]:
        ends = array.array("q", itertools.accumulate(map(len, texts), initial=0))
        return self.batch.set_texts(field, b"".join(texts), ends)

    def _selections(self) -> Iterator[None]:
        """Loads each combination of the reference fields as the batch's texts, and yields after each.

        Documents that lack a field of the current combination are excluded temporarily.
        """
        reasons = self.batch.reasons
        saved_reasons = list(reasons)
        for selection in field_selections(len(self._step.against_field)):
            texts = []
            for index, fields in enumerate(self._field_texts):
                present = [text for field in selection if (text := fields[field]) is not None]
                texts.append(b" ".join(present))
                if len(present) < len(selection):
                    reasons[index] = SKIPPED
            self._set_texts(texts)
            yield
            reasons[:] = saved_reasons

    def column(self, name: str) -> list[bytes]:
        """Returns the batch's raw JSON values of a field.

        Missing values fall back to the Hive partition of that name.
        """
        values = self.batch.column(self.names.index(name))
        if not all(values) and name in (partitions := columns_in(self.file_name.split(b"/")[:-1])):
            partition_value = partition_value_json(partitions[name])
            values = [value or partition_value for value in values]
        if any(values):
            self._present.add(name)
        return values

    def _groups_of_batch(self) -> list[bytes]:
        """Returns the canonical value of the ``by`` column for each document, enforcing the limit on groups."""
        groups = list(map(canonical, self.column(self._job.end.by)))
        self._groups.update(groups)
        check_groups(len(self._groups), self._job.end.by)
        return groups

    # ---- the passes

    def shuffle_salt(self, epoch: int) -> int:
        """Returns the salt that, with each document's offset, determines the shuffled order of the span's documents."""
        assert self._job.shuffle is not None
        numbers = b"%d %d" % (self._job.shuffle.seed, self.span.document)
        return xxh3_64_intdigest(b"%b %d" % (numbers, epoch) if epoch else numbers)

    @property
    def _can_refer_to_input(self) -> bool:
        """Whether a later task can copy the batch's unchanged lines from the input file."""
        return bool(self.task.arguments.inputs) and not self.reader.lacks_newline and self._edit_lines is None

    def scatter(self, epoch: int) -> None:
        """Sends the kept records of the batch to the shuffle partitions."""
        task = self.task
        file = self.span.document if self._can_refer_to_input else -1
        record_of = self.reader.serializer() if task.arguments.layout else None
        self.batch.scatter(task.writer, FIRST, self.shuffle_salt(epoch), file, record_of)

    def _hash(self, step: Dedup) -> None:
        """Runs the hashing pass of ``dedup()``, which sends the keys of each document to the shuffle."""
        minhash = (step.bands, step.rows, step.ngram, step.seed) if step.near else None
        is_longest = step.keep == "longest" and not self.is_reference
        form = FORMS.index(step.unicode_form) if step.unicode_form else -1
        task = self.task
        hashes = None
        if not step.near:
            buckets = range(task.arguments.numbers[0])
            hashes = task.packed_writer([(FIRST + number, buckets) for number in range(task.arguments.partitions)])
        keys = dedup.Keys(
            task.writer, OWN, FIRST, step.of, step.normalize, is_longest, self.is_reference, minhash, form, hashes
        )
        if step.rewrites and step.keep == "first":
            size = sum(span.stop - span.start for span in self.source.spans)
            keys.drop_repeats(self.task.allocate(min(_REPEAT_CACHE_MAX, self.task.memory // 8, 4096 + size // 4)))
        if self._hashes_lines:
            for _ in self.batches():
                keys.add_lines(self.batch)
        else:
            for ranks, groups in self.ranked_batches(step):
                keys.add(self.batch, ranks, groups)
        task.result_fields["payload"] = keys.hashed_bytes

    def ranked_batches(self, step: Dedup) -> Iterator[tuple[list[bytes] | None, list[bytes] | None]]:
        """Like :meth:`batches`, but yields each document's rank by ``keep`` and its group by ``within``, or None.

        A batch of reference documents is yielded once for each combination of its fields.
        """
        # A verdict names the kept copy. It gives only the file and the row if a later step may still change the ID.
        later_filters = self._job.filters[self.task.arguments.step :]
        omits_ids = "id" in self._changed_columns and any(later.rewrites for later in later_filters)
        for _ in self.batches():
            ranks = self.column(step.ranked_by) if step.ranked_by and not self.is_reference else []
            for index, raw_value in enumerate(ranks):
                try:
                    ranks[index] = rank_of(raw_value, step.keep.startswith("max"))
                except ValueError as error:
                    if self.batch.reasons[index] is None:
                        self.skip(
                            index, ("a value without an order", f"{error}: keep by another column"), step.ranked_by
                        )
            groups = list(map(canonical, self.column(step.within))) if step.within else None
            if omits_ids:
                self.batch.columns[self.names.index("id")] = [b""] * self.batch.count
            for _ in self._selections() if self.is_joined else [None]:
                yield ranks or None, groups

    def _add_examples(self, step: Decontaminate) -> int:
        """Writes the n-grams of the batch's examples, and returns the bytes that they will take in an index."""
        count = len(step.against_field) if self.is_joined else 1
        if self.is_joined:  # the kernel combines the fields itself, since it can omit most n-grams of the combinations
            self._set_texts(
                [b"\0".join([(text or b"").replace(b"\0", b" ") for text in fields]) for fields in self._field_texts]
            )
        skips_fields = count <= SELECTED_FIELDS_MAX
        return contamination.add_examples(self.batch, self.task.writer, OWN, FIRST, step.n, count, skips_fields)

    def _search(self, step: Decontaminate) -> None:
        """Runs a pass of ``decontaminate()``: writes the examples' n-grams, or looks up the corpus in their index."""
        task = self.task
        writer = self.task.writer
        if self.is_reference:
            task.result_fields["payload"] = sum(self._add_examples(step) for _ in self.batches())
            return
        index = contamination.Index(task.mapped("index"), task.allocate)
        writes_verdicts = task.function == "search"
        if "common" in task.reads:
            index.ignore(task.records("common"))
        for _ in self.batches():
            index.search(self.batch, writer if writes_verdicts else None, OWN)
        index.write_counts(writer, FIRST, writes_verdicts)

    def _measure(self, step: Stats) -> None:
        """Runs the pass of ``stats()`` and writes the task's partial statistics."""
        from mrcore.corpus.stats import Statistics

        statistics = Statistics(step, self.task.memory)
        if step.tokens:
            statistics.count_tokens_with(self.task.sealed("tokenizer"))
        for _ in self.batches():
            statistics.add(self.batch, self._groups_of_batch() if step.by else [b""] * self.batch.count)
        with self.task.part(SUMMARY) as file:
            file.write(statistics.encode())

    def _write(self) -> None:
        """Runs the final pass: writes the kept or marked records, the removal list and the totals for the report."""
        task = self.task
        batch = self.batch
        key = self._job.mark
        totals: Totals = {}
        masks = [step for step in self._job.filters if isinstance(step, Mask)]
        if self._has_page:
            from mrcore.corpus import attribution

            self.attributor = attribution.Attributor(self)
        lists_removals = not key and not task.is_stored and self._step.writes_reports
        knows_rows = bool(task.arguments.places) and task.piece is None
        with task.removals(are_final=knows_rows) as write_removals:
            for number, batches in enumerate(self.spans()):
                places = Places([(self._start, *task.arguments.places[number])]) if knows_rows else None
                with contextlib.ExitStack() as stack:
                    counts = list[int]()
                    layout = getattr(self.reader, "layout", None)
                    if task.arguments.outputs:
                        writer = stack.enter_context(_writing(task, number, self.span.document, layout, counts))
                    for _ in batches:
                        lines, count = self.account(totals, self._groups_of_batch() if self._step.by else None, places)
                        if masks:
                            count_masked(batch, task.summary.counts)
                        if self.attributor is not None:
                            self.attributor.end_batch()
                        if lines and lists_removals:
                            write_removals(lines, count)
                        if lines_in_ranges := self._write_ranges():
                            counts.append(lines_in_ranges)
                        elif task.arguments.outputs:
                            counts.append(writer.add(batch, self.reader, key, _marks_of(batch) if key else None))
        task.summary.add_totals(totals)
        if self.attributor is not None:
            task.summary.attribution = msgspec.msgpack.encode(self.attributor.attribution)
        task.list_summary()

    def account(self, totals: Totals, groups: list[bytes] | None, places: Places | None = None) -> tuple[bytes, int]:
        """Calls ``Documents.account``, and also counts the text that remains if a step may have changed it."""
        if self._changes_texts:
            self.decode(getattr(self._job.end, "field", ""))  # token shards may hold another field than the changed one
            self.batch.count_texts(totals, groups)
        return self.batch.account(totals, groups, places)

    def _write_ranges(self) -> int:
        """Writes the input byte ranges of the kept lines, so that the task that assembles the output can copy them.

        Returns the number of lines, or 0 if ranges cannot be used and the caller must write the lines.
        """
        task = self.task
        if task.piece is None or not self._can_refer_to_input:
            return 0
        return task.piece.write_ranges(self.batch)


def _marks_of(batch: Documents) -> list[bytes | None]:
    """Returns each document's verdict as a JSON object, or None for a skipped record."""
    marks = list[bytes | None]()
    for index, reason in enumerate(batch.reasons):
        verdict = b"false" + reason if reason else b"true" + batch.edits.get(index, [b""])[0]
        rest = b"," + msgspec.json.encode(batch.notes[index])[1:] if index in batch.notes else b"}"
        marks.append(None if reason == SKIPPED else b'{"keep":' + verdict + rest)
    return marks


@contextlib.contextmanager
def _writing(task: Task, number: int, output: int, layout: Any, counts: list[int]) -> Iterator[Any]:
    """Yields the writer for the task's file ``number``, which is all or a piece of the job's file ``output``."""
    compression, is_piece = task.arguments.outputs[number]
    with task.records_file(output, lambda: sum(counts)) as write:
        writer: Any = LineWriter(write, compression, is_piece=is_piece)
        if layout is not None:
            from mrcore.corpus.tables import TableWriter

            if task.piece is not None:
                task.piece.write_frame(Kind.LAYOUT, msgspec.msgpack.encode(layout))
            writer = TableWriter(write, layout, task.job, task.env.folder, is_piece=is_piece)
        try:
            yield writer
            writer.close()
        finally:
            writer.abandon()


def join_table(task: Task) -> None:
    """Runs a task that joins the pieces written by several tasks into one intermediate table."""
    from mrcore.corpus.tables import Layout, TableWriter

    layout = msgspec.msgpack.decode(task.arguments.layout, type=Layout)
    writer = TableWriter(task.output.write, layout, task.job, task.env.folder)
    try:
        for name in task.reads["pieces"][0]:
            with open(task.env.file(name), "rb") as piece:
                writer.append(piece)
            task.env.progress(0)
        writer.close()
    finally:
        writer.abandon()


def write_shuffled(task: Task) -> None:
    """Runs a task that writes a partition of a shuffle."""
    inputs = task.arguments.inputs
    descriptor_of = [task.stack.enter_context(open_input(*source)) for source in inputs].__getitem__
    records = task.records("runs")
    counts = list[int]()
    layout = None
    if task.arguments.layout:
        from mrcore.corpus.tables import Layout

        layout = msgspec.msgpack.decode(task.arguments.layout, type=Layout)
    with _writing(task, 0, task.spec.task // task.arguments.numbers[0], layout, counts) as writer:
        try:
            counts.append(writer.add_shuffled(records) if layout else records.write_lines(writer.write, descriptor_of))
        except EOFError as error:
            raise changed(*inputs[error.args[0]]) from None
