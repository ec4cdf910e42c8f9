"""The connections of a cluster's coordinator, whose other sides have proved who they are: workers and drivers.

What a worker says is passed on when others can fetch from it, and no other worker has its name. Until then it is not
registered.

In each round of the loop, a peer is heard for :data:`ROUND_S` at most. So one that talks without an end keeps nobody
else waiting. Whatever goes wrong with what it says ends its own connection and no other.
"""

from __future__ import annotations

import collections
import contextlib
import select

from mrcore.distributed.blob_puller import piece_of
from mrcore.distributed.contained import contained
from mrcore.distributed.coordinator.loopback_workers import Refusal, loopback_refusal
from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.net.tcp import RECEIVE_BYTES, End
from mrcore.wire import cluster_messages as wire
from mrcore.wire import driver_messages as told
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.driver_messages import FROM_DRIVER, FROM_DRIVER_BYTES_MAX
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.cluster.clocks.offset import ClockOffset
    from mrcore.distributed.coordinator.driver_session import DriverSession
    from mrcore.distributed.coordinator.machine import Time
    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.executors.coordinator.session import Session
    from mrcore.net.greeting import Known, PeerConnection
    from mrcore.wire.blob_messages import AskPiece


TWIN_S = 4.0
"""A worker that was heard within this time lives: it sends a heartbeat every two seconds."""
ROUND_S = 0.02
"""Enough for all that an honest peer has said meanwhile."""
_PIECE_BYTES = 4 << 10  # of a worker, before a look at the clock: it may be 200 messages
WAITING_BYTES = 8 << 20
"""A worker gets no further pieces of blobs while it has so much to take: it asks for them in 100 bytes each."""
ASKS_MAX = 64
"""Pieces that it may ask for meanwhile. An honest worker asks for a few at a time."""


class WorkerEnd:
    """The connection of a worker.

    Attributes:
        addresses: of its data port, when it has said them.
        host: its machine, as it says.
    """

    def __init__(self, server: ClusterServer, known: Known) -> None:
        self._server = server
        self._connection = known.connection
        self._session: Session = server.coordinator.admit(known.connection, known.peer)
        self._unread: bytes | None = b""  # what it has said before it was reached; None: it was
        self._is_checked = False  # whether somebody looks if it can be reached
        self._frames = StampedFrames(server.clock, wire.FROM_WORKER_BYTES_MAX)
        self._heard = 0.0
        self._asks: collections.deque[AskPiece] = collections.deque()  # that have no answer yet
        self.addresses: tuple[str, ...] = ()
        self.host = ""

    @property
    def is_alive(self) -> bool:
        """Whether the worker was heard just now."""
        return self._session.open and self._server.time.monotonic() - self._heard < TWIN_S

    @property
    def stamp(self) -> int:
        """When the worker has written its last message."""
        return self._session.stamp

    @property
    def offset(self) -> ClockOffset:
        """By how much the clock of the worker is ahead."""
        return self._session.offset

    def stir(self, mask: int) -> None:
        """Handles events of poll(2)."""
        if mask & select.POLLOUT:
            self._connection.go_on()
        if self._asks:
            with self._contained():
                self._give()
        for data in _heard(self._connection, self._server.time, _PIECE_BYTES) if mask & ~select.POLLOUT else ():
            if not self._session.open:
                return
            if data:
                self.take(data)
            else:
                is_broken = self._connection.end is not End.ORDERLY
                self._server.coordinator.close(self._session, self._server.time.monotonic_ns(), is_broken=is_broken)

    def take(self, data: bytes) -> None:
        """Takes bytes."""
        with self._contained():
            self._heard = self._server.time.monotonic()
            if self._unread is None:
                self._server.coordinator.receive(self._session, data, self._server.time.monotonic_ns())
            else:
                self._wait(data)

    def _contained(self) -> contextlib.AbstractContextManager[None]:
        return contained(self._server, f"the connection of worker {self._session.worker}", self._leave)

    def ask(self, message: AskPiece) -> None:
        """Answers with a piece of a blob, as soon as the worker has taken most of what was sent before.

        Raises:
            ProtocolError: it asks for more and more, and takes little.
        """
        self._asks.append(message)
        if len(self._asks) > ASKS_MAX:
            raise ProtocolError("it asks for more than it takes")
        self._give()

    def _give(self) -> None:
        while self._asks and self._connection.waiting < WAITING_BYTES:
            piece = piece_of(self._server.blobs, self._asks.popleft())
            self._server.coordinator.say(self._session.worker, piece)

    def _leave(self) -> None:
        """Ends the connection as if it had broken, because the worker may be sound and come back."""
        self._server.coordinator.close(self._session, self._server.time.monotonic_ns(), is_broken=True)

    def _wait(self, data: bytes) -> None:
        """Keeps what the worker says until somebody has reached it.

        Raises:
            ProtocolError: it does not register first, or says too much meanwhile.
        """
        assert self._unread is not None
        self._unread += data
        if len(self._unread) > wire.FROM_WORKER_BYTES_MAX:
            raise ProtocolError("it says too much before it is registered")
        if self._is_checked:
            return
        for payload in self._frames.feed(data):
            message = wire.FROM_WORKER.decode(payload)
            if not isinstance(message, wire.Register):
                raise ProtocolError("it does not register first")
            self.addresses = message.addresses
            self.host = message.host
            self._is_checked = True
            self._check()
            return

    def _check(self) -> None:
        """Admits the worker when others can fetch from it, unless another one uses a copy of its directory."""
        twin = self._server.ends.get(self._session.worker)
        if twin is not None and twin.is_alive and twin.addresses != self.addresses:
            where = f" at {twin.addresses[0]}" if twin.addresses else ""
            self._admit(f"a worker{where} has the same name: name a directory with --dir that is no copy")
        elif not self.refuse_loopback():
            self._server.ports.check(self._session.worker, self.addresses, self._admit)

    def refuse_loopback(self) -> bool:
        """Ends the connection if readers on other machines would dial themselves; returns whether it has."""
        refusal = loopback_refusal(self._connection, self.addresses, self._server.public_host)
        if refusal is not None and self._session.open:
            self._refuse(refusal)
        return refusal is not None

    def _admit(self, why_not: str) -> None:
        """Passes on what the worker has said; or tells it why not, and ends the connection."""
        with self._contained():
            if self._unread is not None and self._session.open and not self.refuse_loopback():
                self._answer(self._unread, why_not)

    def _refuse(self, refusal: Refusal) -> None:
        self._unread = None
        self._server.note_refusal(self._session.worker, refusal.reason)
        goodbye = wire.Goodbye(0, clipped(refusal.reason, TEXT_MAX), refusal.public_host)
        with contextlib.suppress(OSError):  # it has not waited for the answer
            self._connection.send(self._frames.encode(wire.FROM_COORDINATOR.encode(goodbye)))
        self._server.coordinator.close(self._session, self._server.time.monotonic_ns())

    def _answer(self, data: bytes, why_not: str) -> None:
        now_ns = self._server.time.monotonic_ns()
        self._unread = None
        if why_not:
            self._refuse(Refusal(why_not))
        else:
            ends = self._server.ends
            for name in [name for name, end in ends.items() if not end._session.open]:  # workers come and go for ever
                del ends[name]
            ends[self._session.worker] = self
            self._server.refusals.pop(self._session.worker, None)
            self._server.coordinator.receive(self._session, data, now_ns)


