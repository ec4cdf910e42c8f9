"""Accepts remote connections, and hands over those whose peer has authenticated.

Unauthenticated peers are cheap: there are at most ``unauthenticated_max``, each is limited to
:data:`mrcore.wire.handshake.TIMEOUT_NS` and a small number of bytes, and none has a thread. At the limit, the oldest
connection of the host with the most connections is evicted. A worker authenticates within a few round trips, so a
scanner cannot lock it out by holding connections open.

Coordinators and workers use it as follows:

1. Create a :class:`Listener` on the thread of the poll(2) loop, with ``watch`` of
   :class:`mrcore.net.event_loop.EventLoop`. Print its ``notes``. A worker registers the ``addresses``.
2. Call ``tick`` in each iteration of the loop, and after ``timeout_s`` at the latest.
3. ``admit`` gets each authenticated connection. Register your own handler for its descriptor at once, and process its
   ``rest`` before any further data. Its permissions depend on its ``peer.role``.
4. ``note`` gets lines for the log, at most about one a second, however many unauthenticated peers there are.

A coordinator passes :func:`coordinator_greeting` as ``begin``. A worker's data port authenticates with job keys
instead, so it passes its own factory for an :class:`mrcore.net.greeting.Exchange`.
"""

from __future__ import annotations

import collections
import errno
import functools
import os
import select
import time

from mrcore.errors import MrcoreError, UsageError, reason
from mrcore.net.addresses import DATA_PORT, Address, Endpoint, listen_at, resolve
from mrcore.net.greeting import Greeting
from mrcore.net.tcp import LEASE_S, TcpConnection, set_options
from mrcore.net.tls import TlsFilter
from mrcore.resources import descriptors
from mrcore.wire.greetings import NONCE_BYTES, Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Sequence

    from mrcore.net.certificates import Certificate
    from mrcore.net.greeting import AuthenticatedConnection, Exchange
    from mrcore.net.tokens import TokenSource

UNAUTHENTICATED_MAX = 256
_ACCEPTS_MAX = 16  # per loop iteration, so that authenticated peers are not starved
_PORTS_TRIED = 64
_ACCEPT_PAUSE_NS = 1_000_000_000
NOTE_NS = 1_000_000_000
_OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_SPARE_FILES = 64
"""Descriptors reserved for the rest of the process, which may exit if it cannot write its journal."""


def coordinator_greeting(identity: str, tokens: TokenSource) -> Callable[[bytes, int], Handshake]:
    """Returns a factory for the coordinator's side of a handshake. Each handshake uses the tokens valid then.

    Args:
        identity: the name of the cluster.

    Raises:
        UsageError: there is no token for workers, or none for drivers.
    """
    tokens.for_listener()
    return lambda binding, deadline_ns: Handshake(
        Role.COORDINATOR, identity, tokens.for_listener(), os.urandom(NONCE_BYTES), deadline_ns, binding=binding
    )


