"""Stands in for the coordinator toward the processes on this machine that run the attempts of one job.

They speak the same protocol as the workers of a job on a single machine, so they need not know where its coordinator
is. There is no scheduler here: the coordinator has decided what runs on this machine, and each process gets one attempt
after the other. :class:`mrcore.executors.local.local_supply.LocalSupply` starts the processes and watches them.
"""

from __future__ import annotations

import collections
import os
import time
from typing import Protocol

import msgspec

from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.executors.coordinator.session import Session
from mrcore.net.process_clock import process_clock
from mrcore.wire import cluster_messages as wire
from mrcore.wire.greetings import NONCE_BYTES, Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.executors.coordinator.session import Connection

GENERATION = 1
"""Each process registers once. The generations of the coordinator are the business of the connection to it."""
_LEASE_NS = 10_000_000_000
_HEARTBEAT_NS = 500_000_000
_STOPPED_NS = 15_000_000_000
"""How long a process may be stopped. If all of this machine stands still, the worker's own lease ends before that."""


class ProxyOwner(Protocol):
    """Runs the attempts of a job here."""

    def began(self, worker: str, attempt: AttemptId) -> None:
        """A process was told to run an attempt."""
        ...

    def heard(self, worker: str, message: wire.FromWorker) -> None:
        """A process has said something."""
        ...

    def broke_off(self, worker: str) -> None:
        """A process breaks the protocol: code in it has used our connection."""
        ...


class CoordinatorProxy:
    """Stands in for the coordinator; the methods are those that a supply calls of a coordinator.

    Args:
        token: the secret of these processes.
        owner: is told what they do.
    """

    def __init__(self, token: bytes, owner: ProxyOwner) -> None:
        self._token = token
        self._owner = owner
        self._waiting: collections.deque[wire.StartAttempt] = collections.deque()
        self._free: dict[str, Session] = {}
        self._busy: dict[AttemptId, Session] = {}
        self._heard_ns: dict[str, int] = {}  # when a process last spoke, or was known to work

    @property
    def waiting(self) -> int:
        """How many attempts wait for a process."""
        return len(self._waiting)

    def start(self, start: wire.StartAttempt) -> None:
        """Gives an attempt to the next process that is free."""
        self._waiting.append(msgspec.structs.replace(start, generation=GENERATION))
        self._give()

    def cancel(self, message: wire.CancelAttempt) -> bool:
        """Tells the process of an attempt to stop it. Returns False if no process has got the attempt yet."""
        session = self._busy.get(message.attempt)
        if session is not None:
            self._send(session, msgspec.structs.replace(message, generation=GENERATION))
            return True
        self._waiting = collections.deque(one for one in self._waiting if one.attempt != message.attempt)
        return False

    def _give(self) -> None:
        while self._waiting and self._free:
            worker, session = self._free.popitem()
            start = self._waiting.popleft()
            self._busy[start.attempt] = session
            self._owner.began(worker, start.attempt)
            self._send(session, start)

    def _send(self, session: Session, message: wire.FromCoordinator) -> None:
        try:
            session.send([message])
        except OSError:  # its end is noticed, and its attempt is over then
            self._owner.broke_off(session.worker)

    # ---- what a supply calls ------------------------------------------------------------------

    def accept(self, connection: Connection, now_ns: int) -> Session:
        """Takes the connection of a process."""
        nonce = os.urandom(NONCE_BYTES)
        handshake = Handshake(Role.COORDINATOR, "worker", self._token, nonce, now_ns + TIMEOUT_NS)
        handshake.handle_start(now_ns)
        return Session(connection, process_clock(), handshake)

    def receive(self, session: Session, data: bytes, now_ns: int) -> None:
        """Takes bytes of a process."""
        try:
            for message in session.receive(data, now_ns) if session.open else ():
                self._take(session, message)
        except (AuthenticationError, ProtocolError, OSError):
            self._owner.broke_off(session.worker)

    def _take(self, session: Session, message: wire.FromWorker) -> None:
        self._heard_ns[session.worker] = time.monotonic_ns()
        if isinstance(message, wire.Register):
            session.generation = GENERATION
            session.send([wire.Registered(GENERATION, _LEASE_NS, _HEARTBEAT_NS)])
            self._free[session.worker] = session
        self._owner.heard(session.worker, message)
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed):
            self._busy.pop(message.attempt, None)
            self._free[session.worker] = session
        self._give()

    def close(self, session: Session, now_ns: int) -> None:
        """Ends the connection of a process. A second call does nothing."""
        if session.open:
            session.open = False
            session.connection.close()
            self._free.pop(session.worker, None)
            self._heard_ns.pop(session.worker, None)
            self._busy = {attempt: busy for attempt, busy in self._busy.items() if busy is not session}

    def process_ended(self, session: Session, text: str, record: bytes, now_ns: int) -> None:
        """Ends the connection of a dead process. The supply tells its owner what it ran."""
        self.close(session, now_ns)

    def keep_alive(self, session: Session, running: Sequence[AttemptId], now_ns: int) -> None:
        """Notes that a silent process works, because the system says so."""
        self._heard_ns[session.worker] = now_ns

    def is_lost(self, worker: str) -> bool:
        """Whether a process has been stopped for so long that it has to be killed."""
        now_ns = time.monotonic_ns()
        return now_ns - self._heard_ns.get(worker, now_ns) > _STOPPED_NS
