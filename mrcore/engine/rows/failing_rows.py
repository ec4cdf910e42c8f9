"""Finds the rows of a batch on which a native expression fails, such as an int that overflows.

Kernels only say that a batch fails. So it is halved until the failing rows are alone.
"""

from __future__ import annotations

import itertools

from mrcore.base.findings import Findings
from mrcore.engine.operators.row_spec import Clock, Explode, Select, Where
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.engine.skipped_rows import OFFSET, SkippedRow
from mrcore.formats.row_form import Columnar
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.skipped_rows import SkipLog
    from mrcore.engine.spec import RowSource, Span
    from mrcore.formats.row_form import Column


class FailingRows:
    """Tries steps on batches, without any effect on the pipeline that takes them for real.

    Args:
        steps: those behind the first join or window are not tried.
    """

    def __init__(self, columns: tuple[Column, ...], steps: Sequence[RowStep]) -> None:
        tried = itertools.takewhile(lambda step: isinstance(step, Where | Select | Explode | Clock), steps)
        stateless = [Clock(one.time, one.multiply, one.divide) if isinstance(one, Clock) else one for one in tried]
        self._pipeline = RowPipeline(columns, tuple(stateless))
        self._part = Columns(())

    @property
    def is_possible(self) -> bool:
        """Whether any row can make the steps fail."""
        return self._pipeline.may_fail

    def find(self, batch: Columns) -> list[tuple[int, str]]:
        """Returns the index of each failing row, ascending, and the text of its error."""
        found = []
        ranges = [(0, batch.rows)]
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


class SoundRows:
    """Leaves out the rows of a batch job's task on which the steps of its source fail, as far as the job allows.

    Attributes:
        skipped: how many.
    """

    def __init__(self, source: RowSource, log: SkipLog) -> None:
        failing = FailingRows(source.columns, source.steps) if source.skips and source.steps else None
        self._failing = failing if failing is not None and failing.is_possible else None
        self._source = source
        self._log = log
        self.skipped = 0

    def of(self, reader: Reader, span: Span, path: bytes) -> Iterator[Columns]:
        """Yields the other rows of a span, whose file the user knows by a path.

        Raises:
            OverflowError: one more row fails than may be left out.
        """
        return reader.batches(span) if self._failing is None else self._sound(self._failing, reader, span, path)

    def _sound(self, failing: FailingRows, reader: Reader, span: Span, path: bytes) -> Iterator[Columns]:
        for batch in reader.batches(span):
            start = 0
            for index, reason in failing.find(batch):
                if reader.skipped + self.skipped >= self._source.skips:
                    raise OverflowError(reason)
                if index > start:
                    yield failing.rows_of(batch, start, index)
                start = index + 1
                self.skipped = self.skipped + 1
                at = reader.places()[index]
                if not self._log.is_full:
                    byte = -1 if isinstance(self._source.form, Columnar) else at
                    byte, unit = (byte, "row") if span.messages is None else (-1, OFFSET)
                    self._log.add(SkippedRow(path, at, byte, -1, unit, "", reason, b""))
            if start < batch.rows:
                yield failing.rows_of(batch, start, batch.rows)
