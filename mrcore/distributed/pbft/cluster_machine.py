"""The whole coordinator of a cluster as a function of requests: the same ones in the same order lead to the same words.

Each replica of :mod:`mrcore.cluster.pbft` has one. A liar among them can say to workers what he likes: they do
what f + 1 replicas say::

    requests, each with a time --> ClusterServer, with connections that have no sockets --> what is said to each client

**States.** A server cannot be put into bytes as it is. So a state is the ledger with which its *life* has begun, and
all requests since. Whoever gets a state plays them again. When they have become too many, all replicas begin a new
life, as a coordinator does that starts again: workers connect anew, and go on with what they run.

**Keys** may be replaced while the coordinators are down, and requests from before then run again. So what a request
comes to does not depend on today's keys: it names the key that has let its client in. Whether that key counts, replicas
ask before they vote for the request (:meth:`ClusterMachine.admits`).

**A defect** that a request brings to light hits all replicas alike. They leave the request out, and begin a new life.
Requests that were ordered together then run one by one, because the others are those of innocent clients.
"""

from __future__ import annotations

import hashlib
import itertools
from typing import NamedTuple, Protocol

import msgspec

from mrcore.distributed.contained import told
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
from mrcore.net.greeting import Known
from mrcore.net.process_clock import ProcessClock
from mrcore.net.signatures import SignatureVerifier
from mrcore.net.tcp import End
from mrcore.scheduler.config import SchedulerConfig
from mrcore.wire.greetings import SPOKEN, Role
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
"""A new life begins when the requests of this one have more bytes, and more than twice those of its ledger."""

AWAY_NS = 12 * 3600 * 10**9
"""A connection ends on which a client says nothing for so long, and none begins whose number is older.

Replicas remember for twice as long which requests of a client have run (``PbftConfig.client_ns``). So a coordinator
that has kept old ones cannot have them run again when they are forgotten.
"""

BUSY_NS = 250_000_000
QUIET_NS = 2_000_000_000
"""The time between two looks at the clock while a job runs, and otherwise."""


class Outside(LocalBlobs, Protocol):
    """What a machine has around it. Nothing of it comes back."""

    def say(self, client: str, connection: int, number: int, data: bytes, *, is_over: bool) -> None:
        """Has something said to a client. It may be said again, with the same number."""
        ...

    def forget(self) -> None:
        """Hears that all will be said again."""
        ...

    def note(self, text: str) -> None: ...


class Facts(NamedTuple):
    """What is the same at all replicas, but for the tokens.

    Attributes:
        secret: keys of jobs are made from it.
        members: whose words count.
    """

    secret: bytes
    members: Membership
    tokens: TokenSource
    scheduler: SchedulerConfig = SchedulerConfig()


class _Life(msgspec.Struct, frozen=True, array_like=True):
    """What a life begins with."""

    ledger: bytes
    time_ns: int
    stamp: int  # the last one that was given
    said: bytes  # a hash of all that was said


class _Step(msgspec.Struct, frozen=True, array_like=True):
    """Requests that were ordered together."""

    time_ns: int
    requests: tuple[tuple[str, bytes], ...]  # clients, and what they want


class _State(msgspec.Struct, frozen=True, array_like=True, tag="cluster1"):
    life: _Life
    steps: list[_Step]
    said: bytes  # as it is now, so that replicas notice if one has said something else


class _Caller:
    """A client's connection."""

    __slots__ = ("authority", "connection", "gone", "heard_ns", "name", "number", "said")

    def __init__(self, name: str, number: int, authority: bytes, connection: OrderedConnection) -> None:
        self.name = name
        self.number = number
        self.authority = authority
        self.connection = connection
        # pieces, and when the client has said something
        self.said = 0
        self.heard_ns = 0
        self.gone: dict[str, bool] = {}  # coordinators that do not hear it any more, and whether it broke


