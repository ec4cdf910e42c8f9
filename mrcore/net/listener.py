"""Accepts connections from other machines, and hands over those whose other side has proved who it is.

Unauthenticated peers cost little: there are ``unauthenticated_max`` of them at most, each has
:data:`mrcore.wire.handshake.TIMEOUT_NS` and few bytes, and none has a thread. When one more comes, the oldest goes, of
those from the host that has the most. A worker proves itself within a few round trips, so a scanner that holds
connections open, however many, does not keep it out.

For the verbs ``coordinator`` and ``worker``:

1. Make a :class:`Listener` on the thread of the poll(2) loop, with ``watch`` of
   :class:`mrcore.net.event_loop.EventLoop`. Print its ``notes``. A worker registers the ``addresses``.
2. Call ``tick`` in each round of the loop, and after ``timeout_s`` at the latest.
3. ``admit`` gets each connection whose other side is known. Watch its descriptor with a handler of your own at once,
   and handle ``known.rest`` before anything else that comes. What it may do depends on ``known.peer.role``.
4. ``note`` gets lines for the log, about one a second at most, however many unauthenticated peers there are.

A coordinator's listener begins with :func:`coordinator_greeting`. The data port of a worker has proofs of its own, made
with the keys of jobs: it gives a ``begin`` that returns an :class:`mrcore.net.greeting.Exchange`.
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
    from mrcore.net.greeting import Exchange, Known
    from mrcore.net.tokens import TokenSource

UNAUTHENTICATED_MAX = 256
_ACCEPTS_MAX = 16  # in one round of the loop, so that those who are known are heard, too
_PORTS_TRIED = 64
_REST_NS = 1_000_000_000
NOTE_NS = 1_000_000_000
_NO_ROOM = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_SPARE_FILES = 64
"""Descriptors that connections leave to the rest of the process, which may end if it cannot write its journal."""


def coordinator_greeting(identity: str, tokens: TokenSource) -> Callable[[bytes, int], Handshake]:
    """Returns what begins a coordinator's side of a handshake, with the tokens that are valid at that moment.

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
    """Sockets that listen, and the unauthenticated peers at them.

    Args:
        addresses: where to listen; of a name with several addresses, at the first. 0.0.0.0 and [::] are all of this
            machine's.
        certificate: for TLS; None: there is none, and only this machine may connect.
        begin: returns our side of the handshake for the binding of a connection and a deadline.
        watch: of the loop: a descriptor, poll(2) events, and what handles them.
        admit: takes a connection whose other side is known.
        note: takes a line for the log.
        lease_s: how long another machine may be silent before the kernel ends its connection.

    Attributes:
        addresses: where it listens, with the ports that the system has chosen.
        notes: what the log of the process should say at its start.
        refused: how many unauthenticated peers were refused, so far.

    Raises:
        UsageError: an address leads nowhere, or other machines could connect without TLS.
        MrcoreError: another program has an address, or the system refuses.
    """

    def __init__(
        self,
        addresses: Sequence[Address],
        certificate: Certificate | None,
        begin: Callable[[bytes, int], Exchange],
        watch: Callable[..., None],
        admit: Callable[[Known], None],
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
        self._resting_until_ns = 0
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
        places = zip(endpoints, self._sockets, strict=True)
        self.addresses = tuple([str(Endpoint(one.family, link.getsockname())) for one, link in places])
        self.notes = self._starting_notes()
        self._listen()

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` has something to do; None: it has not."""
        due = [pending.deadline_ns for pending in self._unauthenticated.values()][:1]
        due += [self._resting_until_ns] if self._resting_until_ns else []
        return max(0.0, (min(due) - time.monotonic_ns()) / 1e9) if due else None

    def tick(self, now_ns: int) -> None:
        """Ends unauthenticated peers that have had their time, and listens again after a rest."""
        for pending in list(self._unauthenticated.values()):
            if now_ns < pending.deadline_ns:
                break
            self._guarded(pending, now_ns, functools.partial(pending.check_patience, now_ns))
        if self._resting_until_ns and now_ns >= self._resting_until_ns:
            self._listen()

    def close(self) -> None:
        """Stops to listen, and ends all unauthenticated peers. Connections that were handed over go on."""
        for link in self._sockets:
            self._watch(link.fileno(), 0)
            link.close()
        self._sockets.clear()
        for pending in list(self._unauthenticated.values()):
            self._drop(pending)

    def _starting_notes(self) -> tuple[str, ...]:
        places = ", ".join(self.addresses)
        if self._certificate is not None:
            return (f"listens at {places}, certificate {self._certificate.pin}",)
        return (f"listens at {places} without TLS: traffic can be read on the network",)

    # ---- unauthenticated peers ------------------------------------------------------------------------------

    def _listen(self) -> None:
        self._resting_until_ns = 0
        for link in self._sockets:
            self._watch(link.fileno(), select.POLLIN, lambda mask, link=link: self._accept(link))

    def _rest(self) -> None:
        """Listens no more for a second: the system has no room, and poll(2) would wake us at once."""
        self._resting_until_ns = time.monotonic_ns() + _REST_NS
        for link in self._sockets:
            self._watch(link.fileno(), 0)

    def _accept(self, listening: socket.socket) -> None:
        for _ in range(_ACCEPTS_MAX):
            try:
                link, place = listening.accept()
                files = descriptors()
                if link.fileno() >= files - min(_SPARE_FILES, files // 4):  # the system gives the lowest free number
                    link.close()
                    raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
            except BlockingIOError:
                return
            except OSError as error:
                if error.errno not in _NO_ROOM:
                    continue  # the other side has gone again
                if not self._unauthenticated:
                    self._note(f"cannot accept a connection: {reason(error)}: raise the open file limit (ulimit -n)")
                    self._rest()
                    return
                self._refuse_oldest()
                continue
            self._greet(link, str(Address(*place[:2])))

    def _greet(self, link: socket.socket, who: str) -> None:
        if len(self._unauthenticated) >= self._unauthenticated_max:
            self._refuse_oldest()
        now_ns = time.monotonic_ns()
        try:
            set_options(link, self._lease_s)
        except OSError:  # the other side has gone again
            link.close()
            return
        certificate = self._certificate
        tls = None if certificate is None else TlsFilter(certificate.context, certificate.binding)
        connection = TcpConnection(link, self._watch, tls)
        pending = Greeting(connection, who, self._begin, now_ns + TIMEOUT_NS)
        self._unauthenticated[connection.fd] = pending
        self._watch(connection.fd, select.POLLIN, lambda mask: self._stir(pending, mask))
        self._guarded(pending, now_ns, lambda: pending.start(now_ns))

    def _stir(self, pending: Greeting, mask: int) -> None:
        now_ns = time.monotonic_ns()
        self._guarded(pending, now_ns, lambda: pending.handle(mask, now_ns))

    def _guarded(self, pending: Greeting, now_ns: int, call: Callable[[], Known | None]) -> None:
        """Makes a call for a peer. Hands it over once it is authenticated, and closes it after an error."""
        try:
            known = call()
        # also of our own: the file of tokens was spoilt, or an unauthenticated peer has found a defect
        except Exception as error:
            self._refuse(pending, str(error) if isinstance(error, MrcoreError) else repr(error), now_ns)
            return
        if known is not None:
            del self._unauthenticated[known.connection.fd]
            self._admit(known)

    def _refuse_oldest(self) -> None:
        """Closes the oldest unauthenticated peer of the host with the most, so that a scanner only evicts itself."""
        hosts = collections.Counter([pending.host for pending in self._unauthenticated.values()])
        most = max(hosts.values())
        pending = next(one for one in self._unauthenticated.values() if hosts[one.host] == most)
        self._refuse(pending, "too many unauthenticated connections at once", time.monotonic_ns())

    def _refuse(self, pending: Greeting, why: str, now_ns: int) -> None:
        who = pending.who
        self._drop(pending)
        self.refused += 1
        if now_ns - self._noted_ns >= NOTE_NS:
            more = self.refused - self._refused_noted - 1
            self._note(f"refused {who}: {why}" + (f" ({more} more were refused before)" if more else ""))
            self._noted_ns = now_ns
            self._refused_noted = self.refused

    def _drop(self, pending: Greeting) -> None:
        del self._unauthenticated[pending.connection.fd]
        pending.connection.close()  # what was said last still arrives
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
    """Listens at an endpoint.

    Args:
        or_next: if its port is in use, take the next free one; None: only for the usual data port.
    """
    host, port, *more = endpoint.place
    or_next = port == DATA_PORT if or_next is None else or_next
    for number in range(port, min(port + (_PORTS_TRIED if or_next else 1), 1 << 16)):
        try:
            listening = listen_at(Endpoint(endpoint.family, (host, number, *more)))  # type: ignore[arg-type]
        except OSError as error:
            last = error
            if error.errno != errno.EADDRINUSE:
                break
        else:
            listening.setblocking(False)
            return listening
    what = "the address is in use" if last.errno == errno.EADDRINUSE else reason(last)
    raise MrcoreError(f"cannot listen: {endpoint}: {what}: name another address") from last
