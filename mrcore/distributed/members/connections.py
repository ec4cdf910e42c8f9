"""Outgoing connections to other cluster members, with best-effort delivery.

A connection is kept to each member that was recently sent a message. Undeliverable messages are dropped. The gossip and
ring protocols tolerate that: they retry, or ask another member.
"""

from __future__ import annotations

import contextlib
import os
import select
import threading
import time
from functools import partial

from mrcore.errors import AuthenticationError, MrcoreError
from mrcore.net.addresses import parse_addresses, resolve
from mrcore.net.dialler import Dialler
from mrcore.net.process_clock import process_clock
from mrcore.wire.cluster_fields import PLAIN
from mrcore.wire.fetch_messages import BODY_BYTES_MAX, KEY_BYTES, NONCE_BYTES
from mrcore.wire.member_messages import MemberSender

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.addresses import Endpoint
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection

WAITING_MAX = 64  # messages queued per member while connecting
IDLE_S = 30.0  # shorter than the listener's idle timeout
REDIAL_DELAY_S = 1.0  # the delay after a failure, during which messages are dropped
QUEUE_BYTES = 1 << 20
"""The send buffer limit for a member that is not reading. Its lease would expire before it read this much."""


class _Outgoing:
    """The state of the connection to one member, from the first message on.

    Attributes:
        used: when a message was last sent.
        retry_at: when the member may be redialled after a failure, or 0 while connected or connecting.
    """

    def __init__(self) -> None:
        self.waiting: list[bytes] = []
        self.dialler: Dialler | None = None
        self.end: MemberSender | None = None
        self.connection: PeerConnection | None = None
        self.used = time.monotonic()
        self.retry_at = 0.0


