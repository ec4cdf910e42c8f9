"""The write-ahead log of the rows that a sink refuses in one epoch; see :meth:`mrcore.EpochRows.refuse`.

A committed epoch is never offered again, so a refusal must be durable before the commit. It becomes a dead letter only
afterwards, because a later attempt may store the row. If ``commit()`` returns, the refusals of that call count. If only
the cursor tells of a commit, that may be a late one of any attempt, so the refusals of all attempts count, each once.

A line of the log is a JSON array with the fields of :class:`_Entry`.
"""

from __future__ import annotations

import bisect
import contextlib
import os
import zlib
from typing import IO

import msgspec

from mrcore.errors import CorruptionError, MrcoreError, UsageError, plain_text, shown
from mrcore.storage.filesystem.files import writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.connectors.epoch_rows import EpochRows

TEXT_BYTES = 64 << 10
"""Of a row in a dead letter."""
REASON_CHARACTERS = 2000
SHOWN_CHARACTERS = 200
"""Of a row in an error."""


class Letter(msgspec.Struct, frozen=True):
    """A refused row as users see it. ``row`` is its number in the epoch, from 1 on."""

    sink: str
    row: int
    reason: str
    text: str


class _Entry(msgspec.Struct, frozen=True, array_like=True):
    """A refusal by an attempt that began behind ``start`` rows of an epoch with this checksum."""

    checksum: str
    start: int
    letter: Letter
    crc: int


def _entry_of(checksum: str, start: int, letter: Letter) -> _Entry:
    fields = (checksum, start, letter.sink, letter.row, letter.reason, letter.text)
    return _Entry(checksum, start, letter, zlib.crc32("\0".join(map(str, fields)).encode()))


