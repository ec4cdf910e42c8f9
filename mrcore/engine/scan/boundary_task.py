"""The task that finds the row boundaries of CSV spans; see :mod:`mrcore.runtime.stages.csv_splits`."""

from __future__ import annotations

from mrcore.engine.scan.row_boundaries import RowFinder, RowTooLong
from mrcore.engine.scan.row_faults import ROW_SHARE
from mrcore.engine.scan.text_rows import row_too_long
from mrcore.engine.spec import FindRows, RowRange, RowSource, TaskResult
from mrcore.formats.csv.csv_header import read_header, reader_of
from mrcore.formats.row_form import Csv
from mrcore.kernels.values.columns import Columns
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


def run_find_rows(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task that returns, for each CSV span, the byte range of the rows that start in it.

    The spans are consecutive parts of one file, and each range starts where the previous one ends. See
    :func:`mrcore.engine.task.run_task`.
    """
    source = spec.source
    operator = spec.operator
    assert isinstance(source, RowSource) and isinstance(source.form, Csv) and isinstance(operator, FindRows)
    form = source.form
    ranges = list[RowRange]()
    offset = source.spans[0].start
    for span in source.spans:
        with open_input(span.place, span.state) as fd, reading(span.path):
            header = read_header(fd, span.path, form)
            finder = RowFinder(fd, span, reader_of(form, header, Columns(()), ()), form.quote, header.end)
            first_row_offset = finder.guess_first() if offset and operator.guesses and not ranges else offset
            try:
                offset = finder.find(max(first_row_offset, header.end), span.stop, spec.memory // ROW_SHARE)
            except RowTooLong as error:
                if source.certain:
                    raise row_too_long(span.path, error.args[0], error.args[1], spec.memory) from None
                # The long row may be the result of a wrongly guessed start, so return only the ranges so far.
                break
        ranges.append(RowRange(first_row_offset, offset))
        env.progress(0)
    size = sum(span.stop - span.start for span in source.spans)
    return TaskResult(spec.task, env.output, size, 0, 0, 0, row_ranges=tuple(ranges))
