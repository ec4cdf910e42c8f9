"""Cuts the output of a stage to a range of its rows, for ``slice()``, ``tail()`` and ``reverse()``.

A task cannot know the position of its rows, so the driver cuts the column files that the tasks leave: it keeps whole
files, and copies at most two in part. If the footers of the input give the positions, tasks read only the wanted rows.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Col
from mrcore.engine.row_spec import Select
from mrcore.engine.spec import PartWrite, RowSource
from mrcore.errors import InputError
from mrcore.formats.row_form import Parquet
from mrcore.kernels.values.columns import Columns
from mrcore.plan.physical.scans import LeftRows, Rows
from mrcore.runtime.stages.left_parts import LeftPart, span_of
from mrcore.storage.intermediate.column_slices import read_slice, rows_within

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Span, TaskSpec
    from mrcore.formats.parquet.parquet_footer import RowGroup
    from mrcore.plan.physical.outputs import RowSlice
    from mrcore.runtime.stages.stage_steps import StageSteps


# ---- after the tasks


def leave_slice(steps: StageSteps, index: int, parts: Sequence[LeftPart], wanted: RowSlice) -> None:
    """Keeps some rows of a stage's column files for its readers. That is at least one file, even without rows."""
    positions = wanted.positions(sum(part.rows for part in parts))
    kept: list[LeftPart] = []
    first_row = 0
    for part in parts:
        rows = rows_within(positions, first_row, part.rows)
        first_row += part.rows
        # A task that has dropped its first rows still reports their bytes, by which readers choose their part files.
        is_exact = bool(kept) or not wanted.last_rows
        if rows and len(rows) == part.rows and is_exact:
            kept.append(part._replace(payload=part.raw_bytes))
        elif rows:
            kept.append(_copy(steps, index, wanted, len(kept), part, rows))
    if not kept:
        kept.append(_copy(steps, index, wanted, 0, None, range(0)))
    kept_paths = {part.path for part in kept}
    if wanted.is_reversed:
        kept = [part._replace(is_reversed=True) for part in reversed(kept)]
    steps.left.put(index, kept)
    steps.left.drop(index, [part.path for part in parts if part.path not in kept_paths])


def _copy(steps: StageSteps, index: int, wanted: RowSlice, number: int, part: LeftPart | None, rows: range) -> LeftPart:
    with steps.open_part(f"slice-{index}-{number}", PartWrite(columns=wanted.columns)) as copy:
        if part is not None:
            steps.executor.fetch([part.path])
            names = [column.name for column in wanted.columns]
            batch = Columns([column.type for column in wanted.columns])
            for _ in read_slice(part.path, names, batch, rows):
                copy.add(batch)
    return LeftPart(copy.path, copy.size, copy.raw_bytes, raw_bytes=copy.raw_bytes, rows=copy.rows)


# ---- before the tasks


def skip_to_slice(steps: StageSteps, index: int, specs: Sequence[TaskSpec], wanted: RowSlice) -> list[TaskSpec] | None:
    """Returns map tasks that read just the wanted rows, in place of those for all; None if they cannot be found."""
    stage = steps.graph.stages[index]
    operators = [operator for source in stage.sources for operator in source.operators[:-1]]  # the last one encodes
    if not wanted.cuts or not specs or len(stage.sources) > 1 or not all(map(_only_copies, operators)):
        return None
    read = stage.sources[0].read
    spans = [span for spec in specs for span in spec.spans]
    if isinstance(read, LeftRows) and all(span.stop - span.start == span.size for span in spans):
        counts = {span_of(part).path: part.rows for part in steps.left.read_by(index, read.stage)}
        rows_of_spans: list[range] | None = [range(counts[span.path]) for span in spans]
    elif isinstance(read, Rows) and isinstance(read.form, Parquet) and read.sample is None and not steps.grant.skips:
        rows_of_spans = _rows_in_parquet(spans, read.form)
    else:
        return None
    if rows_of_spans is None:
        return None

    positions = wanted.positions(sum(map(len, rows_of_spans)))
    remaining = iter(rows_of_spans)
    first_row = 0
    narrowed: list[TaskSpec] = []
    for spec in specs:
        assert isinstance(spec.source, RowSource) and isinstance(spec.target, PartWrite)
        needed: list[Span] = []
        for span, in_file in zip(spec.spans, remaining, strict=False):
            if rows := rows_within(positions, first_row, len(in_file)):
                needed.append(replace(span, row_range=(in_file.start + rows.start, in_file.start + rows.stop)))
            first_row += len(in_file)
        if needed:
            source = replace(spec.source, spans=tuple(needed))
            target = replace(spec.target, limit=None, last_rows=0)
            narrowed.append(replace(spec, task=len(narrowed), source=source, target=target))
    return narrowed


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
            except InputError:
                return None
        owned = owned_groups(groups, span)
        rows = range(owned[0].first_row, owned[-1].first_row + owned[-1].rows) if owned else range(0)
        if len(rows) != sum(group.rows for group in owned):  # the footer lists them in another order than the file's
            return None
        rows_of_spans.append(rows)
    return rows_of_spans
