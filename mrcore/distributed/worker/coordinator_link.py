"""A worker's connection to the coordinator, through all breaks: it registers, beats, and says what attempts came to.

When a connection breaks, the attempts go on, and the link dials again: after a fifth of a second at first, and twice as
long each time. It names what runs when it registers. Only when the lease is over do the attempts end
(:mod:`mrcore.wire.worker_lease`). The link goes on to dial then, because the outputs that are here still count when the
worker is back.

The coordinator forgets with each registration that a worker drains, so the link says it again.
"""

from __future__ import annotations

import select
import time
from typing import NamedTuple, Protocol

import msgspec

from mrcore.cluster.clocks.offset import ClockOffset
from mrcore.errors import MrcoreError, ProtocolError
from mrcore.executors.coordinator.clock_watch import ClockWatch
from mrcore.net.process_clock import process_clock
from mrcore.net.redialler import Redialler
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import HeldFile, RunningAttempt
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_COORDINATOR_BYTES_MAX, FROM_WORKER
from mrcore.wire.greetings import Role
from mrcore.wire.led_by import NOBODY_LEADS, LedBy
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.stamped_frames import StampedFrames
from mrcore.wire.worker_lease import WorkerLease

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.worker.told_counts import ToldCounts
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known, PeerConnection
    from mrcore.net.redialler import Dialling
    from mrcore.net.tokens import TokenSource

_HELD_MAX = 10_000  # messages that wait for a connection
SOON_S = 0.2
REFUSED_S = 30.0
"""How long a worker waits before it asks a coordinator again that did not want it."""


class Facts(NamedTuple):
    """What a worker registers with; see :class:`mrcore.wire.cluster_messages.Register`, and what it counts."""

    name: str
    slots: int
    memory_bytes: int
    host: str
    addresses: tuple[str, ...]
    build: str
    counts: ToldCounts | None = None


class LinkOwner(Protocol):
    """The worker."""

    def running(self) -> Sequence[RunningAttempt]:
        """Returns the attempts that have not ended."""
        ...

    def new_files(self, *, anew: bool) -> tuple[HeldFile, ...]:
        """Returns outputs that no heartbeat has named yet; with ``anew``, a generation begins, which knows of none."""
        ...

    def take(self, message: wire.FromCoordinator) -> None:
        """Takes a message of the present generation."""
        ...

    def lose_lease(self) -> None:
        """Ends all attempts. Nobody waits for them any more."""
        ...

    def link_changed(self, text: str, error: MrcoreError | None) -> None:
        """Hears what a log should say of the connection; with an AuthenticationError, trying again is of no use."""
        ...


