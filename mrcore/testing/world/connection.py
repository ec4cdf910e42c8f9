"""Simulated TCP connections between two nodes.

As with TCP, each direction delivers a prefix of the bytes sent, split at arbitrary points. A direction is a
:class:`_Pipe`, which buffers the bytes in flight and has at most one timer, for its next delivery. Before each delivery
the network may inject a fault (:meth:`NetworkState.draw_fault`).

A side learns that the connection has ended for one of these reasons::

    closed         the peer closed or its process died, and everything that it sent has arrived
    reset          the connection broke, the peer aborted, or its process died with unread bytes
    refused        no node listens at the address, or the network refused the connection
    timeout        a partition separates the nodes, or the peer stopped responding

A side that has closed or aborted receives nothing more. Until a side is notified, it considers the connection open, and
the bytes that it sends may be lost.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    import random

    from mrcore.testing.world.clock import Clock, Timer
    from mrcore.testing.world.coverage import Coverage
    from mrcore.testing.world.faults import NetworkFaults

BUFFER_BYTES_MAX = 64 << 20
"""The maximum bytes in flight in one direction. A sender that exceeds it is disconnected, as if by a timeout."""


RESET_ON_DEATH_CHANCE = 0.2
"""The probability that a dying process has unread bytes, so that its peer sees a reset instead of a close."""


class Receiver(Protocol):
    """The callbacks for one side of a connection. They may send, close, connect and crash."""

    def on_connected(self, end: End) -> None:
        """Called on the initiating side once the connection is established."""

    def on_bytes(self, end: End, data: bytes) -> None:
        """Called with the next received bytes, which are never empty."""

    def on_closed(self, end: End, why: str) -> None:
        """Called once when the connection has ended. No other call follows."""


class NetworkState(Protocol):
    """The network as its connections see it."""

    clock: Clock
    rng: random.Random
    faults: NetworkFaults
    coverage: Coverage

    def blocked(self, source: str, target: str) -> bool:
        """Returns whether a partition blocks traffic from ``source`` to ``target``."""

    def draw_fault(self) -> str:
        """Returns a random fault for the next delivery, or an empty string for none."""

    def count_fault(self, end: End, fault: str) -> None:
        """Records a fault in the delivery of bytes that the endpoint ``end`` sent."""

    def stall(self, pipe: _Pipe) -> None:
        """Registers a blocked pipe, to be woken when a partition heals."""

    def ended(self, end: End, why: str) -> None:
        """Unregisters an endpoint that has been closed."""


class End:
    """One node's side of a connection.

    Attributes:
        number: the connection's ID, which is the same on both sides.
        node: the node that owns this side.
        peer: the node on the other side.
        open: whether this side considers the connection open.
        receiver: the callbacks for incoming bytes and events.
    """

    __slots__ = ("_network", "_out", "node", "number", "open", "other", "peer", "receiver")

    other: End

    def __init__(self, network: NetworkState, number: int, node: str, peer: str) -> None:
        self.number = number
        self.node = node
        self.peer = peer
        self.open = True
        self.receiver: Receiver | None = None
        self._network = network
        self._out = _Pipe(network, self)

    def send(self, data: bytes) -> None:
        """Sends bytes, buffering them if the connection is not established yet.

        Raises:
            BrokenPipeError: this side is closed.
        """
        if not self.open:
            raise BrokenPipeError(f"cannot send: connection {self.number} from {self.node} to {self.peer} is closed")
        self._out.put(data)

    @property
    def unsent_bytes(self) -> int:
        """The number of sent bytes that are still in flight."""
        return len(self._out.buffer)

    def close(self) -> None:
        """Closes the connection gracefully: the peer receives the bytes in flight, and is then notified."""
        self._shut_down("closed")

    def abort(self) -> None:
        """Resets the connection: the bytes in flight are dropped, and the peer is notified."""
        self._out.buffer.clear()
        self._shut_down("reset")

    def _shut_down(self, why: str) -> None:
        """Closes this side, and notifies the peer with the reason ``why`` after the bytes in flight."""
        if self.open:
            self.open = False
            self._network.ended(self, why)
            self._out.finish(why)

    def notify_closed(self, why: str) -> None:
        """Marks this side as closed and notifies its receiver, unless it is already closed."""
        if self.open:
            self.open = False
            self._network.ended(self, why)
            if self.receiver is not None:
                self.receiver.on_closed(self, why)

    def notify_closed_later(self, why: str, delay_ns_max: int) -> None:
        """Notifies this side that the connection has ended, after a random delay of up to ``delay_ns_max``."""
        network = self._network
        network.clock.after(network.rng.randint(0, delay_ns_max), self.notify_closed, why)

    def established(self) -> None:
        """Starts delivering this side's bytes, now that the connection is established."""
        self._out.held = False
        self._out.wake()

    def vanish(self, arrives: bool, silence_ns_max: int) -> None:
        """Closes this side because its node has crashed, without calling its receiver.

        Args:
            arrives: whether the bytes in flight are still delivered.
            silence_ns_max: the maximum time until the peer times out. If 0, the node's operating system instead closes
                the connection after the last byte, or resets it if the process left bytes unread.
        """
        self.open = False
        self.receiver = None
        if not arrives:
            self._out.buffer.clear()
        if silence_ns_max:
            self.other.notify_closed_later("timeout", silence_ns_max)
        else:
            self._out.finish("reset" if self._network.rng.random() < RESET_ON_DEATH_CHANCE else "closed")


