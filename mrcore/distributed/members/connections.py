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


class _Line:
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
        self.used, self.again = time.monotonic(), 0.0


class MemberLines:
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        key: returns the key with which this process speaks now; None: it has none yet, so it says nothing.
        note: takes lines for the log.
    """

    def __init__(self, loop: EventLoop, key: Callable[[], bytes | None], note: Callable[[str], None]) -> None:
        self._loop, self._key, self._note = loop, key, note
        self._lines: dict[tuple[str, ...], _Line] = {}
        self._refused: dict[tuple[str, ...], None] = {}  # who does not take us for a member; the log has them once

    def say(self, addresses: tuple[str, ...], body: bytes) -> None:
        """Says something to the member at some addresses, now or as soon as there is a connection; or never."""
        if self._key() is None or len(body) > BODY_BYTES_MAX:
            return
        line = self._lines.get(addresses)
        if line is None or (line.again and time.monotonic() >= line.again):
            line = self._lines[addresses] = _Line()
            self._look_up(addresses, line)
        line.used = time.monotonic()
        if line.connection is not None and line.end is not None:
            if line.connection.waiting < QUEUE_BYTES:
                try:
                    line.connection.send(line.end.tell(body, process_clock().stamp()))
                except OSError:
                    self._drop(addresses, line)
        elif not line.again and len(line.waiting) < WAITING_MAX:
            line.waiting.append(body)

    def _look_up(self, addresses: tuple[str, ...], line: _Line) -> None:
        """Finds where names lead, on a thread of its own, because that may take seconds."""

        def run() -> None:
            found: list[Endpoint] = []
            for address in addresses:
                with contextlib.suppress(MrcoreError):
                    found += resolve(parse_addresses(address.removeprefix(PLAIN), 0)[0])
            self._loop.soon(lambda: self._dial(addresses, line, found))

        if all(address.rpartition(":")[0].strip("[]").replace(".", "").isdigit() for address in addresses):
            run()  # it takes no time then
            return
        try:
            threading.Thread(target=run, name="mrcore-names", daemon=True).start()
        except RuntimeError:  # the system has no room for a thread
            line.again = time.monotonic() + AGAIN_S

    def _dial(self, addresses: tuple[str, ...], line: _Line, found: list[Endpoint]) -> None:
        if self._lines.get(addresses) is not line:
            return
        if not found:
            self._drop(addresses, line)
            return

        def begin(binding: bytes, deadline_ns: int) -> SpeakingEnd:
            line.end = SpeakingEnd(self._key() or bytes(KEY_BYTES), os.urandom(NONCE_BYTES), binding, deadline_ns)
            return line.end

        try:
            line.dialler = Dialler(
                found, begin, self._loop.watch, partial(self._connected, addresses, line),
                lambda error: self._drop(addresses, line, error), is_plain=addresses[0].startswith(PLAIN),
            )  # fmt: skip
        except MrcoreError as error:  # there are too many open files, or somebody has spoilt the file of tokens
            self._drop(addresses, line, error)

    def _connected(self, addresses: tuple[str, ...], line: _Line, known: Known) -> None:
        line.dialler, line.connection = None, known.connection
        self._refused.pop(addresses, None)
        self._loop.watch(known.connection.fd, select.POLLIN, partial(self._stir, addresses, line, known.connection))
        waiting, line.waiting = line.waiting, []
        for body in waiting:
            self.say(addresses, body)

    def _stir(self, addresses: tuple[str, ...], line: _Line, connection: PeerConnection, mask: int) -> None:
        """Notices that the other side takes more, or that it has ended the connection. It never says anything."""
        if mask & select.POLLOUT:
            connection.go_on()  # also if it is closed here, and something is still to be sent
        if mask & ~select.POLLOUT and connection.receive() is not None and line.connection is connection:
            self._end(addresses, line)

    def _drop(self, addresses: tuple[str, ...], line: _Line, error: MrcoreError | None = None) -> None:
        """Gives a connection up. Why somebody is silent is no news, but one of another cluster should not be there."""
        self._end(addresses, line)
        line.again = time.monotonic() + AGAIN_S
        self._lines[addresses] = line
        if isinstance(error, AuthenticationError) and addresses not in self._refused:
            self._refused[addresses] = None
            self._note(f"cannot send to another cluster member: {error}")

    def _end(self, addresses: tuple[str, ...], line: _Line) -> None:
        if line.dialler is not None:
            line.dialler.close()
        if line.connection is not None:
            line.connection.close()
        line.dialler = line.connection = None
        line.waiting.clear()
        if self._lines.get(addresses) is line:
            del self._lines[addresses]

    @property
    def timeout_s(self) -> float | None:
        """Seconds until :meth:`look_after` has something to do; None: nothing is."""
        waits = [line.dialler.timeout_s for line in self._lines.values() if line.dialler is not None]
        return min((wait for wait in waits if wait is not None), default=IDLE_S if self._lines else None)

    def look_after(self, now_ns: int) -> None:
        """Gives up who does not answer, and ends connections on which nothing is said any more."""
        now = time.monotonic()
        for addresses, line in list(self._lines.items()):
            if line.dialler is not None:
                line.dialler.tick(now_ns)
            elif now - line.used > IDLE_S:
                self._end(addresses, line)

    def close(self) -> None:
        """Ends all connections. What was said goes out before that, if the other side takes it."""
        for addresses, line in list(self._lines.items()):
            self._end(addresses, line)