class ClusterMachine:
    """See the module.

    Args:
        facts: see there.
        outside: see there.

    Attributes:
        said: a hash of all that was said to clients.
    """

    def __init__(self, facts: Facts, outside: Outside) -> None:
        self._facts = facts
        self._outside = outside
        self._signatures = SignatureVerifier()
        self._begin(_Life(b"", 0, 0, b""))

    def _begin(self, life: _Life) -> None:
        """Begins a life. The one before is closed."""
        facts = self._facts
        self._life = life
        self._steps = list[_Step]()
        self._size = 0
        self.said = life.said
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

    def _begin_again(self) -> None:
        """Closes this life, and begins the next one with what it has come to."""
        ledger = self._server.coordinator.scheduler.snapshot()
        self._server.close()
        self._speak()
        self._begin(_Life(ledger, self._time.now_ns, self._clock.last, self.said))

    @property
    def pause_ns(self) -> int:
        """After so much time without a request, one is needed that tells the time; 0: none is."""
        if any(not job.outcome for job in self._server.coordinator.scheduler.ledger.jobs.values()):
            return BUSY_NS
        return QUIET_NS if self._callers else 0

    @property
    def callers(self) -> dict[str, int]:
        """The clients that it speaks with, and the numbers of their connections."""
        return {name: one.number for name, one in self._callers.items()}

    def metrics(self) -> str:
        """Returns the metrics of the cluster. That changes nothing, so a replica may ask by itself."""
        return self._server.metrics.text()

    def outputs(self, step: str) -> tuple[Output, ...]:
        """Returns what the tasks of a step have come to; nothing if they are not all done."""
        job = self._server.coordinator.scheduler.ledger.jobs.get(step)
        if job is None or job.outcome or any(attempt < 0 for attempt in job.stages[-1].attempts):
            return ()
        return certified(job.stages[-1])

    # ---- states -----------------------------------------------------------------------------------

    def snapshot(self) -> bytes:
        """Returns the state. It is the same at all replicas that have run the same requests."""
        if self._size > max(EVENTS_BYTES, 2 * len(self._life.ledger)):
            self._begin_again()
        return msgspec.msgpack.encode(_State(self._life, self._steps, self.said))

    def restore(self, data: bytes) -> None:
        """Goes on from a state of this or another replica."""
        state = msgspec.msgpack.decode(data, type=_State)
        self._outside.forget()
        self._begin(state.life)
        for step in state.steps:
            self._run(step)
            self._keep(step)

    def _keep(self, step: _Step) -> None:
        self._steps.append(step)
        self._size += sum([len(data) + 100 for _, data in step.requests])

    # ---- requests ---------------------------------------------------------------------------------

    def admits(self, request: Request) -> bool:
        """Whether a request may be ordered now: its words name a key that lets such clients in. It changes nothing."""
        try:
            words = decode_ordered(request.data)
        except ProtocolError:
            return True  # its client hears that it is refused
        if not isinstance(words, Words):
            return True
        members = self._facts.members
        keys = {Role.WORKER.value: members.join, Role.DRIVER.value: members.submit}
        if words.introduction is None:
            return words.authority in keys.values()
        return words.authority == keys.get(words.introduction.role)

    def execute(self, time_ns: int, requests: Sequence[Request]) -> list[bytes]:
        """Runs requests that were ordered together; returns what each has come to."""
        step = _Step(time_ns, tuple([(one.client, one.data) for one in requests]))
        try:
            results = self._run(step)
        except Exception as error:
            self.restore(msgspec.msgpack.encode(_State(self._life, self._steps, b"")))
            if len(requests) > 1:
                return [self.execute(time_ns, [one])[0] for one in requests]
            self._outside.note(f"skipped a request that cannot be executed: {told(error)}")
            self._begin_again()
            return [REFUSED]
        self._keep(step)
        return results

    def _run(self, step: _Step) -> list[bytes]:
        now_ns = max(self._time.now_ns, step.time_ns)
        self._time.now_ns = now_ns
        for caller in [one for one in self._callers.values() if now_ns - one.heard_ns > AWAY_NS]:
            self._end(caller, End.RESET)
        results = [self._take(client, data) for client, data in step.requests]
        self._loop.run(self._time.now_ns)
        self._speak()
        return results

    def _take(self, client: str, data: bytes) -> bytes:
        try:
            message = decode_ordered(data)
        except ProtocolError:
            return REFUSED
        if isinstance(message, Words):
            return self._hear(client, message)
        return self._notice(client, message) if is_coordinator(client) else REFUSED

    def _hear(self, client: str, words: Words) -> bytes:
        caller = self._callers.get(client)
        if caller is None or caller.number < words.connection:
            if words.introduction is None:
                return UNKNOWN
            if abs(words.connection * 1000 - self._time.now_ns) > AWAY_NS:
                return REFUSED
            if not self._is_let_in(client, words.introduction, words.authority):
                return REFUSED
            if caller is not None:
                self._end(caller, End.RESET)
            caller = self._open(client, words.connection, words.introduction, words.authority)
        elif caller.number > words.connection or caller.authority != words.authority:
            return UNKNOWN
        caller.heard_ns = self._time.now_ns
        caller.connection.arrive(words.data)
        self._loop.stir(caller.connection.fd)
        if words.ending is not Ending.NOT:
            self._end(caller, End.ORDERLY if words.ending is Ending.ORDERLY else End.RESET)
        return DONE

    def _is_let_in(self, client: str, who: Introduction, authority: bytes) -> bool:
        role = Role(who.role)
        if role not in (Role.WORKER, Role.DRIVER):
            return False
        return self._signatures.holds(
            authority, certificate(role, who.identity, key_of_client(client)), who.certificate
        )

    def _open(self, client: str, number: int, who: Introduction, authority: bytes) -> _Caller:
        connection = OrderedConnection(next(self._fds), self._loop.watch)
        caller = _Caller(client, number, authority, connection)
        self._callers[client] = caller
        self._backend.admit(Known(connection, Peer(Role(who.role), who.identity, SPOKEN.newest, is_newer=False), b""))
        return caller

    def _end(self, caller: _Caller, how: End) -> None:
        """Lets the server see the end of a connection."""
        if not caller.connection.has_ended:
            caller.connection.end = how
            self._loop.stir(caller.connection.fd)
        self._say(caller)
        del self._callers[caller.name]

    def _notice(self, coordinator: str, message: Noticed) -> bytes:
        """Hears that a coordinator does not hear some clients. One may lie, so f + 1 have to say it."""
        needed = self._facts.members.faulty + 1
        for client, number, is_broken in message.gone:
            caller = self._callers.get(client)
            if caller is None or caller.number != number:
                continue
            caller.gone[coordinator] = is_broken
            if len(caller.gone) >= needed:
                is_sure = len([one for one in caller.gone.values() if not one]) >= needed
                self._end(caller, End.ORDERLY if is_sure else End.RESET)
        return DONE

    # ---- what is said -------------------------------------------------------------------------------

    def _speak(self) -> None:
        for caller in list(self._callers.values()):
            self._say(caller)
            if caller.connection.has_ended:
                del self._callers[caller.name]

    def _say(self, caller: _Caller) -> None:
        data = caller.connection.take()
        is_over = caller.connection.has_ended
        for start in range(0, max(len(data), int(is_over)), PIECE_BYTES_MAX):
            piece = data[start : start + PIECE_BYTES_MAX]
            caller.said += 1
            hashed = hashlib.sha256(self.said + f"{caller.name} {caller.number} {caller.said} ".encode())
            hashed.update(piece)
            self.said = hashed.digest()
            is_last = is_over and start + PIECE_BYTES_MAX >= len(data)
            self._outside.say(caller.name, caller.number, caller.said, piece, is_over=is_last)