class _Pipe:
    """One direction of a connection: the bytes in flight, and the pending close."""

    __slots__ = ("_close_reason", "_cut_off", "_end", "_network", "_timer", "buffer", "held")

    def __init__(self, network: NetworkState, end: End) -> None:
        self._network = network
        self._end = end  # the sending side
        self.buffer = bytearray()
        self.held = True  # paused by a partition, or until the connection is established
        self._close_reason = ""  # reported to the receiver after the last byte; empty while open
        self._cut_off = False  # whether newly sent bytes are dropped
        self._timer: Timer | None = None

    def put(self, data: bytes) -> None:
        """Queues bytes for delivery, and breaks the connection if the buffer overflows."""
        if self._cut_off:
            return
        self.buffer += data
        if len(self.buffer) > BUFFER_BYTES_MAX:
            self._network.count_fault(self._end, "overflow")
            self._break("overflow")
        else:
            self.wake()

    def finish(self, why: str) -> None:
        """Closes the pipe. The receiver is notified with the reason ``why`` after the bytes in flight."""
        if not self._close_reason and not self._cut_off:
            self._close_reason = why
            self.wake()

    def cut_off(self) -> None:
        """Silently drops the bytes in flight and all bytes sent later."""
        self.buffer.clear()
        self._cut_off = True
        self._cancel_delivery()

    def wake(self) -> None:
        """Schedules the next delivery, if there is something to deliver and the pipe is not paused."""
        if self._timer is None and not self.held and (self.buffer or self._close_reason):
            faults = self._network.faults
            rng = self._network.rng
            delay_ns_min = faults.delay_ns_min
            delay_ns = delay_ns_min + int(rng.random() * (faults.delay_ns_max - delay_ns_min))
            self._timer = self._network.clock.after(delay_ns, self._deliver)

    def _cancel_delivery(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _delay_delivery(self, delay_ns_max: int, skip_faults: bool = False) -> None:
        """Schedules the next delivery after a random delay of up to ``delay_ns_max``."""
        network = self._network
        self._timer = network.clock.after(network.rng.randint(1, delay_ns_max), self._deliver, skip_faults)

    def _deliver(self, skip_faults: bool = False) -> None:
        """Delivers the buffered bytes, unless a partition or a random fault delays, splits or drops them."""
        self._timer = None
        network = self._network
        end = self._end
        if network.blocked(end.node, end.peer):
            self.held = True
            network.stall(self)
            return
        fault = "" if skip_faults else network.draw_fault()
        size = len(self.buffer)
        if not fault or (fault == "cut" and size < 2):
            self._hand_over(size)
            return
        network.count_fault(end, fault)
        if fault == "cut":
            self._hand_over(network.rng.randrange(1, size))
        elif fault == "slow":
            self._delay_delivery(network.faults.slow_ns_max, True)
        elif fault == "clog":
            self._delay_delivery(network.faults.clog_ns_max)
        else:
            self._break(fault)

    def _hand_over(self, size: int) -> None:
        """Passes the first ``size`` buffered bytes to the receiver, then a pending close if no bytes remain."""
        other = self._end.other
        if size:
            data = bytes(self.buffer) if size == len(self.buffer) else bytes(self.buffer[:size])
            del self.buffer[:size]
            if other.open and other.receiver is not None:
                other.receiver.on_bytes(other, data)
        if self.buffer or not self._close_reason:
            self.wake()
        else:
            # The pipe is closed and drained.
            self._cut_off = True
            self.held = True
            other.notify_closed(self._close_reason)

    def _break(self, fault: str) -> None:
        """Breaks the connection. The fault determines which bytes still arrive, and when each side is notified."""
        near = self._end
        far = self._end.other
        network = self._network
        faults = network.faults
        rng = network.rng
        far._out.cut_off()
        self._cancel_delivery()
        if fault == "break_delivered":
            self._close_reason = "reset"
            self._hand_over(len(self.buffer))
            near.notify_closed_later("reset", faults.delay_ns_max)
        elif fault == "late":
            self._close_reason = "reset"
            self._delay_delivery(faults.late_ns_max)
            near.notify_closed("reset")
        else:  # break_lost, half_open, overflow
            self.cut_off()
            first, last = (near, far) if rng.random() < 0.5 else (far, near)
            last.notify_closed_later("timeout", faults.silence_ns_max if fault == "half_open" else faults.delay_ns_max)
            first.notify_closed_later("reset", faults.delay_ns_max)
