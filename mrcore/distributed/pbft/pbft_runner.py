"""Drives a replica and its machine on an event loop: it gives them the time, writes what is to be kept, and sends.

Time passes for the machine only with requests. So coordinators make some when there were none for a while: the one that
leads first, and the others later, in case it does not.
"""

from __future__ import annotations

import collections
import time
from typing import NamedTuple, Protocol

from mrcore.cluster.pbft.actions import Execute, ReportView, Restore, Send, TakeCheckpoint, Write
from mrcore.cluster.pbft.messages import make_request
from mrcore.cluster.pbft.replica import PbftReplica
from mrcore.distributed.coordinator.process_times import ProcessTimes
from mrcore.distributed.pbft.clients import name_of_coordinator
from mrcore.net.write_thread import WriteThread
from mrcore.wire.ordered_messages import NOTICED_MAX, Noticed, encode_ordered

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.actions import Action
    from mrcore.cluster.pbft.config import PbftConfig
    from mrcore.cluster.pbft.messages import Message, Request, Sign, Verify
    from mrcore.distributed.pbft.cluster_machine import ClusterMachine
    from mrcore.distributed.pbft.pbft_disk import PbftDisk
    from mrcore.net.event_loop import EventLoop

TURN_NS = 300_000_000
"""Each further coordinator waits so much longer before it says that time has passed."""


class RunnerOwner(Protocol):
    """Hears what a replica does."""

    def send(self, to: int | str, message: Message) -> None:
        """Sends a message to a coordinator or a client, or drops it."""
        ...

    def change_view(self, action: ReportView) -> None:
        """Hears who leads."""
        ...

    def fail(self, error: Exception) -> None:
        """Hears that the disk has failed. The replica does nothing more."""
        ...


class Identity(NamedTuple):
    """Who a replica is.

    Attributes:
        number: from 0.
        sign: signs for it.
        verify: says whether a replica or a client has signed bytes.
    """

    number: int
    sign: Sign
    verify: Verify


class PbftRunner:
    """See the module. All calls are made on the thread of the loop, but the constructor's.

    Args:
        loop: has the thread.
        me: see there.
        config: of the group.
        disk: what the replica has promised; it belongs to this object from now on.
        machine: runs requests.
        owner: see there.

    Attributes:
        replica: for those who want to look at it.
    """

    def __init__(
        self,
        loop: EventLoop,
        me: Identity,
        config: PbftConfig,
        disk: PbftDisk,
        machine: ClusterMachine,
        owner: RunnerOwner,
    ) -> None:
        self._loop = loop
        self._disk = disk
        self._machine = machine
        self._owner = owner
        self._me = me
        now_ns = time.monotonic_ns()
        offset_ns = time.time_ns() - now_ns
        self.replica = PbftReplica(
            me.number, config, me.sign, me.verify, dict(disk.kept), now_ns, offset_ns, machine.admits
        )
        # the number of the last request of its own
        self._name = name_of_coordinator(me.number)
        self._asked = 0
        self._ran_ns = now_ns
        self._gone: dict[str, tuple[int, bool]] = {}  # clients, their connections, and whether these broke
        self._todo: collections.deque[Action] = collections.deque()
        self._is_at_work = False
        self._has_failed = False
        self.times = ProcessTimes()
        loop.on_round = self.times.on_round
        self._writes = WriteThread[Write](loop, disk.write, self._written, name="mrcore-disk", stop_on_error=True)
        loop.soon(lambda: loop.add(self))

    # ---- what the owner wants -------------------------------------------------------------------------

    def receive(self, message: Message) -> None:
        """Takes a message of another replica."""
        self._do(self.replica.receive(message, time.monotonic_ns()))

    def request(self, request: Request) -> None:
        """Takes the request of a client."""
        self._do(self.replica.request(request, time.monotonic_ns()))

    def notice(self, client: str, connection: int, *, is_broken: bool) -> None:
        """Says to all coordinators that this one does not hear a client any more."""
        self._gone[client] = connection, is_broken  # it may be said again and again, while nobody agrees on anything

    def close(self) -> None:
        """Ends the replica. What it wanted written is written."""
        self._loop.remove(self)
        self._writes.stop(wait=True)
        if not self._has_failed:
            self._disk.close()

    # ---- what the replica wants -------------------------------------------------------------------------

    def _do(self, actions: Sequence[Action]) -> None:
        """Does what is wanted, in its order: some of it leads to more."""
        self._todo += actions
        if self._is_at_work:
            return
        self._is_at_work = True
        try:
            while self._todo and not self._has_failed:
                self._todo += self._carry_out(self._todo.popleft())
        finally:
            self._is_at_work = False

    def _carry_out(self, action: Action) -> Sequence[Action]:
        match action:
            case Write():
                self._writes.write(action)
            case Send(to=to, message=message):
                self._owner.send(to, message)
            case Execute():
                results = self._machine.execute(action.time_ns, action.requests)
                self._ran_ns = time.monotonic_ns()
                return self.replica.executed(results, self._ran_ns)
            case TakeCheckpoint():
                return self.replica.checkpointed(self._machine.snapshot(), time.monotonic_ns())
            case Restore(state=state):
                self._machine.restore(state)
            case ReportView():
                self._owner.change_view(action)
        return ()

    def _written(self, last: Write, error: Exception | None) -> None:
        if error is not None:
            self._fail(error)
            return
        self.times.on_sync(self._writes.took_ns)
        self._do(self.replica.written(last.number, time.monotonic_ns()))

    def _fail(self, error: Exception) -> None:
        self._has_failed = True
        self._owner.fail(error)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------------

    def _due_ns(self) -> int:
        """When to say something of its own: that time has passed, or that clients are gone."""
        requests = self.replica.execution.requests
        if requests.last(self._name) < self._asked:
            return 0  # the last one has not run yet; the replica sees to it
        if self._gone:
            return 1
        if not (pause_ns := self._machine.pause_ns):
            return 0
        size = self.replica.config.size
        primary = self.replica.views.primary
        return self._ran_ns + pause_ns + (self._me.number - primary) % size * TURN_NS

    @property
    def timeout_s(self) -> float | None:
        """Seconds until there is something to do."""
        if self._has_failed:
            return None
        due = [one for one in (self.replica.due_ns, self._due_ns()) if one]
        return max(0.0, (min(due) - time.monotonic_ns()) / 1e9)

    def work(self, now_ns: int) -> None:
        """Lets time pass."""
        if self._has_failed:
            return
        if now_ns >= self.replica.due_ns:
            self.replica.offset_ns = time.time_ns() - now_ns
            self._do(self.replica.pass_time(now_ns))
        if 0 < self._due_ns() <= now_ns:
            gone = [(client, *how) for client, how in self._gone.items()][:NOTICED_MAX]
            for client, *_ in gone:
                del self._gone[client]
            last = self.replica.execution.requests.last(self._name)  # the clock may have been set back
            self._asked = max(self._asked, last, time.time_ns() - 1) + 1
            data = encode_ordered(Noticed(tuple(gone)))
            self.request(make_request(self._name, self._asked, data, self._me.sign))

    def leave(self, error: BaseException | None) -> None:
        """Ends the thread that writes."""
        self._writes.stop(wait=False)
