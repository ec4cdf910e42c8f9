"""Feeds a text column to a translated mapper, without converting the rows to Python objects."""

from __future__ import annotations

from typing import cast

import msgspec

from mrcore.engine.python.row_feed import RowFeed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.program import RowFeeding
    from mrcore.engine.python.record_progress import RecordProgress
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.spec import RowSource
    from mrcore.kernels.python.chain import Chain
    from mrcore.kernels.python.mapper_feed import MapperFeed
    from mrcore.kernels.values.columns import Columns

_INFALLIBLE_TYPES = ("string", "binary", "int", "float", "bool")  # any value of these has a Python object


class ColumnFeed(RowFeed):
    """Runs the leading steps on a task's rows natively, and passes one column of their result to ``mapper``.

    Args:
        name: the column, whose type must be ``string``. The other arguments are those of :class:`RowFeed`.
    """

    def __init__(
        self,
        feeding: RowFeeding,
        source: RowSource,
        chain: Chain,
        mapper: MapperFeed,
        cell: memoryview,
        progress: RecordProgress,
        name: str,
    ) -> None:
        super().__init__(feeding, source, chain, mapper, cell, progress)
        self._mapper = mapper
        self._index = self._names.index(name)

    @property
    def translated(self) -> int:
        """The number of rows that did not fall back to Python, among those that the native steps have passed."""
        return self._mapper.translated

    def take(self, reader: Reader, columns: Columns) -> None:
        """Processes the batch that a reader has just read, falling back to Python if the native steps fail."""
        output = self._run_steps(columns)
        if output is None or not _is_convertible(output):
            self._fall_back(reader)
            return
        places = reader.places()
        if output.rows < columns.rows:
            places = [places[row] for row in cast("list[int]", output.values(output.count - 1))]
        self._filtered_rows += columns.rows - output.rows
        self._last = self._mapper
        self._mapper.feed_column(output, self._index, places)


def _is_convertible(columns: Columns) -> bool:
    """Whether Python could take these rows. A column that only a filter reads may fail, as invalid JSON does."""
    try:
        for index, column_type in enumerate(columns.types):
            if column_type not in _INFALLIBLE_TYPES:
                columns.values(index)
    except OverflowError, ValueError, msgspec.DecodeError:
        return False
    return True
