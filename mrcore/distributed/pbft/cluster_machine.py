"""The whole coordinator as a deterministic state machine: the same sequence of requests gives the same output.

Each replica of :mod:`mrcore.cluster.pbft` runs one. A Byzantine replica can send workers anything, but they act only on
output that f + 1 replicas agree on::

    timestamped requests --> ClusterServer, with in-memory connections --> the output for each client

**State.** A running server cannot be serialized. The state is therefore the ledger at the start of the current
incarnation (or *life*), plus all requests since, and restoring it replays them. When there are too many, all replicas
start a new incarnation, like a restarted coordinator: workers reconnect and continue their attempts.

The state also has a hash of all output, including the text of the scheduler's and the coordinator's errors. Rewording
one of these changes the hash that a later release computes when it replays stored requests.

**Keys** may be replaced while the coordinators are down, and older requests are replayed afterwards. A request's result
must therefore not depend on the current keys, so each request names the key that authorized its client. Replicas check
that this key is current before they vote for the request (:meth:`ClusterMachine.admits`).

**A bug** that a request triggers affects all replicas alike. They skip the request and start a new incarnation. The
requests of its batch are then run one at a time, so that those of other clients are not lost.

Because of the hash of the output, any nondeterminism keeps the replicas from agreeing on a checkpoint, which makes it
visible in tests.
"""

from __future__ import annotations

import hashlib
import itertools
from typing import NamedTuple, Protocol

import msgspec

