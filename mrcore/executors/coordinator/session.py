"""The protocol state of one connection from a worker to the coordinator, independent of any socket.

A session begins with a handshake, followed by framed messages. A session can outlive a registration: a worker may
register on it again and get a new generation. :mod:`mrcore.executors.coordinator.coordinator` owns the sessions and
handles their messages.
"""

from __future__ import annotations

from typing import Protocol

from mrcore.cluster.clocks.offset import ClockOffset
from mrcore.wire.cluster_messages import FROM_COORDINATOR, FROM_WORKER, FROM_WORKER_BYTES_MAX
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.base.ids import AttemptId
    from mrcore.scheduler.actions import InputRange
    from mrcore.wire.cluster_messages import FromCoordinator, FromWorker
    from mrcore.wire.handshake import Handshake, Peer
    from mrcore.wire.stamped_frames import Clock


class Connection(Protocol):
    """The transport's side of a connection."""

    def send(self, data: bytes) -> None:
        """Queues bytes for sending.

        Raises:
            OSError: the connection is closed, or the peer has stopped reading. The connection is then unusable.
        """

    def close(self) -> None:
        """Ends the connection when all queued bytes are sent. A second call does nothing."""


class Session:
    """The coordinator's side of one connection.

    Args:
        connection: the transport to send on.
        clock: this process's clock, for message timestamps.
        handshake: the coordinator's side of a new handshake, or None if the peer is already authenticated.
        peer: the authenticated peer, if ``handshake`` is None.

    Attributes:
        open: True until the coordinator closes the session.
        worker: the worker's name, or empty until it is authenticated.
        generation: the generation of the latest registration on this session, or 0.
        spoken: the generation in the worker's latest message, or 0.
        inputs_sent: for each running attempt, the input ranges that were sent to the worker.
        offset: an estimate of how far the worker's clock is ahead.
    """

    __slots__ = (
        "_frames", "_handshake", "_peer", "connection", "generation", "inputs_sent", "offset", "open", "spoken",
        "worker",
    )  # fmt: skip

    def __init__(
        self, connection: Connection, clock: Clock, handshake: Handshake | None = None, peer: Peer | None = None
    ) -> None:
        self.connection = connection
        self.open = True
        self.worker = "" if peer is None else peer.identity
        self.generation = 0
        self.spoken = 0
        self.inputs_sent: dict[AttemptId, tuple[InputRange, ...]] = {}
        self.offset = ClockOffset()
        self._handshake = handshake
        self._frames = StampedFrames(clock, FROM_WORKER_BYTES_MAX, self.offset.hear)
        self._peer = peer

    @property
    def stamp(self) -> int:
        """The timestamp of the worker's latest message."""
        return self._frames.stamp

    def receive(self, data: bytes, now_ns: int) -> Iterator[FromWorker]:
        """Feeds received bytes to the handshake, and after it to the frame decoder. Yields each complete message.

        Raises:
            AuthenticationError: the peer does not hold the token.
            ProtocolError: the bytes break the protocol; the connection cannot be used any more.
            OSError: the handshake's answer cannot be sent.
        """
        if self._peer is None:
            assert self._handshake is not None
            step = self._handshake.handle_bytes(data, now_ns)
            if step.send:
                self.connection.send(step.send)
            if step.error is not None:
                raise step.error
            if step.peer is None:
                return
            self._peer = step.peer
            self.worker = step.peer.identity
            data = step.rest
        for payload in self._frames.feed(data):
            message = FROM_WORKER.decode(payload, peer_is_newer=self._peer.is_newer)
            if not isinstance(message, UnknownMessage):
                yield message

    def check_handshake_timeout(self, now_ns: int) -> None:
        """Checks that an unfinished handshake has not passed its deadline.

        Raises:
            AuthenticationError: the peer did not authenticate in time.
        """
        if self._peer is None and self._handshake is not None:
            error = self._handshake.handle_time(now_ns).error
            if error is not None:
                raise error

    def send(self, messages: Iterable[FromCoordinator]) -> None:
        """Sends all the messages, or none of them if any exceeds a protocol limit.

        Raises:
            ProtocolError: the other side would refuse one of them.
            OSError: the connection has ended.
        """
        data = b"".join([self._frames.encode(FROM_COORDINATOR.encode(message)) for message in messages])
        if data:
            self.connection.send(data)
