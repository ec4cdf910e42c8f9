"""Aligns the splits of CSV files with row boundaries, and verifies the boundaries that tasks have guessed.

Whether a line break is inside quotes depends on all bytes before it. A task therefore guesses the offset of its first
row (:mod:`mrcore.engine.scan.row_boundaries`) and reports it, together with the end offset of its last row. By
induction from the start of the file, all guesses are right if each range starts where the previous range ends.

Tasks that group rows guess while they read, and are rerun if a guess was wrong. All other tasks may call user functions
and so must not guess: they get spans that are aligned with row boundaries. Workers find the boundaries in up to three
``scan`` steps, so no byte is scanned more than three times:

1. Each span is scanned from its guessed first row. This is enough for almost every file.
2. A span with a wrong guess is rescanned from the end of the previous range. That end is usually right even after a
   wrong guess, because the scan resynchronizes at the next closing quote.
3. One task per file scans the remainder sequentially, from the last verified row.

Simply counting quotes would not work with escapes, comments, stray quotes or skipped rows.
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

DRIVER_BYTES = 4 << 20  # the driver scans up to this many bytes itself, which is faster than running a step


class SplitAligner:
    """Aligns one stage's CSV spans with row boundaries. Its steps may read a file in consecutive portions.

    Args:
        run: runs a step, and returns its results in task order.
        memory: the memory budget of a task, in bytes.
    """

    def __init__(self, run: Callable[[Step], Sequence[TaskResult]], memory: int) -> None:
        self._run = run
        self._memory = memory
        self._files: dict[tuple[RowForm, bytes], _Boundaries] = {}

    def aligned(self, specs: Sequence[TaskSpec]) -> list[TaskSpec]:
        """Returns the specs with their spans aligned to row boundaries, so that no task has to guess.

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
            # Scan all spans in parallel from guessed first rows, then rescan those whose guess was wrong.
            self._scan([(file, (span,)) for file in files for span in file.unverified()], guesses=True)
            self._scan([(file, (span,)) for file in files for span in file.verify()])
        # Scan the spans that are still unverified sequentially, with one task per file.
        self._scan([(file, rest) for file in files if (rest := file.rest())], certain=True, in_driver=is_small)
        for file in files:
            file.verify()
        return [self._with_aligned_spans(spec) for spec in specs]

    def _scan(
        self,
        tasks: Sequence[tuple[_Boundaries, tuple[Span, ...]]],
        *,
        guesses: bool = False,
        certain: bool = False,
        in_driver: bool = False,
    ) -> None:
        """Runs one task per sequence of spans (byte ranges of a CSV file), and records where their rows begin and end.

        Args:
            guesses: each task guesses the offset of its first row.
            certain: the first span of each task is known to start at a row boundary.
            in_driver: run the tasks in this process.
        """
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

    def _with_aligned_spans(self, spec: TaskSpec) -> TaskSpec:
        """Returns the spec with its spans moved to the verified row boundaries."""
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
    """Tracks the offset of the first row at or after each split offset of one CSV file."""

    def __init__(self, form: RowForm) -> None:
        self.form = form
        # Split offset -> offset of its first row: verified from the start of the file, or likely according to a scan.
        self._verified = {0: 0}
        self._likely: dict[int, int] = {}
        self._ends: dict[tuple[int, int], int] = {}  # (span stop, assumed first row) -> end of the span's last row
        self._spans: dict[int, Span] = {}  # the spans whose end is not verified yet, by their stop

    def add(self, span: Span) -> None:
        """Registers a span whose end must be aligned. The preceding span must be added too, in any order."""
        if span.stop < span.size and span.stop not in self._verified:
            self._spans[span.stop] = span

    def unverified(self) -> list[Span]:
        """Returns the spans whose end is not verified yet, in order and trimmed so that they do not overlap."""
        stops = sorted(self._spans)
        spans = [self._spans[stop] for stop in stops]
        return [
            replace(span, start=max(span.start, previous_stop))
            for span, previous_stop in zip(spans, [0, *stops], strict=False)
        ]

    def record(self, stop: int, rows: RowRange) -> None:
        """Records the row range that a scan found in the span that ends at ``stop``."""
        self._ends[stop, rows.first] = rows.end
        self._likely[stop] = rows.end

    def verify(self) -> list[Span]:
        """Marks as verified the row boundaries that follow from the scans so far.

        Offset 0 is a row boundary. If a span (a byte range of the file) was scanned from a verified boundary, the end
        of its last row is verified too, and the rows of the next span start there.

        Returns:
            The spans that were scanned from a different offset than where the preceding span's rows end. Each is
            adjusted to start at that end, to be scanned again.
        """
        to_rescan = []
        for span in self.unverified():
            first_row = self._verified.get(span.start, self._likely.get(span.start))
            if first_row is None:
                continue
            # If a long row covers the whole span, the next span has the same first row.
            end = first_row if first_row >= span.stop else self._ends.get((span.stop, first_row))
            if end is None:
                to_rescan.append(replace(span, start=first_row))
            elif span.start in self._verified:
                self._verified[span.stop] = end
                del self._spans[span.stop]
            else:
                self._likely[span.stop] = end
        return to_rescan

    def rest(self) -> tuple[Span, ...]:
        """Returns the spans that are still unverified, with the first adjusted to start at a verified row."""
        self.verify()
        spans = self.unverified()
        return (replace(spans[0], start=self._verified[spans[0].start]), *spans[1:]) if spans else ()

    def aligned(self, span: Span) -> Span:
        """Returns the span adjusted to start at its first row and to stop at the end of its last row."""
        stop = self._verified[span.stop] if span.stop < span.size else span.size
        return replace(span, start=self._verified[span.start], stop=stop)


def count_verified(specs: Sequence[TaskSpec], results: Sequence[TaskResult]) -> int:
    """Returns how many tasks, counted from the first, correctly guessed where their first CSV row starts.

    The count ends with the first task that reports a ``doubt``: an error that a wrong guess may have caused.
    """
    from mrcore.engine.scan.row_boundaries import is_cut

    next_row_offset = 0
    for index, (spec, result) in enumerate(zip(specs, results, strict=True)):
        for span, rows in zip(filter(is_cut, spec.spans), result.row_ranges, strict=False):
            next_row_offset = next_row_offset if span.start else 0
            if min(next_row_offset, span.stop) != min(rows.first, span.stop):
                return index
            next_row_offset = next_row_offset if next_row_offset >= span.stop else rows.end
        if result.doubt:
            return index + 1
    return len(specs)


def confirmed(spec: TaskSpec, result: TaskResult) -> TaskSpec:
    """Returns a spec that reruns a CSV task from row offsets that are now verified.

    The first run only reported its error, because a wrongly guessed offset could have caused it. The rerun raises it.
    """
    from mrcore.engine.scan.row_boundaries import is_cut

    assert isinstance(spec.source, RowSource)
    row_ranges = dict(zip(filter(is_cut, spec.spans), result.row_ranges, strict=False))
    spans = tuple([replace(span, start=row_ranges[span].first) if span in row_ranges else span for span in spec.spans])
    return replace(spec, task=0, source=replace(spec.source, spans=spans, certain=True))


def _run_here(specs: Sequence[TaskSpec]) -> list[TaskResult]:
    """Runs row boundary scans in the driver's process, and returns their results."""
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.scan.boundary_task import run_find_rows

    return [run_find_rows(spec, TaskEnv()) for spec in specs]
