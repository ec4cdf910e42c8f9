"""Runs the leading steps of a program natively, and feeds the resulting rows to the remaining Python functions.

A batch that the kernels cannot handle runs through all steps in Python, as in :mod:`mrcore.engine.python.row_output`.
"""

from __future__ import annotations

from typing import Any, cast

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Select, Where, columns_after
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.python.record_progress import RecordProgress, SteppedElementFeed
from mrcore.formats.row_form import Column, JsonLines
from mrcore.kernels.base.memory import BatchTooLargeError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Set

    from mrcore.engine.operators.program import RowFeeding
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.spec import RowSource
    from mrcore.kernels.python.chain import Chain
    from mrcore.kernels.python.mapper_feed import MapperFeed
    from mrcore.kernels.python.pairs import ElementFeed
    from mrcore.kernels.python.record_filter import RecordFilter
    from mrcore.kernels.values.columns import Columns

VALUES_MAX = 1 << 16  # values converted to Python objects at a time, unless a single row has more


class RowFeed:
    """Runs the leading steps on a task's rows natively, and the remaining steps in Python.

    It is used like an :class:`mrcore.kernels.python.pairs.ElementFeed`.

    Args:
        feeding: the native steps.
        source: the source of the rows.
        chain: the Python functions of all steps, for batches that fall back.
        rest: the feed of the functions after the native steps. Only a subclass takes a ``MapperFeed``.
        cell: see :class:`mrcore.kernels.python.pairs.RecordFeed`.
        progress: notified of the rows that the functions have processed.
    """

    def __init__(
        self,
        feeding: RowFeeding,
        source: RowSource,
        chain: Chain,
        rest: ElementFeed | MapperFeed,
        cell: memoryview,
        progress: RecordProgress,
    ) -> None:
        outer = source.columns[: len(source.columns) - len(feeding.inner)]
        columns = (*outer, *feeding.inner)
        steps = feeding.steps
        inner = [column.name for column in feeding.inner]
        self._columns = columns
        self._steps = steps
        self._inner = [column.name for column in feeding.hidden]
        names = [column.name for column in columns_after(columns, steps) if column.name not in inner]
        self._may_have_extra_keys = source.whole and isinstance(source.form, JsonLines)
        if self._may_have_extra_keys:  # the last column holds the lines with extra keys
            columns = (*columns, Column("", "json"))
        if self._may_have_extra_keys or inner:
            steps = (*steps, Select(tuple([(name, Col(name)) for name in names])))
        self._program = RowProgram(columns, steps, numbered=True)
        self._names = (*names, None)
        self._all = SteppedElementFeed(chain, progress, cell=cell)
        self._rest = rest
        self._last: ElementFeed | MapperFeed = self._all
        self._filtered_rows = 0

    @property
    def skip(self) -> Set[int] | None:
        """The positions of the rows to skip; see :class:`mrcore.kernels.python.pairs.RecordFeed`."""
        return self._all.skip

    @skip.setter
    def skip(self, places: Set[int] | None) -> None:
        self._all.skip = places
        self._rest.skip = places

    @property
    def record_filter(self) -> RecordFilter | None:
        """Omits further rows, and handles failures; see :class:`mrcore.kernels.python.pairs.RecordFeed`."""
        return self._all.record_filter

    @record_filter.setter
    def record_filter(self, rows: RecordFilter | None) -> None:
        self._all.record_filter = rows
        self._rest.record_filter = rows

    @property
    def skipped(self) -> int:
        """The number of rows skipped because of :attr:`skip` or :attr:`record_filter`."""
        return self._all.skipped + self._rest.skipped

    @property
    def records(self) -> int:
        """The number of input rows, including those that native filters dropped."""
        return self._all.records + self._rest.records + self._filtered_rows

    @property
    def rejected_rows(self) -> int:
        """The number of rows that fell back to Python for all steps."""
        return self._all.records

    @property
    def passed_rows(self) -> int:
        """Number of rows that were left after the native steps."""
        return self._rest.records

    @property
    def offset(self) -> int:
        """The file position of the row being processed."""
        return self._last.offset

    def push_down(self, reader: Reader) -> None:
        """Pushes the filters down into a Parquet reader. The steps still test the rows that it returns."""
        if self._inner or not any(isinstance(step, Where) for step in self._steps):
            return
        from mrcore.engine.scan.pushdown import Pushdown

        cast("ParquetReader", reader).push_down(Pushdown(self._columns, self._steps), ())

    def take(self, reader: Reader, columns: Columns) -> None:
        """Processes the batch that a reader has just read, falling back to Python if the native steps fail."""
        computed = self._computed(columns)
        if computed is None:
            self._fall_back(reader)
            return
        self._filtered_rows += columns.rows
        for output_rows in computed:
            self._filtered_rows -= len(output_rows)
            self._last = self._rest
            positions = reader.places()
            cast("ElementFeed", self._rest).feed(output_rows, [positions[row.pop(None)] for row in output_rows])

    def _fall_back(self, reader: Reader) -> None:
        """Runs the batch that a reader has just read through the Python functions of all steps."""
        self._last = self._all
        rows, starts = reader.rows_at()
        for name in self._inner:  # Python steps read nested fields from their parent objects
            for row in rows:
                del row[name]
        self._all.feed(rows, starts)

    def _run_steps(self, columns: Columns) -> Columns | None:
        """Runs the native steps, and returns their result, or None if the batch must fall back to Python.

        The last column of the result has each row's index in the input batch.
        """
        if self._may_have_extra_keys and columns.text(columns.count - 1):
            return None
        try:
            return self._program.run(columns)
        # Python gives better errors, and needs memory for only one row.
        except OverflowError, msgspec.DecodeError, BatchTooLargeError:
            return None

    def _computed(self, columns: Columns) -> Iterable[list[dict[Any, Any]]] | None:
        """Runs the native steps, and returns their rows in chunks, or None if the batch must fall back to Python.

        Each row has its index in the input batch under the key None.
        """
        if (output := self._run_steps(columns)) is None:
            return None
        chunk_rows = max(1, VALUES_MAX // len(self._names))
        chunks = (output.dicts(self._names, first, first + chunk_rows) for first in range(0, output.rows, chunk_rows))
        try:
            return list(chunks) if "json" in output.types else chunks  # JSON errors must occur before any row is fed
        except OverflowError, msgspec.DecodeError:
            return None
