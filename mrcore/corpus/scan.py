"""A task of a pass over documents: it applies the filters so far, and then hashes, searches, counts or writes."""

from __future__ import annotations

import array
import contextlib
import functools
import itertools
from typing import Any

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.corpus.filters import filter_of
from mrcore.corpus.job import TASK_LEAST, TOKENIZER_BYTES
from mrcore.corpus.lines import FAULTS, NO_TEXT, LineReader, LineWriter, other_field
from mrcore.corpus.steps import SELECTED_FIELDS_MAX, Decontaminate, Dedup, Shuffle, Stats, field_selections
from mrcore.corpus.task import FIRST, LOG, OWN, REMOVED
from mrcore.corpus.values import canonical, of_folder, rank_of, utf8_of, value_of
from mrcore.engine.scan.unpacking import held_by_unpacking, plain
from mrcore.engine.skipped_rows import TEXT_BYTES, SkippedRow
from mrcore.engine.spec import RowSource, ShuffleWrite
from mrcore.errors import BadRecordError, InputError, UsageError, shown
from mrcore.formats.codecs.compression import MEMORY
from mrcore.formats.discovery.folders import columns_in
from mrcore.formats.registry import ARROW_MEMORY
from mrcore.formats.row_form import Columnar, JsonLines, TextLines
from mrcore.kernels.corpus import contamination, dedup
from mrcore.kernels.corpus.documents import FIELDS_MAX, SKIPPED, Documents
from mrcore.kernels.strings.normalization import FORMS
from mrcore.storage.inputs.mapped import changed, open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.corpus.task import Task
    from mrcore.engine.spec import Span

GROUPS_MAX = 10_000
_CACHE_MOST = 64 << 20


def check_groups(count: int, column: str) -> None:
    """Raises ``UsageError`` if a report would have too many groups."""
    if count > GROUPS_MAX:
        raise UsageError(f"more than {GROUPS_MAX:,} different values of {column!r}: group by a column that has fewer")


