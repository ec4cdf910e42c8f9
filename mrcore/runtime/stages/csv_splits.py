"""Aligns the splits of CSV files with row boundaries, and verifies the boundaries that tasks have guessed.

Whether a line end is inside quotes depends on all bytes before it. A task guesses its first row
(:mod:`mrcore.engine.scan.row_boundaries`) and reports it, with the offset at which its last row ends. By induction from
the start of the file, all guesses are right if each range begins where the one before it ends.

Tasks that group rows do this while they read, and run again if a guess was wrong. All other tasks get spans that begin
and end with rows. Workers find these in up to three ``scan`` steps, so no byte is scanned more than three times:

1. Each span is scanned from its guessed first row. For almost every file, that is all.
2. A span with a wrong guess is scanned from the end of the range before it. That end is usually right even after a
   wrong guess, because the scan resynchronizes at the next closing quote.
3. One task for each file scans what remains, from the last verified row.

Tasks that do not group rows may call users' functions, and so must not guess. Counting quotes would not work with
escapes, comments, stray quotes or skipped rows.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.spec import FindRows, NumberOnly, RowSource, TaskSpec, TextSource
from mrcore.executors.base import Step

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import RowRange, Span, TaskResult
    from mrcore.formats.row_form import RowForm

DRIVER_BYTES = 4 << 20  # so few bytes are scanned by the driver, in less time than a step takes


class SplitAligner:
    """Aligns the spans of one stage, whose steps may read a file in several consecutive portions.

    Args:
        run: runs a step, and returns its results in task order.
        memory: bytes that a task may hold.
    """

    def __init__(self, run: Callable[[Step], Sequence[TaskResult]], memory: int) -> None:
        self._run = run
        self._memory = memory
        self._files: dict[tuple[RowForm, bytes], _Boundaries] = {}

    def aligned(self, specs: Sequence[TaskSpec]) -> list[TaskSpec]:
        """Returns the specs with spans that begin and end with rows, so that no task has to guess.

        Raises:
            MrcoreError: a file cannot be read, or has a row that is too long.
        """
        from mrcore.engine.scan.row_boundaries import is_cut

        for spec in specs:
            if (rows := spec.unaligned_rows) is not None:
                for span in filter(is_cut, spec.spans):
                    self._files.setdefault((rows.form, span.path), _Boundaries(rows.form)).add(span)
        files = self._files.values()
        spans = [span for file in files for span in file.unverified()]
        is_small = sum(span.stop - span.start for span in spans) <= DRIVER_BYTES
        if not is_small:
            self._scan([(file, (span,)) for file in files for span in file.unverified()], guesses=True)
            self._scan([(file, (span,)) for file in files for span in file.verify()])
        self._scan([(file, rest) for file in files if (rest := file.rest())], certain=True, in_driver=is_small)
        for file in files:
            file.verify()
        return [self._moved(spec) for spec in specs]

    def _scan(
        self,
        tasks: Sequence[tuple[_Boundaries, tuple[Span, ...]]],
        *,
        guesses: bool = False,
        certain: bool = False,
        in_driver: bool = False,
    ) -> None:
        """Runs a task for each sequence of spans, and records the ranges of rows that they find."""
        if not tasks:
            return
        operators = (FindRows(guesses),)
        specs = [
            TaskSpec(task, RowSource(spans, file.form, (), certain=certain), operators, NumberOnly(), self._memory)
            for task, (file, spans) in enumerate(tasks)
        ]
        results = _run_here(specs) if in_driver else self._run(Step("scan", specs, stays=True))
        for (file, spans), result in zip(tasks, results, strict=True):
            for span, rows in zip(spans, result.row_ranges, strict=False):  # a task stops at a row that is too long
                file.record(span.stop, rows)

    def _moved(self, spec: TaskSpec) -> TaskSpec:
        from mrcore.engine.scan.row_boundaries import is_cut

        if (rows := spec.unaligned_rows) is None:
            return spec
        spans = tuple(
            [self._files[rows.form, span.path].aligned(span) if is_cut(span) else span for span in spec.spans]
        )
        if isinstance(spec.source, TextSource):
            return replace(spec, source=TextSource(spans, spec.source.keys, replace(rows, certain=True)))
        return replace(spec, source=replace(rows, spans=spans, certain=True))


class _Boundaries:
    """What is known about the first row at or behind each offset at which one file is split."""

    def __init__(self, form: RowForm) -> None:
        self.form = form
        self._verified = {0: 0}
        self._likely: dict[int, int] = {}
        self._ends: dict[tuple[int, int], int] = {}  # by the stop of a span, and the first row that a scan assumed
        self._spans: dict[int, Span] = {}  # by their stop, while that is not verified

    def add(self, span: Span) -> None:
        """Asks for the row behind a span. The span before it has been added, or will be."""
        if span.stop < span.size and span.stop not in self._verified:
            self._spans[span.stop] = span

    def unverified(self) -> list[Span]:
        """Returns the spans behind which no row is verified, in order and without overlaps."""
        stops = sorted(self._spans)
        spans = [self._spans[stop] for stop in stops]
        return [replace(span, start=max(span.start, last)) for span, last in zip(spans, [0, *stops], strict=False)]

    def record(self, stop: int, rows: RowRange) -> None:
        """Takes the result of a scan."""
        self._ends[stop, rows.first] = rows.end
        self._likely[stop] = rows.end

    def verify(self) -> list[Span]:
        """Chains the scanned ranges together; returns the spans that were not scanned from their likely first row."""
        to_rescan = []
        for span in self.unverified():
            first = self._verified.get(span.start, self._likely.get(span.start))
            if first is None:
                continue
            end = first if first >= span.stop else self._ends.get((span.stop, first))
            if end is None:
                to_rescan.append(replace(span, start=first))
            elif span.start in self._verified:
                self._verified[span.stop] = end
                del self._spans[span.stop]
            else:
                self._likely[span.stop] = end
        return to_rescan

    def rest(self) -> tuple[Span, ...]:
        """Returns the spans that the scans so far leave unverified; the first begins with a verified row."""
        self.verify()
        spans = self.unverified()
        return (replace(spans[0], start=self._verified[spans[0].start]), *spans[1:]) if spans else ()

    def aligned(self, span: Span) -> Span:
        """Returns a span with the same rows, which begins with the first and ends with the last of them."""
        stop = self._verified[span.stop] if span.stop < span.size else span.size
        return replace(span, start=self._verified[span.start], stop=stop)


def count_verified(specs: Sequence[TaskSpec], results: Sequence[TaskResult]) -> int:
    """Returns how many tasks, from the first on, have guessed their first rows right; at most one with a doubt."""
    from mrcore.engine.scan.row_boundaries import is_cut

    at = 0
    for index, (spec, result) in enumerate(zip(specs, results, strict=True)):
        for span, rows in zip(filter(is_cut, spec.spans), result.row_ranges, strict=False):
            at = at if span.start else 0
            if min(at, span.stop) != min(rows.first, span.stop):
                return index
            at = at if at >= span.stop else rows.end
        if result.doubt:
            return index + 1
    return len(specs)


def confirmed(spec: TaskSpec, result: TaskResult) -> TaskSpec:
    """Returns a task that begins at the verified guesses of its result, and so raises the error behind its doubt."""
    from mrcore.engine.scan.row_boundaries import is_cut

    assert isinstance(spec.source, RowSource)
    row_ranges = dict(zip(filter(is_cut, spec.spans), result.row_ranges, strict=False))
    spans = tuple([replace(span, start=row_ranges[span].first) if span in row_ranges else span for span in spec.spans])
    return replace(spec, task=0, source=replace(spec.source, spans=spans, certain=True))


def _run_here(specs: Sequence[TaskSpec]) -> list[TaskResult]:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.scan.boundary_task import run_find_rows

    return [run_find_rows(spec, TaskEnv()) for spec in specs]
