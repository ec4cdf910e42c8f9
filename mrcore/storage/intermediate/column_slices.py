"""Reads row ranges of column files, forward or backward, and writes files that keep only the last rows."""

from __future__ import annotations

from collections import deque

from mrcore.kernels.values.row_order import keep_rows, reverse_rows
from mrcore.storage.intermediate.column_file import ColumnFile, ColumnWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.intermediate.budget import DiskBudget

# The buffer size for batches that may have the last rows. Older batches are written, in case they are needed.
HELD_BYTES_MAX = 2 << 20


def read_slice(
    path: bytes,
    names: Sequence[str],
    columns: Columns,
    rows: range | None,
    offsets: range,
    first_row: int | None,
    *,
    backward: bool,
) -> Iterator[tuple[int, int]]:
    """Loads a range of a column file's rows into ``columns``, one batch at a time.

    After loading a batch, yields the number of its first selected row and its size in bytes.

    Args:
        rows: the numbers of the rows in the file, or None for all rows.
        offsets: the byte range in which the batches must begin.
        backward: whether to read from the last row to the first. Row numbers and offsets then count from the end.
    """
    file = _SlicedFile(path, names, columns, first_row)
    with file:
        yield from file.read_slice(columns, rows, offsets, backward=backward)


def rows_within(positions: range, first: int, count: int) -> range:
    """Returns the local indexes of the rows in ``positions``, for ``count`` rows that start at position ``first``."""
    return range(max(0, positions.start - first), min(count, positions.stop - first))


class _SlicedFile(ColumnFile):
    """A column file reader that can select rows and read backward."""

    def read_slice(
        self, columns: Columns, rows: range | None, offsets: range, *, backward: bool
    ) -> Iterator[tuple[int, int]]:
        """Loads the selected rows of each batch, and yields the first row's number and the batch's size in bytes."""
        entries = reversed(list(self._entries())) if backward else self._entries()
        next_row = 0
        for start, end, _, count in entries:
            first = next_row
            next_row += count
            selected_rows = range(count) if rows is None else rows_within(rows, first, count)
            offset = self._end - end if backward else start
            if not selected_rows or offset not in offsets:
                continue
            self._read(start, end, count)
            if backward:
                reverse_rows(columns)
            if len(selected_rows) < count:
                keep_rows(columns, selected_rows.start, selected_rows.stop)
            if self._first_row is not None:
                self._number(self._first_row + first + selected_rows.start)
            yield first + selected_rows.start, end - start


class LastRowsWriter(ColumnWriter):
    """Writes a column file that ends with the last ``count`` rows that it was given, and may lack any others."""

    def __init__(
        self, path: bytes, schema: Sequence[tuple[str, str]], count: int, *, sync: bool, disk: DiskBudget | None
    ) -> None:
        super().__init__(path, schema, sync=sync, disk=disk)
        self._count = count
        self._held: deque[tuple[int, bytes]] = deque()  # the row count and bytes of each buffered batch
        self._held_rows = 0
        self._held_bytes = 0

    @property
    def rows(self) -> int:
        """Number of rows in the finished file."""
        return sum(self.sizes)

    def finish(self) -> None:
        """Writes the buffered batches and the index."""
        self._encoder.finish()
        for rows, batch in self._held:
            super()._append(0, rows, memoryview(batch))
        super().finish()

    def _append(self, partition: int, rows: int, batch: memoryview) -> None:
        """Buffers a batch, and drops older batches that can no longer contain any of the last rows.

        If the buffer is full, its oldest batches are written to the file.
        """
        self._held.append((rows, bytes(batch)))
        self._held_rows += rows
        self._held_bytes += len(batch)
        while self._held:
            oldest_rows, oldest = self._held[0]
            is_needed = self._held_rows - oldest_rows < self._count
            if is_needed and self._held_bytes <= HELD_BYTES_MAX:
                return
            if is_needed:
                super()._append(partition, oldest_rows, memoryview(oldest))
            self._held.popleft()
            self._held_rows -= oldest_rows
            self._held_bytes -= len(oldest)
