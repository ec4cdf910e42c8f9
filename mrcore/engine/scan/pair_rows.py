"""Reads the rows that a join has shuffled, for tasks that look them up (:mod:`mrcore.plan.physical.map_joins`)."""

from __future__ import annotations

from mrcore.formats.row_form import Pairs
from mrcore.kernels.rows import RowGroups
from mrcore.storage.runfile import RunReader

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.spec import RowSource, Span
    from mrcore.kernels.columns import Columns


class PairReader:
    """Reads the run files of a source; see :class:`mrcore.engine.scan.row_reader.RowReader`."""

    def __init__(self, source: RowSource) -> None:
        assert isinstance(source.form, Pairs)
        self._side, self._types = source.form.side, tuple([column.type for column in source.columns])

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields the rows of a file in batches, in no order."""
        with RunReader(span.path) as run:
            for index in range(run.segment_count):
                rows = self._rows_in(run.blocks(run.segment(index)))
                while rows.read():
                    yield rows.columns

    def _rows_in(self, blocks: Iterator[bytes | memoryview]) -> RowGroups:
        """Returns what gives every row, because none has a partner on the other side, which is not there."""
        if self._side == "left":
            return RowGroups(blocks, self._types, how="left")
        return RowGroups(blocks, (), self._types, "right", range(len(self._types)))
