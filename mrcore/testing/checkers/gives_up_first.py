"""When the scheduler takes an honest worker for lost, that worker has stopped its attempts already.

So no task runs in two places because of a bad network, and a worker that comes back finds its slots free. A zombie goes
on, and a worker that stalls does not know the time.
"""

from __future__ import annotations

from mrcore.scheduler import events as of
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action


class GivesUpFirst(Law):
    """Looks at each worker when its lease ends."""

    def __init__(self) -> None:
        self._lost: set[str] = set()

    def on_answered(self, event: of.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks the workers that are lost since the last tick."""
        coordinator = self.cluster.coordinator
        if not isinstance(event, of.TimePassed) or coordinator is None:
            return
        lost = set(coordinator.scheduler._core.lost)
        for name in sorted(lost - self._lost):
            process = self.cluster.workers[name].process
            if process is not None and process.runs and not (process.plan.is_zombie or process.is_stalled):
                self.broken(f"{name} is considered lost, but still runs {' '.join(map(str, process.runs))}")
        self._lost = lost
