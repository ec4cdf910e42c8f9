"""Runs a PBFT replica and its state machine on an event loop, providing the clock, disk writes and sends.

The state machine's time advances only with requests, so coordinators submit tick requests when the log is idle. The
primary does so first, and the backups later in case it does not.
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

TICK_STAGGER_NS = 300_000_000
"""Each coordinator after the primary waits this much longer than the previous one before it submits a tick."""


class RunnerOwner(Protocol):
    """The callbacks through which a PBFT replica acts."""

    def send(self, to: int | str, message: Message) -> None:
        """Sends a message to a coordinator or a client, or drops it."""
        ...

    def change_view(self, action: ReportView) -> None:
        """Called when the view, and with it the primary, changes."""
        ...

    def fail(self, error: Exception) -> None:
        """Called when a disk write has failed. The replica stops."""
        ...


class Identity(NamedTuple):
    """A replica's number and signature functions.

    Attributes:
        number: the replica's zero-based number.
        sign: signs bytes with the replica's key.
        verify: checks a signature of a replica or a client.
    """

    number: int
    sign: Sign
    verify: Verify


class PbftRunner:
    """Executes the actions of a PBFT replica. After construction, it is used only on the event loop thread.

    Args:
        loop: the event loop.
        me: the replica's number and signature functions.
        config: the group's settings.
        disk: the replica's durable votes. This object takes ownership of it.
        machine: executes the ordered requests.
        owner: sends messages, and is notified of view changes and failures.

    Attributes:
        replica: the protocol state, exposed for inspection.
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
        self._name = name_of_coordinator(me.number)
        # The number of this coordinator's own latest request.
        self._last_request = 0
        self._ran_ns = now_ns
        # Lost clients to report: the connection number, and whether it broke.
        self._lost_clients: dict[str, tuple[int, bool]] = {}
        self._todo: collections.deque[Action] = collections.deque()
        self._is_executing = False
        self._has_failed = False
        self.times = ProcessTimes()
        loop.on_round = self.times.on_round
        self._writes = WriteThread[Write](loop, disk.write, self._written, name="mrcore-disk", stop_on_error=True)
        loop.soon(lambda: loop.add(self))

    # ---- calls from the owner -------------------------------------------------------------------------

    def receive(self, message: Message) -> None:
        """Handles a message from another replica."""
        self._execute_actions(self.replica.receive(message, time.monotonic_ns()))

    def request(self, request: Request) -> None:
        """Submits a client's request for ordering."""
        self._execute_actions(self.replica.request(request, time.monotonic_ns()))

    def report_lost_client(self, client: str, connection: int, *, is_broken: bool) -> None:
        """Queues a report to all coordinators that this one has lost its connection to a client."""
        # Keyed by client, since reports repeat while consensus is stalled.
        self._lost_clients[client] = connection, is_broken

    def close(self) -> None:
        """Stops the replica after finishing its pending writes."""
        self._loop.remove(self)
        self._writes.stop(wait=True)
        if not self._has_failed:
            self._disk.close()

    # ---- the replica's actions -------------------------------------------------------------------------

    def _execute_actions(self, actions: Sequence[Action]) -> None:
        """Executes actions in order, including any that they produce. A reentrant call only queues its actions."""
        self._todo += actions
        if self._is_executing:
            return
        self._is_executing = True
        try:
            while self._todo and not self._has_failed:
                self._todo += self._execute_action(self._todo.popleft())
        finally:
            self._is_executing = False

    def _execute_action(self, action: Action) -> Sequence[Action]:
        """Executes one action, and returns the replica's follow-up actions."""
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
        """Reports to the replica that its disk writes up to ``last`` are durable, or stops it if they failed."""
        if error is not None:
            self._fail(error)
            return
        self.times.on_sync(self._writes.took_ns)
        self._execute_actions(self.replica.written(last.number, time.monotonic_ns()))

    def _fail(self, error: Exception) -> None:
        self._has_failed = True
        self._owner.fail(error)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------------

    def _due_ns(self) -> int:
        """Returns the monotonic time at which this coordinator should submit a request of its own, or 0 for never.

        Such a request reports lost clients, which is due at once, or advances the clock of an idle state machine.
        """
        requests = self.replica.execution.requests
        if requests.last(self._name) < self._last_request:
            return 0  # the previous request is still pending, and the replica handles its retries
        if self._lost_clients:
            return 1
        if not (pause_ns := self._machine.pause_ns):
            return 0
        size = self.replica.config.size
        primary = self.replica.views.primary
        return self._ran_ns + pause_ns + (self._me.number - primary) % size * TICK_STAGGER_NS

    @property
    def timeout_s(self) -> float | None:
        """The number of seconds until :meth:`work` must run again, or None after a failure."""
        if self._has_failed:
            return None
        due = [due_ns for due_ns in (self.replica.due_ns, self._due_ns()) if due_ns]
        return max(0.0, (min(due) - time.monotonic_ns()) / 1e9)

    def work(self, now_ns: int) -> None:
        """Fires the replica's timers. When due, submits a request that advances the clock and reports lost clients."""
        if self._has_failed:
            return
        if now_ns >= self.replica.due_ns:
            self.replica.offset_ns = time.time_ns() - now_ns
            self._execute_actions(self.replica.pass_time(now_ns))
        if 0 < self._due_ns() <= now_ns:
            lost_clients = [(client, *details) for client, details in self._lost_clients.items()][:NOTICED_MAX]
            for client, *_ in lost_clients:
                del self._lost_clients[client]
            last = self.replica.execution.requests.last(self._name)  # the clock may have been set back
            self._last_request = max(self._last_request, last, time.time_ns() - 1) + 1
            data = encode_ordered(Noticed(tuple(lost_clients)))
            self.request(make_request(self._name, self._last_request, data, self._me.sign))

    def leave(self, error: BaseException | None) -> None:
        """Stops the writer thread when the event loop ends."""
        self._writes.stop(wait=False)
