"""Trims a stage's output to a range of rows, for ``slice()``, ``tail()`` and ``reverse()``.

A task does not know the global positions of its rows, so the driver trims the column files after the tasks finish. It
keeps the files that lie inside the range, and has at most two boundary files partly copied. If file footers give the
row positions in advance, tasks read only the requested rows.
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
from mrcore.runtime.stages.stage_outputs import MaterializedPart, materialized_part, span_of
from mrcore.storage.intermediate.column_slices import rows_within

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span
    from mrcore.formats.parquet.parquet_footer import RowGroup
    from mrcore.formats.row_form import Column
    from mrcore.plan.physical.outputs import RowSlice
    from mrcore.runtime.stages.stage_steps import StageSteps

TASK_ROWS_MIN = 100_000  # the minimum rows per task, because tasks that share a row group each decode its dictionaries


# ---- after the tasks


def materialize_slice(steps: StageSteps, index: int, parts: Sequence[MaterializedPart], row_slice: RowSlice) -> None:
    """Keeps a slice of a stage's column files as its output. That is at least one file, even if it has no rows."""
    positions = row_slice.positions(sum(part.rows for part in parts))
    pieces: list[tuple[MaterializedPart, range]] = []
    first_row = 0
    for part in parts:
        if rows := rows_within(positions, first_row, part.rows):
            pieces.append((part, rows))
        first_row += part.rows
    # With last_rows, always copy the first piece. A task that has dropped its leading rows still reports their bytes,
    # and readers choose their part files by that size.
    are_cut = [
        len(rows) < part.rows or bool(row_slice.last_rows and not piece_index)
        for piece_index, (part, rows) in enumerate(pieces)
    ]
    to_cut = list(itertools.compress(pieces, are_cut))
    copies = iter(copy_rows(steps, index, row_slice.columns, to_cut) if to_cut else ())
    output_parts = [
        next(copies) if is_cut else part._replace(payload=part.raw_bytes)
        for (part, _), is_cut in zip(pieces, are_cut, strict=True)
    ]
    output_parts = output_parts or copy_rows(steps, index, row_slice.columns, [])
    kept_paths = {part.path for part in output_parts}
    if row_slice.is_reversed:
        output_parts = [part._replace(is_reversed=True) for part in reversed(output_parts)]
    steps.left.put(index, output_parts)
    steps.left.drop(index, [part.path for part in parts if part.path not in kept_paths])


def copy_rows(
    steps: StageSteps, index: int, columns: tuple[Column, ...], pieces: Sequence[tuple[MaterializedPart, range]]
) -> list[MaterializedPart]:
    """Copies a row range from each column file to a new file. Without pieces, returns one empty file.

    Tasks do the copying rather than the driver, so that a resumed run finds the results in the journal after the source
    files are gone.
    """
    spans = [replace(span_of(part), row_range=(rows.start, rows.stop)) for part, rows in pieces]
    empty = RowSource((), ColumnFiles(), columns)
    sources = [replace(empty, spans=(span,)) for span in spans] or [empty]
    grant = steps.grant
    specs = [
        TaskSpec(task, source, (WriteRows(),), PartWrite(columns=columns), grant.memory, grant.survives)
        for task, source in enumerate(sources)
    ]
    return [materialized_part(result) for result in steps.run(index, Step("copy", specs, stays=True))[0]]


# ---- before the tasks


def skip_to_slice(
    steps: StageSteps, index: int, specs: Sequence[TaskSpec], row_slice: RowSlice
) -> list[TaskSpec] | None:
    """Returns map specs that read only the rows of the slice, or None if those rows cannot be located in advance."""
    stage = steps.graph.stages[index]
    operators = [operator for source in stage.sources for operator in source.operators[:-1]]  # the last one encodes
    if not row_slice.cuts or not specs or len(stage.sources) > 1 or not all(map(_only_copies, operators)):
        return None
    read = stage.sources[0].read
    # Keep the original splits if the task boundaries show in the result's part files. Otherwise the rows can be divided
    # among tasks freely.
    keeps_splits = has_visible_parts(steps.graph, index)
    splits = [spec.spans for spec in specs] if keeps_splits else [_whole_files(specs)]
    spans = [span for split in splits for span in split]
    # Find each span's rows within its file.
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
    positions = row_slice.positions(first_rows[-1])
    if keeps_splits:
        task_bounds = [first_rows[span_index] for span_index in itertools.accumulate(map(len, splits), initial=0)]
    else:
        tasks = max(1, min(steps.sizing.slots, len(positions) // TASK_ROWS_MIN))
        task_bounds = [positions.start + len(positions) * task // tasks for task in range(tasks + 1)]
    template = specs[0]
    assert isinstance(template.source, RowSource) and isinstance(template.target, PartWrite)
    target = replace(template.target, limit=None, last_rows=0)
    # Create a task for each pair of bounds that overlaps the slice.
    narrowed: list[TaskSpec] = []
    for start, stop in itertools.pairwise(task_bounds):
        task_rows = range(max(start, positions.start), min(stop, positions.stop))
        if task_spans := _spans_with(task_rows, spans, rows_of_spans, first_rows):
            source = replace(template.source, spans=task_spans)
            narrowed.append(replace(template, task=len(narrowed), source=source, target=target))
    return narrowed


def _spans_with(
    positions: range, spans: Sequence[Span], rows_of_spans: Sequence[range], first_rows: Sequence[int]
) -> tuple[Span, ...]:
    """Returns the spans that overlap the global row range ``positions``, each narrowed to the overlap.

    Args:
        rows_of_spans: each span's row range within its file.
        first_rows: the global position of each span's first row.
    """
    if not positions:
        return ()
    narrowed = []
    first_span = bisect.bisect_right(first_rows, positions.start) - 1
    for span_index in range(first_span, bisect.bisect_left(first_rows, positions.stop)):
        in_span = rows_within(positions, first_rows[span_index], len(rows_of_spans[span_index]))
        if in_file := rows_of_spans[span_index][in_span.start : in_span.stop]:
            narrowed.append(replace(spans[span_index], row_range=(in_file.start, in_file.stop)))
    return tuple(narrowed)


def _whole_files(specs: Sequence[TaskSpec]) -> tuple[Span, ...]:
    """Returns a whole-file span for each file that the specs read. A file that is read twice appears twice."""
    firsts = [span for spec in specs for span in spec.spans if not span.start]
    return tuple([replace(span, stop=span.size, balanced_bytes=0) for span in firsts])


def _only_copies(operator: object) -> bool:
    """Whether an operator only selects columns, so that skipping rows hides no error or counted conversion."""
    return isinstance(operator, Select) and all(type(value) is Col for _, value in operator.columns)


def _rows_in_parquet(spans: Sequence[Span], form: Parquet) -> list[range] | None:
    """Returns each span's row range within its Parquet file, according to the footers.

    Returns None if only a task can determine the range, or if a footer is unreadable, which the task then reports.
    """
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
        span_groups = owned_groups(groups, span)
        rows = (
            range(span_groups[0].first_row, span_groups[-1].first_row + span_groups[-1].rows)
            if span_groups
            else range(0)
        )
        # The footer does not list the row groups in file order.
        if len(rows) != sum(group.rows for group in span_groups):
            return None
        rows_of_spans.append(rows)
    return rows_of_spans
