"""Reads the text of a growing file, in blocks of whole lines."""

from __future__ import annotations

from mrcore.engine.scan.csv_rows import WINDOW
from mrcore.engine.scan.row_reader import ROW_SHARE
from mrcore.errors import BudgetError, shown
from mrcore.kernels.text.tokenize import count
from mrcore.streaming.worker.bad_rows import row_at
from mrcore.streaming.worker.followed_file import FollowedFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.connectors.files.growing import GrowingFiles
    from mrcore.connectors.files.identity import Position
    from mrcore.engine.skipped_rows import SkippedRow
    from mrcore.streaming.worker.followed_file import Opened


class TextBuffer:
    """The read buffer that the text partitions of a worker share.

    Args:
        memory: the worker's memory budget in bytes, which limits the size of a line.
    """

    def __init__(self, memory: int) -> None:
        self.buffer = bytearray(WINDOW)
        self._memory = memory

    def grow(self) -> bool:
        """Doubles the buffer for a line that does not fit. Returns False if the memory budget forbids that."""
        if len(self.buffer) > self._memory // ROW_SHARE:
            return False
        self.buffer = bytearray(2 * len(self.buffer))
        return True


class FollowedText(FollowedFile[memoryview]):
    """Reads the lines of one partition. ``records`` counts bytes, and ``lines`` counts lines."""

    def __init__(self, lineage: GrowingFiles, text: TextBuffer, position: Position | None, records: int = 0) -> None:
        super().__init__(lineage, position, records)
        self._text = text
        self.lines: int = 0
        # The current batch: path, a buffer that starts with its text, file offset, and size.
        self._batch: tuple[bytes, bytes | bytearray, int, int]
        self._counted = 0, 0  # a byte index in the batch, and the number of the partition's lines before it

    def locate(self, index: int) -> tuple[SkippedRow, int]:
        """Returns the dead letter for the line at byte ``index`` of the batch, and its number in the partition."""
        (path, text, base, size) = self._batch
        (start, lines) = self._counted
        self._counted = index, lines + text.count(b"\n", start, index)
        line = text[index : text.find(b"\n", index, size) + 1 or size]
        return row_at(path, base + index, line), self._counted[1] + self.unreadable

    def go_back(self, index: int) -> None:
        """Rewinds the reader to the line at byte ``index`` of the current batch."""
        row, number = self.locate(index)
        self._offset = row.at
        self.lines = number - self.unreadable
        self.records -= self._batch[3] - index

    def _read_available(self, stop: int) -> Iterator[memoryview]:
        """Yields the next block of whole lines before the offset ``stop`` (-1: no limit).

        If there is no whole line, it waits for the rest, grows the buffer, or skips the line as too long.
        """
        text = self._text
        path = self._lineage.path
        bytes_read = self._lineage.read_into(text.buffer, self._offset)
        last = bytes_read if stop < 0 else min(bytes_read, stop - self._offset)
        end = text.buffer.find(b"\n", self.bytes_max, last) + 1 or text.buffer.rfind(b"\n", 0, last) + 1
        self.is_at_end = stop < 0 and bytes_read < len(text.buffer) and not self._lineage.packing
        if text.buffer.find(b"\n", end, last) >= 0:
            self._note_unread()
        if end:
            self._batch = (path, text.buffer, self._offset, end)
            self._counted = (0, self.lines)
            self._offset += end
            self.records += end
            self.lines += count(memoryview(text.buffer)[:end], "lines")
            yield memoryview(text.buffer)[:end]
        elif bytes_read < len(text.buffer):
            self._tail = bytes(text.buffer[:bytes_read])
        elif text.grow():
            yield from self._read_available(stop)
        else:
            size = len(text.buffer)
            place = f"{shown(path)}, byte {self._offset}"
            error = BudgetError(
                f"a line of {size:,} bytes or more does not fit in memory: {place}: raise the stream's memory"
            )
            self._skip_long_line(text.buffer, error)
            text.buffer = bytearray(WINDOW)

    def _take_tail(self, file: Opened) -> Iterator[memoryview]:
        self._batch = (file.path, self._tail, self._offset, len(self._tail))
        self._counted = (0, self.lines)
        self.records += len(self._tail)
        self.lines += 1
        yield memoryview(self._tail)
