"""Decides whether a worker may skip a bad row, and writes the dead letter if so.

A row is bad if it cannot be parsed, or if an expression or a user function fails on it. Readers and operators consult
the :func:`current` :class:`BadRows`, a context variable like that of :mod:`mrcore.base.findings`. If a row may not be
skipped, they stop before it. The stream then publishes the rows read so far, and fails with :attr:`BadRows.error`.

To skip a row, an operator must process rows one at a time and buffer the output of each, which is called *careful*
mode. That is slow, so a stream without ``skip_bad`` does not use it. If an operator of such a stream fails, the stream
restarts from the last checkpoint and rereads the same rows in careful mode.

A rate limit applies to the last 50,000 to 100,000 rows of a partition, and so depends only on those rows. It assumes
1,000 additional good rows, because the rate among the first few rows is not meaningful. A replay skips the rows
recorded in the journal (:class:`mrcore.storage.epochs.epoch_records.Skips`); further failures of user functions are
subject to ``skip_bad``.
"""

from __future__ import annotations

from contextvars import ContextVar, Token
from typing import Any, NamedTuple

import msgspec

from mrcore.base.skip_limit import BLOCK_ROWS, SkipLimit
from mrcore.engine.python.dead_letter_text import text_of
from mrcore.engine.skipped_rows import OFFSET, SkippedRow
from mrcore.errors import MrcoreError, UserCodeError, plain_text, shown
from mrcore.storage.epochs.dead_letters import LetterSpool

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.partitions import PartitionReader
    from mrcore.storage.epochs.epoch_records import Skips

TEXT_BYTES = 64 << 10
"""The maximum size of a row's text in a dead letter."""

Recent = tuple[int, int, int]
"""The index of the block of rows with the last bad row, and the bad-row counts of that and the previous block."""


class Retry(NamedTuple):
    """A failure whose row new workers must locate.

    It occurred within the first ``records`` records of ``partition``.
    """

    partition: str
    records: int
    error: MrcoreError


class Skipping(NamedTuple):
    """A worker's settings for skipping bad rows.

    Attributes:
        state: the stream's state directory.
        takes_unreadable: whether unparsable rows are skipped without a limit.
        journalled: an upper bound on the rows skipped in the journal's epochs.
        is_strict: whether a replay may skip only the rows that the journal records.
    """

    limit: SkipLimit = SkipLimit()
    state: bytes = b""
    takes_unreadable: bool = False
    journalled: int = 1 << 62
    retry: Retry | None = None
    is_strict: bool = False


class History:
    """The record of a partition's bad rows.

    Attributes:
        failed, failed_offsets: for the current epoch; see :class:`mrcore.storage.epochs.epoch_records.Skips`.
        replayed: the journaled skips of the epoch being replayed.
        known: the numbers of that epoch's rows on which user functions failed.
    """

    def __init__(self, skips: Skips | None) -> None:
        self.recent: Recent = (0, 0, 0) if skips is None else skips.recent
        self.failed: list[int] = []
        self.failed_offsets: list[int] = []
        self.known_offsets: dict[int, int] = {}  # maps a message offset to its journaled entry in ``failed``
        self.replayed: Skips | None = None
        self.known: frozenset[int] = frozenset()

    def replay(self, skips: Skips | None) -> None:
        """Loads the journaled skips of an epoch to replay. Pass None if it has none, or when the replay ends."""
        self.replayed = skips
        self.known = frozenset(() if skips is None else skips.failed)
        self.recent = self.recent if skips is None else skips.recent
        self.known_offsets = {} if skips is None else dict(zip(skips.failed_offsets, skips.failed, strict=False))

    def renumber(self, first: int, offsets: Sequence[int]) -> None:
        """Sets ``known`` to the record numbers of the messages in a replayed batch that failed in the original run.

        ``offsets`` are the batch's message offsets, and ``first`` is the number of its first record.
        """
        entry_by_offset = self.known_offsets
        self.known = frozenset(
            [
                ~number if entry_by_offset[offset] < 0 else number
                for number, offset in enumerate(offsets, first)
                if offset in entry_by_offset
            ]
        )


