"""Carries the sort keys of an operator's rows through the steps before a sink.

The keys are passed separately from the rows, so that neither the stored program nor a user function sees them. A step
receives a batch's keys before the batch, and each result inherits the key of its input row. See
:mod:`mrcore.streaming.sinks.part_merge` for their use.
"""

from __future__ import annotations

import functools

from msgspec.structs import replace

from mrcore.engine.column_names import BATCH_INDEX
from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Pieces, Select, columns_after, selection_of
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.formats.row_form import Column
from mrcore.kernels.streaming.part_order import column_keys
from mrcore.kernels.streaming.windows import RowNumberer
from mrcore.kernels.values.columns import BATCH
from mrcore.streaming.operators.native_steps import NativeSteps

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.operators.base import SortKeys, TakeKeys
    from mrcore.streaming.program import Aggregate


def aggregate_keys(aggregate: Aggregate, columns: tuple[Column, ...]) -> SortKeys:
    """Returns a function that computes the sort keys of an aggregate's result rows, which have ``columns``."""
    names = [column.name for column in columns]
    by = [names.index(name) for name in aggregate.by]
    pane_position = -1
    if aggregate.panes:
        # on_time, late and early come in that order, which is descending. Sessions are ordered by their ends first.
        pane_position = 1 if isinstance(aggregate.windows, Pieces) else 0
        by.insert(pane_position, len(columns) - len(aggregate.panes))
    return functools.partial(column_keys, by, pane_position)


def keeps_rows(step: RowStep) -> bool:
    """Whether a step emits exactly one row per input row.

    A computation does not qualify: it may fail and skip a row.
    """
    return isinstance(step, Select) and all(isinstance(value, Col) for _, value in step.columns)


class PendingKeys:
    """Holds the sort keys of the rows that a step has not finished yet."""

    def __init__(self, forward: TakeKeys) -> None:
        self._forward = forward
        self._keys: list[bytes] = []
        self.add: TakeKeys = self._keys.extend

    def pass_on(self, origins: list[int]) -> None:
        """Forwards the sort key of each result, given the index of its input row in the current batch."""
        for start in range(0, len(origins), BATCH):
            self._forward(list(map(self._keys.__getitem__, origins[start : start + BATCH])))

    def end_batch(self, rows: int) -> None:
        """Forgets the keys of a batch."""
        del self._keys[:rows]


class TracedSteps(NativeSteps):
    """Native steps that propagate sort keys, using a hidden column to trace each result to its input row."""

    def __init__(self, columns: tuple[Column, ...], steps: tuple[RowStep, ...], keys: PendingKeys) -> None:
        numbered = (*columns, Column(BATCH_INDEX, "int"))
        traced = tuple(map(_keeping_index, steps))
        super().__init__(numbered, traced, are_tried=False)
        results = columns_after(numbered, traced)
        self._keys = keys
        self._numbers = RowNumberer([column.type for column in columns])
        self._index_column = [column.name for column in results].index(BATCH_INDEX)
        self._without_index = RowPipeline(results, (selection_of(columns_after(columns, steps)),))

    def run(self, batch: Columns) -> Iterator[Columns]:
        for results in super().run(self._numbers.run(batch, 0, 0)):
            self._keys.pass_on(results.values(self._index_column))
            yield from self._without_index.run(results)
        self._keys.end_batch(batch.rows)


def _keeping_index(step: RowStep) -> RowStep:
    """Returns the step, modified if necessary to keep the hidden row index column."""
    if isinstance(step, Select) and not step.keeps:
        return replace(step, columns=(*step.columns, (BATCH_INDEX, Col(BATCH_INDEX))))
    return step
