"""One connection of a worker to the coordinator, from its first byte to its last, without a socket.

A session begins with a handshake; frames with messages follow. A session is not a registration: a worker may register
on it again, and then it has another generation. :mod:`mrcore.executors.coordinator.coordinator` owns the sessions and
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
        """Queues bytes.

        Raises:
            OSError: the connection has ended, or the other side takes no more bytes; it cannot be used any more.
        """

    def close(self) -> None:
        """Ends the connection when all queued bytes are sent. A second call does nothing."""


class Session:
    """The coordinator's side of one connection.

    Args:
        connection: the transport, to send on.
        clock: of this process.
        handshake: our side of the handshake, new; None: the other side has proved who it is.
        peer: the other side, then.

    Attributes:
        open: true until the coordinator closes the session.
        worker: name of the worker, once it has proved that it holds the token; else empty.
        generation: of its last registration; 0: it has none.
        spoken: the generation in its last message; 0: there was none.
        inputs_sent: by attempt that runs here, the inputs that the worker was told of.
        offset: by how much the worker's clock is ahead.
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
        """When the worker has written its last message."""
        return self._frames.stamp

    def receive(self, data: bytes, now_ns: int) -> Iterator[FromWorker]:
        """Takes bytes, and yields the messages that they complete; the end of the handshake may bring some, too.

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

    def check_patience(self, now_ns: int) -> None:
        """Checks how long the handshake takes.

        Raises:
            AuthenticationError: the peer did not prove in time who it is.
        """
        if self._peer is None and self._handshake is not None:
            error = self._handshake.handle_time(now_ns).error
            if error is not None:
                raise error

    def send(self, messages: Iterable[FromCoordinator]) -> None:
        """Sends all messages, or none if one of them is out of bounds.

        Raises:
            ProtocolError: the other side would refuse one of them.
            OSError: the connection has ended.
        """
        data = b"".join([self._frames.encode(FROM_COORDINATOR.encode(message)) for message in messages])
        if data:
            self.connection.send(data)