def _heard(connection: PeerConnection, time: Time, size_max: int = RECEIVE_BYTES) -> Iterator[bytes]:
    """Yields what has come on a connection, until there is nothing more or the round is over. No bytes are its end."""
    end = time.monotonic() + ROUND_S
    while (data := connection.receive(size_max)) is not None:
        yield data
        if not data or time.monotonic() >= end:
            return


class DriverEnd:
    """The connection of a driver."""

    def __init__(self, server: ClusterServer, known: Known) -> None:
        self._server = server
        self._connection = known.connection
        self._who = known.peer.identity
        self._frames = StampedFrames(server.clock, FROM_DRIVER_BYTES_MAX)
        self._driver_session: DriverSession | None = None

    def stir(self, mask: int) -> None:
        """Handles events of poll(2)."""
        if mask & select.POLLOUT:
            self._connection.go_on()
        for data in _heard(self._connection, self._server.time) if mask & ~select.POLLOUT else ():
            if data:
                self.take(data)
            else:
                self._end()

    def take(self, data: bytes) -> None:
        """Takes bytes; the first message says which job it is."""
        with contained(self._server, f"the connection of driver {self._who}", self._end):
            try:
                self._take(data)
            except (AuthenticationError, ProtocolError) as error:
                self._server.note(f"refused driver {self._who}: {clipped(str(error), TEXT_MAX)}")
                self._end()

    def _take(self, data: bytes) -> None:
        if self._driver_session is None:
            for payload in self._frames.feed(data):
                message = FROM_DRIVER.decode(payload)
                if not isinstance(message, told.OpenJob):
                    raise ProtocolError("a driver does not open its job first")
                self._driver_session = self._server.driver_session(message.job)
                self._driver_session.open(message, self._connection)
                data = self._frames.take_rest()
                break
            else:
                return
        if self._driver_session.serves(self._connection):
            self._driver_session.receive(data)
        else:  # another driver has taken its place, and its words must not get between those of that one
            self._end()

    def _end(self) -> None:
        if self._driver_session is not None:
            self._driver_session.leave(self._connection)
        self._connection.abort()