class CoordinatorLink:
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        facts: what the worker registers with.
        owner: of the attempts.
        dial: returns what makes the connections, from what takes each one, and what hears why there is none.
        note: takes a line for the log if the clocks differ too much.
    """

    def __init__(
        self, loop: EventLoop, facts: Facts, owner: LinkOwner,
        dial: Callable[[Callable[[Known], None], Callable[[MrcoreError], None]], Dialling],
        note: Callable[[str], None] = lambda text: None,
    ) -> None:  # fmt: skip
        self._loop, self._facts, self._owner = loop, facts, owner
        self._redialler = dial(self._connected, self._fail)
        self._lease = WorkerLease()
        self._connection: PeerConnection | None = None
        self._offset, self._watch = ClockOffset(), ClockWatch(note)
        self._frames = StampedFrames(process_clock(), FROM_COORDINATOR_BYTES_MAX)
        self._is_registered = False
        self._held: list[tuple[wire.FromWorker, int]] = []  # said without a connection, and when
        self._drain: wire.Drain | None = None
        self._heartbeat_s, self._next_beat = 1.0, 0.0
        loop.soon(lambda: loop.add(self))

    # ---- what the worker says -------------------------------------------------------------------

    def say(self, message: wire.FromWorker) -> None:
        """Sends a message under the present generation, or as soon as there is a connection."""
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed):
            message = msgspec.structs.replace(message, generation=max(1, self._lease.generation))
            self._lease.keep(message)
            if not self._is_registered:
                return  # the lease has it said again
            if self._drain is not None:
                self.beat_soon()  # the worker stays until an answer shows that this end was heard
        elif isinstance(message, wire.Drain):
            self._drain = message
            if not self._is_registered:
                return
            self.beat_soon()
        elif not self._is_registered:
            if len(self._held) < _HELD_MAX:
                self._held.append((message, process_clock().stamp()))
            return
        self._send(message)

    @property
    def is_up(self) -> bool:
        """Whether the coordinator has this worker registered, and there is a connection."""
        return self._is_registered

    def is_awaited(self, *, has_outputs: bool) -> bool:
        """Whether a job would lose work if the worker left now. Without a lease, no job counts on this worker."""
        return bool(self._lease.ends_ns and (has_outputs or self._owner.running() or self._lease.unheard()))

    def beat_soon(self) -> None:
        """Sends the next heartbeat early, because it has news. Those of a fifth of a second go together."""
        self._next_beat = min(self._next_beat, time.monotonic() + SOON_S)

    def _send(self, message: wire.FromWorker, stamp: int | None = None) -> None:
        if hasattr(message, "generation") and not isinstance(message, wire.Register):
            message = msgspec.structs.replace(message, generation=self._lease.generation)
        if self._connection is not None:
            try:
                self._connection.send(self._frames.encode(FROM_WORKER.encode(message), stamp))
            except OSError as error:
                self._break(str(error))
            except ProtocolError as error:  # in our message, so it is of no use to send it again
                self._owner.link_changed(f"cannot tell the coordinator of {type(message).__name__}: {error}", error)

    def _register(self) -> None:
        now_ns, facts = time.monotonic_ns(), self._facts
        running: list[RunningAttempt] = []
        if self._lease.ends_ns > now_ns:
            known = {one.attempt: one for one in self._owner.running()}
            known |= {attempt: RunningAttempt(attempt, 0) for attempt in self._lease.unheard() if attempt not in known}
            running = list(known.values())
        self._lease.register(now_ns)
        self._send(wire.Register(
            facts.name, self._lease.generation, facts.slots, facts.memory_bytes, facts.host, facts.addresses,
            tuple(running), facts.build,
        ))  # fmt: skip

    def _beat(self) -> None:
        self._next_beat = time.monotonic() + self._heartbeat_s
        sequence = self._lease.beat(time.monotonic_ns())
        files = self._owner.new_files(anew=sequence == 1)
        counts, disk = ({}, (0, 0)) if self._facts.counts is None else self._facts.counts.tell(anew=sequence == 1)
        self._send(wire.Heartbeat(1, sequence, tuple(self._owner.running()), 0, files, (), counts, disk))

    # ---- what the coordinator says ----------------------------------------------------------------

    def _stir(self, mask: int) -> None:
        connection = self._connection
        if connection is None:
            return
        if mask & select.POLLOUT:
            connection.go_on()
        while mask & ~select.POLLOUT and self._connection is connection:
            data = connection.receive()
            if data is None:
                return
            if not data:
                self._break(connection.end.value if connection.end is not None else "closed")
                return
            self._feed(data)

    def _feed(self, data: bytes) -> None:
        try:
            for payload in self._frames.feed(data):
                message = FROM_COORDINATOR.decode(payload)
                assert not isinstance(message, UnknownMessage)
                self._take(message)
        except ProtocolError as error:
            self._break(str(error))

    def _take(self, message: wire.FromCoordinator) -> None:
        match message:
            case wire.Registered():
                self._heartbeat_s = message.heartbeat_ns / 1e9
                again, held, self._held = self._lease.grant(message), self._held, []
                self._is_registered = True
                self._next_beat = time.monotonic() + self._heartbeat_s
                if self._drain is not None:  # before the ends of attempts, which free slots
                    self.say(self._drain)
                for one, stamp in held:  # early, because nobody listens to an attempt that has ended
                    self._send(one, stamp)
                for end in again:
                    self._send(end)
            case wire.Heard():
                self._lease.hear(message)
            case wire.LeaseLost():
                if message.generation == self._lease.generation and self._is_registered:
                    self._give_up("the coordinator has given this worker up")
                    self._register()
            case LedBy():
                self._break(f"another one leads, at {message.address}" if message.address else NOBODY_LEADS)
                if message.address:
                    self._redialler.turn_to(message.address)
            case wire.Goodbye():
                if self._lease.ends_ns:
                    self._give_up("the coordinator does not want this worker now")
                self._break(message.reason, REFUSED_S)
            case _ if getattr(message, "generation", self._lease.generation) == self._lease.generation:
                self._owner.take(message)

    def _give_up(self, why: str) -> None:
        self._is_registered = False
        self._lease.give_up()
        self._held.clear()
        self._owner.link_changed(f"all attempts end: {why}", None)
        self._owner.lose_lease()

    # ---- connections ------------------------------------------------------------------------------

    def _connected(self, known: Known) -> None:
        self._connection = known.connection
        self._frames = StampedFrames(process_clock(), FROM_COORDINATOR_BYTES_MAX, self._offset.hear)
        self._loop.watch(known.connection.fd, select.POLLIN, self._stir)
        self._owner.link_changed(f"connected to {known.peer.identity}", None)
        self._register()
        self._feed(known.rest)

    def _fail(self, error: MrcoreError) -> None:
        self._owner.link_changed(str(error), error)
        self._redialler.again()

    def _break(self, why: str, pause_s: float = 0.0) -> None:
        """Leaves a connection that has ended. The attempts go on. The next one comes after ``pause_s`` or later."""
        if self._connection is not None:
            self._connection.abort()  # a reset: the coordinator must not take it for the end of this process
            self._connection, self._is_registered = None, False
            self._owner.link_changed(f"the connection to the coordinator has ended: {why}", None)
            self._redialler.again(pause_s)

    def close(self, reason: str = "") -> None:
        """Says goodbye and ends the connection. Nothing is dialled any more."""
        self._loop.remove(self)
        self._redialler.close()
        if self._connection is not None:
            self._send(wire.Goodbye(self._lease.generation, reason))
        if self._connection is not None:
            self._connection.close()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next heartbeat, dial, or end of the lease."""
        now, due = time.monotonic(), list[float]()
        if self._is_registered:
            due.append(self._next_beat)
        if self._lease.ends_ns:
            due.append(self._lease.ends_ns / 1e9)
        waits = [one - now for one in due]
        if (dials_s := self._redialler.timeout_s) is not None:
            waits.append(dials_s)
        return max(0.0, min(waits)) if waits else None

    def work(self, now_ns: int) -> None:
        """Does what is due."""
        if self._lease.ends_ns and now_ns >= self._lease.ends_ns:
            self._give_up("the coordinator did not answer for as long as the lease")
            if self._connection is not None:
                self._break("it does not answer")
        if self._is_registered and time.monotonic() >= self._next_beat:
            self._beat()
        self._redialler.tick(now_ns)
        process_clock().wrong_ms = -(self._offset.wrong_ms or 0)
        self._watch.look([("the coordinator", self._offset.wrong_ms)], now_ns)

    def leave(self, error: BaseException | None) -> None:
        """Does nothing: the process ends, and the kernel closes the connection."""


def link_to(
    addresses: Sequence[Address], tokens: TokenSource, pin: bytes | None = None,
    note: Callable[[str], None] = lambda text: None,
) -> Callable[[EventLoop, Facts, LinkOwner], CoordinatorLink]:
    """Returns what makes the link of a worker to a coordinator on another machine.

    Args:
        addresses: of the coordinator. They are tried in their order.
        tokens: has one for workers.
        pin: the certificate that the coordinator must have; None: any, because the proofs decide.
        note: takes lines for the log.
    """

    def make(loop: EventLoop, facts: Facts, owner: LinkOwner) -> CoordinatorLink:
        me = Role.WORKER, facts.name
        return CoordinatorLink(
            loop, facts, owner, lambda connected, fail: Redialler(loop, addresses, me, tokens, connected, fail, pin),
            note,
        )  # fmt: skip

    return make
