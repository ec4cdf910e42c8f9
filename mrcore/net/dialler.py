"""Connects to a process on another machine: tries its addresses in turn, and proves who we are.

For the verb ``worker`` and for drivers, on the thread of a poll(2) loop:

1. Find where the addresses lead with :func:`mrcore.net.addresses.resolve`. That may take seconds, so do
   it on another thread while the loop has something else to do, and anew for each try: a coordinator may have moved.
2. Make a :class:`Dialler`. Call ``tick`` in each round of the loop, and after ``timeout_s`` at the latest.
3. Exactly one of two calls follows, from the loop or from ``tick``. ``connected`` gets the connection, as
   ``admit`` of :class:`mrcore.net.listener.Listener` does. ``failed`` gets the error when no address is
   left.
4. When to try again is the caller's to decide. A rejection (``is_rejection``) stays until a token or a pin changes.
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
    from mrcore.net.greeting import Exchange, Known
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

CONNECT_NS = 5_000_000_000
"""How long one address may take to accept: enough for the kernel to ask three times."""


def dialler_greeting(role: Role, identity: str, tokens: TokenSource) -> Callable[[bytes, int], Handshake]:
    """Returns what begins a worker's or driver's side of a handshake.

    Raises:
        UsageError: there is no token for the role.
    """
    token = tokens.for_dialler(role)
    return lambda binding, deadline_ns: Handshake(
        role, identity, token, os.urandom(NONCE_BYTES), deadline_ns, binding=binding
    )


class Dialler:
    """One try to reach somebody.

    Args:
        endpoints: where he may be, the likeliest first.
        begin: returns our side of the handshake for the binding of a connection and a deadline.
        watch: of the loop: a descriptor, poll(2) events, and what handles them.
        connected: takes the connection when both sides know each other.
        failed: takes the error if none of the endpoints leads to him.
        pin: the certificate that he must have, from :func:`mrcore.net.tls.parse_pin`; None: any, because
            the proofs decide.
        is_plain: he listens without TLS.
        lease_s: how long his machine may be silent before the kernel ends the connection.
        in_small_packets: have both sides send packets that go through every network.

    Raises:
        MrcoreError: the system has no descriptor for a connection.
    """

    def __init__(
        self,
        endpoints: Sequence[Endpoint],
        begin: Callable[[bytes, int], Exchange],
        watch: Callable[..., None],
        connected: Callable[[Known], None],
        failed: Callable[[MrcoreError], None],
        *,
        pin: bytes | None = None,
        is_plain: bool = False,
        lease_s: float = LEASE_S,
        in_small_packets: bool = False,
    ) -> None:
        assert endpoints
        self._context = None if is_plain else dialler_context()
        self._left = list(endpoints)
        self._begin = begin
        self._pin = pin
        self._lease_s = lease_s
        self._watch = watch
        self._connected = connected
        self._failed = failed
        self._in_small_packets = in_small_packets
        self._link: socket.socket | None = None  # while TCP connects
        self._greeting: Greeting | None = None  # after that
        self._deadline_ns = 0
        self._silence = ""
        self._errors: list[MrcoreError] = []
        self._dial_next()

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` has something to do; None: this try is over."""
        is_over = self._link is None and self._greeting is None
        return None if is_over else max(0.0, (self._deadline_ns - time.monotonic_ns()) / 1e9)

    def tick(self, now_ns: int) -> None:
        """Gives an address up that has had its time."""
        if now_ns < self._deadline_ns:
            return
        if self._greeting is not None:
            greeting = self._greeting
            self._guarded(lambda: greeting.check_patience(now_ns))
        elif self._link is not None:
            self._give_up_link(self._silence)

    def close(self) -> None:
        """Ends this try. Neither ``connected`` nor ``failed`` is called."""
        self._left.clear()
        if self._link is not None:
            self._watch(self._link.fileno(), 0)
            self._link.close()
        if self._greeting is not None:
            self._greeting.connection.abort()
        self._link = None
        self._greeting = None

    # ---- TCP ------------------------------------------------------------------------------------

    def _dial_next(self) -> None:
        endpoint = self._left[0]
        try:
            link = socket.socket(endpoint.family, socket.SOCK_STREAM)
        except OSError as error:  # this process has too many open files
            raise MrcoreError(f"cannot connect: {endpoint}: {reason(error)}: raise the limit (ulimit -n)") from error
        self._link = link
        set_options(link, self._lease_s)
        if self._in_small_packets:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
        self._deadline_ns = time.monotonic_ns() + CONNECT_NS
        self._silence = "no answer"
        number = link.connect_ex(endpoint.place)
        if number in (0, errno.EINPROGRESS):
            self._watch(link.fileno(), select.POLLOUT, lambda mask: self._look_at(link))
        else:  # `tick` gives it up: nobody is called before our maker has us
            self._deadline_ns = 0
            self._silence = os.strerror(number).lower()

    def _look_at(self, link: socket.socket) -> None:
        """Notices that TCP has connected, or has not."""
        number = link.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if number:
            self._give_up_link(os.strerror(number).lower())
            return
        now_ns = time.monotonic_ns()
        self._link = None
        self._deadline_ns = now_ns + TIMEOUT_NS
        tls = None if self._context is None else TlsFilter(self._context, pin=self._pin)
        connection = TcpConnection(link, self._watch, tls)
        greeting = Greeting(connection, str(self._left[0]), self._begin, self._deadline_ns)
        self._greeting = greeting
        self._watch(connection.fd, select.POLLIN, lambda mask: self._stir(greeting, mask))
        self._guarded(lambda: greeting.start(now_ns))

    def _give_up_link(self, why: str) -> None:
        assert self._link is not None
        self._watch(self._link.fileno(), 0)
        self._link.close()
        self._link = None
        self._go_on(MrcoreError(f"cannot connect: {self._left[0]}: {why}: check the address, and whether it listens"))

    # ---- proofs ---------------------------------------------------------------------------------

    def _stir(self, greeting: Greeting, mask: int) -> None:
        self._guarded(lambda: greeting.handle(mask, time.monotonic_ns()))

    def _guarded(self, call: Callable[[], Known | None]) -> None:
        """Makes a call for the greeting. Hands the connection over if both sides are known, and ends it on an error."""
        assert self._greeting is not None
        try:
            known = call()
        except MrcoreError as error:
            self._greeting.connection.abort()
            self._greeting = None
            error.args = (f"{self._left[0]}: {error}",)
            self._go_on(error)
            return
        if known is not None:
            self._greeting = None
            self._left.clear()
            self._connected(known)

    def _go_on(self, error: MrcoreError) -> None:
        """Goes on with the next endpoint."""
        self._errors.append(error)
        del self._left[0]
        if not self._left:
            self._failed(self._telling_error())
            return
        try:
            self._dial_next()
        except MrcoreError as wrong:
            self._go_on(wrong)

    def _telling_error(self) -> MrcoreError:
        """Returns the error that says most: of somebody who answered, if there was one."""
        return max(self._errors, key=lambda one: (is_rejection(one), type(one) is not MrcoreError))
