"""Connects to a remote process: tries its addresses in turn, and authenticates both sides.

Workers and drivers use it on the thread of a poll(2) loop:

1. Resolve the addresses with :func:`mrcore.net.addresses.resolve`. That may take seconds, so use another thread if the
   loop has other work. Resolve again for each try, since a coordinator may have moved.
2. Create a :class:`Dialler`. Call ``tick`` in each iteration of the loop, and after ``timeout_s`` at the latest.
3. Exactly one of two callbacks follows, from the loop or from ``tick``. ``connected`` gets the connection, like
   ``admit`` of :class:`mrcore.net.listener.Listener`. ``failed`` gets the error when no address is left.
4. The caller decides when to retry. A rejection (``is_rejection``) persists until a token or a pin changes.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import time

from mrcore.errors import MrcoreError, reason
from mrcore.net.greeting import Greeting
from mrcore.net.port_tls import SEGMENT_BYTES, dialler_context
from mrcore.net.tcp import LEASE_S, TcpConnection, set_options
from mrcore.net.tls import TlsFilter
from mrcore.wire.greetings import NONCE_BYTES
from mrcore.wire.handshake import TIMEOUT_NS, Handshake, is_rejection

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Endpoint
    from mrcore.net.greeting import AuthenticatedConnection, Exchange
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

CONNECT_NS = 5_000_000_000
"""The connect timeout per address: long enough for the kernel to send three SYNs."""
IMPATIENT_NS = 2_000_000_000
"""The timeout of connecting, and again of the handshake, if another coordinator can be tried instead."""


def dialler_greeting(role: Role, identity: str, tokens: TokenSource) -> Callable[[bytes, int], Handshake]:
    """Returns a factory for the worker's or driver's side of a handshake.

    Raises:
        UsageError: there is no token for the role.
    """
    token = tokens.for_dialler(role)
    return lambda binding, deadline_ns: Handshake(
        role, identity, token, os.urandom(NONCE_BYTES), deadline_ns, binding=binding
    )


class Dialler:
    """One attempt to connect to a peer and authenticate, trying each of its endpoints in turn.

    Args:
        endpoints: the peer's endpoints, in order of preference.
        begin: creates our side of the handshake, given the connection's TLS binding and a deadline.
        watch: registers a descriptor, poll(2) events and a handler with the event loop.
        connected: called with the connection once both sides are authenticated.
        failed: called with the error if all endpoints fail.
        pin: the required certificate hash, from :func:`mrcore.net.tls.parse_pin`. None accepts any certificate, since
            the handshake authenticates the peer.
        is_plain: whether the peer listens without TLS.
        lease_s: how long the peer's machine may be silent before the kernel closes the connection.
        in_small_packets: whether to limit the TCP segments of both sides to a size that every network carries.
        is_impatient: whether to move on to the next endpoint after ``IMPATIENT_NS``. The last one gets the full time.

    Raises:
        MrcoreError: no file descriptor is available for a socket.
    """

    def __init__(
        self,
        endpoints: Sequence[Endpoint],
        begin: Callable[[bytes, int], Exchange],
        watch: Callable[..., None],
        connected: Callable[[AuthenticatedConnection], None],
        failed: Callable[[MrcoreError], None],
        *,
        pin: bytes | None = None,
        is_plain: bool = False,
        lease_s: float = LEASE_S,
        in_small_packets: bool = False,
        is_impatient: bool = False,
    ) -> None:
        assert endpoints
        self._context = None if is_plain else dialler_context()
        self._remaining_endpoints = list(endpoints)
        self._begin = begin
        self._pin = pin
        self._lease_s = lease_s
        self._watch = watch
        self._connected = connected
        self._failed = failed
        self._in_small_packets = in_small_packets
        self._is_impatient = is_impatient
        self._link: socket.socket | None = None  # while TCP connects
        self._greeting: Greeting | None = None  # during TLS and the handshake
        self._deadline_ns = 0
        self._timeout_reason = ""
        self._errors: list[MrcoreError] = []
        self._dial_next()

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` is due, or None if this attempt is over."""
        is_over = self._link is None and self._greeting is None
        return None if is_over else max(0.0, (self._deadline_ns - time.monotonic_ns()) / 1e9)

    def tick(self, now_ns: int) -> None:
        """Abandons the current endpoint if it has timed out."""
        if now_ns < self._deadline_ns:
            return
        if self._greeting is not None:
            greeting = self._greeting
            self._run_handshake_step(lambda: greeting.check_deadline(now_ns))
        elif self._link is not None:
            self._give_up_link(self._timeout_reason)

    def close(self) -> None:
        """Abandons this connection attempt. Neither the ``connected`` nor the ``failed`` callback is called."""
        self._remaining_endpoints.clear()
        if self._link is not None:
            self._watch(self._link.fileno(), 0)
            self._link.close()
        if self._greeting is not None:
            self._greeting.connection.abort()
        self._link = None
        self._greeting = None

    def _timeout_ns(self, full_ns: int) -> int:
        return min(full_ns, IMPATIENT_NS) if self._is_impatient and len(self._remaining_endpoints) > 1 else full_ns

    # ---- TCP ------------------------------------------------------------------------------------

    def _dial_next(self) -> None:
        """Starts a non-blocking connect to the first remaining endpoint."""
        endpoint = self._remaining_endpoints[0]
        try:
            link = socket.socket(endpoint.family, socket.SOCK_STREAM)
        except OSError as error:  # this process has too many open files
            raise MrcoreError(f"cannot connect: {endpoint}: {reason(error)}: raise the limit (ulimit -n)") from error
        self._link = link
        set_options(link, self._lease_s)
        if self._in_small_packets:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
        self._deadline_ns = time.monotonic_ns() + self._timeout_ns(CONNECT_NS)
        self._timeout_reason = "no answer"
        error_code = link.connect_ex(endpoint.place)
        if error_code in (0, errno.EINPROGRESS):
            self._watch(link.fileno(), select.POLLOUT, lambda mask: self._on_connect_result(link))
        else:  # let `tick` fail it, so that no callback runs before the constructor returns
            self._deadline_ns = 0
            self._timeout_reason = os.strerror(error_code).lower()

    def _on_connect_result(self, link: socket.socket) -> None:
        """Starts the handshake if the TCP connect succeeded, or moves on to the next endpoint."""
        error_code = link.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if error_code:
            self._give_up_link(os.strerror(error_code).lower())
            return
        now_ns = time.monotonic_ns()
        self._link = None
        self._deadline_ns = now_ns + self._timeout_ns(TIMEOUT_NS)
        tls = None if self._context is None else TlsFilter(self._context, pin=self._pin)
        connection = TcpConnection(link, self._watch, tls)
        greeting = Greeting(connection, str(self._remaining_endpoints[0]), self._begin, self._deadline_ns)
        self._greeting = greeting
        self._watch(connection.fd, select.POLLIN, lambda mask: self._on_ready(greeting, mask))
        self._run_handshake_step(lambda: greeting.start(now_ns))

    def _give_up_link(self, cause: str) -> None:
        """Closes the socket after a failed TCP connect, and moves on to the next endpoint."""
        assert self._link is not None
        self._watch(self._link.fileno(), 0)
        self._link.close()
        self._link = None
        self._try_next_endpoint(
            MrcoreError(
                f"cannot connect: {self._remaining_endpoints[0]}: {cause}: check the address, and whether it listens"
            )
        )

    # ---- proofs ---------------------------------------------------------------------------------

    def _on_ready(self, greeting: Greeting, mask: int) -> None:
        self._run_handshake_step(lambda: greeting.handle(mask, time.monotonic_ns()))

    def _run_handshake_step(self, call: Callable[[], AuthenticatedConnection | None]) -> None:
        """Runs a handshake step. Hands over the connection once authenticated; on an error, tries the next endpoint."""
        assert self._greeting is not None
        try:
            authenticated = call()
        except MrcoreError as error:
            self._greeting.connection.abort()
            self._greeting = None
            error.args = (f"{self._remaining_endpoints[0]}: {error}",)
            self._try_next_endpoint(error)
            return
        if authenticated is not None:
            self._greeting = None
            self._remaining_endpoints.clear()
            self._connected(authenticated)

    def _try_next_endpoint(self, error: MrcoreError) -> None:
        """Records the current endpoint's error and dials the next one, or reports failure if none is left."""
        self._errors.append(error)
        del self._remaining_endpoints[0]
        if not self._remaining_endpoints:
            self._failed(self._most_informative_error())
            return
        try:
            self._dial_next()
        except MrcoreError as dial_error:
            self._try_next_endpoint(dial_error)

    def _most_informative_error(self) -> MrcoreError:
        """Returns the error to report: a rejection if any, then a handshake error, then a connect error."""
        return max(self._errors, key=lambda error: (is_rejection(error), type(error) is not MrcoreError))
