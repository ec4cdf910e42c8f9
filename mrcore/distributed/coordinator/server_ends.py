"""The coordinator's handlers for authenticated connections from workers and drivers.

A worker is registered only once its data port is known to be reachable and no other worker has its name. Until then,
its messages are buffered.

Each loop iteration reads from one peer for at most :data:`ROUND_S`, so a peer that floods the coordinator cannot starve
the others. An error caused by a peer's messages closes only that peer's connection.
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
from mrcore.wire import driver_messages as driver_wire
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.driver_messages import FROM_DRIVER, FROM_DRIVER_BYTES_MAX
from mrcore.wire.greetings import Role
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.cluster.clocks.offset import ClockOffset
    from mrcore.distributed.coordinator.driver_session import DriverSession
    from mrcore.distributed.coordinator.machine import Time
    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.executors.coordinator.session import Session
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection
    from mrcore.wire.blob_messages import AskPiece


WORKER_ALIVE_S = 4.0
"""A worker counts as alive if it sent data within this time. Workers send a heartbeat every two seconds."""
ROUND_S = 0.02
"""The time limit for reading from one peer per loop iteration. It is enough to drain a well-behaved peer."""
_PIECE_BYTES = 4 << 10  # bytes read from a worker between clock checks, which may be 200 messages
WAITING_BYTES = 8 << 20
"""A worker is sent no more blob pieces while this many bytes are queued for it. A request is only 100 bytes."""
PIECE_REQUESTS_MAX = 64
"""The limit on a worker's unanswered piece requests. A well-behaved worker requests a few at a time."""


class WorkerEnd:
    """The coordinator's end of a worker's connection.

    Attributes:
        addresses: the addresses of the worker's data port, once it has registered them.
        host: the host name that the worker reported.
    """

    def __init__(self, server: ClusterServer, authenticated: AuthenticatedConnection) -> None:
        self._server = server
        self._connection = authenticated.connection
        self._session: Session = server.coordinator.admit(authenticated.connection, authenticated.peer)
        self._unread: bytes | None = b""  # bytes buffered during the admission check; None after it
        self._is_checked = False  # whether the admission check has started
        self._frames = StampedFrames(server.clock, wire.FROM_WORKER_BYTES_MAX)
        self._last_received = 0.0
        self._piece_requests: collections.deque[AskPiece] = collections.deque()  # unanswered piece requests
        self.addresses: tuple[str, ...] = ()
        self.host = ""

    @property
    def is_alive(self) -> bool:
        """Whether the connection is open and the worker has sent data recently."""
        return self._session.open and self.silent_s < WORKER_ALIVE_S

    @property
    def silent_s(self) -> float:
        """The time since the worker has last sent data."""
        return self._server.time.monotonic() - self._last_received

    @property
    def stamp(self) -> int:
        """The timestamp of the worker's latest message."""
        return self._session.stamp

    @property
    def offset(self) -> ClockOffset:
        """How far the worker's clock is ahead of the coordinator's."""
        return self._session.offset

    def handle_poll_events(self, mask: int) -> None:
        """Handles events of poll(2)."""
        if mask & select.POLLOUT:
            self._connection.on_writable()
        if self._piece_requests:
            with self._contained():
                self._send_pieces()
        for data in (
            _read_available(self._connection, self._server.time, _PIECE_BYTES) if mask & ~select.POLLOUT else ()
        ):
            if not self._session.open:
                return
            if data:
                self.take(data)
            else:
                is_broken = self._connection.end is not End.ORDERLY
                self._server.coordinator.close(self._session, self._server.time.monotonic_ns(), is_broken=is_broken)

    def take(self, data: bytes) -> None:
        """Passes bytes from the worker to the coordinator, or buffers them until the worker is admitted."""
        with self._contained():
            self._last_received = self._server.time.monotonic()
            self._server.last_heard_s[Role.WORKER] = self._last_received
            if self._unread is None:
                self._server.coordinator.receive(self._session, data, self._server.time.monotonic_ns())
            else:
                self._buffer_until_admitted(data)

    def _contained(self) -> contextlib.AbstractContextManager[None]:
        """Returns a context manager that logs an exception and closes only this worker's connection."""
        return contained(self._server, f"the connection of worker {self._session.worker}", self._close_as_broken)

    def ask(self, message: AskPiece) -> None:
        """Queues a request for a blob piece, which is answered once the send buffer has drained enough.

        Raises:
            ProtocolError: the worker keeps requesting pieces without reading them.
        """
        self._piece_requests.append(message)
        if len(self._piece_requests) > PIECE_REQUESTS_MAX:
            raise ProtocolError("the worker requests file chunks faster than it reads them")
        self._send_pieces()

    def _send_pieces(self) -> None:
        """Answers queued piece requests until the send buffer is full."""
        while self._piece_requests and self._connection.waiting < WAITING_BYTES:
            piece = piece_of(self._server.blobs, self._piece_requests.popleft())
            self._server.coordinator.say(self._session.worker, piece)

    def _close_as_broken(self) -> None:
        """Closes the connection as if it had broken, because the worker may be healthy and reconnect."""
        self._server.coordinator.close(self._session, self._server.time.monotonic_ns(), is_broken=True)

    def _buffer_until_admitted(self, data: bytes) -> None:
        """Buffers bytes from a worker that is not admitted yet, and starts the check when it registers.

        Raises:
            ProtocolError: the first message is not a registration, or the buffer limit is exceeded.
        """
        assert self._unread is not None
        self._unread += data
        if len(self._unread) > wire.FROM_WORKER_BYTES_MAX:
            raise ProtocolError("the worker sent too much data before it was registered")
        if self._is_checked:
            return
        for payload in self._frames.feed(data):
            message = wire.FROM_WORKER.decode(payload)
            if not isinstance(message, wire.Register):
                raise ProtocolError("the worker's first message is not a registration")
            self.addresses = message.addresses
            self.host = message.host
            self._is_checked = True
            self._check_admission()
            return

    def _check_admission(self) -> None:
        """Starts the port check, unless the worker has a loopback address or the name of another live worker.

        Two workers have the same name if one uses a copy of the other's directory.
        """
        existing = self._server.worker_connections.get(self._session.worker)
        if existing is not None and existing.is_alive and existing.addresses != self.addresses:
            where = f" at {existing.addresses[0]}" if existing.addresses else ""
            self._admit(f"a worker{where} has the same name: name a directory with --dir that is no copy")
        elif not self.refuse_loopback():
            self._server.ports.check(self._session.worker, self.addresses, self._admit)

    def refuse_loopback(self) -> bool:
        """Refuses the worker if it has only loopback addresses in a multi-machine cluster. Returns True if so."""
        refusal = loopback_refusal(self._connection, self.addresses, self._server.public_host)
        if refusal is not None and self._session.open:
            self._refuse(refusal)
        return refusal is not None

    def _admit(self, refusal_reason: str) -> None:
        """Completes the admission check: registers the worker if the reason is empty, and refuses it otherwise."""
        with self._contained():
            if self._unread is not None and self._session.open and not self.refuse_loopback():
                self._register_or_refuse(self._unread, refusal_reason)

    def _refuse(self, refusal: Refusal) -> None:
        """Logs why the worker is refused, sends it the reason, and closes its connection."""
        self._unread = None
        self._server.note_refusal(self._session.worker, refusal.reason)
        goodbye = wire.Goodbye(0, clipped(refusal.reason, TEXT_MAX), refusal.public_host)
        with contextlib.suppress(OSError):  # the worker has already disconnected
            self._connection.send(self._frames.encode(wire.FROM_COORDINATOR.encode(goodbye)))
        self._server.coordinator.close(self._session, self._server.time.monotonic_ns())

    def _register_or_refuse(self, data: bytes, refusal_reason: str) -> None:
        """Refuses the worker if there is a reason. Otherwise registers it, and processes its buffered bytes."""
        now_ns = self._server.time.monotonic_ns()
        self._unread = None
        if refusal_reason:
            self._refuse(Refusal(refusal_reason))
        else:
            ends = self._server.worker_connections
            # Drop closed connections, which would otherwise accumulate as workers come and go.
            for name in [name for name, end in ends.items() if not end._session.open]:
                del ends[name]
            ends[self._session.worker] = self
            self._server.refusals.pop(self._session.worker, None)
            self._server.coordinator.receive(self._session, data, now_ns)


