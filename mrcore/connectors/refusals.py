"""The write-ahead log of the rows that a sink refuses in one epoch; see :meth:`mrcore.EpochRows.refuse`.

A committed epoch is never offered again, so a refusal must be durable before the commit. It becomes a dead letter only
afterwards, because a later attempt may store the row. If ``commit()`` returns, the refusals of that call apply. If only
the sink's cursor shows a commit, any attempt may have committed late, so the refusals of all attempts apply, once per
row.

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
"""The maximum size of a row's text in a dead letter."""
REASON_CHARACTERS = 2000
SHOWN_CHARACTERS = 200
"""The maximum length of a row's text in an error message."""


class Letter(msgspec.Struct, frozen=True):
    """The dead letter for a refused row. ``row`` is its one-based number in the epoch."""

    sink: str
    row: int
    reason: str
    text: str


class _Entry(msgspec.Struct, frozen=True, array_like=True):
    """A logged refusal, with the epoch's checksum and the number of rows that the attempt skipped (``start``)."""

    checksum: str
    start: int
    letter: Letter
    crc: int


def _entry_of(checksum: str, start: int, letter: Letter) -> _Entry:
    """Returns the log entry for a refused row, with a CRC-32 of its fields."""
    fields = (checksum, start, letter.sink, letter.row, letter.reason, letter.text)
    return _Entry(checksum, start, letter, zlib.crc32("\0".join(map(str, fields)).encode()))


class RefusalLog:
    """The rows that a sink has refused in an epoch, including rows that an earlier process logged at ``path``.

    Args:
        sink: the name of the sink.
        place: describes the set of rows in error messages, such as ``epoch 7``.
        objection: receives the number of refused rows and the total number of rows. Returns the reason why ``skip_bad``
            forbids that many refusals, or ``""``.
        sync: makes the log durable from the given offset on.
    """

    def __init__(
        self, path: bytes, sink: str, place: str, objection: Callable[[int, int], str], sync: Callable[[int], None]
    ) -> None:
        self.path = path
        self._sink = plain_text(sink)
        self._place = place
        self._objection = objection
        self._sync = sync
        self._offsets: dict[int, int] = {}  # the file offset of each refused row's entry, by row number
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
        """Collects the refusals of the ``commit()`` call that runs inside the block."""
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
        """Logs a refused row, or raises if ``skip_bad`` forbids it; see :meth:`mrcore.EpochRows.refuse`."""
        if not 0 <= index < self._row_count:
            raise UsageError(
                f"refuse() got index {index}, which is invalid: {shown(self._sink)}: use 0 to {self._row_count - 1}"
            )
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
        """Defers syncing the log until the outermost block exits; see :meth:`mrcore.EpochRows.deferred_refusals`."""
        self._deferrals += 1
        try:
            yield
        finally:  # a sink may catch the block's exception, and commit
            self._deferrals -= 1
            if not self._deferrals and self._synced_size < self._size:
                self._sync(self._synced_size)
                self._synced_size = self._size

    def letters(self) -> Iterator[Letter]:
        """Yields the dead letters of the refused rows, in row order."""
        if self._offsets:
            with writing(self.path), open(self.path, "rb") as file:
                for row in sorted(self._offsets):
                    file.seek(self._offsets[row])
                    yield self._decode(file.readline()).letter

    def _load(self) -> None:
        """Indexes an existing log, truncates an incomplete last line, and syncs the file."""
        with writing(self.path), open(self.path, "r+b") as file:
            for line in file:
                if line.endswith(b"\n"):  # a torn line was never synced, so no commit relies on it
                    self._index(self._decode(line), len(line))
            file.truncate(self._size)
        self._sync(self._size)

    def _decode(self, line: bytes) -> _Entry:
        """Parses a line of the log and verifies its CRC-32. Raises CorruptionError if it is invalid."""
        try:
            entry = msgspec.json.decode(line, type=_Entry)
            if entry != _entry_of(entry.checksum, entry.start, entry.letter):
                raise ValueError("a line fails its CRC-32 check")
            return entry
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            remedy = "delete it to continue without its dead letters"
            raise CorruptionError(f"invalid log of refused rows: {shown(self.path)}: {error}: {remedy}") from None

    def _index(self, entry: _Entry, size: int) -> None:
        """Adds the log's next entry, which takes ``size`` bytes, to the index of offsets."""
        # A replay produced different rows, so the row numbers after entry.start are stale.
        if entry.checksum != self._logged_checksum:
            self._offsets = {row: offset for row, offset in self._offsets.items() if row <= entry.start}
            self._logged_checksum = entry.checksum
        self._offsets[entry.letter.row] = self._size
        self._size += size


class _RowTexts:
    """Looks up the JSON text of an epoch's rows by index.

    Ascending indexes need a single pass. Once a lookup goes back to an earlier block, the rows are copied to a
    temporary file for random access.
    """

    def __init__(self, rows: EpochRows, folder: bytes) -> None:
        self._rows = rows
        self._folder = folder
        self._copy: IO[bytes] | None = None
        self._rewind()

    def _rewind(self) -> None:
        self._pieces = self._rows.letter_texts()
        # The first row index and the byte offset of each block read so far, and of the next block.
        self._first_rows = [0]
        self._offsets = [0]
        self._lines: list[bytes] = []
        self._block_number = -1  # the block that self._lines came from

    def read(self, index: int) -> bytes:
        """Returns the text of the row with the given index."""
        with writing(self._folder):
            if self._copy is None and index < self._first_rows[self._block_number]:
                import tempfile

                self._copy = tempfile.TemporaryFile(dir=self._folder)  # noqa: SIM115 - see close()
                self._rewind()
            while index >= self._first_rows[-1]:
                piece = next(self._pieces)
                self._first_rows.append(self._first_rows[-1] + piece.count(b"\n"))
                self._offsets.append(self._offsets[-1] + len(piece))
                if self._copy is not None:
                    self._copy.write(piece)
            if (number := bisect.bisect_right(self._first_rows, index) - 1) != self._block_number:
                if self._copy is not None:
                    self._copy.flush()
                    offset = self._offsets[number]
                    piece = os.pread(self._copy.fileno(), self._offsets[number + 1] - offset, offset)
                self._lines = piece.split(b"\n")
                self._block_number = number
        return self._lines[index - self._first_rows[number]]

    def close(self) -> None:
        if self._copy is not None:
            self._copy.close()
