"""Connects a worker or driver to its coordinator, and reconnects after each failure.

The backoff starts at 0.2 seconds and doubles up to 1.5 seconds. Names are resolved again each time, on a separate
thread, because that may take seconds. After a connection has broken, later ones use small packets, because a tunnel
that silently drops large packets would break every connection (RFC 2923, section 2.1).

The kernel of a frozen coordinator still accepts connections. So each endpoint but the last gets only a short time
to authenticate, and the addresses that did not answer move to the end of the list.
"""

from __future__ import annotations

import random
import threading
import time
from typing import Protocol

from mrcore.errors import MrcoreError
from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses, resolve
from mrcore.net.dialler import IMPATIENT_NS, Dialler, dialler_greeting

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Address, Endpoint
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

_JITTER_RANDOM = random.Random()  # separate from the global generator, which the program may have seeded
# Chosen so that work resumes within 2 seconds after the coordinator is back.
FIRST_PAUSE_S = 0.2
LAST_PAUSE_S = 1.5
REDIRECT_PAUSE_S = 0.02
PATIENT_EVERY = 5
"""Every fifth of a series of slow attempts waits the full time, because the leader may merely be overloaded."""
NEVER = float("inf")


class Dialling(Protocol):
    """A source of successive connections to a peer: a :class:`Redialler`, or a holder of an existing connection."""

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` is due, or None if nothing is pending."""
        ...

    def schedule_retry(self, least_s: float = 0.0) -> None:
        """Schedules a new attempt, about ``least_s`` or more from now, after a connection has ended or failed."""
        ...

    def redirect_to(self, where: str) -> None:
        """Redirects the next attempt to the address of the leading coordinator."""
        ...

    def tick(self, now_ns: int) -> None:
        """Starts a connection attempt or times one out, if that is due."""
        ...

    def close(self) -> None:
        """Stops connecting."""
        ...


class Redialler:
    """Connects to a coordinator with exponential backoff. All calls but the constructor run on the loop thread.

    Args:
        loop: the event loop.
        addresses: the coordinator's addresses, which are tried in order.
        me: the role and the name with which this process authenticates.
        tokens: provides the token for this role.
        connected: called with each new connection. The caller calls :meth:`schedule_retry` when it has ended.
        failed: called with the error of a failed attempt. The caller calls :meth:`schedule_retry` if a retry can
            succeed.
        pin: the required certificate hash. None accepts any certificate, since the handshake authenticates the peer.
    """

    def __init__(
        self,
        loop: EventLoop,
        addresses: Sequence[Address],
        me: tuple[Role, str],
        tokens: TokenSource,
        connected: Callable[[AuthenticatedConnection], None],
        failed: Callable[[MrcoreError], None],
        pin: bytes | None = None,
    ) -> None:
        self._loop = loop
        self._addresses = addresses
        self._me = me
        self._tokens = tokens
        self._pin = pin
        self._on_connected = connected
        self._on_failed = failed
        self._dialler: Dialler | None = None
        self._pause_s = FIRST_PAUSE_S
        self._next = time.monotonic()
        self._is_closed = False
        self._has_connected = False
        self._recent_redirects = 0
        self._last_redirect_s = 0.0
        self._dialled: dict[Endpoint, Address] = {}  # the endpoints of the current attempt, in order
        self._dialled_ns = 0  # when it began
        self._slow_attempts = 0  # how many in a row have taken longer than ``IMPATIENT_NS``

    def redirect_to(self, where: str) -> None:
        """Moves the leader's address to the front, and schedules a connection attempt soon.

        When that connection ends, the address moves to the back, because the leader may have died.
        """
        address = parse_addresses(where, COORDINATOR_PORT)[0]
        now = time.monotonic()
        # Back off on repeated redirects: two coordinators may each believe that the other leads.
        self._recent_redirects = self._recent_redirects + 1 if now - self._last_redirect_s < LAST_PAUSE_S else 0
        self._last_redirect_s = now
        self._addresses = [address, *(other_address for other_address in self._addresses if other_address != address)]
        self._next = now + min(LAST_PAUSE_S, REDIRECT_PAUSE_S * 2**self._recent_redirects)

    def schedule_retry(self, least_s: float = 0.0) -> None:
        """Schedules the next attempt after the backoff or ``least_s``, whichever is longer, with 25 % jitter."""
        if self._has_connected:
            self._addresses = [*self._addresses[1:], self._addresses[0]]
        self._next = time.monotonic() + max(least_s, self._pause_s) * _JITTER_RANDOM.uniform(0.75, 1.25)
        self._pause_s = min(LAST_PAUSE_S, 2 * self._pause_s)

    def close(self) -> None:
        """Stops connecting, and abandons any attempt in progress."""
        self._is_closed = True
        self._next = NEVER
        if self._dialler is not None:
            self._dialler.close()

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` is due, or None if nothing is pending."""
        if self._dialler is not None:
            return self._dialler.timeout_s
        return None if self._next == NEVER else max(0.0, self._next - time.monotonic())

    def tick(self, now_ns: int) -> None:
        """Starts a connection attempt or times one out, if that is due."""
        if self._dialler is not None:
            self._dialler.tick(now_ns)
        elif time.monotonic() >= self._next:
            self._next = NEVER
            try:
                threading.Thread(target=self._look_up, name="mrcore-names", daemon=True).start()
            except RuntimeError:  # the system cannot create another thread
                self._next = time.monotonic() + LAST_PAUSE_S

    def _look_up(self) -> None:
        """Resolves all addresses on a background thread, then continues with dialling on the loop thread."""
        endpoints: dict[Endpoint, Address] = {}
        errors: list[MrcoreError] = []
        for address in self._addresses:
            try:
                for endpoint in resolve(address):
                    endpoints.setdefault(endpoint, address)
            except MrcoreError as error:
                errors.append(error)
        self._loop.soon(lambda: self._dial(endpoints, errors))

    def _dial(self, endpoints: dict[Endpoint, Address], resolve_errors: list[MrcoreError]) -> None:
        if self._is_closed:
            return
        self._dialled = endpoints
        self._dialled_ns = time.monotonic_ns()
        if not endpoints:
            self._fail(resolve_errors[0])
            return
        try:
            begin = dialler_greeting(*self._me, self._tokens)
            self._dialler = Dialler(
                list(endpoints),
                begin,
                self._loop.watch,
                self._connected,
                self._fail,
                pin=self._pin,
                in_small_packets=self._has_connected,
                is_impatient=(self._slow_attempts + 1) % PATIENT_EVERY != 0,
            )
        except MrcoreError as error:  # the token file is corrupt, or there are too many open files
            self._fail(error)

    def _connected(self, authenticated: AuthenticatedConnection) -> None:
        self._end_attempt()
        address = next(address for endpoint, address in self._dialled.items() if str(endpoint) == authenticated.address)
        index = self._addresses.index(address)
        self._addresses = [*self._addresses[index:], *self._addresses[:index]]
        self._pause_s = FIRST_PAUSE_S
        self._has_connected = True
        self._on_connected(authenticated)

    def _fail(self, error: MrcoreError) -> None:
        self._end_attempt()
        self._on_failed(error)

    def _end_attempt(self) -> None:
        self._dialler = None
        is_slow = time.monotonic_ns() - self._dialled_ns >= IMPATIENT_NS
        self._slow_attempts = self._slow_attempts + 1 if is_slow else 0
