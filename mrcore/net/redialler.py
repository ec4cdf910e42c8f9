"""Connects a worker or a driver to its coordinator, and connects it again after each break.

The first pause is a fifth of a second, and each is twice as long as the last one, up to 1.5 seconds. Names are looked
up again each time, on a thread of their own, because that may take seconds. When a connection has broken, the next ones
use small packets: a tunnel that swallows large ones without a word breaks each connection (RFC 2923, section 2.1).
"""

from __future__ import annotations

import random
import threading
import time
from typing import Protocol

from mrcore.errors import MrcoreError
from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses, resolve
from mrcore.net.dialler import Dialler, dialler_greeting

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Address, Endpoint
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

_DICE = random.Random()  # not the generator of the program, whose numbers may be those of a seed
# work goes on within 2 seconds after the coordinator is back
FIRST_PAUSE_S = 0.2
LAST_PAUSE_S = 1.5
TURN_S = 0.02
NEVER = float("inf")


class Dialling(Protocol):
    """Makes the connections of a link, one after the other: a :class:`Redialler`, or what has one already."""

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`tick` has something to do; None: nothing is."""
        ...

    def again(self, least_s: float = 0.0) -> None:
        """Hears that the last connection has ended, or that there was none. The next may come after ``least_s``."""
        ...

    def turn_to(self, where: str) -> None:
        """Hears at which address the coordinator is that leads."""
        ...

    def tick(self, now_ns: int) -> None:
        """Does what is due."""
        ...

    def close(self) -> None:
        """Makes no more connections."""
        ...


class Redialler:
    """See the module. All calls are made on the thread of the loop, but the constructor's.

    Args:
        loop: has the thread.
        addresses: of the coordinator. They are tried in their order.
        me: the role and the name with which this process greets.
        tokens: has one for this role.
        connected: takes each new connection. The caller says :meth:`again` when it has ended.
        failed: hears why there is none. The caller says :meth:`again` if trying again can be of use.
        pin: the certificate that the coordinator must have; None: any, because the proofs decide.
    """

    def __init__(
        self,
        loop: EventLoop,
        addresses: Sequence[Address],
        me: tuple[Role, str],
        tokens: TokenSource,
        connected: Callable[[Known], None],
        failed: Callable[[MrcoreError], None],
        pin: bytes | None = None,
    ) -> None:
        self._loop = loop
        self._addresses = addresses
        self._me = me
        self._tokens = tokens
        self._pin = pin
        self._tell_connected = connected
        self._tell_failed = failed
        self._dialler: Dialler | None = None
        self._pause_s = FIRST_PAUSE_S
        self._next = time.monotonic()
        self._is_closed = False
        self._has_connected = False
        self._turns = 0
        self._turned = 0.0

    def turn_to(self, where: str) -> None:
        """Has another address dialled first, and soon: there is the coordinator that leads.

        When that connection has ended, the address comes last, because it may have died.
        """
        address = parse_addresses(where, COORDINATOR_PORT)[0]
        now = time.monotonic()
        self._turns = self._turns + 1 if now - self._turned < LAST_PAUSE_S else 0  # two may take each other for it
        self._turned = now
        self._addresses = [address, *(one for one in self._addresses if one != address)]
        self._next = now + min(LAST_PAUSE_S, TURN_S * 2**self._turns)

    def again(self, least_s: float = 0.0) -> None:
        """Has the coordinator dialled after a pause, of ``least_s`` or more."""
        if self._has_connected:
            self._addresses = [*self._addresses[1:], self._addresses[0]]
        self._next = time.monotonic() + max(least_s, self._pause_s) * _DICE.uniform(0.75, 1.25)
        self._pause_s = min(LAST_PAUSE_S, 2 * self._pause_s)

    def close(self) -> None:
        """Dials no more."""
        self._is_closed = True
        self._next = NEVER
        if self._dialler is not None:
            self._dialler.close()

    @property
    def timeout_s(self) -> float | None:
        """Seconds until there is something to do; None: nothing is."""
        if self._dialler is not None:
            return self._dialler.timeout_s
        return None if self._next == NEVER else max(0.0, self._next - time.monotonic())

    def tick(self, now_ns: int) -> None:
        """Does what is due."""
        if self._dialler is not None:
            self._dialler.tick(now_ns)
        elif time.monotonic() >= self._next:
            self._next = NEVER
            try:
                threading.Thread(target=self._look_up, name="mrcore-names", daemon=True).start()
            except RuntimeError:  # the system has no room for a thread
                self._next = time.monotonic() + LAST_PAUSE_S

    def _look_up(self) -> None:
        found: list[Endpoint] = []
        wrong: list[MrcoreError] = []
        for address in self._addresses:
            try:
                found += resolve(address)
            except MrcoreError as error:
                wrong.append(error)
        self._loop.soon(lambda: self._dial(found, wrong))

    def _dial(self, endpoints: list[Endpoint], wrong: list[MrcoreError]) -> None:
        if self._is_closed:
            return
        if not endpoints:
            self._fail(wrong[0])
            return
        try:
            begin = dialler_greeting(*self._me, self._tokens)
            self._dialler = Dialler(
                endpoints,
                begin,
                self._loop.watch,
                self._connected,
                self._fail,
                pin=self._pin,
                in_small_packets=self._has_connected,
            )
        except MrcoreError as error:  # somebody has spoilt the file of tokens, or there are too many open files
            self._fail(error)

    def _connected(self, known: Known) -> None:
        self._dialler = None
        self._pause_s = FIRST_PAUSE_S
        self._has_connected = True
        self._tell_connected(known)

    def _fail(self, error: MrcoreError) -> None:
        self._dialler = None
        self._tell_failed(error)
