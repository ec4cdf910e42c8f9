"""Counts the input rows of an analytic stage in advance, so that tasks can read and reread any range of rows."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.spec import PartWrite, RowSource, TaskSpec, WriteRows
from mrcore.errors import InputError, StoreUnavailableError
from mrcore.executors.base import Step
from mrcore.formats.row_form import Arrow, ColumnFiles, Parquet
from mrcore.kernels.values.cell_types import is_cell
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import MaterializedRows, Rows
from mrcore.runtime.stages.materialized_splits import even_ranges
from mrcore.runtime.stages.scan_sources import row_sources
from mrcore.runtime.stages.stage_outputs import materialized_part, span_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.engine.spec import Span
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.stage_steps import StageSteps

VALUE_BYTES = 8  # the size counted for each value, as in MaterializedPart.raw_bytes
FILES_MAX = 1000  # maximum number of Parquet files to count from their footers, which the driver reads sequentially


class CountedRows(NamedTuple):
    """A list of column files, Parquet files or Arrow files whose row counts are known.

    Attributes:
        files: the span of each whole file, and its number of rows.
        raw_bytes: 8 bytes per value, plus the size of all strings. For Parquet, this uses the strings' encoded size.
    """

    files: Sequence[tuple[Span, int]]
    form: RowForm
    columns: tuple[Column, ...]
    raw_bytes: int

    @property
    def rows(self) -> int:
        """The number of rows in all files."""
        return sum(rows for _, rows in self.files)

    def bytes_of(self, names: Collection[str]) -> int:
        """Returns an estimated upper bound on the size of the named columns in bytes.

        Only the total size of all text columns is known, so all of it counts if any named column is text.
        """
        has_text = any(is_text(column) for column in self.columns if column.name in names)
        text_bytes = self.raw_bytes - VALUE_BYTES * self.rows * len(self.columns) if has_text else 0
        return VALUE_BYTES * self.rows * len(names) + max(0, text_bytes)

    def ranges(self, count: int) -> list[tuple[Span, ...]]:
        """Divides the rows into ``count`` equal ranges, and returns the spans of each range.

        Each span records the number of rows that precede its file.
        """
        return even_ranges(self.files, count, narrows_bytes=not isinstance(self.form, ColumnFiles))


NO_ROWS = CountedRows((), ColumnFiles(), (), 0)


def count_rows(steps: StageSteps, index: int, number: int) -> CountedRows:
    """Returns the files and row counts of source ``number`` of stage ``index``. The source must have no operators.

    If the counts are not available from file footers, first runs a step that copies the rows to column files.
    """
    read = steps.graph.stages[index].sources[number].read
    if isinstance(read, MaterializedRows):
        return _count_column_file_rows(steps.left.read_by(index, read.stage), read.columns)
    assert isinstance(read, Rows)
    splits = steps.sizing.splits[index, number]
    if steps.grant.skips:
        rows = None
    elif isinstance(read.form, Parquet):
        rows = _count_parquet_rows(splits, read)
    else:  # Only a copy gives the exact size of the rows, which determines the number of part files.
        rows = None if has_visible_parts(steps.graph, index) else _count_data_frame_rows(splits, read)
    if rows is not None:
        steps.execution.record_plan_without_skips(index)
        steps.counters.add_own({"bytes_in": splits.size, "records_in": rows.rows})
        return rows
    parts = _copy_to_column_files(steps, index, row_sources(steps, index, number), read.columns)
    return _count_column_file_rows(parts, read.columns)


def _count_column_file_rows(parts: Sequence[MaterializedPart], columns: tuple[Column, ...]) -> CountedRows:
    """Returns the row counts of intermediate column files, as reported by the tasks that wrote them."""
    files = [(span_of(part), part.rows) for part in parts]
    return CountedRows(files, ColumnFiles(), columns, sum(part.raw_bytes for part in parts))


def _count_parquet_rows(splits: Splits, read: Rows) -> CountedRows | None:
    """Returns the row counts of Parquet files, read from their footers.

    Returns None if the files are too many or remote, if reading row ranges from them would be slow, or if a file is
    invalid, which a task must report.
    """
    from mrcore.engine.scan.parquet_splits import leaves_under
    from mrcore.formats.parquet.parquet_footer import open_footer
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    assert isinstance(read.form, Parquet)
    spans = [span for task in splits.tasks for span in task if not span.start]  # the first span of each file
    if splits.needs_pyarrow or len(spans) != len(splits.inputs) or len(spans) > FILES_MAX:
        return None
    files = []
    raw_bytes = 0
    for span in spans:
        if span.left or span.copy or span.is_stream:
            return None
        try:
            with open_input(span.path, span.state) as fd, reading(span.path):
                footer = open_footer(fd, span.path, read.form)
                text_leaves = leaves_under(footer, [column for column in read.columns if is_text(column)])
                raw_bytes += sum(footer.size_of(group, text_leaves) for group in footer.row_groups)
        except StoreUnavailableError:
            raise
        except InputError:
            return None
        rows = sum(group.rows for group in footer.row_groups)
        raw_bytes += VALUE_BYTES * rows * len(read.columns)
        files.append((replace(span, stop=span.size, balanced_bytes=0), rows))
    return CountedRows(files, read.form, read.columns, raw_bytes)


def _count_data_frame_rows(splits: Splits, read: Rows) -> CountedRows | None:
    """Returns the row count of the Arrow file that holds a data frame, or None if its footer reports no rows."""
    from mrcore.formats.arrow.arrow_ipc import ArrowFile
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    span = splits.tasks[0][0]
    with open_input(span.path, span.state) as fd, reading(span.path):
        rows = sum(group.rows for group in ArrowFile(fd, span.path).row_groups)
    if not rows:
        return None
    text_bytes = span.size if any(map(is_text, read.columns)) else 0
    raw_bytes = VALUE_BYTES * rows * len(read.columns) + text_bytes
    return CountedRows([(replace(span, stop=span.size), rows)], read.form, read.columns, raw_bytes)


def _copy_to_column_files(
    steps: StageSteps, index: int, sources: Sequence[RowSource], columns: tuple[Column, ...]
) -> list[MaterializedPart]:
    """Runs a map step that copies each source to an intermediate column file, and returns these files."""
    grant = steps.grant
    specs = [
        TaskSpec(task, source, (WriteRows(),), PartWrite(columns=columns), grant.memory, grant.survives)
        for task, source in enumerate(sources)
    ]
    results, _ = steps.run(index, Step("map", specs, reads_input=True, stays=True))
    steps.check_skipped(results)
    # Count them as other copies of Arrow files are counted.
    if any(isinstance(source.form, Arrow) for source in sources):
        steps.counters.add_maps(results, native=False, reads_input=True)
    else:
        steps.counters.add_row_maps(results)
    steps.left.hold(index, [result.output for result in results])
    return list(map(materialized_part, results))


def is_text(column: Column) -> bool:
    """Returns whether a column has variable-length values: strings, binary or nested values."""
    return column.type in ("string", "binary") or is_cell(column.type)