class BadRows:
    """Handles the bad rows of a worker. Inside a ``with`` block, :func:`current` returns it.

    Attributes:
        file, history: the reader and the bad-row record of the partition being read; the worker sets them.
        first: the number of the first record in the current batch.
        is_forked: whether several operators read that batch, so that one may skip a row that the others accept.
        is_replaying: whether the current epoch is replayed from the journal.
        count: the number of rows skipped since :meth:`take_count`.
        results: the number of aggregated rows that have reached the steps after an aggregation.
        error: the error with which the stream must end, or None.
    """

    def __init__(self, skipping: Skipping, worker: int) -> None:
        self._skipping = skipping
        self._spool = LetterSpool(skipping.state, worker)
        self._is_careful = bool(skipping.limit or skipping.takes_unreadable or skipping.retry)
        self._tokens: list[Token[BadRows]] = []
        self._result_history = History(None)
        self._journalled = skipping.journalled  # decremented for each result that the replay skips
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
        """Whether operators must identify the individual row on which they fail."""
        return self._is_careful or self.history.replayed is not None

    @property
    def may_skip_results(self) -> bool:
        """Whether :meth:`skip_result` can skip a row, rather than always raising."""
        return bool(self._skipping.limit or (self.is_replaying and self._journalled))

    @property
    def skips_unreadable(self) -> bool:
        """Whether an unparsable row might be skipped, so that searching for its end is worthwhile."""
        return bool(self._skipping.limit or self._skipping.takes_unreadable) and not self.is_replaying

    def skip_unreadable(self, row: SkippedRow, error: Callable[[], MrcoreError]) -> bool:
        """Skips the file's next row, which cannot be parsed, if that is allowed. Returns whether it did.

        Args:
            error: builds the error to report if the row may not be skipped.
        """
        file = self.file
        replayed = self.history.replayed
        if self.is_replaying:
            if not self._skipping.takes_unreadable and (replayed is None or file.unreadable >= replayed.unreadable):
                raise error()
        elif self._skipping.takes_unreadable and not self._skipping.limit:
            self._write(row)
        elif refusal := self._refusal(self.history, file.rows + file.unreadable):
            self.error = _append_remedy(error(), refusal)
            return False
        else:
            self._write(row)
        file.unreadable += 1
        return True

    def skip_failed(self, index: int, error: MrcoreError, reason: str, *, is_partial: bool = False) -> bool:
        """Skips a row on which an expression or a user function failed, if allowed. Returns whether it did.

        Otherwise :attr:`error` is set, and the reader is rewound to that row.

        Args:
            index: the row's index in the batch; for text, the index of the line's first byte.
            error: a UserCodeError from a user function, or else the error of an expression.
            is_partial: whether part of the row's output was kept, so that a replay must run the functions on it.
        """
        is_function = isinstance(error, UserCodeError)
        if self.is_replaying and (not is_function or ~(self.first + index) in self.history.known):
            self.count += not is_function  # the worker counts the function failures that the journal lists
            return True
        row, number = self.file.locate(index)
        if refusal := self._refusal(self.history, number):
            place = f"{shown(row.path)}, " + (f"byte {row.byte:,}" if row.byte >= 0 else f"row {row.before + 1:,}")
            if row.unit == OFFSET:
                place = f"{shown(row.path)}, offset {row.at}"
            self.error = _append_remedy(
                error, refusal if f"{place}:" in str(error) else f"The row is in {place}. {refusal}"
            )
            if self.is_replaying:  # a replayed epoch cannot end early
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
        """Skips an aggregated row on which a later step failed. :attr:`results` must already count that row.

        Raises:
            MrcoreError: ``error``, if the row may not be skipped.
        """
        if not is_row_error(error):
            raise error
        if self.is_replaying and self._journalled:  # the journal does not record which results failed
            self._journalled -= 1
        elif refusal := self._refusal(self._result_history, self.results - 1):
            raise _append_remedy(error, refusal)
        self._write(SkippedRow(b"", -1, -1, -1, "row", "", reason, text_of(row)))

    def take_count(self) -> list[tuple[str, int]]:
        """Flushes the dead letters for the coordinator, and returns and resets the skip counter, if nonzero."""
        self._spool.close()
        count = self.count
        self.count = 0
        return [("records_skipped", count)] if count else []

    def _refusal(self, history: History, number: int) -> str:
        """Returns why the bad row with index ``number`` may not be skipped, or counts it and returns ""."""
        if self.is_replaying and self._skipping.is_strict:
            return "It did not fail before the restart"
        (block, in_block, in_previous) = history.recent
        if (current_block := number // BLOCK_ROWS) != block:
            in_previous = in_block if current_block == block + 1 else 0
            in_block = 0
            block = current_block
        bad = 1 + in_block + in_previous
        rows = 1 + number - max(0, block - 1) * BLOCK_ROWS
        if objection := self._skipping.limit.stream_objection(bad, rows, self._spool.next_number):
            return objection
        history.recent = block, in_block + 1, in_previous
        return ""

    def _write(self, row: SkippedRow) -> None:
        """Writes a row's dead letter to the spool, and counts the row."""
        reason = f"in a replay: {row.reason}" if self.is_replaying else row.reason
        row = msgspec.structs.replace(row, reason=plain_text(reason), text=row.text[:TEXT_BYTES].rstrip(b"\r\n"))
        self._spool.add(msgspec.json.encode(row.as_dict()))
        self.count += 1


_CURRENT = ContextVar[BadRows]("bad rows")


def current() -> BadRows:
    """Returns the bad-row handler of this thread's worker; outside a worker, a handler that skips nothing."""
    return _CURRENT.get(None) or BadRows(Skipping(), 0)


def row_at(path: bytes, offset: int, text: bytes | bytearray, column: str = "", reason: str = "") -> SkippedRow:
    """Returns the dead letter for the row that starts at a byte offset of a file."""
    return SkippedRow(path, offset, offset, -1, "row", column, reason, bytes(text[:TEXT_BYTES]))


def is_row_error(error: MrcoreError) -> bool:
    """Returns whether a row may have caused an error, as opposed to a lack of memory or a request to exit."""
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
    """Returns a user function's error message up to the location ``where``."""
    return str(error).partition(f": {where}")[0]


def _append_remedy(error: MrcoreError, remedy: str) -> MrcoreError:
    """Appends a sentence to an error's message, and returns the error."""
    error.args = (f"{error}. {remedy}",)
    return error
