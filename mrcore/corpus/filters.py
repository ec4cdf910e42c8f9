"""Applies each kind of filter to the batch of a scan: by a look at its documents, or by the verdicts of a shuffle."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.corpus import steps
from mrcore.corpus.quality_rules import QualityFilter
from mrcore.corpus.steps import Decontaminate, Dedup, Filter, Quality, Sample, Where
from mrcore.corpus.values import value_of
from mrcore.kernels.base.hash import drawn
from mrcore.kernels.corpus.documents import Arena

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.corpus.scan import Scan

_END = 1 << 64


def filter_of(scan: Scan, number: int, step: Filter) -> Callable[[], None]:
    """Returns what applies the job's filter with this number."""
    match step:
        case Quality():
            return _quality(scan, step)
        case Where():
            return _Where(scan, step, scan.task.job.filters[:number]).apply
        case Sample():
            return _sample(scan, step)
        case Dedup() | Decontaminate():
            return _verdicts(scan, number, step)
        case steps.Extract():
            from mrcore.corpus.extraction.readers import removed_pages

            return removed_pages(scan) if step.kind == "warc" else lambda: None
        case steps.Classify():
            from mrcore.corpus.classifier import by_predictions

            return by_predictions(scan, number, step)
        case steps.Score():
            from mrcore.corpus.scoring import by_scores

            return by_scores(scan, number, step)
        case steps.Rewrite():
            from mrcore.corpus.rewriting import NewTexts

            return NewTexts(scan, number, step).apply
        case steps.Block():
            from mrcore.corpus.blocklist import by_lists

            return by_lists(scan, number, step)
        case steps.Mask():
            from mrcore.corpus.masking import masking

            return masking(scan, step)


def added_in(step: Where, earlier: Sequence[Filter]) -> list[str]:
    """Returns the columns of a condition that models have added, or that lie inside those. No file has them."""
    models = [model for model in earlier if isinstance(model, steps.Classify | steps.Score)]
    added = tuple([f"{name}." for model in models for name, _ in model.new_columns])
    return [column.name for column in step.reads if f"{column.name}.".startswith(added)]


def _members(**values: Any) -> bytes:
    return b"," + msgspec.json.encode(values)[1:-1]


def _verdicts(scan: Scan, number: int, step: Dedup | Decontaminate) -> Callable[[], None]:
    batch = scan.batch
    verdicts = scan.task.records(f"verdicts {number}")
    places = scan.task.places()
    if isinstance(step, Decontaminate):
        return lambda: batch.apply(verdicts, places, [b',"rule":"contaminated","example":'], False)
    heads = [b',"rule":"duplicate","kept":']
    hashes = step.bands * step.rows
    if step.near:
        limit = step.near if step.least else None
        shares = [round(equal / hashes, 4) for equal in range(hashes + 1)]
        heads = [_members(rule="near_duplicate", value=share, limit=limit) + b',"kept":' for share in shares]
    if not step.rewrites:
        return lambda: batch.apply(verdicts, places, heads, bool(scan.task.job.mark))
    repeats = scan.task.records(f"repeats {number}")
    head = _members(rule=f"duplicate_{step.of}") + b',"value":'

    def cut() -> None:
        scan.decode(step.field)
        batch.cut(verdicts, repeats, places, head, step.of == "paragraphs")

    return cut


def _quality(scan: Scan, step: Quality) -> Callable[[], None]:
    batch = scan.batch
    arena = Arena(scan.task.allocate)

    def scratch(size: int) -> memoryview:
        arena.reserve(size)
        return arena.view

    rules = QualityFilter(step.rules, scratch)
    names = [name for name, _ in rules.rules]
    notes = bool(scan.task.job.mark and scan.task.arguments.outputs)
    texts = [
        (_members(rule=name) + b',"value":', _members(limit=most), type(most) is int) for name, most in rules.rules
    ]

    def apply() -> None:
        scan.decode(step.field)
        judged = rules.judge(batch.texts.view, batch.offsets, notes)
        if judged.statistics is not None:
            for index in [index for index, reason in enumerate(batch.reasons) if reason is None]:
                found = zip(names, judged.statistics[index * len(names) :], strict=False)
                batch.notes.setdefault(index, {}).setdefault("statistics", {}).update(found)
        batch.reject(judged.failed, judged.values, texts)
        if judged.texts is not None:
            batch.set_texts(batch.field, *judged.texts, b',"rule":"line_rules"')

    return apply


def _sample(scan: Scan, step: Sample) -> Callable[[], None]:
    batch = scan.batch
    reason = _members(rule="sample", limit=step.sample.fraction)

    def apply() -> None:
        scan.decode()
        kept = set(drawn(batch.places, step.sample.salt(scan.span.path), step.sample.fraction))
        batch.reasons[:] = [reason if one is None and at not in kept else one for at, one in enumerate(batch.reasons)]

    return apply


class _Where:
    """Reads the columns of a condition with the reader of tables, so that types mean what they do in other jobs."""

    def __init__(self, scan: Scan, step: Where, earlier: Sequence[Filter]) -> None:
        from mrcore.engine.functions.row_functions import Condition

        self._scan = scan
        self._holds = Condition(step.condition)
        self._added = added_in(step, earlier)
        # The file has the old text of a field that an earlier step has changed. Only one field can be such.
        rewritten = {getattr(other, "field", "") for other in earlier if other.rewrites}
        self._rewritten = next((column.name for column in step.reads if column.name in rewritten), None)
        in_batch = {*self._added, self._rewritten}
        self._read_columns = tuple([column for column in step.reads if column.name not in in_batch])
        self._span: object = None
        self._rows: Iterator[tuple[int, Any]] = iter(())
        self._next: tuple[int, Any] = -1, None

    def _read(self) -> Iterator[tuple[int, Any]]:
        from mrcore.engine.scan.row_reader import reader_of

        scan = self._scan
        source = msgspec.structs.replace(scan.source, spans=(scan.span,), columns=self._read_columns)
        reader = reader_of(source, scan.task.memory, folder=scan.task.env.folder)
        for _ in reader.batches(scan.span):
            rows, places = reader.rows_at()
            yield from zip(places, rows, strict=True)

    def _row_at(self, place: int) -> dict[str, Any] | None:
        """Returns the columns that the file has; None if the reader has refused the row."""
        if not self._read_columns:
            return {}
        while self._next[0] < place:
            self._next = next(self._rows, (_END, None))
        return self._next[1] if self._next[0] == place else None

    def apply(self) -> None:
        scan = self._scan
        reasons = self._scan.batch.reasons
        scan.decode()
        if self._span is not scan.span:
            self._span = scan.span
            self._rows = self._read()
            self._next = (-1, None)
        added = {name: scan.column(name) for name in self._added}
        texts = scan.batch.strings() if self._rewritten else []
        for index, place in enumerate(scan.batch.places):
            row = self._row_at(place)
            if reasons[index] is not None:
                continue
            if row is None:
                scan.skip(index, ("a value that does not fit the type of its column", "state the type with types="))
                continue
            for name, values in added.items():
                row[name] = value_of(values[index])
            if self._rewritten:
                row[self._rewritten] = texts[index]
            try:
                reasons[index] = None if self._holds(row) else b',"rule":"where"'
            except (ArithmeticError, TypeError, ValueError) as error:
                scan.skip(index, (f"the condition failed ({error})", "fix the record"))
