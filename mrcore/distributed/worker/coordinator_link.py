"""A worker's reconnecting connection to the coordinator: registration, heartbeats and attempt results.

When the connection breaks, attempts keep running, and the worker lists them when it registers again. They are aborted
only when the lease expires (:mod:`mrcore.wire.worker_lease`). The worker keeps reconnecting after that, because its
stored outputs are still valid when it returns.

Each registration resets the coordinator's record that a worker is draining, so the request is sent again.
"""

from __future__ import annotations

import time
from typing import NamedTuple, Protocol

import msgspec

from mrcore.cluster.clocks.offset import ClockOffset
from mrcore.errors import MrcoreError, ProtocolError
from mrcore.executors.coordinator.clock_watch import ClockWatch
from mrcore.net.process_clock import process_clock
from mrcore.net.reconnecting import ReconnectingConnection
from mrcore.net.redialler import Redialler
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import HeldFile, RunningAttempt
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_COORDINATOR_BYTES_MAX, FROM_WORKER
from mrcore.wire.greetings import Role
from mrcore.wire.leader_redirect import NO_LEADER_MESSAGE, LedBy
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.worker_lease import WorkerLease

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.worker.heartbeat_counts import HeartbeatCounts
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.reconnecting import Dial
    from mrcore.net.tokens import TokenSource

_PENDING_MAX = 10_000  # messages that wait for a connection
SOON_S = 0.2
CONNECTED = "connected to"
REFUSED_S = 30.0
"""Delay before a worker reconnects to a coordinator that rejected it."""


class Facts(NamedTuple):
    """A worker's registration (see :class:`mrcore.wire.cluster_messages.Register`), and its counters."""

    name: str
    slots: int
    memory_bytes: int
    host: str
    addresses: tuple[str, ...]
    build: str
    counts: HeartbeatCounts | None = None


class LinkOwner(Protocol):
    """The worker, which runs the attempts and receives the messages of a :class:`CoordinatorLink`."""

    def running(self) -> Sequence[RunningAttempt]:
        """Returns the attempts that have not ended."""
        ...

    def new_files(self, *, anew: bool) -> tuple[HeldFile, ...]:
        """Returns the outputs that no heartbeat has reported. After a new registration (``anew``), returns all."""
        ...

    def take(self, message: wire.FromCoordinator) -> None:
        """Handles a coordinator's message that belongs to the worker's current registration."""
        ...

    def lose_lease(self) -> None:
        """Aborts all attempts, because the coordinator considers them lost."""
        ...

    def link_changed(self, text: str, error: MrcoreError | None) -> None:
        """Receives a log line about the connection."""
        ...


