"""Makes the text of the rows that native code has of groups: it takes the steps behind the groups, and writes lines."""

from __future__ import annotations

import itertools

from mrcore.engine.expr.expressions import Col, Lit
from mrcore.engine.expr.failing_rows import FailingRows
from mrcore.engine.row_spec import Select, columns_after
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.kernels.values.columns import LineWriter
from mrcore.streaming.program import PANES
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from typing_extensions import Buffer

    from mrcore.engine.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.program import GroupProgram, NativeProgram, SessionProgram


class ResultSteps:
    """Takes steps on the rows of groups, and skips those on which an expression fails if it may."""

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...]) -> None:
        self._columns, self._steps = columns, steps
        self._pipeline = RowPipeline(columns, steps) if steps else None

    def run(self, batches: Iterable[Columns]) -> Iterator[Columns]:
        """Yields the new rows, each batch valid until the next one."""
        pipeline = self._pipeline
        if pipeline is None:
            yield from batches
            return
        for batch in batches:
            bad = bad_rows.current()
            before = bad.results
            if (made := _made_of(batch, pipeline)) is None:
                made = itertools.chain.from_iterable(map(pipeline.run, self._without_failing(batch, bad)))
            yield from made
            bad.results = before + batch.rows

    def _without_failing(self, batch: Columns, bad: bad_rows.BadRows) -> Iterator[Columns]:
        failing, names = FailingRows(self._columns, self._steps), tuple([one.name for one in self._columns])
        start, before = 0, bad.results
        for at, reason in failing.find(batch):
            yield failing.rows_of(batch, start, at)
            start, bad.results = at + 1, before + at + 1
            bad.skip_result(batch.dicts(names, at, at + 1)[0], bad_rows.expression_error(reason), reason)
        yield failing.rows_of(batch, start, batch.rows)


def _made_of(batch: Columns, pipeline: RowPipeline) -> Iterable[Columns] | None:
    """Returns the new rows of a batch; None if a step fails on it."""
    if pipeline.fails_late:
        return None if pipeline.fails_on(batch) else pipeline.run(batch)
    try:
        made = pipeline.run(batch)
        return itertools.chain(list(itertools.islice(made, 1)), made)
    except OverflowError:
        return None


class RowText:
    """Writes rows.

    Args:
        pane: of which kind all rows are, in a column behind the others; empty: there is no such column.
    """

    def __init__(self, program: NativeProgram | SessionProgram | GroupProgram, pane: str = "") -> None:
        steps = program.after
        if pane:
            made = [(column.name, Col(column.name)) for column in columns_after(program.results, steps)]
            steps = (*steps, Select((*made, (PANES[0].name, Lit(pane)))))
        self._steps = ResultSteps(program.results, steps)
        output = program.output
        self._lines = LineWriter(output.form, [column.name for column in output.columns])  # it takes time to make one

    def write(self, rows: Iterable[Columns]) -> Iterator[tuple[int, Buffer]]:
        """Yields text, and how many rows are new in it; see :meth:`mrcore.streaming.operators.base.Operator.rows`."""
        lines, count = self._lines, 0  # rows whose text has not been yielded yet, or only in part
        for made in self._steps.run(rows):
            count += made.rows
            for text in lines.write(made):
                yield count, text
                count = 0
        for text in lines.finish():
            yield count, text