from mrcore.distributed.contained import describe_exception
from mrcore.distributed.coordinator.machine import Machine
from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.pbft.clients import is_coordinator, key_of_client
from mrcore.distributed.pbft.membership import certificate
from mrcore.distributed.pbft.ordered_backend import (
    LocalBlobs,
    NoJournal,
    NoPorts,
    OrderedBackend,
    OrderTime,
    TaskReferences,
)
from mrcore.distributed.pbft.ordered_connection import OrderedConnection
from mrcore.distributed.pbft.receipts import certified
from mrcore.distributed.pbft.step_loop import StepLoop
from mrcore.errors import ProtocolError
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.process_clock import ProcessClock
from mrcore.net.signatures import SignatureVerifier
from mrcore.net.tcp import End
from mrcore.scheduler.config import SchedulerConfig
from mrcore.wire.greetings import SUPPORTED_VERSIONS, Role
from mrcore.wire.handshake import Peer
from mrcore.wire.ordered_messages import (
    DONE,
    PIECE_BYTES_MAX,
    REFUSED,
    UNKNOWN,
    Ending,
    Noticed,
    Words,
    decode_ordered,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.messages import Request
    from mrcore.distributed.pbft.membership import Membership
    from mrcore.distributed.pbft.receipts import Output
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.ordered_messages import Introduction

EVENTS_BYTES = 4 << 20
"""A new incarnation starts once the logged requests exceed both this size and twice the size of the ledger."""

AWAY_NS = 12 * 3600 * 10**9
"""A connection is closed after this long without a request, and one with an older number is refused.

A connection's number is its start time. Replicas remember a client's executed requests for twice this long
(``PbftConfig.client_ns``), so a Byzantine coordinator cannot replay old requests once they are forgotten.
"""

BUSY_NS = 250_000_000
QUIET_NS = 2_000_000_000
"""The interval between clock ticks while a job is running, and otherwise."""


class MachineEffects(LocalBlobs, Protocol):
    """The state machine's side effects. They return nothing, so they cannot influence its state."""

    def emit_output(self, client: str, connection: int, number: int, data: bytes, *, is_over: bool) -> None:
        """Sends a numbered piece of output to a client. A replay may send it again with the same number."""
        ...

    def forget(self) -> None:
        """Called before a replay, which emits all output again."""
        ...

    def note(self, text: str) -> None: ...


class Facts(NamedTuple):
    """The configuration of the state machine. It is identical on all replicas, except for the tokens.

    Attributes:
        secret: the secret from which job keys are derived.
        members: the public keys of the coordinators, and those that authorize clients.
    """

    secret: bytes
    members: Membership
    tokens: TokenSource
    scheduler: SchedulerConfig = SchedulerConfig()


class _Life(msgspec.Struct, frozen=True, array_like=True):
    """The state at the start of an incarnation."""

    ledger: bytes
    time_ns: int
    stamp: int  # the last timestamp issued
    said: bytes  # the hash chain of all output so far


class _Step(msgspec.Struct, frozen=True, array_like=True):
    """Requests that were ordered together."""

    time_ns: int
    requests: tuple[tuple[str, bytes], ...]  # (client name, request data)


class _State(msgspec.Struct, frozen=True, array_like=True, tag="cluster1"):
    life: _Life
    steps: list[_Step]
    said: bytes  # the current output hash, so that replicas detect divergence


class _Caller:
    """A client's ordered connection, as the state machine tracks it."""

    __slots__ = ("authority", "connection", "gone", "heard_ns", "name", "number", "said")

    def __init__(self, name: str, number: int, authority: bytes, connection: OrderedConnection) -> None:
        self.name = name
        self.number = number
        self.authority = authority
        self.connection = connection
        # The number of output pieces so far, and the time of the client's last request.
        self.said = 0
        self.heard_ns = 0
        self.gone: dict[str, bool] = {}  # the coordinators that lost the client, and whether the connection broke


class ClusterMachine:
    """Runs a :class:`ClusterServer` deterministically, driven only by the ordered requests.

    Args:
        facts: the configuration that all replicas share.
        outside: receives the output and other side effects.

    Attributes:
        output_hash: a hash chain of all output sent to clients.
    """

    def __init__(self, facts: Facts, outside: MachineEffects) -> None:
        self._facts = facts
        self._outside = outside
        self._signatures = SignatureVerifier()
        self._start_incarnation(_Life(b"", 0, 0, b""))

    def _start_incarnation(self, life: _Life) -> None:
        """Starts a fresh server from the given state, discarding the previous one."""
        facts = self._facts
        self._life = life
        self._steps = list[_Step]()
        self._size = 0
        self.output_hash = life.said
        self._callers: dict[str, _Caller] = {}
        self._fds = itertools.count(1)
        self._time = OrderTime(life.time_ns)
        self._loop = StepLoop()
        self._clock = ProcessClock(self._time.time_ns, life.stamp)
        machine = Machine(self._time, self._clock, self._loop, NoPorts(), TaskReferences(), NoJournal)
        size = len(facts.members.coordinators)
        self._backend = OrderedBackend(life.ledger, facts.secret, size, self._outside)
        options = ServerOptions(b"", (), facts.tokens, self._outside.note, facts.scheduler)
        self._server = ClusterServer(options, self._backend, machine)
        self._loop.run(life.time_ns)

    def _restart_from_ledger(self) -> None:
        """Closes the server, and starts a fresh one from a snapshot of its ledger (the scheduler's durable state)."""
        ledger = self._server.coordinator.scheduler.snapshot()
        self._server.close()
        self._flush_all_output()
        self._start_incarnation(_Life(ledger, self._time.now_ns, self._clock.last, self.output_hash))

    @property
    def pause_ns(self) -> int:
        """How long the log may be idle before a request is needed to advance the time, or 0 for no limit."""
        if any(not job.outcome for job in self._server.coordinator.scheduler.ledger.jobs.values()):
            return BUSY_NS
        return QUIET_NS if self._callers else 0

    @property
    def callers(self) -> dict[str, int]:
        """The connection number of each connected client, by client name."""
        return {name: caller.number for name, caller in self._callers.items()}

    def metrics(self) -> str:
        """Returns the cluster's metrics. This has no side effects, so it need not go through consensus."""
        return self._server.metrics.text()

    def outputs(self, step: str) -> tuple[Output, ...]:
        """Returns the size and digest of each task output of a step, or nothing if it is incomplete or has ended."""
        job = self._server.coordinator.scheduler.ledger.jobs.get(step)
        if job is None or job.outcome or any(attempt < 0 for attempt in job.stages[-1].attempts):
            return ()
        return certified(job.stages[-1])

    # ---- states -----------------------------------------------------------------------------------

    def snapshot(self) -> bytes:
        """Returns the state. It is the same at all replicas that have run the same requests."""
        if self._size > max(EVENTS_BYTES, 2 * len(self._life.ledger)):
            self._restart_from_ledger()
        return msgspec.msgpack.encode(_State(self._life, self._steps, self.output_hash))

    def restore(self, data: bytes) -> None:
        """Restores a snapshot from any replica by replaying its requests."""
        state = msgspec.msgpack.decode(data, type=_State)
        self._outside.forget()
        self._start_incarnation(state.life)
        for step in state.steps:
            self._run(step)
            self._log_step(step)

    def _log_step(self, step: _Step) -> None:
        """Adds an executed batch to the requests that a snapshot replays."""
        self._steps.append(step)
        self._size += sum([len(data) + 100 for _, data in step.requests])

    # ---- requests ---------------------------------------------------------------------------------

    def admits(self, request: Request) -> bool:
        """Returns whether a request may be ordered: it must name a current key for its role. Has no side effects."""
        try:
            message = decode_ordered(request.data)
        except ProtocolError:
            return True  # executing it returns REFUSED to the client
        if not isinstance(message, Words):
            return True
        members = self._facts.members
        keys = {Role.WORKER.value: members.join, Role.DRIVER.value: members.submit}
        if message.introduction is None:
            return message.authority in keys.values()
        return message.authority == keys.get(message.introduction.role)

    def execute(self, time_ns: int, requests: Sequence[Request]) -> list[bytes]:
        """Executes a batch of ordered requests, and returns the result of each."""
        step = _Step(time_ns, tuple([(request.client, request.data) for request in requests]))
        try:
            results = self._run(step)
        except Exception as error:
            # Roll back by replaying the earlier requests, and then isolate the failing one.
            self.restore(msgspec.msgpack.encode(_State(self._life, self._steps, b"")))
            if len(requests) > 1:
                return [self.execute(time_ns, [request])[0] for request in requests]
            self._outside.note(f"skipped a request that cannot be executed: {describe_exception(error)}")
            self._restart_from_ledger()
            return [REFUSED]
        self._log_step(step)
        return results

    def _run(self, step: _Step) -> list[bytes]:
        """Advances the time, feeds a batch of requests to the server, emits its output, and returns the results."""
        now_ns = max(self._time.now_ns, step.time_ns)
        self._time.now_ns = now_ns
        for caller in [caller for caller in self._callers.values() if now_ns - caller.heard_ns > AWAY_NS]:
            self._end(caller, End.RESET)
        results = [self._execute_request(client, data) for client, data in step.requests]
        self._loop.run(self._time.now_ns)
        self._flush_all_output()
        return results

    def _execute_request(self, client: str, data: bytes) -> bytes:
        """Decodes and executes one request: a client's data, or a coordinator's report of lost clients.

        Returns ``DONE``, ``REFUSED`` or ``UNKNOWN``.
        """
        try:
            message = decode_ordered(data)
        except ProtocolError:
            return REFUSED
        if isinstance(message, Words):
            return self._receive_client_data(client, message)
        return self._handle_lost_clients(client, message) if is_coordinator(client) else REFUSED

    def _receive_client_data(self, client: str, message: Words) -> bytes:
        """Feeds a client's bytes to the server, opening its connection first if it is new.

        Returns ``DONE``, ``REFUSED`` if the client is not admitted, or ``UNKNOWN`` for a stale or unknown connection.
        """
        caller = self._callers.get(client)
        if caller is None or caller.number < message.connection:
            if message.introduction is None:
                return UNKNOWN
            if abs(message.connection * 1000 - self._time.now_ns) > AWAY_NS:
                return REFUSED
            if not self._is_authorized(client, message.introduction, message.authority):
                return REFUSED
            if caller is not None:
                self._end(caller, End.RESET)
            caller = self._open(client, message.connection, message.introduction, message.authority)
        elif caller.number > message.connection or caller.authority != message.authority:
            return UNKNOWN
        caller.heard_ns = self._time.now_ns
        caller.connection.arrive(message.data)
        self._loop.signal_readable(caller.connection.fd)
        if message.ending is not Ending.NOT:
            self._end(caller, End.ORDERLY if message.ending is Ending.ORDERLY else End.RESET)
        return DONE

    def _is_authorized(self, client: str, introduction: Introduction, authority: bytes) -> bool:
        """Returns whether ``authority`` has certified the client's key as that of a worker or driver."""
        role = Role(introduction.role)
        if role not in (Role.WORKER, Role.DRIVER):
            return False
        return self._signatures.holds(
            authority, certificate(role, introduction.identity, key_of_client(client)), introduction.certificate
        )

    def _open(self, client: str, number: int, who: Introduction, authority: bytes) -> _Caller:
        """Creates an in-memory connection for a client, and hands it to the server."""
        connection = OrderedConnection(next(self._fds), self._loop.watch)
        caller = _Caller(client, number, authority, connection)
        self._callers[client] = caller
        self._backend.admit(
            AuthenticatedConnection(
                connection, Peer(Role(who.role), who.identity, SUPPORTED_VERSIONS.newest, is_newer=False), b""
            )
        )
        return caller

    def _end(self, caller: _Caller, end: End) -> None:
        """Signals the end of a connection to the server, flushes its output, and removes the client."""
        if not caller.connection.has_ended:
            caller.connection.end = end
            self._loop.signal_readable(caller.connection.fd)
        self._flush_output(caller)
        del self._callers[caller.name]

    def _handle_lost_clients(self, coordinator: str, message: Noticed) -> bytes:
        """Records that a coordinator has lost its connections to some clients.

        Up to f coordinators may be faulty, so a client is disconnected only after f + 1 have reported it.
        """
        needed = self._facts.members.faulty + 1
        for client, number, is_broken in message.gone:
            caller = self._callers.get(client)
            if caller is None or caller.number != number:
                continue
            caller.gone[coordinator] = is_broken
            if len(caller.gone) >= needed:
                is_orderly = len([was_broken for was_broken in caller.gone.values() if not was_broken]) >= needed
                self._end(caller, End.ORDERLY if is_orderly else End.RESET)
        return DONE

    # ---- output -------------------------------------------------------------------------------

    def _flush_all_output(self) -> None:
        for caller in list(self._callers.values()):
            self._flush_output(caller)
            if caller.connection.has_ended:
                del self._callers[caller.name]

    def _flush_output(self, caller: _Caller) -> None:
        """Emits a client's pending output as numbered pieces, and adds each to the hash chain."""
        data = caller.connection.take()
        is_over = caller.connection.has_ended
        for start in range(0, max(len(data), int(is_over)), PIECE_BYTES_MAX):
            piece = data[start : start + PIECE_BYTES_MAX]
            caller.said += 1
            hasher = hashlib.sha256(self.output_hash + f"{caller.name} {caller.number} {caller.said} ".encode())
            hasher.update(piece)
            self.output_hash = hasher.digest()
            is_last = is_over and start + PIECE_BYTES_MAX >= len(data)
            self._outside.emit_output(caller.name, caller.number, caller.said, piece, is_over=is_last)
