"""Picks the attempts that a coordinator may start before its journal has the records that were made before them.

What others act on must be durable first. The start of an attempt is an exception if it follows from nothing but a
durable job: if the coordinator dies, the next one finds the attempt in the list of a worker that registers, and takes
it over or stops it. So a worker need not wait for a disk between two tasks. These do wait:

- an attempt that reads outputs, because their tasks must count as done;
- one that skips records, because the next coordinator must know which ones are left out;
- one that checks what another worker has said, because that worker must not know who does before its word is final;
- one of a job that is not durable;
- one that the worker must not hear of before something else that is still to be said.
"""

from __future__ import annotations

from mrcore.scheduler import actions as of
from mrcore.scheduler.records import JobAdmitted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_SAID_BEFORE = of.GrantLease | of.RevokeLease | of.ResumeAttempt | of.CancelAttempt


class EarlyStarts:
    """See the module. It remembers which jobs and workers those actions are about that wait for the journal."""

    def __init__(self) -> None:
        self._jobs: set[str] = set()
        self._workers: set[str] = set()

    def wait(self, actions: Sequence[of.Action]) -> None:
        """Notes actions whose records are being written."""
        for action in actions:
            self._look_at(action)

    def go_on(self) -> None:
        """Notes that all records are durable that were being written."""
        self._jobs.clear()
        self._workers.clear()

    def _look_at(self, action: of.Action) -> None:
        if isinstance(action, of.AppendJournal):
            if isinstance(action.record, JobAdmitted):
                self._jobs.add(action.record.job)
        elif isinstance(action, _SAID_BEFORE):
            self._workers.add(action.worker)

    def pick(self, actions: Sequence[of.Action]) -> tuple[list[of.StartAttempt], list[of.Action]]:
        """Splits actions that wait into those that need not, and the others."""
        early: list[of.StartAttempt] = []
        others: list[of.Action] = []
        for action in actions:
            if isinstance(action, of.StartAttempt) and self._is_free(action):
                early.append(action)
            else:
                self._look_at(action)
                others.append(action)
        return early, others

    def _is_free(self, start: of.StartAttempt) -> bool:
        is_first = start.worker not in self._workers and start.attempt.job not in self._jobs
        return is_first and not (start.inputs_total or start.skip or start.is_check)