class RefusalLog:
    """The rows that a sink has refused in an epoch, including those that an earlier process has logged at the path.

    Args:
        sink, place: the name of the sink, and what the rows are part of, such as ``epoch 7``.
        objection: gets the numbers of refused rows and of all rows. Returns why ``skip_bad`` forbids that, or ``""``.
        sync: makes the log durable from an offset on.
    """

    def __init__(
        self, path: bytes, sink: str, place: str, objection: Callable[[int, int], str], sync: Callable[[int], None]
    ) -> None:
        self.path = path
        self._sink = plain_text(sink)
        self._place = place
        self._objection = objection
        self._sync = sync
        self._offsets: dict[int, int] = {}  # of the line of each row
        self._logged_checksum = ""
        self._size = 0
        self._deferrals = 0
        if os.path.exists(path):
            self._load()
        self._synced_size = self._size

    def __len__(self) -> int:
        return len(self._offsets)

    @contextlib.contextmanager
    def attempt(self, rows: EpochRows) -> Iterator[None]:
        """Takes the refusals of the call of ``commit()`` in the block."""
        self._start = rows.start
        self._row_count = len(rows)
        self._checksum = rows.checksum
        self._refused = {row for row in self._offsets if row <= rows.start}
        self._texts = _RowTexts(rows, os.path.dirname(self.path))
        rows.refusals = self
        try:
            yield
        finally:
            rows.refusals = None
            self._texts.close()
        self._offsets = {row: self._offsets[row] for row in sorted(self._refused)}

    def refuse(self, index: int, reason: str | Exception) -> None:
        """See :meth:`mrcore.EpochRows.refuse`."""
        if not 0 <= index < self._row_count:
            raise UsageError(f"refuse() got index {index}: {shown(self._sink)}: use 0 to {self._row_count - 1}")
        row = self._start + index + 1
        if row in self._refused:
            return
        text = self._texts.read(index)[:TEXT_BYTES].decode(errors="backslashreplace")
        letter = Letter(self._sink, row, plain_text(str(reason))[:REASON_CHARACTERS], text)
        if objection := self._objection(len(self._refused) + 1, self._start + self._row_count):
            error = reason if isinstance(reason, MrcoreError) else MrcoreError()
            excerpt = text if len(text) <= SHOWN_CHARACTERS else f"{text[:SHOWN_CHARACTERS]}..."
            where = f"{self._sink} has refused row {row:,} of {self._place}: {excerpt}"
            error.args = (shown(f"{letter.reason.rstrip('.')}. {where}. {objection}"),)
            raise error
        with self.deferred():
            if row not in self._offsets or self._checksum != self._logged_checksum:
                entry = _entry_of(self._checksum, self._start, letter)
                with writing(self.path), open(self.path, "ab") as file:
                    self._index(entry, file.write(msgspec.json.encode(entry) + b"\n"))
        self._refused.add(row)

    @contextlib.contextmanager
    def deferred(self) -> Iterator[None]:
        """See :meth:`mrcore.EpochRows.deferred_refusals`."""
        self._deferrals += 1
        try:
            yield
        finally:  # a sink may catch the block's exception, and commit
            self._deferrals -= 1
            if not self._deferrals and self._synced_size < self._size:
                self._sync(self._synced_size)
                self._synced_size = self._size

    def letters(self) -> Iterator[Letter]:
        """Yields the refused rows in their order."""
        if self._offsets:
            with writing(self.path), open(self.path, "rb") as file:
                for row in sorted(self._offsets):
                    file.seek(self._offsets[row])
                    yield self._decode(file.readline()).letter

    def _load(self) -> None:
        with writing(self.path), open(self.path, "r+b") as file:
            for line in file:
                if line.endswith(b"\n"):  # a torn line was never synced, so no commit relies on it
                    self._index(self._decode(line), len(line))
            file.truncate(self._size)
        self._sync(self._size)

    def _decode(self, line: bytes) -> _Entry:
        try:
            entry = msgspec.json.decode(line, type=_Entry)
            if entry != _entry_of(entry.checksum, entry.start, entry.letter):
                raise ValueError("a line differs from its CRC-32")
            return entry
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            remedy = "delete it to continue without its dead letters"
            raise CorruptionError(f"invalid log of refused rows: {shown(self.path)}: {error}: {remedy}") from None

    def _index(self, entry: _Entry, size: int) -> None:
        if entry.checksum != self._logged_checksum:  # a replay has given other rows the earlier numbers
            self._offsets = {row: offset for row, offset in self._offsets.items() if row <= entry.start}
            self._logged_checksum = entry.checksum
        self._offsets[entry.letter.row] = self._size
        self._size += size


class _RowTexts:
    """Finds the JSON of rows by index. Ascending indexes take one pass; the first other one starts a copy on disk."""

    def __init__(self, rows: EpochRows, folder: bytes) -> None:
        self._rows = rows
        self._folder = folder
        self._copy: IO[bytes] | None = None
        self._rewind()

    def _rewind(self) -> None:
        self._pieces = self._rows.letter_texts()
        # The first row and the offset of each piece so far, and of the next one
        self._firsts = [0]
        self._offsets = [0]
        self._lines: list[bytes] = []
        self._number = -1  # of the piece with these lines

    def read(self, index: int) -> bytes:
        with writing(self._folder):
            if self._copy is None and index < self._firsts[self._number]:
                import tempfile

                self._copy = tempfile.TemporaryFile(dir=self._folder)  # noqa: SIM115 - see close()
                self._rewind()
            while index >= self._firsts[-1]:
                piece = next(self._pieces)
                self._firsts.append(self._firsts[-1] + piece.count(b"\n"))
                self._offsets.append(self._offsets[-1] + len(piece))
                if self._copy is not None:
                    self._copy.write(piece)
            if (number := bisect.bisect_right(self._firsts, index) - 1) != self._number:
                if self._copy is not None:
                    self._copy.flush()
                    offset = self._offsets[number]
                    piece = os.pread(self._copy.fileno(), self._offsets[number + 1] - offset, offset)
                self._lines = piece.split(b"\n")
                self._number = number
        return self._lines[index - self._firsts[number]]

    def close(self) -> None:
        if self._copy is not None:
            self._copy.close()
