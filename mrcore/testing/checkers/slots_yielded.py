"""Attempts that wait for inputs give their slots back to the tasks that make these, and to those of other jobs.

They do so within the time of a lease. The law judges the first stage of each job that has tasks to start, if all that
it reads is there: while none of these tasks gets a slot, no attempt may go on that waits for their outputs, and none of
another job that waits where such a task could run.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.scheduler import events as of
from mrcore.scheduler.stage import COMPLETE, FETCHING, OPEN
from mrcore.testing.checkers.model import Promise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action, CancelAttempt, StartAttempt
    from mrcore.scheduler.stage import Stage
    from mrcore.testing.checkers.model import Run


class SlotsYielded(Promise):
    """Notes since when a stage has no slot while others wait for it."""

    def __init__(self) -> None:
        self._since_ns: dict[tuple[str, int], int] = {}

    def on_recovered(self, *_: object) -> None:
        """Begins anew, as the new coordinator does."""
        self._since_ns.clear()

    def on_start(self, run: Run, action: StartAttempt) -> None:
        """A task of the stage got a slot."""
        self._since_ns.pop(run.id[:2], None)

    def on_cancel(self, run: Run | None, action: CancelAttempt) -> None:
        """A slot is to become free, for whomever."""
        if action.reason is CancelReason.MOVED:
            self._since_ns.clear()

    def on_settled(self, event: of.Event, actions: Sequence[Action]) -> None:
        """Checks at each tick that nobody has waited for too long."""
        if not isinstance(event, of.TimePassed):
            return
        now_ns = self.model.now_ns
        config = self.cluster.scenario.config
        before = self._since_ns
        self._since_ns = {}
        for name, job in self.model.scheduler._core.jobs.items():
            first = next((stage for stage in job.stages if stage.pending and stage.is_active), None)
            waiting = [] if first is None else _waiting(first) or self._waiting_elsewhere(first)
            if first is None or first.state != OPEN or not waiting:
                continue
            since_ns = before.get((name, first.index), now_ns)
            self._since_ns[name, first.index] = since_ns
            if now_ns - since_ns > config.lease_ns + 2 * config.tick_ns:
                self.broken(f"{name}.{first.index} needs a slot, and {waiting} keep theirs and wait for inputs")

    def _waiting_elsewhere(self, first: Stage) -> list[str]:
        """The attempts of other jobs that wait for inputs where a task of a stage could run."""
        stages = [stage for job in self.model.scheduler._core.jobs.values() for stage in job.stages]
        return [
            str(attempt.id)
            for stage in stages
            if stage.state == FETCHING and stage.job is not first.job
            for attempts in stage.running.values()
            for attempt in attempts
            if first.job.ledger.options.build in ("", attempt.worker.build)
            and attempt.worker.memory_bytes >= first.spec.memory_bytes
            and attempt.worker.cpu_milli >= first.spec.cpu_milli
        ]


def _waiting(stage: Stage) -> list[str]:
    """The attempts that wait for outputs of a stage, directly or not, where its tasks could run."""
    seen = [stage]
    found = []
    build = stage.job.ledger.options.build
    for one in seen:
        seen += [reader for reader in one.readers if reader.state != COMPLETE and reader not in seen]
        if one.state == FETCHING:
            running = [attempt for attempts in one.running.values() for attempt in attempts]
            found += [str(attempt.id) for attempt in running if build in ("", attempt.worker.build)]
    return found
