"""Feeds functions with the rows that are left when native code has taken the first steps.

A batch that has something which native code does not know goes through all functions, as in
:mod:`mrcore.engine.python.row_output`.
"""

from __future__ import annotations

from typing import Any, cast

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Select, Where, columns_after
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.python.record_progress import RecordProgress, SteppedElementFeed
from mrcore.formats.row_form import Column, JsonLines
from mrcore.kernels.base.memory import NoRoom

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Set

    from mrcore.engine.operators.program import RowFeeding
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.spec import RowSource
    from mrcore.kernels.python.chain import Chain
    from mrcore.kernels.values.columns import Columns

VALUES_MAX = 1 << 16  # that are objects at a time, unless one row has more


class RowFeed:
    """Takes the rows of a task; used like an :class:`mrcore.kernels.python.pairs.ElementFeed`.

    Args:
        feeding: the steps that native code takes.
        source: of the rows.
        chain: all functions.
        rest: those behind the steps.
        cell: see :class:`mrcore.kernels.python.pairs.RecordFeed`.
        progress: is told which rows the functions have processed.
    """

    def __init__(
        self,
        feeding: RowFeeding,
        source: RowSource,
        chain: Chain,
        rest: Chain,
        cell: memoryview,
        progress: RecordProgress,
    ) -> None:
        outer = source.columns[: len(source.columns) - len(feeding.inner)]
        columns = (*outer, *feeding.inner)
        steps = feeding.steps
        inner = [one.name for one in feeding.inner]
        self._columns = columns
        self._steps = steps
        self._inner = [one.name for one in feeding.hidden]
        names = [column.name for column in columns_after(columns, steps) if column.name not in inner]
        self._may_have_more = source.whole and isinstance(source.form, JsonLines)
        if self._may_have_more:  # the last column has the lines with other keys
            columns = (*columns, Column("", "json"))
        if self._may_have_more or inner:
            steps = (*steps, Select(tuple([(name, Col(name)) for name in names])))
        self._program = RowProgram(columns, steps, numbered=True)
        self._names = (*names, None)
        self._all = SteppedElementFeed(chain, progress, cell=cell)
        self._rest = SteppedElementFeed(rest, progress, cell=cell)
        self._last = self._all
        self._left_out = 0

    @property
    def skip(self) -> Set[int] | None:
        """See :class:`mrcore.kernels.python.pairs.RecordFeed`."""
        return self._all.skip

    @skip.setter
    def skip(self, places: Set[int] | None) -> None:
        self._all.skip = places
        self._rest.skip = places

    @property
    def skipped(self) -> int:
        """See :class:`mrcore.kernels.python.pairs.RecordFeed`."""
        return self._all.skipped + self._rest.skipped

    @property
    def records(self) -> int:
        """Number of rows that were taken."""
        return self._all.records + self._rest.records + self._left_out

    @property
    def rejected_rows(self) -> int:
        """Number of rows whose steps native code has left to the functions."""
        return self._all.records

    @property
    def passed_rows(self) -> int:
        """Number of rows that were left after the native steps."""
        return self._rest.records

    @property
    def offset(self) -> int:
        """The place of the row at work."""
        return self._last.offset

    def push_down(self, reader: Reader) -> None:
        """Lets a reader of Parquet apply conditions. The steps test its rows again."""
        if self._inner or not any(isinstance(step, Where) for step in self._steps):
            return
        from mrcore.engine.scan.pushdown import Pushdown

        cast("ParquetReader", reader).push_down(Pushdown(self._columns, self._steps), ())

    def take(self, reader: Reader, columns: Columns) -> None:
        """Takes the rows that a reader has read last."""
        computed = self._computed(columns)
        if computed is None:
            self._last = self._all
            rows, starts = reader.rows_at()
            for name in self._inner:  # functions find these values in the objects
                for row in rows:
                    del row[name]
            self._all.feed(rows, starts)
            return
        self._left_out += columns.rows
        for made in computed:
            self._left_out -= len(made)
            self._last = self._rest
            places = reader.places()
            self._rest.feed(made, [places[row.pop(None)] for row in made])

    def _computed(self, columns: Columns) -> Iterable[list[dict[Any, Any]]] | None:
        """Returns the rows after the steps, each with its number in the batch; None: functions must take the steps."""
        if self._may_have_more and columns.text(columns.count - 1):
            return None
        try:
            made = self._program.run(columns)
            many = max(1, VALUES_MAX // len(self._names))
            lists = (made.dicts(self._names, first, first + many) for first in range(0, made.rows, many))
            return list(lists) if "json" in made.types else lists  # no row is fed before all are decoded
        except (OverflowError, msgspec.DecodeError, NoRoom):  # they have the better error, and take one row at a time
            return None
