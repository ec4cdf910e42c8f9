"""A connection that this process makes to one other, through all breaks, with messages in frames."""

from __future__ import annotations

import select
import time
from typing import Protocol

from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError
from mrcore.net.process_clock import process_clock
from mrcore.net.redialler import Redialler
from mrcore.wire.frames import FRAME_MAX
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.net.addresses import Address
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known, PeerConnection
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

WAITING_BYTES_MAX = 64 << 20
"""A peer gets no further messages while it has so much to take."""
REFUSED_S = 1.0
"""A connection that ends so soon was refused. Then the next one comes after this time."""


class LinkUser(Protocol):
    """Who has a link."""

    def link_up(self, link: SteadyLink) -> None:
        """Hears that there is a new connection. What was said on earlier ones may be lost."""
        ...

    def link_heard(self, link: SteadyLink, payload: memoryview) -> None:
        """Takes a message.

        Raises:
            ProtocolError: it is none; the connection ends.
        """
        ...

    def link_down(self, link: SteadyLink, error: MrcoreError | None) -> None:
        """Hears that the connection has broken, or why there is none."""
        ...


class SteadyLink:
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        address: of the other process.
        me: the role and the name with which this process greets.
        tokens: has one for this role.
        user: see there.

    Attributes:
        address: see there.
        connection: the present one; None: there is none.
    """

    def __init__(
        self, loop: EventLoop, address: Address, me: tuple[Role, str], tokens: TokenSource, user: LinkUser
    ) -> None:
        self.address = address
        self.connection: PeerConnection | None = None
        self._loop, self._user = loop, user
        self._since = 0.0
        self._frames = StampedFrames(process_clock(), FRAME_MAX)
        self._redialler = Redialler(loop, (address,), me, tokens, self._connected, self._fail)
        loop.soon(lambda: loop.add(self))

    def send(self, payload: bytes) -> bool:
        """Sends a message; returns whether it is on its way. It is not if there is no connection, or no room."""
        connection = self.connection
        if connection is None or connection.waiting > WAITING_BYTES_MAX:
            return False
        try:
            connection.send(self._frames.encode(payload))
        except OSError:
            self._break()
            return False
        return True

    def close(self) -> None:
        """Ends the connection when all is sent, and makes no other one."""
        self._loop.remove(self)
        self._redialler.close()
        if self.connection is not None:
            self.connection.close()

    # ---- the connection ------------------------------------------------------------------------------

    def _connected(self, known: Known) -> None:
        self.connection, self._since = known.connection, time.monotonic()
        self._frames = StampedFrames(process_clock(), FRAME_MAX)
        self._loop.watch(known.connection.fd, select.POLLIN, self._stir)
        self._user.link_up(self)
        self._feed(known.rest)

    def _stir(self, mask: int) -> None:
        connection = self.connection
        if connection is None:
            return
        if mask & select.POLLOUT:
            connection.go_on()
        while mask & ~select.POLLOUT and self.connection is connection:
            data = connection.receive()
            if data is None:
                return
            if not data:
                self._break()
                return
            self._feed(data)

    def _feed(self, data: bytes) -> None:
        try:
            for payload in self._frames.feed(data):
                self._user.link_heard(self, payload)
        except ProtocolError as error:
            self._break(error)

    def _break(self, error: MrcoreError | None = None) -> None:
        if self.connection is not None:
            self.connection.abort()
            self.connection = None
            is_refused = time.monotonic() - self._since < REFUSED_S  # it would be again
            self._redialler.again(REFUSED_S if is_refused else 0.0)
            self._user.link_down(self, error)

    def _fail(self, error: MrcoreError) -> None:
        self._redialler.again(REFUSED_S if isinstance(error, AuthenticationError) else 0.0)
        self._user.link_down(self, error)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until there is something to do."""
        return self._redialler.timeout_s

    def work(self, now_ns: int) -> None:
        """Does what is due."""
        self._redialler.tick(now_ns)

    def leave(self, error: BaseException | None) -> None:
        """Does nothing: the process ends, and the kernel closes the connection."""
