"""The scheduler believes a worker only under the generation that holds the lease.

That is the worker's last generation, until its connection ends or no heartbeat has come under it for the time of a
lease. Messages under any other generation change nothing that lasts, and keep no lease alive. A worker whose lease
lasts may go on with its attempts under a new generation, and so may one whose lease is of an earlier coordinator.
"""

from __future__ import annotations

from mrcore.scheduler import events as of
from mrcore.scheduler.actions import GrantLease, ResumeAttempt, RevokeLease, StartAttempt
from mrcore.scheduler.worker import ABSENT, LIFE_SHIFT, LOST
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.actions import Action


class Fenced(Law):
    """Compares the answer to an event with the generation under which it was sent."""

    def __init__(self) -> None:
        self._heard: dict[str, tuple[int, int]] = {}  # worker -> generation, when it was last heard of; of this life
        self._cut_off: set[str] = set()  # of these workers, those whose connection broke
        self._resumed: dict[str, int] = {}  # worker -> the generation that it held when it registered
        self._granted: dict[str, int] = {}  # the last generation, of all lives

    def on_started(self, coordinator: Coordinator) -> None:
        """Forgets the leases of the last life: a new coordinator grants new ones."""
        self._heard.clear()
        self._cut_off.clear()

    def on_answered(self, event: of.Event, actions: Sequence[Action], now_ns: int) -> None:
        """Checks that only a lease's holder had an effect."""
        if isinstance(event, of.WorkerRegistered):
            self._check_resumption(event, actions)
        for action in actions:
            if isinstance(action, GrantLease):
                self._grant(action, now_ns)
            elif isinstance(action, StartAttempt) and action.generation != self._granted.get(action.worker):
                self.broken(f"{action.worker} gets {action.attempt} under generation {action.generation}")
        if isinstance(event, of.TimePassed):
            self._check_leases(now_ns)
        elif not isinstance(event, of.JobSubmitted | of.JobCancelled | of.WorkerRegistered | of.OutputPublished):
            self._check_speaker(event, actions, now_ns)

    def _grant(self, action: GrantLease, now_ns: int) -> None:
        if action.generation <= self._granted.get(action.worker, 0):
            self.broken(f"{action.worker} gets generation {action.generation}, and has had it")
        self._granted[action.worker] = action.generation
        self._heard[action.worker] = (action.generation, now_ns)
        self._cut_off.discard(action.worker)

    def _check_resumption(self, event: of.WorkerRegistered, actions: Sequence[Action]) -> None:
        """Checks that a worker goes on only from a lease that lasts, or from one of an earlier life."""
        worker = event.worker
        resumes = event.resumes
        life = self.cluster.coordinator.scheduler.ledger.life if self.cluster.coordinator is not None else 0
        holds = worker in self._heard and resumes in (self._heard[worker][0], self._resumed.get(worker))
        if not holds and resumes >> LIFE_SHIFT >= life:
            for action in actions:
                if isinstance(action, ResumeAttempt):
                    self.broken(f"{worker} resumes from expired generation {resumes}: {action}")
        self._resumed[worker] = resumes

    def _check_speaker(self, event: of.Event, actions: Sequence[Action], now_ns: int) -> None:
        worker = event.worker  # type: ignore[attr-defined]
        generation = event.generation  # type: ignore[attr-defined]
        holds = self._heard.get(worker, (0, 0))[0] == generation
        if holds and isinstance(event, of.WorkerEnded):
            if event.cause is of.EndCause.BROKEN:
                self._cut_off.add(worker)
            else:
                del self._heard[worker]
        elif holds and worker not in self._cut_off:
            if isinstance(event, of.HeartbeatReceived):
                self._heard[worker] = (generation, now_ns)
        elif any(not isinstance(action, RevokeLease) for action in actions):
            self.broken(f"{worker} is believed under generation {generation}: {type(event).__name__} led to {actions}")

    def _check_leases(self, now_ns: int) -> None:
        coordinator = self.cluster.coordinator
        assert coordinator is not None
        lease_ns = self.cluster.scenario.config.lease_ns
        known = coordinator.scheduler._core.workers
        for worker, (_, heard_ns) in list(self._heard.items()):
            if now_ns - heard_ns >= lease_ns:
                if known[worker].state not in (ABSENT, LOST):
                    self.broken(f"{worker} was not heard of for {now_ns - heard_ns:,} ns, and has its lease")
                del self._heard[worker]