class Scan:
    """Runs a task whose source is a corpus, or the reference documents of a step.

    Attributes:
        span, reader: of the batch.
    """

    def __init__(self, task: Task) -> None:
        assert isinstance(task.spec.source, RowSource)
        self.task, self.source, self._job, self._step = task, task.spec.source, task.job, task.step
        self._is_reference, self._is_first = task.function == "against", task.arguments.logged < 0
        self._option = "against-field" if self._is_reference else "field"
        self._choose_fields()
        form, outputs = self.source.form, task.arguments.outputs
        held = ARROW_MEMORY if isinstance(form, Columnar) else held_by_unpacking(self.source, task.memory)
        held += max([MEMORY[one] for one, _ in outputs], default=0) + TOKENIZER_BYTES * ("tokenizer" in task.reads)
        task.memory = max(TASK_LEAST // 2, task.memory - held)
        self.batch = Documents(
            task.allocate, map(str.encode, self._names), isinstance(form, JsonLines),
            getattr(form, "keeps_last", False), task.arguments.first_task + task.spec.task,
        )  # fmt: skip
        self.span: Span
        self.reader: Any
        self._start = self._skipped = self._documents = self._bytes = 0
        self._present: set[str] = set()  # columns that some document has
        self._groups: set[bytes] = set()
        self._field_texts: list[list[bytes | None]] = []  # of each joined reference document; None: null or absent

    def _choose_fields(self) -> None:
        texts = [step.field for step in self._job.steps if hasattr(step, "field")]
        values = [*self._step.columns, self._job.end.by, self._job.mark]
        self._is_joined = False  # the text is made of any values, in Python
        if self._is_reference:
            texts, values = list(self._step.against_field), [getattr(self._step, "within", "")]
            self._is_joined = len(texts) > 1 or isinstance(self._step, Decontaminate)
            self._is_joined &= not isinstance(self.source.form, TextLines)
        if self._is_joined:
            texts, values = [], texts + values
        self._names = list(dict.fromkeys(filter(None, ["id", *texts, *values])))
        if len(self._names) > FIELDS_MAX:
            raise UsageError(f"{len(self._names)} fields, but a corpus job reads at most {FIELDS_MAX}: name fewer")
        self._texts, self._values = [[*map(self._names.index, filter(None, one))] for one in (texts, ["id", *values])]

    def run(self) -> None:
        """Reads all spans."""
        task, step = self.task, self._step
        if isinstance(step, Dedup):
            self._hash(step)
        elif isinstance(step, Decontaminate):
            self._search(step)
        elif isinstance(step, Shuffle):
            for _ in self._batches():
                salt = xxh3_64_intdigest(b"%d %d" % (step.seed, self.span.document))
                file = self.span.document if task.arguments.inputs and not self.reader.lacks_newline else -1
                record_of = self.reader.serializer() if task.arguments.layout else None
                self.batch.scatter(task.writer, FIRST, salt, file, record_of)
        elif isinstance(step, Stats):
            self._measure(step)
        else:
            self._write()
        task.found |= {"records_in": self._documents - self._skipped, "bytes_in": self._bytes, "skipped": self._skipped}
        task.found["types"] = tuple(sorted(self._present))

    # ---- reading

    def _batches(self) -> Iterator[None]:
        return itertools.chain.from_iterable(self._spans())

    def _spans(self) -> Iterator[Iterator[None]]:
        """Yields the batches of each span, after the filters."""
        task, log, counts = self.task, self.task.env.left_out, []
        filters = [
            filter_of(self, number, step) for number, step in enumerate(self._job.filters[: task.arguments.step])
            if not self._is_reference and (number >= task.arguments.logged or step.rewrites or self._job.mark)
        ]  # fmt: skip
        if "log" in task.reads:
            filters.insert(0, functools.partial(self.batch.replay, task.records("log")))
        stack = task.stack.enter_context(contextlib.ExitStack())
        for planned in self.source.spans:
            self.span = span = stack.enter_context(plain(planned, self.source, task.env))
            self._open(stack.enter_context(open_input(span.place, span.state)))
            self._start, self._bytes = self.batch.position, self._bytes + span.stop - span.start
            log.begin(span.path, goes_on=span.start > 0)
            yield self._filtered(filters)
            counts.append(self.batch.position - self._start)
            if span.cut and self._is_first:
                if self._skipped >= self.source.skips:
                    raise InputError(span.cut)
                self._skipped, self._documents = self._skipped + 1, self._documents + 1
                log.add(SkippedRow(span.path, span.stop, -1, counts[-1], "line", "", span.cut.partition(":")[0], b""))
            log.end(counts[-1])
            stack.close()
        task.found["sizes"] = tuple(counts)

    def _open(self, fd: int) -> None:
        if not isinstance(form := self.source.form, Columnar):
            self.reader = LineReader(self.batch, fd, self.span, form)
            return
        from mrcore.corpus.tables import TableReader

        arguments = self.task.arguments
        self.reader = TableReader(
            self.batch, fd, self.span, form, self._names, self._texts, self._values,
            is_whole=bool(arguments.outputs or arguments.layout), option=self._option,
        )  # fmt: skip
        if arguments.layout:
            self.reader.check(arguments.layout)

    def _filtered(self, filters: list[Callable[[], None]]) -> Iterator[None]:
        task, job, batch = self.task, self._job, self.batch
        checks = self._is_first and (bool(job.filters) or job.shuffle is None)
        for _ in self.reader.batches(task.env.progress):
            self._documents += batch.count
            for apply in filters:
                apply()
            if self._is_joined:
                self._read_fields()
            elif hasattr(self._step, "field"):
                self.decode(self._step.against_field[0] if self._is_reference else self._step.field)
            elif checks or self.reader.lacks_newline:
                self.decode()
            if (
                job.mark
                and self._is_first
                and not self._is_reference
                and any(batch.column(self._names.index(job.mark)))
            ):
                raise InputError(f"column {job.mark!r} exists already: {shown(self.span.path)}: name another mark")
            yield
            if isinstance(task.spec.target, ShuffleWrite):
                batch.log(task.writer, LOG, bool(job.mark))

    def decode(self, name: str = "") -> None:
        """Makes a field the texts of the batch; without one, checks the records."""
        field = self._names.index(name) if name else -1
        if field == self.batch.field or field == -1 < self.batch.field:
            return
        for index, fault in self.reader.decode(field):
            self.skip(index, fault, name if fault > 2 and not isinstance(self.source.form, TextLines) else "")

    def skip(self, index: int, fault: int | tuple[str, str], column: str = "") -> None:
        """Leaves out a malformed record if that is allowed; else raises ``BadRecordError``."""
        what, remedy = FAULTS[fault] if isinstance(fault, int) else fault
        (position, at, line), log = self.batch.record(index), self.task.env.left_out
        if self._skipped >= self.source.skips:
            is_misnamed = fault == NO_TEXT and column not in (known := self.reader.keys(index))
            remedy = other_field(column, known, self._option) if is_misnamed else f": {remedy}"
            place = self.reader.place(index) + f", column {shown(column)}" * bool(column)
            place += f": {shown(line[:60].rstrip())}{'...' * (len(line) > 61)}" * bool(line)
            raise BadRecordError(f"{what}: {place}{remedy}; or skip it with --skip-bad (skip_bad=)")
        self.batch.reasons[index], self._skipped = SKIPPED, self._skipped + 1
        if not log.is_full:
            byte, before, text = at if line else -1, position - self._start, line[:TEXT_BYTES].rstrip(b"\r\n")
            log.add(SkippedRow(self.span.path, at, byte, before, self.reader.unit, column, what, text))

    def _read_fields(self) -> None:
        """Decodes the fields of reference documents. One that lacks some of them still counts with the others."""
        self.decode()
        names = self._step.against_field
        self._field_texts = []
        for index, written in enumerate(zip(*map(self._column, names), strict=True)):
            if not any(written) and self.batch.reasons[index] is None:
                self.skip(index, NO_TEXT, names[0])
            self._field_texts.append([None if value is None else utf8_of(value) for value in map(value_of, written)])

    def _set_texts(self, texts: Sequence[bytes]) -> None:
        self.batch.set_texts(0, b"".join(texts), array.array("q", itertools.accumulate(map(len, texts), initial=0)))

    def _selections(self) -> Iterator[None]:
        """Makes each selection of the fields the texts of the batch in turn, without documents that lack one."""
        reasons = self.batch.reasons
        given_reasons = list(reasons)
        for selection in field_selections(len(self._step.against_field)):
            texts = []
            for index, fields in enumerate(self._field_texts):
                present = [text for field in selection if (text := fields[field]) is not None]
                texts.append(b" ".join(present))
                if len(present) < len(selection):
                    reasons[index] = SKIPPED
            self._set_texts(texts)
            yield
            reasons[:] = given_reasons

    def _column(self, name: str) -> list[bytes]:
        """Returns the values of a field, or else those of the Hive partition of that name."""
        values = self.batch.column(self._names.index(name))
        if not all(values) and name in (folders := columns_in(self.span.path.split(b"/")[:-1])):
            written = of_folder(folders[name])
            values = [value or written for value in values]
        if any(values):
            self._present.add(name)
        return values

    def _groups_of_batch(self) -> list[bytes]:
        groups = list(map(canonical, self._column(self._job.end.by)))
        self._groups.update(groups)
        check_groups(len(self._groups), self._job.end.by)
        return groups

    # ---- what the pass is for

    def _hash(self, step: Dedup) -> None:
        minhash = (step.bands, step.rows, step.ngram, step.seed) if step.near else None
        is_longest = step.keep == "longest" and not self._is_reference
        form = FORMS.index(step.unicode_form) if step.unicode_form else -1
        keys = dedup.Keys(
            self.task.writer, OWN, FIRST, step.of, step.normalize, is_longest, self._is_reference, minhash, form
        )
        if step.rewrites and step.keep == "first":
            size = sum(span.stop - span.start for span in self.source.spans)
            keys.drop_repeats(self.task.allocate(min(_CACHE_MOST, self.task.memory // 8, 4096 + size // 4)))
        for _ in self._batches():
            ranks = self._column(step.ranked_by) if step.ranked_by and not self._is_reference else []
            for index, written in enumerate(ranks):
                try:
                    ranks[index] = rank_of(written, step.keep.startswith("max"))
                except ValueError as error:
                    if self.batch.reasons[index] is None:
                        self.skip(
                            index, ("a value without an order", f"{error}: keep by another column"), step.ranked_by
                        )
            groups = list(map(canonical, self._column(step.within))) if step.within else None
            for _ in self._selections() if self._is_joined else [None]:
                keys.add(self.batch, ranks or None, groups)

    def _add_examples(self, step: Decontaminate) -> int:
        """Writes the n-grams of the batch's examples, and returns their bytes in an index."""
        count = len(step.against_field) if self._is_joined else 1
        if self._is_joined:  # the kernel makes the selections itself, since it can leave out most of their n-grams
            self._set_texts(
                [b"\0".join([(text or b"").replace(b"\0", b" ") for text in fields]) for fields in self._field_texts]
            )
        skips_fields = count <= SELECTED_FIELDS_MAX
        return contamination.add_examples(self.batch, self.task.writer, OWN, FIRST, step.n, count, skips_fields)

    def _search(self, step: Decontaminate) -> None:
        task, to = self.task, self.task.writer
        if self._is_reference:
            task.found["payload"] = sum(self._add_examples(step) for _ in self._batches())
            return
        index, judges = contamination.Index(task.mapped("index"), task.allocate), task.function == "search"
        if "common" in task.reads:
            index.ignore(task.records("common"))
        for _ in self._batches():
            index.search(self.batch, to if judges else None, OWN)
        index.write_counts(to, FIRST, judges)

    def _measure(self, step: Stats) -> None:
        from mrcore.corpus.stats import Statistics

        statistics = Statistics(step, self.task.memory)
        if step.tokens:
            statistics.count_tokens_with(self.task.sealed("tokenizer"))
        for _ in self._batches():
            statistics.add(self.batch, self._groups_of_batch() if step.by else [b""] * self.batch.count)
        self.task.report(statistics.encode())

    def _write(self) -> None:
        task, batch, key = self.task, self.batch, self._job.mark
        totals: dict[tuple[bytes | None, bytes, bool], list[int]] = {}
        is_listed = not key and self._step.writes_reports
        with contextlib.nullcontext() if task.is_stored else task.part(REMOVED) as removed:
            for number, batches in enumerate(self._spans()):
                with contextlib.ExitStack() as stack:
                    counts, layout = list[int](), getattr(self.reader, "layout", None)
                    if task.arguments.outputs:
                        writer = stack.enter_context(_writing(task, number, self.span.document, layout, counts))
                    for _ in batches:
                        lines = batch.account(totals, self._groups_of_batch() if self._step.by else None)
                        if removed is not None and is_listed:
                            removed.write(lines)
                        if task.arguments.outputs:
                            counts.append(writer.add(batch, self.reader, key, _marks_of(batch) if key else None))
        task.report(msgspec.msgpack.encode([(*key, *numbers) for key, numbers in totals.items()]))


def _marks_of(batch: Documents) -> list[bytes | None]:
    marks = list[bytes | None]()
    for index, reason in enumerate(batch.reasons):
        verdict = b"false" + reason if reason else b"true" + batch.edits.get(index, [b""])[0]
        rest = b"," + msgspec.json.encode(batch.notes[index])[1:] if index in batch.notes else b"}"
        marks.append(None if reason == SKIPPED else b'{"keep":' + verdict + rest)
    return marks


@contextlib.contextmanager
def _writing(task: Task, number: int, output: int, layout: Any, counts: list[int]) -> Iterator[Any]:
    """Yields the writer of one of a task's files, which is or belongs to an output of the job."""
    compression, is_piece = task.arguments.outputs[number]
    with task.records_file(output, lambda: sum(counts)) as file:
        writer: Any = LineWriter(file.write, compression, is_piece=is_piece)
        if layout is not None:
            from mrcore.corpus.tables import TableWriter

            writer = TableWriter(file.write, layout, task.job, is_piece=is_piece)
        try:
            yield writer
            writer.close()
        finally:
            writer.abandon()


def join_table(task: Task) -> None:
    """Runs a task that writes an intermediate table, of which each of several tasks has written some rows."""
    from mrcore.corpus.tables import Layout, TableWriter

    writer = TableWriter(task.output.write, msgspec.msgpack.decode(task.arguments.layout, type=Layout), task.job)
    try:
        for name in task.reads["pieces"][0]:
            writer.append(task.env.file(name))
            task.env.progress(0)
        writer.close()
    finally:
        writer.abandon()


def write_shuffled(task: Task) -> None:
    """Runs a task that writes a partition of a shuffle."""
    inputs = task.arguments.inputs
    descriptor_of = [task.stack.enter_context(open_input(*one)) for one in inputs].__getitem__
    records, counts, layout = task.records("runs"), list[int](), None
    if task.arguments.layout:
        from mrcore.corpus.tables import Layout

        layout = msgspec.msgpack.decode(task.arguments.layout, type=Layout)
    with _writing(task, 0, task.spec.task // task.arguments.numbers[0], layout, counts) as writer:
        try:
            counts.append(writer.add_shuffled(records) if layout else records.write_lines(writer.write, descriptor_of))
        except EOFError as error:
            raise changed(*inputs[error.args[0]]) from None
