"""Runs the native steps between two operators of a stream, and skips the rows on which an expression fails.

The worker detects a source's failing rows in advance (:mod:`mrcore.engine.rows.failing_rows`), so that it can report
their position in the file. That is impossible after a join, a lateness test or another operator. There the steps detect
failures themselves, and the dead letter contains the row.
"""

from __future__ import annotations

import itertools

from mrcore.engine.operators.row_spec import Clock, Explode, Lookup, Select, Where, columns_after
from mrcore.engine.rows.failing_rows import FailingRows
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.kernels.streaming import windows
    from mrcore.kernels.values.columns import Columns


def is_plain(step: RowStep) -> bool:
    """Whether a step is stateless and depends only on the current row."""
    return isinstance(step, Where | Select | Explode)


class NativeSteps:
    """Runs a sequence of native steps on batches of rows.

    Args:
        columns: the columns of the input rows.
        are_tried: the worker checks the input in advance for rows on which the first steps fail.

    Attributes:
        timed: the pipeline that contains the first event-time clock, if any.
    """

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], *, are_tried: bool) -> None:
        self._stages: list[RowPipeline | ResultSteps | TableJoin] = []
        self.timed: RowPipeline | None = None
        for plain, group in itertools.groupby(steps, is_plain):
            for stage_steps in [tuple(group)] if plain else [(step,) for step in group]:
                stage: RowPipeline | ResultSteps | TableJoin
                if isinstance(stage_steps[0], Lookup):
                    stage = TableJoin(columns, stage_steps[0])
                elif plain and (self._stages or not are_tried):
                    stage = ResultSteps(columns, stage_steps)
                else:
                    stage = RowPipeline(columns, stage_steps)
                    self.timed = self.timed or (stage if isinstance(stage_steps[0], Clock) else None)
                self._stages.append(stage)
                columns = columns_after(columns, stage_steps)

    @property
    def clock(self) -> windows.Clock | None:
        """The first clock, if there is one."""
        return None if self.timed is None else self.timed.clock

    def use_tables(self, tables: Sequence[LookupTable]) -> None:
        """Joins later rows with these tables."""
        for stage in self._stages:
            if isinstance(stage, TableJoin):
                stage.use(tables)

    def run(self, batch: Columns) -> Iterable[Columns]:
        """Runs the steps on a batch and returns the resulting batches, each valid until the next."""
        batches: Iterable[Columns] = (batch,)
        for stage in self._stages:
            batches = itertools.chain.from_iterable(map(stage.run, batches))
        return batches


class TableJoin:
    """A join with a table, which may be replaced between two epochs."""

    def __init__(self, columns: tuple[Column, ...], step: Lookup) -> None:
        self._columns = columns
        self._step = step
        self._pipeline: RowPipeline

    def use(self, tables: Sequence[LookupTable]) -> None:
        self._pipeline = RowPipeline(self._columns, (self._step,), tables)

    def run(self, batch: Columns) -> Iterator[Columns]:
        return self._pipeline.run(batch)


class ResultSteps:
    """Runs steps on computed rows, skipping the rows on which an expression fails if the stream allows that."""

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...]) -> None:
        self._columns = columns
        self._steps = steps
        self._pipeline = RowPipeline(columns, steps)
        self._may_fail = self._pipeline.may_fail

    def run(self, batch: Columns) -> Iterator[Columns]:
        """Yields the new rows, each batch valid until the next one."""
        if not self._may_fail:
            return self._pipeline.run(batch)
        return self._run_counting(batch)

    def _run_counting(self, batch: Columns) -> Iterator[Columns]:
        """Runs steps that can fail, skipping the failing rows and counting all rows for the bad-row rate."""
        bad = bad_rows.current()
        before = bad.results
        if (results := _try_pipeline(batch, self._pipeline)) is None:
            results = itertools.chain.from_iterable(map(self._pipeline.run, self._without_failing(batch, bad)))
        yield from results
        bad.results = before + batch.rows

    def _without_failing(self, batch: Columns, bad: bad_rows.BadRows) -> Iterator[Columns]:
        """Yields the slices of a batch between its failing rows, and reports each failing row to ``bad``."""
        failing = FailingRows(self._columns, self._steps)
        names = tuple([column.name for column in self._columns])
        start = 0
        before = bad.results
        for index, error in failing.find(batch):
            yield failing.rows_of(batch, start, index)
            start = index + 1
            bad.results = before + index + 1
            bad.skip_result(batch.dicts(names, index, index + 1)[0], bad_rows.expression_error(str(error)), str(error))
        yield failing.rows_of(batch, start, batch.rows)


def _try_pipeline(batch: Columns, pipeline: RowPipeline) -> Iterable[Columns] | None:
    """Runs a pipeline on a batch and returns the results, or None if a step fails on any row."""
    if pipeline.fails_late:
        return None if pipeline.fails_on(batch) else pipeline.run(batch)
    try:
        results = pipeline.run(batch)
        return itertools.chain(list(itertools.islice(results, 1)), results)
    except OverflowError:
        return None