def _read_available(connection: PeerConnection, time: Time, size_max: int = RECEIVE_BYTES) -> Iterator[bytes]:
    """Yields received bytes until none are available or :data:`ROUND_S` has passed. Empty bytes mean EOF."""
    deadline = time.monotonic() + ROUND_S
    while (data := connection.receive(size_max)) is not None:
        yield data
        if not data or time.monotonic() >= deadline:
            return


class DriverEnd:
    """The coordinator's end of a driver's connection."""

    def __init__(self, server: ClusterServer, authenticated: AuthenticatedConnection) -> None:
        self._server = server
        self._connection = authenticated.connection
        self._identity = authenticated.peer.identity
        self._frames = StampedFrames(server.clock, FROM_DRIVER_BYTES_MAX)
        self._driver_session: DriverSession | None = None

    def handle_poll_events(self, mask: int) -> None:
        """Handles events of poll(2)."""
        if mask & select.POLLOUT:
            self._connection.on_writable()
        for data in _read_available(self._connection, self._server.time) if mask & ~select.POLLOUT else ():
            if data:
                self.take(data)
            else:
                self._end()

    def take(self, data: bytes) -> None:
        """Handles bytes from the driver, and closes the connection on an error."""
        self._server.last_heard_s[Role.DRIVER] = self._server.time.monotonic()
        with contained(self._server, f"the connection of driver {self._identity}", self._end):
            try:
                self._forward_to_session(data)
            except (AuthenticationError, ProtocolError) as error:
                self._server.note(f"refused driver {self._identity}: {clipped(str(error), TEXT_MAX)}")
                self._end()

    def _forward_to_session(self, data: bytes) -> None:
        """Passes bytes to the job's session. The first message names the job and opens the session."""
        if self._driver_session is None:
            for payload in self._frames.feed(data):
                message = FROM_DRIVER.decode(payload)
                if not isinstance(message, driver_wire.OpenJob):
                    raise ProtocolError("the driver's first message does not open a job")
                self._driver_session = self._server.driver_session(message.job)
                self._driver_session.open(message, self._connection)
                data = self._frames.take_rest()
                break
            else:
                return
        if self._driver_session.serves(self._connection):
            self._driver_session.receive(data)
        else:  # another driver has taken over the job, and their bytes must not be interleaved
            self._end()

    def _end(self) -> None:
        if self._driver_session is not None:
            self._driver_session.on_disconnected(self._connection)
        self._connection.abort()
