"""Selects the attempts that a coordinator may start before the preceding journal records are durable.

Normally a decision must be durable before it takes effect. Starting an attempt is an exception if it depends only on a
durable job: should the coordinator die, its successor learns of the attempt when the worker registers, and adopts or
cancels it. A worker therefore need not wait for an fsync between two tasks. An attempt does wait if

- it reads outputs of other tasks, because their commits must be durable;
- it skips bad records, because the next coordinator must know which records are omitted;
- it verifies another worker's result, because that worker must not learn who verifies it before its result is durable;
- its job is not durable yet; or
- another message to the same worker is pending and must arrive first.
"""

from __future__ import annotations

from mrcore.scheduler import actions as action_types
from mrcore.scheduler.records import JobAdmitted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_MUST_PRECEDE_START = (
    action_types.GrantLease | action_types.RevokeLease | action_types.ResumeAttempt | action_types.CancelAttempt
)


class EarlyStarts:
    """Decides which attempts may start before pending journal records are durable.

    It tracks the jobs whose admission is not durable yet, and the workers with a message that waits for the journal.
    """

    def __init__(self) -> None:
        self._jobs: set[str] = set()
        self._workers: set[str] = set()

    def wait(self, actions: Sequence[action_types.Action]) -> None:
        """Records that ``actions`` wait for the journal, so that no attempt that depends on them starts before them."""
        for action in actions:
            self._block_dependents(action)

    def mark_durable(self) -> None:
        """Unblocks all jobs and workers, now that the pending records are durable."""
        self._jobs.clear()
        self._workers.clear()

    def _block_dependents(self, action: action_types.Action) -> None:
        """Makes new attempts of a job or on a worker wait for the journal, if they must not overtake ``action``."""
        if isinstance(action, action_types.AppendJournal):
            if isinstance(action.record, JobAdmitted):
                self._jobs.add(action.record.job)
        elif isinstance(action, _MUST_PRECEDE_START):
            self._workers.add(action.worker)

    def pick(
        self, actions: Sequence[action_types.Action]
    ) -> tuple[list[action_types.StartAttempt], list[action_types.Action]]:
        """Splits pending actions into the attempts that may start now and the actions that wait for the journal."""
        early: list[action_types.StartAttempt] = []
        deferred: list[action_types.Action] = []
        for action in actions:
            if isinstance(action, action_types.StartAttempt) and self._can_start_early(action):
                early.append(action)
            else:
                self._block_dependents(action)
                deferred.append(action)
        return early, deferred

    def _can_start_early(self, start: action_types.StartAttempt) -> bool:
        """Whether an attempt depends on no pending journal record and would overtake no pending message."""
        is_unblocked = start.worker not in self._workers and start.attempt.job not in self._jobs
        return is_unblocked and not (start.inputs_total or start.skip or start.is_check)
