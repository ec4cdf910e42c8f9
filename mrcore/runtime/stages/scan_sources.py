"""Converts the scan of a stage's source into the input of each map task."""

from __future__ import annotations

import os

from msgspec.structs import replace

from mrcore.engine.spec import NO_DOCUMENT, Elements, ElementSource, RowSource, Span, TextSource
from mrcore.formats.discovery.inputs import skips_binary
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import Columnar, JsonLines
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.scans import MaterializedRows, Output, Rows, RowsInParts, Stored, Text
from mrcore.runtime.stages.stage_outputs import span_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.physical.scans import StoredPart
    from mrcore.plan.physical.stages import Source
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.stage_steps import StageSteps


def task_sources(
    steps: StageSteps, index: int, number: int
) -> Sequence[TextSource] | Sequence[RowSource] | Sequence[ElementSource]:
    """Returns the input of each map task of a source, in order; empty for in-memory items and shuffled runs.

    Args:
        index: the index of the stage.
        number: the index of the source within the stage.
    """
    source = steps.graph.stages[index].sources[number]
    read = source.read
    if isinstance(read, Text):
        return text_sources(steps.sizing.splits[index, number].tasks, read, steps.grant.skips)
    if isinstance(read, Rows | MaterializedRows):
        return row_sources(steps, index, number)
    if isinstance(read, Output):
        parts = [(os.path.basename(part.path), part) for part in steps.left.read_by(index, read.stage)]
        return _element_sources(steps, index, source, parts, is_text=steps.graph.stages[read.stage].parser is not None)
    if isinstance(read, Stored):
        cached = [(part.path, part) for part in read.parts]
        return _element_sources(steps, index, source, cached, is_text=read.parser is not None)
    return []


def text_sources(splits: Sequence[tuple[Span, ...]], read: Text, skips: int) -> list[TextSource]:
    """Returns a text source for each split, which reads either the files' text or one column of their rows."""
    if read.column is None:
        options = options_of(read.paths)
        is_skipping = skips_binary(options, raw=read.raw) and not read.cut
        return [
            TextSource(spans, read.keys, skips_binary=is_skipping, refuses_json=options.refuses_json)
            for spans in splits
        ]
    assert read.form is not None
    rows = RowSource((), read.form, (read.column,), skips=skips)
    return [TextSource(spans, read.keys, replace(rows, spans=spans[:1])) for spans in splits]


def row_sources(steps: StageSteps, index: int, number: int) -> list[RowSource]:
    """Returns the row source of each map task for source ``number`` of stage ``index``, in order."""
    stage = steps.graph.stages[index]
    source = stage.sources[number]
    read = source.read
    assert isinstance(read, Rows | MaterializedRows)
    # The reader runs the steps of an aggregation, and the steps before a batch function. All other steps are in the
    # task plan.
    has_plan = not stage.kind.steps_run_in_scan
    has_steps = not has_plan or source.row_batches is not None
    rows = RowSource((), read.form, read.columns, steps=source.leading_steps if has_steps else ())
    rows = replace(rows, sides=steps.left.sides(index, number))
    if has_plan:
        rows = _with_scanned_columns(rows, steps, index, source)
    if isinstance(read, Rows) or not has_plan:
        rows = replace(rows, skips=steps.grant.skips)
    if isinstance(read, Rows):
        rows = replace(rows, where=conditions_on(stage, source), sample=read.sample)
        return [replace(rows, spans=spans) for spans in steps.sizing.splits[index, number].tasks]
    from mrcore.runtime.stages.materialized_splits import even_ranges, split_rows

    parts = steps.left.read_by(index, read.stage)
    if isinstance(read, RowsInParts):
        files = [(span_of(part), part.rows) for part in parts]
        return [replace(rows, spans=spans) for spans in even_ranges(files, read.parts)]
    writer = steps.graph.stages[read.stage]
    keeps_empty_parts = writer.limit is not None or writer.kind.keeps_empty_parts
    if has_plan and not keeps_empty_parts:
        # A result without rows keeps one part file, from which readers learn its columns.
        parts = parts[:1] if number == 0 and _writes_no_rows(steps, index) else [part for part in parts if part.rows]
    return [replace(rows, spans=spans) for spans in split_rows(parts, steps.graph, index, source, steps.sizing.slots)]


def _writes_no_rows(steps: StageSteps, index: int) -> bool:
    """Whether a stage writes the rows of earlier stages without a shuffle, and those stages produced no rows."""
    stage = steps.graph.stages[index]
    if stage.exchange is not None or stage.lines is None:
        return False
    return all(
        isinstance(read, MaterializedRows) and not any(part.rows for part in steps.left.read_by(index, read.stage))
        for read in [source.read for source in stage.sources]
    )


def _with_scanned_columns(rows: RowSource, steps: StageSteps, index: int, source: Source) -> RowSource:
    """Returns the row source restricted to the columns that the source's operators need."""
    from mrcore.plan.physical.fusion import feeding, native_map, scanned

    columns, is_whole = scanned(source)
    if not isinstance(source.read, Rows):
        return replace(rows, columns=columns)
    is_native = native_map(steps.graph.stages[index], source) is not None
    row_feeding = None if is_native else feeding(source)
    as_batches = source.row_batches is not None
    if isinstance(rows.form, Columnar) and not as_batches:
        is_whole = not is_native and row_feeding is None  # so that Python gets the values with their own types
    elif isinstance(rows.form, JsonLines) and rows.form.is_closed:
        is_whole = False
    if row_feeding is not None:
        columns = (*columns, *row_feeding.hidden)
    return replace(rows, columns=columns, whole=is_whole, as_batches=as_batches)


def _element_sources(
    steps: StageSteps,
    index: int,
    source: Source,
    parts: Sequence[tuple[bytes, MaterializedPart | StoredPart]],
    *,
    is_text: bool,
) -> list[TextSource] | list[ElementSource]:
    """Returns each task's input from materialized files: a span of lines, or one partition of a run file."""
    if not is_text:
        return [
            ElementSource((Elements(name, partition),)) for name, part in parts for partition in range(part.partitions)
        ]
    from mrcore.runtime.stages.materialized_splits import split_materialized_lines

    files = [Span(name, 0, part.size, part.size, NO_DOCUMENT, raw=True) for name, part in parts]
    spans = split_materialized_lines(files, steps.graph, index, source, steps.sizing.slots)
    return [TextSource((span,) if span.size else ()) for span in spans]
