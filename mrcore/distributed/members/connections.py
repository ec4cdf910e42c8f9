"""The connections on which this process speaks to other members. What cannot be delivered is dropped.

There is one to each member that something was said to just now. The blocks that speak here expect that messages are
lost: they ask again, or somebody else.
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
from mrcore.wire.member_messages import SpeakingEnd

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.addresses import Endpoint
    from mrcore.net.event_loop import EventLoop
    from mrcore.net.greeting import Known, PeerConnection

WAITING_MAX = 64  # messages that wait for a connection
IDLE_S = 30.0  # less than a listener waits for the next message
AGAIN_S = 1.0  # after a failure; what is said in the meantime is dropped
QUEUE_BYTES = 1 << 20
"""So much may wait for a member that takes nothing. Its lease is over before it takes these bytes."""


class _Outgoing:
    """The connection to one member, from when it is wanted.

    Attributes:
        used: when something was said on it last.
        again: when it may be dialled again; 0: it is there, or on its way.
    """

    def __init__(self) -> None:
        self.waiting: list[bytes] = []
        self.dialler: Dialler | None = None
        self.end: SpeakingEnd | None = None
        self.connection: PeerConnection | None = None
        self.used = time.monotonic()
        self.again = 0.0


class MemberConnections:
    """Outgoing connections, by member. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        key: returns the key with which this process speaks now; None: it has none yet, so it says nothing.
        note: takes lines for the log.
    """

    def __init__(self, loop: EventLoop, key: Callable[[], bytes | None], note: Callable[[str], None]) -> None:
        self._loop = loop
        self._key = key
        self._note = note
        self._outgoing: dict[tuple[str, ...], _Outgoing] = {}
        self._refused: dict[tuple[str, ...], None] = {}  # who does not take us for a member; the log has them once

    def say(self, addresses: tuple[str, ...], body: bytes) -> None:
        """Says something to the member at some addresses, now or as soon as there is a connection; or never."""
        if self._key() is None or len(body) > BODY_BYTES_MAX:
            return
        outgoing = self._outgoing.get(addresses)
        if outgoing is None or (outgoing.again and time.monotonic() >= outgoing.again):
            outgoing = _Outgoing()
            self._outgoing[addresses] = outgoing
            self._look_up(addresses, outgoing)
        outgoing.used = time.monotonic()
        if outgoing.connection is not None and outgoing.end is not None:
            if outgoing.connection.waiting < QUEUE_BYTES:
                try:
                    outgoing.connection.send(outgoing.end.tell(body, process_clock().stamp()))
                except OSError:
                    self._drop(addresses, outgoing)
        elif not outgoing.again and len(outgoing.waiting) < WAITING_MAX:
            outgoing.waiting.append(body)

    def _look_up(self, addresses: tuple[str, ...], outgoing: _Outgoing) -> None:
        """Finds where names lead, on a thread of its own, because that may take seconds."""

        def run() -> None:
            found: list[Endpoint] = []
            for address in addresses:
                with contextlib.suppress(MrcoreError):
                    found += resolve(parse_addresses(address.removeprefix(PLAIN), 0)[0])
            self._loop.soon(lambda: self._dial(addresses, outgoing, found))

        if all(address.rpartition(":")[0].strip("[]").replace(".", "").isdigit() for address in addresses):
            run()  # it takes no time then
            return
        try:
            threading.Thread(target=run, name="mrcore-names", daemon=True).start()
        except RuntimeError:  # the system has no room for a thread
            outgoing.again = time.monotonic() + AGAIN_S

    def _dial(self, addresses: tuple[str, ...], outgoing: _Outgoing, found: list[Endpoint]) -> None:
        if self._outgoing.get(addresses) is not outgoing:
            return
        if not found:
            self._drop(addresses, outgoing)
            return

        def begin(binding: bytes, deadline_ns: int) -> SpeakingEnd:
            outgoing.end = SpeakingEnd(self._key() or bytes(KEY_BYTES), os.urandom(NONCE_BYTES), binding, deadline_ns)
            return outgoing.end

        try:
            outgoing.dialler = Dialler(
                found,
                begin,
                self._loop.watch,
                partial(self._connected, addresses, outgoing),
                lambda error: self._drop(addresses, outgoing, error),
                is_plain=addresses[0].startswith(PLAIN),
            )
        except MrcoreError as error:  # there are too many open files, or somebody has spoilt the file of tokens
            self._drop(addresses, outgoing, error)

    def _connected(self, addresses: tuple[str, ...], outgoing: _Outgoing, known: Known) -> None:
        outgoing.dialler = None
        outgoing.connection = known.connection
        self._refused.pop(addresses, None)
        self._loop.watch(known.connection.fd, select.POLLIN, partial(self._stir, addresses, outgoing, known.connection))
        waiting = outgoing.waiting
        outgoing.waiting = []
        for body in waiting:
            self.say(addresses, body)

    def _stir(self, addresses: tuple[str, ...], outgoing: _Outgoing, connection: PeerConnection, mask: int) -> None:
        """Notices that the other side takes more, or that it has ended the connection. It never says anything."""
        if mask & select.POLLOUT:
            connection.go_on()  # also if it is closed here, and something is still to be sent
        if mask & ~select.POLLOUT and connection.receive() is not None and outgoing.connection is connection:
            self._end(addresses, outgoing)

    def _drop(self, addresses: tuple[str, ...], outgoing: _Outgoing, error: MrcoreError | None = None) -> None:
        """Gives a connection up. Why somebody is silent is no news, but one of another cluster should not be there."""
        self._end(addresses, outgoing)
        outgoing.again = time.monotonic() + AGAIN_S
        self._outgoing[addresses] = outgoing
        if isinstance(error, AuthenticationError) and addresses not in self._refused:
            self._refused[addresses] = None
            self._note(f"cannot send to another cluster member: {error}")

    def _end(self, addresses: tuple[str, ...], outgoing: _Outgoing) -> None:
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
        """Seconds until :meth:`look_after` has something to do; None: nothing is."""
        waits = [outgoing.dialler.timeout_s for outgoing in self._outgoing.values() if outgoing.dialler is not None]
        return min((wait for wait in waits if wait is not None), default=IDLE_S if self._outgoing else None)

    def look_after(self, now_ns: int) -> None:
        """Gives up who does not answer, and ends connections on which nothing is said any more."""
        now = time.monotonic()
        for addresses, outgoing in list(self._outgoing.items()):
            if outgoing.dialler is not None:
                outgoing.dialler.tick(now_ns)
            elif now - outgoing.used > IDLE_S:
                self._end(addresses, outgoing)

    def close(self) -> None:
        """Ends all connections. What was said goes out before that, if the other side takes it."""
        for addresses, outgoing in list(self._outgoing.items()):
            self._end(addresses, outgoing)
