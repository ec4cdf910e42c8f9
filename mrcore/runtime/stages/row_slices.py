"""Cuts the output of a stage to a range of its rows, for ``slice()``, ``tail()`` and ``reverse()``.

A task cannot know the position of its rows, so the driver cuts the column files that the tasks leave: it keeps whole
files, and has at most two copied in part. If footers give the positions, tasks read only the wanted rows.
"""

from __future__ import annotations

import bisect
import itertools

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.spec import PartWrite, RowSource, TaskSpec, WriteRows
from mrcore.errors import InputError, StoreUnavailableError
from mrcore.executors.base import Step
from mrcore.formats.row_form import ColumnFiles, Parquet
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import MaterializedRows, Rows
from mrcore.runtime.stages.left_parts import LeftPart, left_part, span_of
from mrcore.storage.intermediate.column_slices import rows_within

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span
    from mrcore.formats.parquet.parquet_footer import RowGroup
    from mrcore.formats.row_form import Column
    from mrcore.plan.physical.outputs import RowSlice
    from mrcore.runtime.stages.stage_steps import StageSteps

TASK_ROWS_MIN = 100_000  # two tasks that share a row group both decode its dictionaries


# ---- after the tasks


def leave_slice(steps: StageSteps, index: int, parts: Sequence[LeftPart], wanted: RowSlice) -> None:
    """Keeps some rows of a stage's column files for its readers. That is at least one file, even without rows."""
    positions = wanted.positions(sum(part.rows for part in parts))
    pieces: list[tuple[LeftPart, range]] = []
    first_row = 0
    for part in parts:
        if rows := rows_within(positions, first_row, part.rows):
            pieces.append((part, rows))
        first_row += part.rows
    # A task that has dropped its first rows still reports their bytes, by which readers choose their part files.
    are_cut = [len(rows) < part.rows or bool(wanted.last_rows and not at) for at, (part, rows) in enumerate(pieces)]
    to_cut = list(itertools.compress(pieces, are_cut))
    copies = iter(copy_rows(steps, index, wanted.columns, to_cut) if to_cut else ())
    kept = [
        next(copies) if is_cut else part._replace(payload=part.raw_bytes)
        for (part, _), is_cut in zip(pieces, are_cut, strict=True)
    ]
    kept = kept or copy_rows(steps, index, wanted.columns, [])
    kept_paths = {part.path for part in kept}
    if wanted.is_reversed:
        kept = [part._replace(is_reversed=True) for part in reversed(kept)]
    steps.left.put(index, kept)
    steps.left.drop(index, [part.path for part in parts if part.path not in kept_paths])


def copy_rows(
    steps: StageSteps, index: int, columns: tuple[Column, ...], pieces: Sequence[tuple[LeftPart, range]]
) -> list[LeftPart]:
    """Copies some rows of each of some column files; without any, returns one file that has no rows.

    Tasks do it, and not the driver: a resumed run finds their results in the journal when the files are gone.
    """
    spans = [replace(span_of(part), row_range=(rows.start, rows.stop)) for part, rows in pieces]
    empty = RowSource((), ColumnFiles(), columns)
    sources = [replace(empty, spans=(span,)) for span in spans] or [empty]
    grant = steps.grant
    specs = [
        TaskSpec(task, source, (WriteRows(),), PartWrite(columns=columns), grant.memory, grant.survives)
        for task, source in enumerate(sources)
    ]
    return [left_part(result) for result in steps.run(index, Step("copy", specs, stays=True))[0]]


# ---- before the tasks


