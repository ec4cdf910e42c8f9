"""Finds the rows of a batch on which a native expression fails, for example with an integer overflow.

Kernels only report that a batch as a whole has failed, so the batch is bisected until each failing row is isolated.
"""

from __future__ import annotations

import itertools

from mrcore.base.findings import Findings
from mrcore.engine.operators.row_spec import Clock, Explode, Select, Where
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.engine.skipped_rows import OFFSET, SkippedRow
from mrcore.errors import with_code_of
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
    """Finds failing rows by a dry run of the steps, in a pipeline separate from the task's real one.

    Args:
        steps: the steps to run. The first join or window and all later steps are ignored.
    """

    def __init__(self, columns: tuple[Column, ...], steps: Sequence[RowStep]) -> None:
        leading_steps = itertools.takewhile(lambda step: isinstance(step, Where | Select | Explode | Clock), steps)
        stateless = [
            Clock(step.time, step.multiply, step.divide) if isinstance(step, Clock) else step for step in leading_steps
        ]
        self._pipeline = RowPipeline(columns, tuple(stateless))
        self._part = Columns(())

    @property
    def is_possible(self) -> bool:
        """Whether any row can make the steps fail."""
        return self._pipeline.may_fail

    def find(self, batch: Columns) -> list[tuple[int, OverflowError]]:
        """Bisects a batch, and returns the index and error of each failing row, in ascending order."""
        failures = []
        ranges = [(0, batch.rows)]
        with Findings():  # discard warnings about values that become null, which the real run reports
            while ranges:
                start, stop = ranges.pop()
                try:
                    for _ in self._pipeline.run(self.rows_of(batch, start, stop)):
                        pass
                except OverflowError as error:
                    if stop - start == 1:
                        failures.append((start, with_code_of(error, OverflowError(str(error)))))  # without its frames
                    else:
                        ranges += [((start + stop) // 2, stop), (start, (start + stop) // 2)]
        return failures

    def rows_of(self, batch: Columns, start: int, stop: int) -> Columns:
        """Returns rows ``start`` to ``stop`` of a batch. The result is valid until the next method call."""
        if stop - start == batch.rows:
            return batch
        if self._part.types != batch.types:
            self._part = Columns(batch.types)
        self._part.copy_rows(batch, start, stop)
        return self._part


class FailingRowSkipper:
    """Skips the rows on which the steps of a batch task fail, up to the job's limit of skipped rows.

    Attributes:
        skipped: the number of rows skipped so far.
    """

    def __init__(self, source: RowSource, log: SkipLog) -> None:
        failing = FailingRows(source.columns, source.steps) if source.skips and source.steps else None
        self._failing = failing if failing is not None and failing.is_possible else None
        self._source = source
        self._log = log
        self.skipped = 0

    def valid_batches(self, reader: Reader, span: Span, path: bytes) -> Iterator[Columns]:
        """Yields the batches of a span without their failing rows.

        Args:
            path: the file's path as the user knows it, for the log of skipped rows.

        Raises:
            OverflowError: more rows fail than may be skipped.
        """
        return reader.batches(span) if self._failing is None else self._skip_failing(self._failing, reader, span, path)

    def _skip_failing(self, failing: FailingRows, reader: Reader, span: Span, path: bytes) -> Iterator[Columns]:
        """Yields the slices of each batch between its failing rows, and counts and logs the failing rows."""
        for batch in reader.batches(span):
            start = 0
            for index, error in failing.find(batch):
                if reader.skipped + self.skipped >= self._source.skips:
                    raise error
                if index > start:
                    yield failing.rows_of(batch, start, index)
                start = index + 1
                self.skipped = self.skipped + 1
                position = reader.places()[index]
                if not self._log.is_full:
                    byte = -1 if isinstance(self._source.form, Columnar) else position
                    byte, unit = (byte, "row") if span.messages is None else (-1, OFFSET)
                    self._log.add(SkippedRow(path, position, byte, -1, unit, "", str(error), b""))
            if start < batch.rows:
                yield failing.rows_of(batch, start, batch.rows)
