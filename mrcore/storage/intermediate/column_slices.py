"""Reads a range of the rows of a column file, or reads it backward; and writes one that needs only its last rows."""

from __future__ import annotations

from collections import deque

from mrcore.kernels.values.row_order import keep_rows, reverse_rows
from mrcore.storage.intermediate.column_file import ColumnFile, ColumnWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.intermediate.budget import DiskBudget

HELD_BYTES_MAX = 2 << 20  # of the batches that may be among the last ones; earlier ones are written just in case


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
    """Does what :func:`mrcore.storage.intermediate.column_file.read_batches` does, for some rows.

    Args:
        rows: their numbers in the file; None: all.
        offsets: at which their batches begin.
        backward: the rows come from the last to the first, and both their numbers and offsets count from the end.
    """
    file = _SlicedFile(path, names, columns, first_row)
    with file:
        yield from file.read_slice(columns, rows, offsets, backward=backward)


def rows_within(positions: range, first: int, count: int) -> range:
    """Returns which of ``count`` rows, of which the first has the position ``first``, have these positions."""
    return range(max(0, positions.start - first), min(count, positions.stop - first))


class _SlicedFile(ColumnFile):
    def read_slice(
        self, columns: Columns, wanted: range | None, offsets: range, *, backward: bool
    ) -> Iterator[tuple[int, int]]:
        entries = reversed(list(self._entries())) if backward else self._entries()
        next_row = 0
        for at, end, _, count in entries:
            first = next_row
            next_row += count
            kept = range(count) if wanted is None else rows_within(wanted, first, count)
            offset = self._end - end if backward else at
            if not kept or offset not in offsets:
                continue
            self._read(at, end, count)
            if backward:
                reverse_rows(columns)
            if len(kept) < count:
                keep_rows(columns, kept.start, kept.stop)
            if self._first_row is not None:
                self._number(self._first_row + first + kept.start)
            yield first + kept.start, end - at


class LastRowsWriter(ColumnWriter):
    """Writes a column file that ends with the last ``count`` rows that it was given, and may lack any others."""

    def __init__(
        self, path: bytes, schema: Sequence[tuple[str, str]], count: int, *, sync: bool, disk: DiskBudget | None
    ) -> None:
        super().__init__(path, schema, sync=sync, disk=disk)
        self._count = count
        self._held: deque[tuple[int, bytes]] = deque()  # the number of rows and the bytes of each batch
        self._held_rows = 0
        self._held_bytes = 0

    @property
    def rows(self) -> int:
        """Number of rows in the finished file."""
        return sum(self.sizes)

    def finish(self) -> None:
        """See :meth:`ColumnWriter.finish`."""
        self._encoder.finish()
        for rows, batch in self._held:
            super()._append(0, rows, memoryview(batch))
        super().finish()

    def _append(self, partition: int, rows: int, batch: memoryview) -> None:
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
