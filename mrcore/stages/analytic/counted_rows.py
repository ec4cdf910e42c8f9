"""Rows whose number is known before they are read, so that tasks can take any range of them, and take it again."""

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
from mrcore.runtime.stages.left_parts import left_part, span_of
from mrcore.runtime.stages.left_splits import even_ranges
from mrcore.runtime.stages.scan_sources import row_sources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.engine.spec import Span
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.runtime.stages.left_parts import LeftPart
    from mrcore.runtime.stages.stage_steps import StageSteps

VALUE_BYTES = 8  # as in LeftPart.raw_bytes
FILES_MAX = 1000  # the most Parquet files to count by their footers, which the driver reads one after the other


class CountedRows(NamedTuple):
    """The rows of a list of column files, Parquet files or Arrow files.

    Attributes:
        files: the span of each whole file, and its number of rows.
        raw_bytes: 8 for each value, and those of the strings. Strings of Parquet count as they are encoded.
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
        """Returns an estimated upper bound for the bytes of the named columns. Text is only known as a total."""
        has_text = any(is_text(column) for column in self.columns if column.name in names)
        text_bytes = self.raw_bytes - VALUE_BYTES * self.rows * len(self.columns) if has_text else 0
        return VALUE_BYTES * self.rows * len(names) + max(0, text_bytes)

    def ranges(self, count: int) -> list[tuple[Span, ...]]:
        """Returns the spans of ``count`` ranges with equally many rows. Each span has the rows before its file."""
        return even_ranges(self.files, count, narrows_bytes=not isinstance(self.form, ColumnFiles))


NO_ROWS = CountedRows((), ColumnFiles(), (), 0)


def count_rows(steps: StageSteps, index: int, number: int) -> CountedRows:
    """Returns the rows of a source without operators. If footers cannot tell their number, a step copies them."""
    read = steps.graph.stages[index].sources[number].read
    if isinstance(read, MaterializedRows):
        return _in_column_files(steps.left.read_by(index, read.stage), read.columns)
    assert isinstance(read, Rows)
    splits = steps.sizing.splits[index, number]
    if steps.grant.skips:
        rows = None
    elif isinstance(read.form, Parquet):
        rows = _in_parquet(splits, read)
    else:  # only a copy tells the exact size of the rows, from which the number of part files follows
        rows = None if has_visible_parts(steps.graph, index) else _in_frame(splits, read)
    if rows is not None:
        steps.counters.add_own({"bytes_in": splits.size, "records_in": rows.rows})
        return rows
    parts = _copy_to_column_files(steps, index, row_sources(steps, index, number), read.columns)
    return _in_column_files(parts, read.columns)


def _in_column_files(parts: Sequence[LeftPart], columns: tuple[Column, ...]) -> CountedRows:
    files = [(span_of(part), part.rows) for part in parts]
    return CountedRows(files, ColumnFiles(), columns, sum(part.raw_bytes for part in parts))


def _in_parquet(splits: Splits, read: Rows) -> CountedRows | None:
    """Returns the rows of Parquet files, counted by their footers.

    Returns None if the files are many or remote, if ranges of them are slow to read, or if a task must report an error.
    """
    from mrcore.engine.scan.parquet_splits import leaves_under
    from mrcore.formats.parquet.parquet_footer import open_footer
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs.mapped import open_input

    assert isinstance(read.form, Parquet)
    spans = [span for task in splits.tasks for span in task if not span.start]  # the first one of each file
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
                texts = leaves_under(footer, [column for column in read.columns if is_text(column)])
                raw_bytes += sum(footer.size_of(group, texts) for group in footer.row_groups)
        except StoreUnavailableError:
            raise
        except InputError:
            return None
        rows = sum(group.rows for group in footer.row_groups)
        raw_bytes += VALUE_BYTES * rows * len(read.columns)
        files.append((replace(span, stop=span.size, balanced_bytes=0), rows))
    return CountedRows(files, read.form, read.columns, raw_bytes)


def _in_frame(splits: Splits, read: Rows) -> CountedRows | None:
    """Returns the rows of the Arrow file that holds a data frame; None if its footer does not count any."""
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
) -> list[LeftPart]:
    grant = steps.grant
    specs = [
        TaskSpec(task, source, (WriteRows(),), PartWrite(columns=columns), grant.memory, grant.survives)
        for task, source in enumerate(sources)
    ]
    results, _ = steps.run(index, Step("map", specs, reads_input=True, stays=True))
    steps.check_skipped(results)
    if any(isinstance(source.form, Arrow) for source in sources):  # like the stage that copies other Arrow files
        steps.counters.add_maps(results, native=False, reads_input=True)
    else:
        steps.counters.add_row_maps(results)
    steps.left.hold(index, [result.output for result in results])
    return list(map(left_part, results))


def is_text(column: Column) -> bool:
    """Whether the values of a column have varying sizes."""
    return column.type in ("string", "binary") or is_cell(column.type)
