"""Finds the rows of a batch on which a native expression fails, such as an int that overflows.

Kernels only say that a batch fails. So it is halved until the failing rows are alone.
"""

from __future__ import annotations

import itertools

from mrcore.engine.row_pipeline import RowPipeline
from mrcore.engine.row_spec import Clock, Select, Where
from mrcore.findings import Findings
from mrcore.kernels.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.row_spec import RowStep
    from mrcore.formats.row_form import Column


class FailingRows:
    """Tries steps on batches, without any effect on the pipeline that takes them for real.

    Args:
        steps: those behind the first join or window are not tried.
    """

    def __init__(self, columns: tuple[Column, ...], steps: Sequence[RowStep]) -> None:
        tried = itertools.takewhile(lambda step: isinstance(step, Where | Select | Clock), steps)
        stateless = [Clock(one.time, one.multiply, one.divide) if isinstance(one, Clock) else one for one in tried]
        self._pipeline = RowPipeline(columns, tuple(stateless))
        self._part = Columns(())

    @property
    def is_possible(self) -> bool:
        """Whether any row can make the steps fail."""
        return self._pipeline.may_fail

    def find(self, batch: Columns) -> list[tuple[int, str]]:
        """Returns the index of each failing row, ascending, and the text of its error."""
        found, ranges = [], [(0, batch.rows)]
        with Findings():  # nobody is told twice of values that become null
            while ranges:
                start, stop = ranges.pop()
                try:
                    for _ in self._pipeline.run(self.rows_of(batch, start, stop)):
                        pass
                except OverflowError as error:
                    if stop - start == 1:
                        found.append((start, str(error)))
                    else:
                        ranges += [((start + stop) // 2, stop), (start, (start + stop) // 2)]
        return found

    def rows_of(self, batch: Columns, start: int, stop: int) -> Columns:
        """Returns a range of a batch, which is valid until the next call of a method."""
        if stop - start == batch.rows:
            return batch
        if self._part.types != batch.types:
            self._part = Columns(batch.types)
        self._part.copy_rows(batch, start, stop)
        return self._part
