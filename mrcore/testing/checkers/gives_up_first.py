"""Invariant: by the time the scheduler declares a correct worker lost, that worker has stopped its attempts.

So network faults never make a task run in two places, and a returning worker has all its slots free. Zombie workers,
which ignore their lease, and stalled workers, which cannot notice the time, are exempt.
"""

from __future__ import annotations

from mrcore.scheduler import events
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action


class GivesUpFirst(Law):
    """Checks that a worker has stopped its attempts when the scheduler expires its lease."""

    def __init__(self) -> None:
        self._lost: set[str] = set()

    def on_answered(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that the workers declared lost since the last tick run no attempts."""
        coordinator = self.cluster.coordinator
        if not isinstance(event, events.TimePassed) or coordinator is None:
            return
        lost = set(coordinator.scheduler._core.lost)
        for name in sorted(lost - self._lost):
            process = self.cluster.workers[name].process
            if process is not None and process.runs and not (process.plan.is_zombie or process.is_stalled):
                self.report_violation(f"{name} is considered lost, but still runs {' '.join(map(str, process.runs))}")
        self._lost = lost
