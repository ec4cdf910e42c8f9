"""Invariant: attempts that wait for inputs yield their slots to the tasks that produce them, and to other jobs.

They must do so within one lease period. The check covers each job's first stage with pending tasks, once its inputs are
complete. While none of those tasks gets a slot, no attempt that waits for their outputs may keep its slot, nor may a
waiting attempt of another job on a worker where such a task could run.
"""

from __future__ import annotations

from mrcore.base.ids import CancelReason
from mrcore.scheduler import events
from mrcore.scheduler.stage import COMPLETE, FETCHING, OPEN
from mrcore.testing.checkers.model import ModelLaw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.scheduler.actions import Action, CancelAttempt, StartAttempt
    from mrcore.scheduler.stage import Stage
    from mrcore.testing.checkers.model import ActiveAttempt


class SlotsYielded(ModelLaw):
    """Tracks how long each stage has been starved of slots by attempts that are waiting for inputs."""

    def __init__(self) -> None:
        self._since_ns: dict[tuple[str, int], int] = {}

    def on_recovered(self, *_: object) -> None:
        """Resets all starvation timers after a coordinator restart."""
        self._since_ns.clear()

    def on_start(self, run: ActiveAttempt, action: StartAttempt) -> None:
        """Resets a stage's starvation timer, because one of its tasks got a slot."""
        self._since_ns.pop(run.id[:2], None)

    def on_cancel(self, run: ActiveAttempt | None, action: CancelAttempt) -> None:
        """Resets all starvation timers when an attempt is preempted, because any stage may get its slot."""
        if action.reason is CancelReason.MOVED:
            self._since_ns.clear()

    def on_settled(self, event: events.Event, actions: Sequence[Action]) -> None:
        """Checks at each tick that no stage has been starved for longer than a lease period."""
        if not isinstance(event, events.TimePassed):
            return
        now_ns = self.model.now_ns
        config = self.cluster.scenario.config
        previous_since_ns = self._since_ns
        self._since_ns = {}
        for name, job in self.model.scheduler._core.jobs.items():
            first = next((stage for stage in job.stages if stage.pending and stage.is_active), None)
            waiting = [] if first is None else _waiting_downstream(first) or self._waiting_in_other_jobs(first)
            if first is None or first.state != OPEN or not waiting:
                continue
            since_ns = previous_since_ns.get((name, first.index), now_ns)
            self._since_ns[name, first.index] = since_ns
            if now_ns - since_ns > config.lease_ns + 2 * config.tick_ns:
                self.report_violation(
                    f"stage {name}.{first.index} needs a slot, but attempts {waiting} keep their slots while waiting "
                    "for inputs"
                )

    def _waiting_in_other_jobs(self, first: Stage) -> list[str]:
        """Returns the other jobs' attempts that wait for inputs on workers that could run a task of ``first``."""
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


def _waiting_downstream(stage: Stage) -> list[str]:
    """Returns the attempts that wait, even indirectly, for a stage's outputs on workers that could run its tasks."""
    seen = [stage]
    attempt_ids = []
    build = stage.job.ledger.options.build
    for current in seen:
        seen += [reader for reader in current.readers if reader.state != COMPLETE and reader not in seen]
        if current.state == FETCHING:
            running = [attempt for attempts in current.running.values() for attempt in attempts]
            attempt_ids += [str(attempt.id) for attempt in running if build in ("", attempt.worker.build)]
    return attempt_ids
