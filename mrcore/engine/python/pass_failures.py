"""Collects the records on which functions fail in one :mod:`pass <mrcore.engine.task_pass>` of a task."""

from __future__ import annotations

import os
from array import array

from mrcore.engine.python.user_code import exit_if_forked, is_record_failure, reason_of, signature_of
from mrcore.engine.skipped_rows import REPORT_BYTES, ROW_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.task_pass import Positions


class Failures:
    """The records that failed in one pass, in input order. The arrays have one entry for each.

    Args:
        continues: called after each failure is added, and returns whether the pass goes on.

    Attributes:
        signatures: see :func:`mrcore.engine.python.user_code.signature_of`.
        last_good: the last record that succeeded before each, or ``NO_POSITION``. Consecutive failures share it.
        reasons: the exceptions as text, by position, for as many of the first records as a report can list.
        runs: the number of runs of consecutive failures.
    """

    def __init__(self, continues: Callable[[Failures], bool]) -> None:
        self.positions: Positions = array("q")
        self.signatures: Positions = array("q")
        self.last_good: Positions = array("q")
        self.reasons: dict[int, str] = {}
        self.runs = 0
        self._reason_bytes = 0
        self._continues = continues
        self._has_stopped = False
        self._pid = os.getpid()

    def __len__(self) -> int:
        return len(self.positions)

    def handle(self, error: BaseException, position: int, previous: int) -> bool:
        """Adds an exception if its record is to blame, and returns whether the pass goes on."""
        exit_if_forked(self._pid, error)
        if self._has_stopped or not is_record_failure(error):
            return False
        if not self._is_last(position):  # one record can fail in several calls
            self._add(error, position, previous)
            self._has_stopped = not self._continues(self)
        return not self._has_stopped

    def _add(self, error: BaseException, position: int, previous: int) -> None:
        self.last_good.append(self.last_good[-1] if self._is_last(previous) else previous)
        self.positions.append(position)
        self.signatures.append(signature_of(error))
        self.runs += not self.is_consecutive(len(self) - 1)
        if self._reason_bytes <= REPORT_BYTES:
            self.reasons[position] = reason_of(error)
            self._reason_bytes += ROW_BYTES + len(self.reasons[position])

    def _is_last(self, position: int) -> bool:
        """Whether the latest failure is at ``position``."""
        return bool(self.positions) and self.positions[-1] == position

    def is_consecutive(self, index: int) -> bool:
        """Whether there is a failure ``index``, and no record has succeeded since the failure before it."""
        return 0 < index < len(self) and self.last_good[index] == self.last_good[index - 1]
