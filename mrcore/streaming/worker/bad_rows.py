"""Decides whether a worker may skip a bad row, and writes the dead letter if so.

A row is bad if it cannot be parsed, or if an expression or a function fails on it. Readers and operators ask the
:func:`current` :class:`BadRows`, which is a context variable as :mod:`mrcore.base.findings` has one. If a row may not
be skipped, they stop before it; the stream then publishes what it has read, and ends with :attr:`BadRows.error`.

To skip a row, an operator must take rows one by one, and hold back what it makes of each: it must be *careful*. That
takes time, so a stream without ``skip_bad`` is not. When one of its operators fails, it goes back to the last snapshot,
and reads the same rows again with care.

A rate applies to the last 50,000 to 100,000 rows of a partition, and so depends on nothing but these rows. It counts
1,000 good rows more, because the share in the first rows says little. A replay skips what the journal says
(:class:`mrcore.storage.epochs.epoch_records.Skips`); further failures of functions follow ``skip_bad``.
"""

from __future__ import annotations

from contextvars import ContextVar, Token
from typing import Any, NamedTuple

import msgspec

from mrcore.base.skip_limit import BLOCK_ROWS, SkipLimit
from mrcore.engine.python.letter_text import text_of
from mrcore.engine.skipped_rows import OFFSET, SkippedRow
from mrcore.errors import MrcoreError, UserCodeError, plain_text, shown
from mrcore.storage.epochs.dead_letters import LetterSpool

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.partitions import PartitionReader
    from mrcore.storage.epochs.epoch_records import Skips

TEXT_BYTES = 64 << 10
"""Of the text in a letter."""

Recent = tuple[int, int, int]
"""The number of the block with the last bad row, and how many bad rows it and the block before it have."""


class Retry(NamedTuple):
    """A failure that is to be found again with care: in a partition, before it has so many records."""

    partition: str
    records: int
    error: MrcoreError


class Skipping(NamedTuple):
    """What a worker must know to skip rows.

    Attributes:
        state: the folder of the stream.
        takes_unreadable: rows that cannot be parsed have no limit.
        journalled: the epochs of the journal have skipped at most so many rows.
        is_strict: whether a replay may skip no others.
    """

    limit: SkipLimit = SkipLimit()
    state: bytes = b""
    takes_unreadable: bool = False
    journalled: int = 1 << 62
    retry: Retry | None = None
    is_strict: bool = False


class History:
    """The bad rows of a partition.

    Attributes:
        failed, failed_offsets: as of :class:`mrcore.storage.epochs.epoch_records.Skips`, since the last cut.
        replayed: what the epoch that is read again has skipped.
        known: its rows that functions failed on.
    """

    def __init__(self, skips: Skips | None) -> None:
        self.recent: Recent = (0, 0, 0) if skips is None else skips.recent
        self.failed: list[int] = []
        self.failed_offsets: list[int] = []
        self.known_offsets: dict[int, int] = {}  # the journal's entry in ``failed`` for each of its offsets
        self.replayed: Skips | None = None
        self.known: frozenset[int] = frozenset()

    def replay(self, skips: Skips | None) -> None:
        """Begins to read an epoch again; None: it has skipped nothing, or is over."""
        self.replayed = skips
        self.known = frozenset(() if skips is None else skips.failed)
        self.recent = self.recent if skips is None else skips.recent
        self.known_offsets = {} if skips is None else dict(zip(skips.failed_offsets, skips.failed, strict=False))

    def renumber(self, first: int, offsets: Sequence[int]) -> None:
        """Sets ``known`` for a replayed batch of messages, whose first record has the number ``first``."""
        known = self.known_offsets
        self.known = frozenset(
            [
                ~number if known[offset] < 0 else number
                for number, offset in enumerate(offsets, first)
                if offset in known
            ]
        )


