"""The coordinator link of a worker on Dask or Ray, which delays each attempt until the engine grants a slot.

For the attempts that the coordinator starts here, the gate requests engine tasks, which the driver submits
(:mod:`mrcore.distributed.dask_ray.slots`). Such a task connects to the gate as soon as the engine runs it, and ends
when the gate closes the connection. Each task is named after the attempt that needed it, but any attempt may use the
slot.

A slot is reused for back-to-back attempts, because the engine's overhead per task exceeds the duration of a short
attempt. After :data:`SLOT_REUSE_S`, the slot is returned to the engine, so that other users get their turn.
"""

from __future__ import annotations

import select
import time
from collections import Counter
from typing import NamedTuple

from mrcore.base.ids import AttemptId, FailureClass
from mrcore.distributed.worker.coordinator_link import CoordinatorLink
from mrcore.net.unix_socket import is_ours, listen
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import RunningAttempt

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket
    from collections.abc import Callable

    from mrcore.distributed.dask_ray.attempt_log import AttemptLog
    from mrcore.distributed.worker.coordinator_link import Facts, LinkOwner
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.reconnecting import Dial

SLOT_REUSE_S = 1.0
"""How long after a slot was granted new attempts may still start in it."""
PAUSE_S = 0.05
"""How long an idle slot waits for another attempt: enough for a round trip to the driver."""


class _Slot(NamedTuple):
    peer: socket.socket
    since: float

    def is_held(self) -> bool:
        """Whether the engine's task still runs."""
        try:
            return bool(self.peer.recv(1))
        except BlockingIOError:
            return True
        except OSError:
            return False


class SlotGate(CoordinatorLink):
    """A coordinator link that holds attempts back until they have a slot. Used only on the event loop thread.

    Args:
        loop, facts, owner, dial: see the base class. ``facts.slots`` is the engine's slot count on this node.
        folder: the directory of the socket that the engine's tasks connect to.
        ask: requests an engine task with the given name on this node.
        log: records the finished attempts of a resumable job.
    """

    def __init__(
        self,
        loop: EventLoop,
        facts: Facts,
        owner: LinkOwner,
        dial: Dial,
        folder: bytes,
        ask: Callable[[str], None],
        log: AttemptLog | None = None,
    ) -> None:
        self._log = log
        self._ask = ask
        self._requested_slots = 0  # requested tasks that have not connected yet
        self._names: Counter[AttemptId] = Counter()  # the number of tasks named after each waiting attempt
        # Queued messages of attempts without a slot.
        self._waiting_attempts: dict[AttemptId, list[wire.FromCoordinator]] = {}
        self._busy: dict[AttemptId, _Slot] = {}
        self._idle: dict[_Slot, float] = {}  # when each idle slot will be released
        self._listener = listen(folder)
        loop.soon(lambda: loop.watch(self._listener.fileno(), select.POLLIN, lambda mask: self._accept()))
        super().__init__(loop, facts, owner, dial)

    def say(self, message: wire.FromWorker) -> None:
        """Sends a message to the coordinator. If it reports the end of an attempt, frees that attempt's slot."""
        if self._log is not None and isinstance(message, wire.AttemptFinished):
            self._log.append(message, self._facts.name)
        super().say(message)
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed) and message.attempt in self._busy:
            self._assign_slot(self._busy.pop(message.attempt))

    def close(self, reason: str = "") -> None:
        """Closes the link and the listener, and returns all slots to the engine."""
        super().close(reason)
        self._loop.watch(self._listener.fileno(), 0)
        self._listener.close()
        self._release_all_slots()

    def _running(self) -> list[RunningAttempt]:
        """Returns the attempts of the worker, and those that wait for a slot."""
        return [*(RunningAttempt(attempt, 0) for attempt in self._waiting_attempts), *self._owner.running()]

    def _deliver(self, message: wire.FromCoordinator) -> None:
        """Forwards a message to the worker, or queues it if its attempt is still waiting for a slot."""
        if isinstance(message, wire.ForgetJob) and self._log is not None and message.job in self._log.inherited_steps:
            return  # the coordinator also sends this for a step that the driver has not resubmitted yet
        attempt = getattr(message, "attempt", None)
        if isinstance(message, wire.StartAttempt) and attempt not in self._busy:
            self._waiting_attempts.setdefault(message.attempt, []).append(message)
            if self._idle:
                self._assign_slot(self._idle.popitem()[0])
            self._ask_for_missing()
        elif attempt not in self._waiting_attempts:
            self._owner.take(message)
        elif isinstance(message, wire.CancelAttempt):
            self._dequeue_attempt(message.attempt)
            self.say(
                wire.AttemptFailed(
                    message.attempt, 1, FailureClass.CANCELLED, "MrcoreError", "the attempt never started"
                )
            )
        else:
            self._waiting_attempts[attempt].append(message)

    def _abort_attempts(self) -> None:
        """Aborts all attempts and returns their slots to the engine."""
        self._owner.lose_lease()
        self._release_all_slots()

    # ---- slots ----------------------------------------------------------------------------------

    def _accept(self) -> None:
        """Accepts a connection from an engine task, which grants one slot."""
        try:
            peer, _ = self._listener.accept()
        except OSError:  # the task has already disconnected
            return
        peer.setblocking(False)
        if is_ours(peer):
            self._requested_slots = max(0, self._requested_slots - 1)
            self._assign_slot(_Slot(peer, time.monotonic()))
        else:
            peer.close()

    def _assign_slot(self, slot: _Slot) -> None:
        """Assigns a free slot to the longest-waiting attempt, keeps it idle briefly, or releases it if expired."""
        now = time.monotonic()
        if now - slot.since > SLOT_REUSE_S or not slot.is_held():
            slot.peer.close()
        elif self._waiting_attempts:
            attempt = next(iter(self._waiting_attempts))
            self._busy[attempt] = slot
            for message in self._dequeue_attempt(attempt):
                self._owner.take(message)
        else:
            self._idle[slot] = now + PAUSE_S
        self._ask_for_missing()

    def _dequeue_attempt(self, attempt: AttemptId) -> list[wire.FromCoordinator]:
        """Removes an attempt from the waiting list, and returns its queued messages."""
        del self._names[attempt]
        return self._waiting_attempts.pop(attempt)

    def _ask_for_missing(self) -> None:
        """Requests one slot-holding Dask or Ray task for each waiting attempt, up to the node's slot count."""
        needed = min(len(self._waiting_attempts), self._facts.slots - len(self._busy) - len(self._idle))
        while self._requested_slots < needed:
            attempt = min(self._waiting_attempts, key=self._names.__getitem__)
            number = self._names[attempt]
            self._names[attempt] += 1
            self._requested_slots += 1
            self._ask(f"{attempt}-{number}" if number else str(attempt))

    def _release_all_slots(self) -> None:
        for slot in (*self._busy.values(), *self._idle):
            slot.peer.close()
        for table in (self._waiting_attempts, self._names, self._busy, self._idle):
            table.clear()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float | None:
        """The number of seconds until an idle slot expires or the link has work to do."""
        waits = [max(0.0, deadline - time.monotonic()) for deadline in self._idle.values()]
        if (link_s := super().timeout_s) is not None:
            waits.append(link_s)
        return min(waits, default=None)

    def work(self, now_ns: int) -> None:
        """Releases idle slots that have expired, and maintains the link."""
        for slot in [slot for slot, deadline in self._idle.items() if deadline <= time.monotonic()]:
            del self._idle[slot]
            slot.peer.close()
        super().work(now_ns)