def skip_to_slice(steps: StageSteps, index: int, specs: Sequence[TaskSpec], wanted: RowSlice) -> list[TaskSpec] | None:
    """Returns map tasks that read just the wanted rows, in place of those for all; None if they cannot be found."""
    stage = steps.graph.stages[index]
    operators = [operator for source in stage.sources for operator in source.operators[:-1]]  # the last one encodes
    if not wanted.cuts or not specs or len(stage.sources) > 1 or not all(map(_only_copies, operators)):
        return None
    read = stage.sources[0].read
    # A task's file is a part of the result if readers show where it ends. Otherwise any tasks may read the rows.
    keeps_splits = has_visible_parts(steps.graph, index)
    splits = [spec.spans for spec in specs] if keeps_splits else [_whole_files(specs)]
    spans = [span for split in splits for span in split]
    if isinstance(read, MaterializedRows):
        counts = {span_of(part).path: part.rows for part in steps.left.read_by(index, read.stage)}
        rows_of_spans: list[range] | None = [range(counts[span.path]) for span in spans]
    elif isinstance(read, Rows) and isinstance(read.form, Parquet) and read.sample is None:
        rows_of_spans = _rows_in_parquet(spans, read.form)
    else:
        return None
    if rows_of_spans is None:
        return None

    first_rows = [0, *itertools.accumulate(map(len, rows_of_spans))]  # the position of each span's first row
    positions = wanted.positions(first_rows[-1])
    if keeps_splits:
        borders = [first_rows[at] for at in itertools.accumulate(map(len, splits), initial=0)]
    else:
        tasks = max(1, min(steps.sizing.slots, len(positions) // TASK_ROWS_MIN))
        borders = [positions.start + len(positions) * task // tasks for task in range(tasks + 1)]
    first = specs[0]
    assert isinstance(first.source, RowSource) and isinstance(first.target, PartWrite)
    target = replace(first.target, limit=None, last_rows=0)
    narrowed: list[TaskSpec] = []
    for start, stop in itertools.pairwise(borders):
        of_task = range(max(start, positions.start), min(stop, positions.stop))
        if needed := _spans_with(of_task, spans, rows_of_spans, first_rows):
            source = replace(first.source, spans=needed)
            narrowed.append(replace(first, task=len(narrowed), source=source, target=target))
    return narrowed


def _spans_with(
    positions: range, spans: Sequence[Span], rows_of_spans: Sequence[range], first_rows: Sequence[int]
) -> tuple[Span, ...]:
    """Returns the spans that have rows at some positions, each narrowed to these rows."""
    if not positions:
        return ()
    narrowed = []
    first_span = bisect.bisect_right(first_rows, positions.start) - 1
    for at in range(first_span, bisect.bisect_left(first_rows, positions.stop)):
        in_span = rows_within(positions, first_rows[at], len(rows_of_spans[at]))
        if in_file := rows_of_spans[at][in_span.start : in_span.stop]:
            narrowed.append(replace(spans[at], row_range=(in_file.start, in_file.stop)))
    return tuple(narrowed)


def _whole_files(specs: Sequence[TaskSpec]) -> tuple[Span, ...]:
    """Returns a span for each file that some tasks read, which may be the same file several times."""
    firsts = [span for spec in specs for span in spec.spans if not span.start]
    return tuple([replace(span, stop=span.size, balanced_bytes=0) for span in firsts])


def _only_copies(operator: object) -> bool:
    """Whether a step keeps all rows, and nothing is lost if it never sees some: no error, and no counted conversion."""
    return isinstance(operator, Select) and all(type(value) is Col for _, value in operator.columns)


def _rows_in_parquet(spans: Sequence[Span], form: Parquet) -> list[range] | None:
    """Returns which rows of its file each span owns; None if a task has to find that out, or to report an error."""
    from mrcore.engine.scan.parquet_splits import owned_groups
    from mrcore.formats.parquet.parquet_footer import open_footer
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    rows_of_spans = []
    path = b""
    groups: Sequence[RowGroup] = ()
    for span in spans:
        if span.left or span.copy or span.balanced_bytes or span.is_stream:
            return None
        if span.path != path:
            path = span.path
            try:
                with open_input(path, span.state) as fd, reading(path):
                    groups = open_footer(fd, path, form).row_groups
            except StoreUnavailableError:
                raise
            except InputError:
                return None
        owned = owned_groups(groups, span)
        rows = range(owned[0].first_row, owned[-1].first_row + owned[-1].rows) if owned else range(0)
        if len(rows) != sum(group.rows for group in owned):  # the footer lists them in another order than the file's
            return None
        rows_of_spans.append(rows)
    return rows_of_spans