class BadRows:
    """The bad rows of a worker. Inside of ``with``, it is the current one.

    Attributes:
        file, history: of the partition that is being read; the worker sets them.
        first: number of the first record of the file's batch.
        is_forked: whether several operators read that batch, of which one may skip a row that the others take.
        is_replaying: whether the epoch at work is one of the journal.
        count: rows that were skipped since :meth:`take_count`.
        results: number of rows of groups that have come to steps behind the groups.
        error: why the stream has to end; None: it goes on.
    """

    def __init__(self, skipping: Skipping, worker: int) -> None:
        self._skipping = skipping
        self._spool = LetterSpool(skipping.state, worker)
        self._is_careful = bool(skipping.limit or skipping.takes_unreadable or skipping.retry)
        self._tokens: list[Token[BadRows]] = []
        self._of_results = History(None)
        self._journalled = skipping.journalled  # less the results that the replay has skipped
        self.file: PartitionReader[Any]
        self.history = History(None)
        self.is_replaying = False
        self.is_forked = False
        self.first = 0
        self.count = 0
        self.results = 0
        self.error: MrcoreError | None = None

    def __enter__(self) -> BadRows:
        self._tokens.append(_CURRENT.set(self))
        return self

    def __exit__(self, *error: object) -> None:
        _CURRENT.reset(self._tokens.pop())

    @property
    def is_careful(self) -> bool:
        """Whether operators have to find out on which row they fail."""
        return self._is_careful or self.history.replayed is not None

    @property
    def may_skip_results(self) -> bool:
        """Whether :meth:`skip_result` may return."""
        return bool(self._skipping.limit or (self.is_replaying and self._journalled))

    @property
    def skips_unreadable(self) -> bool:
        """Whether it is worth looking for the end of a row that cannot be parsed."""
        return bool(self._skipping.limit or self._skipping.takes_unreadable) and not self.is_replaying

    def skip_unreadable(self, row: SkippedRow, error: Callable[[], MrcoreError]) -> bool:
        """Returns whether the next row of the file, which cannot be parsed, is skipped.

        Args:
            error: returns what to tell the user if it is not.
        """
        file = self.file
        replayed = self.history.replayed
        if self.is_replaying:
            if not self._skipping.takes_unreadable and (replayed is None or file.unreadable >= replayed.unreadable):
                raise error()
        elif self._skipping.takes_unreadable and not self._skipping.limit:
            self._write(row)
        elif why := self._refusal(self.history, file.rows + file.unreadable):
            self.error = _with(error(), why)
            return False
        else:
            self._write(row)
        file.unreadable += 1
        return True

    def skip_failed(self, index: int, error: MrcoreError, reason: str, *, is_partial: bool = False) -> bool:
        """Returns whether a row of the batch is skipped. If not, the file goes back to it.

        Args:
            index: of the row; in text, of the line's first byte.
            error: of a function, or else of an expression.
            is_partial: something of the row counts, so a replay has to run the functions on it.
        """
        is_function = isinstance(error, UserCodeError)
        if self.is_replaying and (not is_function or ~(self.first + index) in self.history.known):
            self.count += not is_function  # the worker counts those that the journal lists
            return True
        row, number = self.file.locate(index)
        if why := self._refusal(self.history, number):
            place = f"{shown(row.path)}, " + (f"byte {row.byte:,}" if row.byte >= 0 else f"row {row.before + 1:,}")
            if row.unit == OFFSET:
                place = f"{shown(row.path)}, offset {row.at}"
            self.error = _with(error, why if f"{place}:" in str(error) else f"The row is in {place}. {why}")
            if self.is_replaying:  # whose cut is fixed
                raise self.error
            self.file.go_back(index)
            return False
        self._write(msgspec.structs.replace(row, reason=reason))
        if is_function:
            self.history.failed.append(~(self.first + index) if is_partial or self.is_forked else self.first + index)
            if self.file.is_compactable:
                self.history.failed_offsets.append(row.at)
        return True

    def skip_result(self, row: object, error: MrcoreError, reason: str) -> None:
        """Skips the row of a group on which a step behind the groups has failed, which :attr:`results` includes.

        Raises:
            MrcoreError: the error, if it may not be skipped.
        """
        if not is_of_row(error):
            raise error
        if self.is_replaying and self._journalled:  # the journal does not say which results have failed
            self._journalled -= 1
        elif why := self._refusal(self._of_results, self.results - 1):
            raise _with(error, why)
        self._write(SkippedRow(b"", -1, -1, -1, "row", "", reason, text_of(row)))

    def take_count(self) -> list[tuple[str, int]]:
        """Hands the letters over to the coordinator. Returns the counter of their rows, unless there are none."""
        self._spool.close()
        count = self.count
        self.count = 0
        return [("records_skipped", count)] if count else []

    def _refusal(self, history: History, number: int) -> str:
        """Counts a bad row that has so many before it. Returns why it may not be skipped; empty: it may."""
        if self.is_replaying and self._skipping.is_strict:
            return "It did not fail before the restart"
        (block, in_block, in_previous) = history.recent
        if (now := number // BLOCK_ROWS) != block:
            in_previous = in_block if now == block + 1 else 0
            in_block = 0
            block = now
        bad = 1 + in_block + in_previous
        rows = 1 + number - max(0, block - 1) * BLOCK_ROWS
        if objection := self._skipping.limit.stream_objection(bad, rows, self._spool.next_number):
            return objection
        history.recent = block, in_block + 1, in_previous
        return ""

    def _write(self, row: SkippedRow) -> None:
        reason = f"in a replay: {row.reason}" if self.is_replaying else row.reason
        row = msgspec.structs.replace(row, reason=plain_text(reason), text=row.text[:TEXT_BYTES].rstrip(b"\r\n"))
        self._spool.add(msgspec.json.encode(row.as_dict()))
        self.count += 1


_CURRENT = ContextVar[BadRows]("bad rows")


def current() -> BadRows:
    """Returns the bad rows of the worker that runs in this thread. Outside of a worker, none is skipped."""
    return _CURRENT.get(None) or BadRows(Skipping(), 0)


def row_at(path: bytes, at: int, text: bytes | bytearray, column: str = "", reason: str = "") -> SkippedRow:
    """Returns the letter for a row that begins at an offset of a file."""
    return SkippedRow(path, at, at, -1, "row", column, reason, bytes(text[:TEXT_BYTES]))


def is_of_row(error: MrcoreError) -> bool:
    """Whether an error may be the fault of a row. It is not if memory has run out, or a function wants to exit."""
    cause = error.__cause__
    if isinstance(error, UserCodeError):
        return cause is None or (isinstance(cause, Exception) and not isinstance(cause, MemoryError))
    return isinstance(cause, OverflowError)


def expression_error(reason: str) -> MrcoreError:
    """Returns the error of an expression that has failed."""
    error = MrcoreError(reason)
    error.__cause__ = OverflowError(reason)
    return error


def reason_of(error: UserCodeError, where: str) -> str:
    """Returns what the error of a function says before it names the place."""
    return str(error).partition(f": {where}")[0]


def _with(error: MrcoreError, remedy: str) -> MrcoreError:
    error.args = (f"{error}. {remedy}",)
    return error
