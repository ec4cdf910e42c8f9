"""Runs the native steps between two operators of a stream, and skips the rows on which an expression fails.

The worker finds the failing rows of a source beforehand (:mod:`mrcore.engine.rows.failing_rows`), so that it can name
their place in the file. It cannot do so behind a join, a test for lateness or another operator. There the steps
themselves find them, and the dead letter has the row.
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
    """Whether a step needs nothing but the row."""
    return isinstance(step, Where | Select | Explode)


class NativeSteps:
    """Some steps.

    Args:
        columns: of the rows before them.
        are_tried: the worker tries the first steps on these rows.

    Attributes:
        timed: the pipeline with the first clock among them, if there is one.
    """

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], *, are_tried: bool) -> None:
        self._stages: list[RowPipeline | ResultSteps | TableJoin] = []
        self.timed: RowPipeline | None = None
        for plain, group in itertools.groupby(steps, is_plain):
            for some in [tuple(group)] if plain else [(step,) for step in group]:
                stage: RowPipeline | ResultSteps | TableJoin
                if isinstance(some[0], Lookup):
                    stage = TableJoin(columns, some[0])
                elif plain and (self._stages or not are_tried):
                    stage = ResultSteps(columns, some)
                else:
                    stage = RowPipeline(columns, some)
                    self.timed = self.timed or (stage if isinstance(some[0], Clock) else None)
                self._stages.append(stage)
                columns = columns_after(columns, some)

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
        """Returns the new rows of a batch, each batch valid until the next one."""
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
    """Takes steps on rows that are in no file, and skips those on which an expression fails if it may."""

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
        bad = bad_rows.current()
        before = bad.results
        if (made := _made_of(batch, self._pipeline)) is None:
            made = itertools.chain.from_iterable(map(self._pipeline.run, self._without_failing(batch, bad)))
        yield from made
        bad.results = before + batch.rows

    def _without_failing(self, batch: Columns, bad: bad_rows.BadRows) -> Iterator[Columns]:
        failing = FailingRows(self._columns, self._steps)
        names = tuple([column.name for column in self._columns])
        start = 0
        before = bad.results
        for at, reason in failing.find(batch):
            yield failing.rows_of(batch, start, at)
            start = at + 1
            bad.results = before + at + 1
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