class Listener:
    """Listening sockets, with the accepted connections that have not yet authenticated.

    Args:
        addresses: where to listen. A name with several addresses uses the first. 0.0.0.0 and [::] mean all interfaces.
        certificate: the TLS certificate, or None for no TLS, which is allowed only on loopback addresses.
        begin: creates our side of the handshake, given the connection's TLS binding and a deadline.
        watch: registers a descriptor, poll(2) events and a handler with the event loop.
        admit: called with each authenticated connection.
        note: writes a line to the log.
        lease_s: how long another machine may be silent before the kernel closes its connection.

    Attributes:
        addresses: where it listens, with the ports that the system has chosen.
        notes: lines for the process to log at startup.
        refused: the number of unauthenticated peers refused so far.

    Raises:
        UsageError: an address does not resolve, or other machines could connect without TLS.
        MrcoreError: an address is in use, or the system refuses.
    """

    def __init__(
        self,
        addresses: Sequence[Address],
        certificate: Certificate | None,
        begin: Callable[[bytes, int], Exchange],
        watch: Callable[..., None],
        admit: Callable[[AuthenticatedConnection], None],
        note: Callable[[str], None],
        *,
        unauthenticated_max: int = UNAUTHENTICATED_MAX,
        lease_s: float = LEASE_S,
        or_next: bool | None = None,
    ) -> None:
        self._certificate = certificate
        self._begin = begin
        self._watch = watch
        self._admit = admit
        self._note = note
        self._unauthenticated_max = unauthenticated_max
        self._lease_s = lease_s
        self._unauthenticated: dict[int, Greeting] = {}  # by descriptor, the oldest first
        self._sockets: list[socket.socket] = []
        self._paused_until_ns = 0
        self.refused = 0
        self._refused_noted = 0
        self._noted_ns = 0
        endpoints = [_checked(address, certificate) for address in addresses]
        try:
            for endpoint in endpoints:
                self._sockets.append(open_endpoint(endpoint, or_next=or_next))
        except BaseException:
            self.close()
            raise
        bound = zip(endpoints, self._sockets, strict=True)
        self.addresses = tuple([str(Endpoint(endpoint.family, link.getsockname())) for endpoint, link in bound])
        self.notes = self._starting_notes()
        self._listen()

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` is due, or None if nothing is pending."""
        due = [pending.deadline_ns for pending in self._unauthenticated.values()][:1]
        due += [self._paused_until_ns] if self._paused_until_ns else []
        return max(0.0, (min(due) - time.monotonic_ns()) / 1e9) if due else None

    def tick(self, now_ns: int) -> None:
        """Closes connections whose handshake has timed out, and resumes accepting after a pause."""
        for pending in list(self._unauthenticated.values()):
            if now_ns < pending.deadline_ns:
                break
            self._run_handshake_step(pending, now_ns, functools.partial(pending.check_deadline, now_ns))
        if self._paused_until_ns and now_ns >= self._paused_until_ns:
            self._listen()

    def close(self) -> None:
        """Stops listening and closes all unauthenticated connections. Authenticated connections stay open."""
        for link in self._sockets:
            self._watch(link.fileno(), 0)
            link.close()
        self._sockets.clear()
        for pending in list(self._unauthenticated.values()):
            self._drop(pending)

    def _starting_notes(self) -> tuple[str, ...]:
        addresses = ", ".join(self.addresses)
        if self._certificate is not None:
            return (f"listens at {addresses}, certificate {self._certificate.pin}",)
        return (f"listens at {addresses} without TLS: traffic can be read on the network",)

    # ---- unauthenticated peers ------------------------------------------------------------------------------

    def _listen(self) -> None:
        self._paused_until_ns = 0
        for link in self._sockets:
            self._watch(link.fileno(), select.POLLIN, lambda mask, link=link: self._accept(link))

    def _pause_accepting(self) -> None:
        """Stops accepting for a second when descriptors or memory run out, since poll(2) would otherwise spin."""
        self._paused_until_ns = time.monotonic_ns() + _ACCEPT_PAUSE_NS
        for link in self._sockets:
            self._watch(link.fileno(), 0)

    def _accept(self, listening: socket.socket) -> None:
        """Accepts waiting connections. If descriptors or memory run out, evicts an unauthenticated peer or pauses."""
        for _ in range(_ACCEPTS_MAX):
            try:
                link, sockaddr = listening.accept()
                fd_limit = descriptors()
                # Descriptors are assigned lowest first, so a high number means that few are left.
                if link.fileno() >= fd_limit - min(_SPARE_FILES, fd_limit // 4):
                    link.close()
                    raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
            except BlockingIOError:
                return
            except OSError as error:
                if error.errno not in _OUT_OF_RESOURCES:
                    continue  # the peer has already disconnected
                if not self._unauthenticated:
                    self._note(f"cannot accept a connection: {reason(error)}: raise the open file limit (ulimit -n)")
                    self._pause_accepting()
                    return
                self._refuse_oldest()
                continue
            self._greet(link, str(Address(*sockaddr[:2])))

    def _greet(self, link: socket.socket, peer_address: str) -> None:
        """Starts TLS and the handshake on an accepted socket, first evicting another peer if at the limit."""
        if len(self._unauthenticated) >= self._unauthenticated_max:
            self._refuse_oldest()
        now_ns = time.monotonic_ns()
        try:
            set_options(link, self._lease_s)
        except OSError:  # the peer has already disconnected
            link.close()
            return
        certificate = self._certificate
        tls = None if certificate is None else TlsFilter(certificate.context, certificate.binding)
        connection = TcpConnection(link, self._watch, tls)
        pending = Greeting(connection, peer_address, self._begin, now_ns + TIMEOUT_NS)
        self._unauthenticated[connection.fd] = pending
        self._watch(connection.fd, select.POLLIN, lambda mask: self._on_ready(pending, mask))
        self._run_handshake_step(pending, now_ns, lambda: pending.start(now_ns))

    def _on_ready(self, pending: Greeting, mask: int) -> None:
        now_ns = time.monotonic_ns()
        self._run_handshake_step(pending, now_ns, lambda: pending.handle(mask, now_ns))

    def _run_handshake_step(
        self, pending: Greeting, now_ns: int, call: Callable[[], AuthenticatedConnection | None]
    ) -> None:
        """Runs a handshake step. Hands over the connection once it is authenticated, and closes it after an error."""
        try:
            authenticated = call()
        # Includes our own errors: a corrupt token file, or a bug that an unauthenticated peer has triggered.
        except Exception as error:
            self._refuse(pending, str(error) if isinstance(error, MrcoreError) else repr(error), now_ns)
            return
        if authenticated is not None:
            del self._unauthenticated[authenticated.connection.fd]
            self._admit(authenticated)

    def _refuse_oldest(self) -> None:
        """Closes the oldest unauthenticated connection of the host that has the most such connections.

        A port scanner thus evicts only its own connections.
        """
        hosts = collections.Counter([pending.host for pending in self._unauthenticated.values()])
        count_max = max(hosts.values())
        pending = next(greeting for greeting in self._unauthenticated.values() if hosts[greeting.host] == count_max)
        self._refuse(pending, "too many unauthenticated connections at once", time.monotonic_ns())

    def _refuse(self, pending: Greeting, cause: str, now_ns: int) -> None:
        """Closes an unauthenticated connection, and logs the cause at most once per ``NOTE_NS``."""
        peer_address = pending.peer_address
        self._drop(pending)
        self.refused += 1
        if now_ns - self._noted_ns >= NOTE_NS:
            unlogged = self.refused - self._refused_noted - 1
            self._note(
                f"refused {peer_address}: {cause}"
                + (f" ({unlogged} earlier refusals were not logged)" if unlogged else "")
            )
            self._noted_ns = now_ns
            self._refused_noted = self.refused

    def _drop(self, pending: Greeting) -> None:
        del self._unauthenticated[pending.connection.fd]
        pending.connection.close()  # close first, so that our last message is still delivered
        pending.connection.abort()


def _checked(address: Address, certificate: Certificate | None) -> Endpoint:
    """Returns the first endpoint of an address.

    Raises:
        UsageError: other machines could connect without TLS.
    """
    endpoint = resolve(address)[0]
    if certificate is None and not endpoint.is_loopback:
        raise UsageError(f"other machines can reach {address} without TLS: give the listener a certificate")
    return endpoint


def open_endpoint(endpoint: Endpoint, *, or_next: bool | None = None) -> socket.socket:
    """Returns a non-blocking socket that listens at an endpoint.

    Args:
        or_next: whether to use the next free port if this one is taken. None does so only for the default data port.
    """
    host, port, *ipv6_fields = endpoint.place
    or_next = port == DATA_PORT if or_next is None else or_next
    for candidate_port in range(port, min(port + (_PORTS_TRIED if or_next else 1), 1 << 16)):
        try:
            listening = listen_at(Endpoint(endpoint.family, (host, candidate_port, *ipv6_fields)))  # type: ignore[arg-type]
        except OSError as error:
            last_error = error
            if error.errno != errno.EADDRINUSE:
                break
        else:
            listening.setblocking(False)
            return listening
    cause = "the address is in use" if last_error.errno == errno.EADDRINUSE else reason(last_error)
    raise MrcoreError(f"cannot listen: {endpoint}: {cause}: name another address") from last_error
