"""Reads the text of a partition as it comes, in pieces that end with a line."""

from __future__ import annotations

from mrcore.engine.csv_rows import WINDOW
from mrcore.engine.row_reader import ROW_SHARE
from mrcore.errors import BudgetError, shown
from mrcore.kernels.tokenize import count
from mrcore.streaming.followed_file import FollowedFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.streaming.followed_file import Opened
    from mrcore.streaming.sources.base import Growing
    from mrcore.streaming.sources.identity import Position


class TextBuffer:
    """Where the partitions of a worker read text.

    Args:
        memory: bytes of the worker, of which a line may take a part.
    """

    def __init__(self, memory: int) -> None:
        self.buffer, self._memory = bytearray(WINDOW), memory

    def grow(self, path: bytes, at: int) -> None:
        """Makes room for a line that is longer."""
        if len(self.buffer) > self._memory // ROW_SHARE:
            raise BudgetError(
                f"a line of {len(self.buffer):,} bytes or more: {shown(path)}, byte {at}: raise the stream's memory"
            )
        self.buffer = bytearray(2 * len(self.buffer))


class FollowedText(FollowedFile[memoryview]):
    """The lines of one partition; a record is a byte of them."""

    def __init__(self, lineage: Growing, text: TextBuffer, position: Position | None, records: int = 0) -> None:
        super().__init__(lineage, position, records)
        self._text = text
        self.lines: int = 0

    def _take(self, stop: int) -> Iterator[memoryview]:
        held = self._lineage.read_into(self._text.buffer, self._offset)
        last = held if stop < 0 else min(held, stop - self._offset)
        end = self._text.buffer.rfind(b"\n", 0, last) + 1
        self.is_at_end = stop < 0 and held < len(self._text.buffer) and not self._lineage.packing
        if end:
            self._offset += end
            self.records += end
            self.lines += count(memoryview(self._text.buffer)[:end], "lines")
            yield memoryview(self._text.buffer)[:end]
        elif held < len(self._text.buffer):
            self._tail = bytes(self._text.buffer[:held])
        else:
            self._text.grow(self._lineage.path, self._offset)
            yield from self._take(stop)

    def _take_tail(self, file: Opened) -> Iterator[memoryview]:
        self.records += len(self._tail)
        self.lines += 1
        yield memoryview(self._tail)