class CoordinatorLink(ReconnectingConnection):
    """Keeps a worker registered and its lease renewed. All calls but the constructor's are on the event loop thread.

    Args:
        facts: the worker's registration.
        owner: runs the attempts.
        note: logs a warning if the clock skew is too large.

    Attributes:
        public_host: the address that the coordinator asked this worker to advertise instead of loopback, if any.
    """

    def __init__(
        self,
        loop: EventLoop,
        facts: Facts,
        owner: LinkOwner,
        dial: Dial,
        note: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._facts = facts
        self._owner = owner
        self._lease = WorkerLease()
        self._offset = ClockOffset()
        self._watch = ClockWatch(note)
        self._is_registered = False
        self.public_host = ""
        self._pending: list[tuple[wire.FromWorker, int]] = []  # queued while unregistered, with timestamps
        self._drain: wire.Drain | None = None
        self._heartbeat_s = 1.0
        self._next_beat = 0.0
        super().__init__(loop, dial, FROM_COORDINATOR_BYTES_MAX, self._offset.hear)
        loop.soon(lambda: loop.add(self))

    # ---- outgoing messages ----------------------------------------------------------------------

    def say(self, message: wire.FromWorker) -> None:
        """Sends a message to the coordinator, or keeps it until the worker is registered again."""
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed):
            message = msgspec.structs.replace(message, generation=max(1, self._lease.generation))
            self._lease.keep(message)
            if not self._is_registered:
                return  # the lease resends it after registration
            if self._drain is not None:
                self.beat_soon()  # the worker stays until a reply acknowledges this result
        elif isinstance(message, wire.Drain):
            self._drain = message
            if not self._is_registered:
                return
            self.beat_soon()
        elif not self._is_registered:
            if len(self._pending) < _PENDING_MAX:
                self._pending.append((message, process_clock().stamp()))
            return
        self._send(message)

    @property
    def is_up(self) -> bool:
        """Whether the coordinator has this worker registered, and there is a connection."""
        return self._is_registered

    def is_awaited(self, *, has_outputs: bool) -> bool:
        """Whether a job would lose work if the worker left now. Without a lease, no job counts on this worker."""
        return bool(self._lease.ends_ns and (has_outputs or self._running() or self._lease.unacknowledged()))

    def beat_soon(self) -> None:
        """Sends the next heartbeat early. Calls within ``SOON_S`` share one heartbeat."""
        self._next_beat = min(self._next_beat, time.monotonic() + SOON_S)

    def _send(self, message: wire.FromWorker, stamp: int | None = None) -> None:
        """Sends a message if connected, filling in the generation, which numbers the worker's registrations."""
        if hasattr(message, "generation") and not isinstance(message, wire.Register):
            message = msgspec.structs.replace(message, generation=self._lease.generation)
        if self.connection is not None:
            try:
                self._send_frame(FROM_WORKER.encode(message), stamp)
            except ProtocolError as error:  # the message itself is invalid, so resending cannot help
                self._owner.link_changed(f"cannot send {type(message).__name__} to the coordinator: {error}", error)

    def _register(self) -> None:
        """Sends the registration. While the lease is valid, it lists the running and unacknowledged attempts."""
        now_ns = time.monotonic_ns()
        facts = self._facts
        running: list[RunningAttempt] = []
        if self._lease.ends_ns > now_ns:
            attempts = {progress.attempt: progress for progress in self._running()}
            attempts |= {
                attempt: RunningAttempt(attempt, 0)
                for attempt in self._lease.unacknowledged()
                if attempt not in attempts
            }
            running = list(attempts.values())
        self._lease.register(now_ns)
        self._send(
            wire.Register(
                facts.name,
                self._lease.generation,
                facts.slots,
                facts.memory_bytes,
                facts.host,
                facts.addresses,
                tuple(running),
                facts.build,
            )
        )

    def _send_heartbeat(self) -> None:
        self._next_beat = time.monotonic() + self._heartbeat_s
        sequence = self._lease.beat(time.monotonic_ns())
        files = self._owner.new_files(anew=sequence == 1)
        counts, disk = (
            ({}, (0, 0)) if self._facts.counts is None else self._facts.counts.for_heartbeat(anew=sequence == 1)
        )
        self._send(wire.Heartbeat(1, sequence, tuple(self._running()), 0, files, (), counts, disk))

    # ---- incoming messages ------------------------------------------------------------------------

    def _on_message(self, payload: memoryview) -> None:
        message = FROM_COORDINATOR.decode(payload)
        assert not isinstance(message, UnknownMessage)
        match message:
            case wire.Registered():
                self._heartbeat_s = message.heartbeat_ns / 1e9
                unacknowledged = self._lease.grant(message)
                pending = self._pending
                self._pending = []
                self._is_registered = True
                self._next_beat = time.monotonic() + self._heartbeat_s
                if self._drain is not None:  # before the results, which free slots
                    self.say(self._drain)
                for queued, stamp in pending:  # first, because messages about finished attempts are ignored
                    self._send(queued, stamp)
                for report in unacknowledged:
                    self._send(report)
            case wire.Heard():
                self._lease.acknowledge(message)
            case wire.LeaseLost():
                if message.generation == self._lease.generation and self._is_registered:
                    self._lose_lease("the coordinator has declared this worker lost")
                    self._register()
            case LedBy():
                self._disconnect(f"the leader is at {message.address}" if message.address else NO_LEADER_MESSAGE)
                if message.address:
                    self._redialler.redirect_to(message.address)
            case wire.Goodbye():
                if self._lease.ends_ns:
                    self._lose_lease("the coordinator refused this worker for now")
                self._disconnect(message.reason, REFUSED_S)
                self.public_host = message.public_host
            case _ if getattr(message, "generation", self._lease.generation) == self._lease.generation:
                self._deliver(message)

    def _lose_lease(self, reason: str) -> None:
        self._is_registered = False
        self._lease.give_up()
        self._pending.clear()
        self._owner.link_changed(f"stopping all attempts: {reason}", None)
        self._abort_attempts()

    # ---- the owner's attempts: a subclass may hold some back until they can begin -------------------

    def _running(self) -> Sequence[RunningAttempt]:
        return self._owner.running()

    def _deliver(self, message: wire.FromCoordinator) -> None:
        self._owner.take(message)

    def _abort_attempts(self) -> None:
        self._owner.lose_lease()

    # ---- connections ------------------------------------------------------------------------------

    def _on_connected(self, known: AuthenticatedConnection) -> None:
        self._owner.link_changed(f"{CONNECTED} {known.peer.identity}", None)
        self._register()

    def _on_connect_failed(self, error: MrcoreError) -> None:
        self._owner.link_changed(str(error), error)
        self._redialler.schedule_retry()

    def _on_disconnected(self, reason: str, pause_s: float) -> None:
        self._is_registered = False
        self._owner.link_changed(f"the connection to the coordinator has ended: {reason}", None)
        self._redialler.schedule_retry(pause_s)

    def close(self, reason: str = "") -> None:
        """Deregisters, closes the connection and stops reconnecting."""
        self._send(wire.Goodbye(self._lease.generation, reason))
        super().close()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next heartbeat, dial, or end of the lease."""
        now = time.monotonic()
        due = list[float]()
        if self._is_registered:
            due.append(self._next_beat)
        if self._lease.ends_ns:
            due.append(self._lease.ends_ns / 1e9)
        waits = [deadline - now for deadline in due]
        if (dials_s := self._redialler.timeout_s) is not None:
            waits.append(dials_s)
        return max(0.0, min(waits)) if waits else None

    def work(self, now_ns: int) -> None:
        """Expires the lease, sends a heartbeat, reconnects, and checks the clock skew."""
        if self._lease.ends_ns and now_ns >= self._lease.ends_ns:
            self._lose_lease("the coordinator did not answer before this worker's lease expired")
            self._disconnect("the coordinator does not answer")
        if self._is_registered and time.monotonic() >= self._next_beat:
            self._send_heartbeat()
        super().work(now_ns)
        process_clock().wrong_ms = -(self._offset.wrong_ms or 0)
        self._watch.check_clocks([("the coordinator", self._offset.wrong_ms)], now_ns)


def link_to(
    addresses: Sequence[Address],
    tokens: TokenSource,
    pin: bytes | None = None,
    note: Callable[[str], None] = lambda text: None,
) -> Callable[[EventLoop, Facts, LinkOwner], CoordinatorLink]:
    """Returns a factory of links from a worker to a remote coordinator.

    Args:
        addresses: the coordinators' addresses, which are tried in order.
        tokens: supplies a worker token.
        pin: the certificate that the coordinator must present; None accepts any, and relies on the token handshake.
        note: writes a log line.
    """

    def make(loop: EventLoop, facts: Facts, owner: LinkOwner) -> CoordinatorLink:
        identity = Role.WORKER, facts.name
        return CoordinatorLink(
            loop,
            facts,
            owner,
            lambda connected, fail: Redialler(loop, addresses, identity, tokens, connected, fail, pin),
            note,
        )

    return make