class MemberConnections:
    """Outgoing connections, by member. Used only on the event loop thread.

    Args:
        loop: the event loop.
        key: returns the current membership key, or None if there is none yet, in which case nothing is sent.
        note: writes a line to the log.
    """

    def __init__(self, loop: EventLoop, key: Callable[[], bytes | None], note: Callable[[str], None]) -> None:
        self._loop = loop
        self._key = key
        self._note = note
        self._outgoing: dict[tuple[str, ...], _Outgoing] = {}
        self._refused: dict[tuple[str, ...], None] = {}  # members whose authentication failure was already logged

    def send_message(self, addresses: tuple[str, ...], body: bytes) -> None:
        """Sends a message to the member at the given addresses, connecting first if needed. It may be dropped."""
        if self._key() is None or len(body) > BODY_BYTES_MAX:
            return
        outgoing = self._outgoing.get(addresses)
        if outgoing is None or (outgoing.retry_at and time.monotonic() >= outgoing.retry_at):
            outgoing = _Outgoing()
            self._outgoing[addresses] = outgoing
            self._resolve_and_dial(addresses, outgoing)
        outgoing.used = time.monotonic()
        if outgoing.connection is not None and outgoing.end is not None:
            if outgoing.connection.waiting < QUEUE_BYTES:
                try:
                    outgoing.connection.send(outgoing.end.tell(body, process_clock().stamp()))
                except OSError:
                    self._drop(addresses, outgoing)
        elif not outgoing.retry_at and len(outgoing.waiting) < WAITING_MAX:
            outgoing.waiting.append(body)

    def _resolve_and_dial(self, addresses: tuple[str, ...], outgoing: _Outgoing) -> None:
        """Resolves the addresses and then dials. Host names are resolved on a thread, since DNS may take seconds."""

        def run() -> None:
            endpoints: list[Endpoint] = []
            for address in addresses:
                with contextlib.suppress(MrcoreError):
                    endpoints += resolve(parse_addresses(address.removeprefix(PLAIN), 0)[0])
            self._loop.soon(lambda: self._dial(addresses, outgoing, endpoints))

        if all(address.rpartition(":")[0].strip("[]").replace(".", "").isdigit() for address in addresses):
            run()  # numeric addresses resolve instantly
            return
        try:
            threading.Thread(target=run, name="mrcore-names", daemon=True).start()
        except RuntimeError:  # the system cannot start another thread
            outgoing.retry_at = time.monotonic() + REDIAL_DELAY_S

    def _dial(self, addresses: tuple[str, ...], outgoing: _Outgoing, endpoints: list[Endpoint]) -> None:
        """Starts connecting to the resolved endpoints, unless this connection was abandoned in the meantime."""
        if self._outgoing.get(addresses) is not outgoing:
            return
        if not endpoints:
            self._drop(addresses, outgoing)
            return

        def begin(binding: bytes, deadline_ns: int) -> MemberSender:
            outgoing.end = MemberSender(self._key() or bytes(KEY_BYTES), os.urandom(NONCE_BYTES), binding, deadline_ns)
            return outgoing.end

        try:
            outgoing.dialler = Dialler(
                endpoints,
                begin,
                self._loop.watch,
                partial(self._connected, addresses, outgoing),
                lambda error: self._drop(addresses, outgoing, error),
                is_plain=addresses[0].startswith(PLAIN),
            )
        except MrcoreError as error:  # too many open files, or a corrupt token file
            self._drop(addresses, outgoing, error)

    def _connected(self, addresses: tuple[str, ...], outgoing: _Outgoing, known: AuthenticatedConnection) -> None:
        """Starts using a newly authenticated connection to a member, and sends the messages queued for it."""
        outgoing.dialler = None
        outgoing.connection = known.connection
        self._refused.pop(addresses, None)
        self._loop.watch(
            known.connection.fd, select.POLLIN, partial(self._handle_poll_events, addresses, outgoing, known.connection)
        )
        waiting = outgoing.waiting
        outgoing.waiting = []
        for body in waiting:
            self.send_message(addresses, body)

    def _handle_poll_events(
        self, addresses: tuple[str, ...], outgoing: _Outgoing, connection: PeerConnection, mask: int
    ) -> None:
        """Flushes pending output, and closes the connection if it becomes readable: the peer never sends data."""
        if mask & select.POLLOUT:
            connection.on_writable()  # also after a local close, while data remains to be sent
        if mask & ~select.POLLOUT and connection.receive() is not None and outgoing.connection is connection:
            self._close_connection(addresses, outgoing)

    def _drop(self, addresses: tuple[str, ...], outgoing: _Outgoing, error: MrcoreError | None = None) -> None:
        """Closes a failed connection and delays the next attempt.

        Only authentication failures are logged. An unresponsive member is normal, but a member of another cluster is
        not.
        """
        self._close_connection(addresses, outgoing)
        outgoing.retry_at = time.monotonic() + REDIAL_DELAY_S
        self._outgoing[addresses] = outgoing
        if isinstance(error, AuthenticationError) and addresses not in self._refused:
            self._refused[addresses] = None
            self._note(f"cannot send to another cluster member: {error}")

    def _close_connection(self, addresses: tuple[str, ...], outgoing: _Outgoing) -> None:
        if outgoing.dialler is not None:
            outgoing.dialler.close()
        if outgoing.connection is not None:
            outgoing.connection.close()
        outgoing.dialler = None
        outgoing.connection = None
        outgoing.waiting.clear()
        if self._outgoing.get(addresses) is outgoing:
            del self._outgoing[addresses]

    @property
    def timeout_s(self) -> float | None:
        """The seconds until :meth:`expire_connections` has work to do, or None if there are no connections."""
        waits = [outgoing.dialler.timeout_s for outgoing in self._outgoing.values() if outgoing.dialler is not None]
        return min((wait for wait in waits if wait is not None), default=IDLE_S if self._outgoing else None)

    def expire_connections(self, now_ns: int) -> None:
        """Times out connection attempts, and closes idle connections."""
        now = time.monotonic()
        for addresses, outgoing in list(self._outgoing.items()):
            if outgoing.dialler is not None:
                outgoing.dialler.tick(now_ns)
            elif now - outgoing.used > IDLE_S:
                self._close_connection(addresses, outgoing)

    def close(self) -> None:
        """Closes all connections. Buffered messages are still sent if the peer reads them."""
        for addresses, outgoing in list(self._outgoing.items()):
            self._close_connection(addresses, outgoing)
