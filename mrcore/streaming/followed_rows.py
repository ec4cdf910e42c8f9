"""Reads the rows of a partition as they come, in batches of columns.

A row counts when its line has ended. So a writer may be in the middle of a row, and the reader waits for the rest.
"""

from __future__ import annotations

from mrcore.engine.csv_rows import WINDOW, CsvRows, fault_end
from mrcore.engine.json_rows import JsonRows
from mrcore.engine.row_reader import ROW_SHARE, mended
from mrcore.engine.spec import RowSource
from mrcore.errors import BudgetError, shown
from mrcore.formats.row_form import Csv, JsonLines
from mrcore.kernels.csv import CsvReader
from mrcore.streaming.followed_file import FollowedFile, Opened
from mrcore.streaming.packed_text import head_of, piece_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.kernels.columns import Columns, TextReader
    from mrcore.streaming.sources.base import Growing
    from mrcore.streaming.sources.identity import Position


class RowFormat:
    """Finds the rows in the text of a format. The partitions of a worker share one, and its buffer.

    Args:
        source: the form of the files, the columns to read, and how many faulty rows may be left out.
        memory: bytes that a row may make it hold.

    Attributes:
        skipped: number of rows that were left out.
    """

    def __init__(self, source: RowSource, memory: int) -> None:
        assert isinstance(source.form, Csv | JsonLines)
        self.form, self._source, self._memory = source.form, source, memory
        self._files = JsonRows(source, memory) if isinstance(source.form, JsonLines) else CsvRows(source, source.form)
        self.columns, self.skipped = self._files.columns, 0
        self.buffer = bytearray(WINDOW)

    def open(self, file: Opened) -> tuple[TextReader, int] | None:
        """Returns what reads a file, and the offset of its first row; None: its header has not been written yet."""
        with head_of(file, len(self.buffer)) as fd:
            if isinstance(self._files, CsvRows):
                return self._files.open(fd, file.path, may_grow=True)
            return self._files.open(fd, file.path)

    def read(
        self, file: Opened, reader: TextReader, text: bytearray, held: int, last: int, final: bool
    ) -> Iterator[int]:
        """Yields the number of rows of each batch that a reader puts into the columns, up to a fault."""
        while rows := reader.read(held, last, final):
            yield rows
        if isinstance(self._files, CsvRows):
            self._files.report(reader, text, file.path)

    def mended(self, reader: TextReader, end: int) -> bytearray:
        """Returns what the faulty row at which a reader stopped stands for; no bytes if it is a fault."""
        return bytearray(mended(self._files, reader, self.buffer[reader.next : end]))

    def grow(self, path: bytes, at: int) -> None:
        """Makes room for a row that is larger than the buffer."""
        if len(self.buffer) > self._memory // ROW_SHARE:
            raise BudgetError(
                f"a row of {len(self.buffer):,} bytes or more: {shown(path)}, byte {at}: is a quote never closed? "
                "If not, raise the memory of the stream"
            )
        self.buffer += bytes(len(self.buffer))

    def skip(self, file: Opened, reader: TextReader, at: int, held: int, *, final: bool) -> int:
        """Returns the offset in the buffer behind a faulty row that may be left out; 0: its end is not there yet."""
        if self.skipped >= self._source.skips:
            with piece_of(file, self._source, at, at + held) as (fd, span):
                raise self._files.error(fd, span, reader, at)
        behind = fault_end(reader, self.buffer, held, final=final)
        self.skipped += behind > 0
        return behind


class FollowedRows(FollowedFile["Columns"]):
    """The rows of one partition; see :class:`mrcore.streaming.followed_file.FollowedFile`."""

    def __init__(self, lineage: Growing, text: RowFormat, position: Position | None, records: int = 0) -> None:
        super().__init__(lineage, position, records)
        self._text = text
        self._opened: tuple[TextReader, int] | None = None

    def _begin_file(self) -> None:
        self._opened = None

    def _take_tail(self, file: Opened) -> Iterator[Columns]:
        self._text.buffer[: len(self._tail)] = self._tail
        return self._parse(file, len(self._tail), len(self._tail), final=True)

    def _take(self, stop: int) -> Iterator[Columns]:
        """Yields the rows of the present file that begin before an offset; -1: all that are there, up to a window."""
        text, lineage = self._text, self._lineage
        held = lineage.read_into(text.buffer, self._offset)  # which finds out whether it is compressed
        file = Opened(lineage.fd, lineage.path, lineage.packing)
        if self._opened is None and held:
            self._opened = text.open(file)
            if self._opened is not None and self._opened[1] > self._offset:
                self._offset = self._opened[1]
                held = lineage.read_into(text.buffer, self._offset)
        self.is_at_end = stop < 0 and held < len(text.buffer) and not lineage.packing
        before = self._offset
        self._tail = b""
        if self._opened is not None:
            last = held if stop < 0 else min(held, stop - self._offset)
            yield from self._parse(file, held, last, final=False)
            # A reader leaves the last bytes of a text that may go on, because it looks at many at a time.
            done = self._offset - before
            end = text.buffer.rfind(b"\n", done, held) + 1
            if end and done < last:
                text.buffer[: end - done] = text.buffer[done:end]
                yield from self._parse(file, end - done, last - done, final=True, may_go_on=True)
        if self._offset == before and held < len(text.buffer):
            self._tail = bytes(text.buffer[:held])
        elif self._offset == before:
            text.grow(file.path, self._offset)
            yield from self._take(stop)

    def _parse(self, file: Opened, held: int, last: int, *, final: bool, may_go_on: bool = False) -> Iterator[Columns]:
        """Yields the rows in the first bytes of the buffer, which stand at the present offset of the file.

        Args:
            last: rows that begin behind so many bytes are left for later.
            final: the text ends here.
            may_go_on: it ends with a line, which need not be the end of a row: the next line may belong to it.
        """
        if self._opened is None:  # the file has no more than a header without its end
            return
        text, reader = self._text, self._opened[0]
        if isinstance(reader, CsvReader):
            reader.set_growing(may_go_on)
        reader.begin(text.buffer)
        while True:
            for rows in text.read(file, reader, text.buffer, held, last, final):
                self.records += rows
                yield text.columns
            if not reader.fault or (may_go_on and reader.fault == "open quote"):
                break
            start, behind = reader.next, fault_end(reader, text.buffer, held, final=final)
            if behind and (row := text.mended(reader, behind)):
                reader.begin(row)
                for rows in text.read(file, reader, row, len(row), len(row), True):
                    self.records += rows
                    yield text.columns
                if reader.fault:
                    text.skip(file, reader, self._offset + start, len(row), final=True)
            elif not (behind := text.skip(file, reader, self._offset, held, final=final)):
                break
            reader.begin(text.buffer, behind)
        done = reader.next
        reader.end()
        self._offset += done
