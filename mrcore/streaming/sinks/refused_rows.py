"""Applies a stream's ``skip_bad`` to the rows that its sinks refuse, and writes one dead letter for each.

::

    STATE/refused-EPOCH-END    see mrcore/connectors/refusals.py; it exists until the epoch is settled
    STATE/refusals             a RefusalTotals, as JSON

The journal cannot count these rows: an epoch is journaled before a sink sees it, and the last epoch has no successor.
Once a sink has committed a whole epoch, the epoch is *settled* in three steps: its dead letters are published, the
totals are replaced, and its log is removed. The second step is the commit point. After a crash before it, the dead
letters are removed from the file by their serial numbers, or overwritten in an object store.
"""

from __future__ import annotations

import functools
import itertools
import os
import re
import threading

import msgspec
from msgspec.structs import replace

from mrcore.base.skip_limit import BLOCK_ROWS
from mrcore.connectors.refusals import RefusalLog
from mrcore.storage.epochs.dead_letters import REFUSAL_LOG, REFUSALS, RefusalTotals, SinkTotals, read_refusals
from mrcore.storage.filesystem.removal import list_names
from mrcore.storage.filesystem.small_files import replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.base.skip_limit import SkipLimit
    from mrcore.storage.epochs.dead_letters import DeadLetters
    from mrcore.streaming.runner.state_folder import StateFolder


class StreamRefusals:
    """Tracks the rows that each sink refuses. ``end`` is a sink's number; sinks may call from different threads."""

    def __init__(self, state: StateFolder, limit: SkipLimit) -> None:
        self._state = state
        self._limit = limit
        self._totals = read_refusals(state.path).ends
        self._ends: dict[int, tuple[str, Callable[[int], bool]]] = {}
        self._logs: dict[int, dict[int, RefusalLog]] = {}  # by sink and epoch
        self._unsettled: dict[int, int] = {}  # the number of rows that each sink has refused in its current attempt
        self._lock = threading.Lock()
        self._failure: BaseException | None = None

    def register(self, end: int, name: str, is_due: Callable[[int], bool]) -> None:
        """Registers an open sink. ``is_due(epoch)`` returns whether the sink still lacks rows of that epoch."""
        self._ends[end] = (name, is_due)
        self._logs[end] = {}
        self._totals.setdefault(end, SinkTotals())

    def recover(self, letters: DeadLetters) -> None:
        """Reopens an earlier run's logs of refused rows, and publishes those of committed epochs as dead letters.

        Call it after registering all sinks.
        """
        self._letters = letters
        for name in sorted(list_names(os.fsdecode(self._state.path))):
            if (numbers := re.fullmatch(REFUSAL_LOG, name)) and (end := int(numbers[2])) in self._ends:
                if int(numbers[1]) <= self._totals[end].settled_epoch:
                    self._state.remove_refusal_log(os.path.join(self._state.path, name.encode()))
                else:
                    self.log(end, int(numbers[1]))
        for end in self._ends:
            self.settle(end)

    def log(self, end: int, epoch: int) -> RefusalLog:
        """Returns the refusal log of a sink and epoch, opening it on first use."""
        logs = self._logs[end]
        if epoch not in logs:
            path = os.path.join(self._state.path, b"refused-%012d-%d" % (epoch, end))
            objection = functools.partial(self._objection, end)
            sync = functools.partial(self._state.sync_refusal_log, path)
            logs[epoch] = RefusalLog(path, self._ends[end][0], f"epoch {epoch}", objection, sync)
        return logs[epoch]

    def count_rows(self, end: int, epoch: int, rows: int) -> None:
        """Counts an epoch's rows towards the ``skip_bad`` rate, before the commit. Replays do not count twice."""
        with self._lock:
            totals = self._totals[end]
            if epoch > totals.counted_epoch:
                if totals.rows >= BLOCK_ROWS:
                    totals = replace(
                        totals, rows=0, refused=0, earlier_rows=totals.rows, earlier_refused=totals.refused
                    )
                self._totals[end] = replace(totals, counted_epoch=epoch, rows=totals.rows + rows)

    def settle(self, end: int) -> None:
        """Publishes the dead letters of the epochs that a sink has committed, and removes their logs."""
        is_due = self._ends[end][1]
        for epoch in [epoch for epoch in sorted(self._logs[end]) if not is_due(epoch)]:
            log = self._logs[end].pop(epoch)
            if os.path.exists(log.path):
                self._publish(end, epoch, log)
                self._state.remove_refusal_log(log.path)

    def settle_replay(self, epoch: int, *, is_new: bool) -> int:
        """Publishes a replay's dead letters if ``is_new``, and otherwise drops them. Returns the number dropped.

        They are counted with the refused rows, because the journal cannot count them either.
        """
        letters = self._letters.take_spooled()
        if is_new and (first := next(letters, None)):
            stem = f"{epoch:012d}-replay-{self._letters.refused + 1}"
            self._letters.append_refused(epoch, map(bytes.rstrip, itertools.chain([first], letters)))
            self._state.publish_refused(stem)
            self._write_totals()
            self._letters.recount()
        return sum(1 for _ in letters)

    def save_checkpoint(self, end: int) -> None:
        """Stores the counts for the ``skip_bad`` rate, because epochs before a checkpoint are not replayed."""
        self.settle(end)
        with self._lock:
            if self._limit.per_million and self._failure is None:
                self._write_totals()

    def _publish(self, end: int, epoch: int, log: RefusalLog) -> None:
        """Appends a log's rows to the dead-letter file, and commits them by writing the totals."""
        with self._lock:
            if self._failure is not None:  # the file may end with dead letters that only the next start can remove
                raise self._failure
            try:
                if self._limit.rows:
                    self._reserve(end, len(log))
                if len(log):
                    self._letters.append_refused(epoch, map(msgspec.json.encode, log.letters()))
                    self._state.publish_refused(f"{epoch:012d}-{end}")
                self._unsettled[end] = 0
                totals = self._totals[end]
                self._totals[end] = replace(totals, settled_epoch=epoch, refused=totals.refused + len(log))
                self._write_totals()
            except BaseException as error:
                self._failure = error
                raise

    def _write_totals(self) -> None:
        totals = RefusalTotals(self._letters.refused, self._totals)
        replace_file(os.path.join(self._state.path, REFUSALS.encode()), msgspec.json.encode(totals))

    def _reserve(self, end: int, refused: int) -> int:
        """Reserves a sink's refused rows against the ``skip_bad`` limit, and returns the total of skipped rows."""
        self._unsettled[end] = refused
        return self._letters.reserve(sum(self._unsettled.values()))

    def _objection(self, end: int, refused: int, epoch_rows: int) -> str:
        """Returns why ``skip_bad`` does not allow a sink to refuse this many rows, or "" if it does."""
        with self._lock:
            totals = self._totals[end]
            recent = totals.earlier_refused + totals.refused + refused
            rows = totals.earlier_rows + totals.rows
            return self._limit.stream_objection(recent, rows, lambda: self._reserve(end, refused))
