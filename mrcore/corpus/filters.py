"""Applies each kind of filter to the batch of a scan: by a look at its documents, or by the verdicts of a shuffle."""

from __future__ import annotations

import itertools
from typing import Any

import msgspec

from mrcore.corpus.quality_rules import QualityFilter
from mrcore.corpus.steps import Decontaminate, Dedup, Filter, Quality, Sample, Where
from mrcore.kernels.base.hash import drawn
from mrcore.kernels.corpus.documents import Arena

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.corpus.scan import Scan

_END = 1 << 64


def filter_of(scan: Scan, number: int, step: Filter) -> Callable[[], None]:
    """Returns what applies the job's filter with this number."""
    if isinstance(step, Quality):
        return _quality(scan, step)
    if isinstance(step, Where):
        return _Where(scan, step).apply
    return _sample(scan, step) if isinstance(step, Sample) else _verdicts(scan, number, step)


def _members(**values: Any) -> bytes:
    return b"," + msgspec.json.encode(values)[1:-1]


def _verdicts(scan: Scan, number: int, step: Dedup | Decontaminate) -> Callable[[], None]:
    batch, verdicts, places = scan.batch, scan.task.records(f"verdicts {number}"), scan.task.places()
    if isinstance(step, Decontaminate):
        return lambda: batch.apply(verdicts, places, [b',"rule":"contaminated","example":'], False)
    heads, hashes = [b',"rule":"duplicate","kept":'], step.bands * step.rows
    if step.near:
        limit = step.near if step.least else None
        shares = [round(equal / hashes, 4) for equal in range(hashes + 1)]
        heads = [_members(rule="near_duplicate", value=share, limit=limit) + b',"kept":' for share in shares]
    if not step.rewrites:
        return lambda: batch.apply(verdicts, places, heads, bool(scan.task.job.mark))
    repeats, head = scan.task.records(f"repeats {number}"), _members(rule=f"duplicate_{step.of}") + b',"value":'

    def cut() -> None:
        scan.decode(step.field)
        batch.cut(verdicts, repeats, places, head, step.of == "paragraphs")

    return cut


def _quality(scan: Scan, step: Quality) -> Callable[[], None]:
    batch, arena = scan.batch, Arena(scan.task.allocate)

    def scratch(size: int) -> memoryview:
        arena.reserve(size)
        return arena.view

    rules = QualityFilter(step.rules, scratch)
    names, notes = [name for name, _ in rules.rules], bool(scan.task.job.mark and scan.task.arguments.outputs)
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
    batch, reason = scan.batch, _members(rule="sample", limit=step.sample.fraction)

    def apply() -> None:
        scan.decode()
        kept = set(drawn(batch.places, step.sample.salt(scan.span.path), step.sample.fraction))
        batch.reasons[:] = [reason if one is None and at not in kept else one for at, one in enumerate(batch.reasons)]

    return apply


class _Where:
    """Reads the columns of a condition with the reader of tables, so that types mean what they do in other jobs."""

    def __init__(self, scan: Scan, step: Where) -> None:
        from mrcore.engine.functions.row_functions import Condition

        self._scan, self._step, self._holds = scan, step, Condition(step.condition)
        self._span: object = None
        self._rows: Iterator[tuple[int, Any]] = iter(())
        self._next: tuple[int, Any] = -1, None

    def _read(self) -> Iterator[tuple[int, Any]]:
        from mrcore.engine.scan.row_reader import reader_of

        scan = self._scan
        if not self._step.reads:
            yield from zip(itertools.count(scan.batch.places[0]), itertools.repeat({}))
        source = msgspec.structs.replace(scan.source, spans=(scan.span,), columns=self._step.reads)
        reader = reader_of(source, scan.task.memory, folder=scan.task.env.folder)
        for _ in reader.batches(scan.span):
            rows, places = reader.rows_at()
            yield from zip(places, rows, strict=True)

    def apply(self) -> None:
        scan, reasons = self._scan, self._scan.batch.reasons
        scan.decode()
        if self._span is not scan.span:
            self._span, self._rows, self._next = scan.span, self._read(), (-1, None)
        for index, place in enumerate(scan.batch.places):
            while self._next[0] < place:
                self._next = next(self._rows, (_END, None))
            if reasons[index] is not None:
                continue
            if self._next[0] > place:
                scan.skip(index, ("a value that does not fit the type of its column", "state the type with types="))
                continue
            try:
                reasons[index] = None if self._holds(self._next[1]) else b',"rule":"where"'
            except (ArithmeticError, TypeError, ValueError) as error:
                scan.skip(index, (f"the condition failed ({error})", "fix the record"))
