"""Lets attempts begin when the engine has a slot for them: the link of a worker on Dask or Ray.

For attempts that the coordinator starts here, the gate asks for tasks of the engine, which the driver submits
(:mod:`mrcore.distributed.dask_ray.slots`). Such a task connects to this gate as soon as the engine runs it, and ends
when the gate closes the connection. Each has the name of the attempt that needs it, but any attempt may use the slot.

A slot stays here for attempts that follow each other without a pause, because an engine takes longer for a task than
we do for a short attempt. After :data:`SHARED_S`, it goes back to the engine, so that others get their turn.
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

SHARED_S = 1.0
"""Attempts begin in a slot for so long."""
PAUSE_S = 0.05
"""How long a slot waits for an attempt: enough for a message to the driver and back."""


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
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop, facts, owner, dial: see the base class. The engine has as many slots here as ``facts`` says.
        folder: where tasks of the engine connect.
        ask: takes the name for a task that the engine is to run here.
        log: takes the finished attempts of a resumable job.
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
        self._asked = 0  # tasks that have not come yet
        self._names: Counter[AttemptId] = Counter()  # of attempts that wait, and how many tasks have had them
        self._held: dict[AttemptId, list[wire.FromCoordinator]] = {}  # without a slot, and what was said of them
        self._busy: dict[AttemptId, _Slot] = {}
        self._idle: dict[_Slot, float] = {}  # slots without an attempt, and until when they wait for one
        self._listener = listen(folder)
        loop.soon(lambda: loop.watch(self._listener.fileno(), select.POLLIN, lambda mask: self._accept()))
        super().__init__(loop, facts, owner, dial)

    def say(self, message: wire.FromWorker) -> None:
        """Sends a message. With the end of an attempt, its slot is free."""
        if self._log is not None and isinstance(message, wire.AttemptFinished):
            self._log.append(message, self._facts.name)
        super().say(message)
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed) and message.attempt in self._busy:
            self._offer(self._busy.pop(message.attempt))

    def close(self, reason: str = "") -> None:
        """Says goodbye, and gives all slots back."""
        super().close(reason)
        self._loop.watch(self._listener.fileno(), 0)
        self._listener.close()
        self._give_back()

    def _running(self) -> list[RunningAttempt]:
        """Returns the attempts of the worker, and those that wait for a slot."""
        return [*(RunningAttempt(attempt, 0) for attempt in self._held), *self._owner.running()]

    def _deliver(self, message: wire.FromCoordinator) -> None:
        """Passes a message on, unless it is about an attempt without a slot."""
        if isinstance(message, wire.ForgetJob) and self._log is not None and message.job in self._log.inherited_steps:
            return  # the coordinator also says this of a step that its driver has yet to submit
        attempt = getattr(message, "attempt", None)
        if isinstance(message, wire.StartAttempt) and attempt not in self._busy:
            self._held.setdefault(message.attempt, []).append(message)
            if self._idle:
                self._offer(self._idle.popitem()[0])
            self._ask_for_missing()
        elif attempt not in self._held:
            self._owner.take(message)
        elif isinstance(message, wire.CancelAttempt):
            self._release(message.attempt)
            self.say(wire.AttemptFailed(message.attempt, 1, FailureClass.CANCELLED, "MrcoreError", "it never started"))
        else:
            self._held[attempt].append(message)

    def _abort_attempts(self) -> None:
        """Ends all attempts."""
        self._owner.lose_lease()
        self._give_back()

    # ---- slots ----------------------------------------------------------------------------------

    def _accept(self) -> None:
        try:
            peer, _ = self._listener.accept()
        except OSError:  # it has gone again
            return
        peer.setblocking(False)
        if is_ours(peer):
            self._asked = max(0, self._asked - 1)
            self._offer(_Slot(peer, time.monotonic()))
        else:
            peer.close()

    def _offer(self, slot: _Slot) -> None:
        """Gives a slot to the attempt that has waited longest."""
        now = time.monotonic()
        if now - slot.since > SHARED_S or not slot.is_held():
            slot.peer.close()
        elif self._held:
            attempt = next(iter(self._held))
            self._busy[attempt] = slot
            for message in self._release(attempt):
                self._owner.take(message)
        else:
            self._idle[slot] = now + PAUSE_S
        self._ask_for_missing()

    def _release(self, attempt: AttemptId) -> list[wire.FromCoordinator]:
        del self._names[attempt]
        return self._held.pop(attempt)

    def _ask_for_missing(self) -> None:
        """Asks for tasks until there will be one for each attempt that waits, or all slots are ours."""
        wanted = min(len(self._held), self._facts.slots - len(self._busy) - len(self._idle))
        while self._asked < wanted:
            attempt = min(self._held, key=self._names.__getitem__)
            number = self._names[attempt]
            self._names[attempt] += 1
            self._asked += 1
            self._ask(f"{attempt}-{number}" if number else str(attempt))

    def _give_back(self) -> None:
        for slot in (*self._busy.values(), *self._idle):
            slot.peer.close()
        for known in (self._held, self._names, self._busy, self._idle):
            known.clear()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until a slot has waited long enough, or the link has something to do."""
        waits = [max(0.0, until - time.monotonic()) for until in self._idle.values()]
        if (link_s := super().timeout_s) is not None:
            waits.append(link_s)
        return min(waits, default=None)

    def work(self, now_ns: int) -> None:
        """Gives slots back for which no attempt has come, and keeps the link up."""
        for slot in [slot for slot, until in self._idle.items() if until <= time.monotonic()]:
            del self._idle[slot]
            slot.peer.close()
        super().work(now_ns)
