"""Invariant (fencing): the scheduler accepts a worker's messages only under the generation that holds the lease.

That is the worker's latest generation, until its connection ends or it sends no heartbeat for a whole lease period.
Messages under any other generation have no lasting effect and renew no lease. A worker may resume its attempts under a
new generation if its lease is still valid, or was granted by an earlier coordinator.
"""

from __future__ import annotations

from mrcore.scheduler import events
from mrcore.scheduler.actions import GrantLease, ResumeAttempt, RevokeLease, StartAttempt
from mrcore.scheduler.worker import ABSENT, LIFE_SHIFT, LOST
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.actions import Action


class Fenced(Law):
    """Checks that messages from a stale worker generation have no effect on the scheduler."""

    def __init__(self) -> None:
        # Worker -> generation and time of the last heartbeat, for the current coordinator.
        self._leases: dict[str, tuple[int, int]] = {}
        self._disconnected: set[str] = set()  # the lease holders whose connection broke
        self._resumed: dict[str, int] = {}  # worker -> the generation that it held when it registered
        self._granted: dict[str, int] = {}  # worker -> the latest generation granted by any coordinator

    def on_started(self, coordinator: Coordinator) -> None:
        """Forgets the previous coordinator's leases, because a new coordinator grants its own."""
        self._leases.clear()
        self._disconnected.clear()

    def on_answered(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that only the holder of a lease affects the scheduler or is assigned work."""
        if isinstance(event, events.WorkerRegistered):
            self._check_resumption(event, actions)
        for action in actions:
            if isinstance(action, GrantLease):
                self._grant(action, now_ns)
            elif isinstance(action, StartAttempt) and action.generation != self._granted.get(action.worker):
                self.report_violation(
                    f"{action.worker} was assigned {action.attempt} under stale generation {action.generation}"
                )
        if isinstance(event, events.TimePassed):
            self._check_leases(now_ns)
        elif not isinstance(
            event, events.JobSubmitted | events.JobCancelled | events.WorkerRegistered | events.OutputPublished
        ):
            self._check_sender(event, actions, now_ns)

    def _grant(self, action: GrantLease, now_ns: int) -> None:
        """Records a granted lease, and checks that the worker's generation has increased."""
        if action.generation <= self._granted.get(action.worker, 0):
            self.report_violation(
                f"{action.worker} was granted generation {action.generation}, which is not above its previous one"
            )
        self._granted[action.worker] = action.generation
        self._leases[action.worker] = (action.generation, now_ns)
        self._disconnected.discard(action.worker)

    def _check_resumption(self, event: events.WorkerRegistered, actions: Sequence[Action]) -> None:
        """Checks that a worker resumes attempts only from a valid lease, or from an earlier coordinator's lease."""
        worker = event.worker
        resumes = event.resumes
        life = self.cluster.coordinator.scheduler.ledger.life if self.cluster.coordinator is not None else 0
        holds_lease = worker in self._leases and resumes in (self._leases[worker][0], self._resumed.get(worker))
        if not holds_lease and resumes >> LIFE_SHIFT >= life:
            for action in actions:
                if isinstance(action, ResumeAttempt):
                    self.report_violation(f"{worker} resumes from expired generation {resumes}: {action}")
        self._resumed[worker] = resumes

    def _check_sender(self, event: events.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Updates the lease of an event's sender or, if it has none, checks that the event had no effect."""
        worker = event.worker  # type: ignore[attr-defined]
        generation = event.generation  # type: ignore[attr-defined]
        holds_lease = self._leases.get(worker, (0, 0))[0] == generation
        if holds_lease and isinstance(event, events.WorkerEnded):
            if event.cause is events.EndCause.BROKEN:
                self._disconnected.add(worker)
            else:
                del self._leases[worker]
        elif holds_lease and worker not in self._disconnected:
            if isinstance(event, events.HeartbeatReceived):
                self._leases[worker] = (generation, now_ns)
        elif any(not isinstance(action, RevokeLease) for action in actions):
            self.report_violation(
                f"a message of {worker} under stale generation {generation} was accepted: {type(event).__name__} led "
                f"to {actions}"
            )

    def _check_leases(self, now_ns: int) -> None:
        """Checks that the scheduler has expired every lease that went without a heartbeat for too long."""
        coordinator = self.cluster.coordinator
        assert coordinator is not None
        lease_ns = self.cluster.scenario.config.lease_ns
        workers = coordinator.scheduler._core.workers
        for worker, (_, heartbeat_ns) in list(self._leases.items()):
            if now_ns - heartbeat_ns >= lease_ns:
                if workers[worker].state not in (ABSENT, LOST):
                    self.report_violation(
                        f"{worker} sent no heartbeat for {now_ns - heartbeat_ns:,} ns, but still has its lease"
                    )
                del self._leases[worker]
