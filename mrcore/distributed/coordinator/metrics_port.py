"""The port at which a coordinator answers HTTP: ``/metrics`` for those with the metrics token, ``/healthz`` for all.

It has a thread of its own, so that unauthenticated peers cost the coordinator's thread nothing. The limits are those of
every listener (:mod:`mrcore.net.listener`): 256 connections that have not asked yet, each with ten seconds and 16 KiB.
A connection has one request without a body. A token crosses a network only inside TLS.
"""

from __future__ import annotations

import collections
import contextlib
import hmac
import queue
import select
from typing import NamedTuple, Protocol

from mrcore.errors import AuthenticationError, ProtocolError, UsageError
from mrcore.net.addresses import resolve
from mrcore.net.event_loop import EventLoop
from mrcore.net.listener import Listener
from mrcore.telemetry.metrics import CONTENT_TYPE, exposition
from mrcore.wire.greetings import SPOKEN, Role
from mrcore.wire.handshake import Peer, Step
from mrcore.wire.handshake_table import State

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Address
    from mrcore.net.certificates import Certificate
    from mrcore.net.greeting import Known, PeerConnection
    from mrcore.net.tokens import TokenSource

METRICS_PORT = 7459
ANSWER_S = 5.0  # in which the coordinator's thread has to say its metrics
ANSWERING_MAX = 64  # connections whose answers are still on their way
_ANYBODY = Peer(Role.DRIVER, "scraper", SPOKEN.newest, is_newer=False)  # a listener hands over only those with a name
_NO_TOKEN = "no metrics token: header Authorization: send 'Bearer' and what 'mrcore token show --metrics' prints"


class Measured(Protocol):
    """A coordinator of any kind. Any thread may call it."""

    @property
    def is_alive(self) -> bool: ...
    def tell_metrics(self, told: Callable[[str], None]) -> None: ...
    def close(self) -> None: ...


class _Answer(NamedTuple):
    status: str
    body: bytes
    content_type: str = "text/plain; charset=utf-8"
    more: str = ""  # headers


def check_reach(addresses: Sequence[Address], certificate: Certificate | None) -> None:
    """Raises UsageError if other machines could connect to one of the addresses without TLS."""
    for address in addresses:
        if certificate is None and not resolve(address)[0].is_loopback:
            how = "add --metrics-cert and --metrics-key, or listen at 127.0.0.1"
            raise UsageError(f"other machines could reach the metrics without TLS: {address}: {how}")


class MetricsPort:
    """A coordinator with such a port; see the module. The coordinator belongs to this object, also if that raises.

    Attributes:
        addresses: where it listens.

    Raises:
        MrcoreError: it may not or cannot listen.
    """

    def __init__(
        self,
        coordinator: Measured,
        addresses: Sequence[Address],
        certificate: Certificate | None,
        tokens: TokenSource,
        note: Callable[[str], None],
    ) -> None:
        self._coordinator = coordinator
        self._tokens = tokens
        self._note = note
        self._answering: collections.deque[PeerConnection] = collections.deque()
        with contextlib.ExitStack() as undo:
            undo.callback(coordinator.close)
            loop = EventLoop()
            self._loop = loop
            undo.callback(loop.close)
            with loop.holding():  # somebody may come at once
                self._listener = Listener(
                    addresses,
                    certificate,
                    lambda binding, deadline_ns: _Request(),
                    loop.watch,
                    self._answer,
                    lambda text: note(f"metrics port: {text}"),
                )
                loop.soon(lambda: loop.add(self))
            undo.pop_all()
        self.addresses = self._listener.addresses
        scheme = "http" if certificate is None else "https"
        note(f"serving metrics at {', '.join([f'{scheme}://{one}/metrics' for one in self.addresses])}")

    @property
    def is_alive(self) -> bool:
        """Whether the coordinator works. It goes on without this port."""
        return self._coordinator.is_alive

    def close(self) -> None:
        """Closes the port, and ends the coordinator."""
        self._loop.close()
        self._coordinator.close()

    def _answer(self, known: Known) -> None:
        connection = known.connection
        self._loop.watch(connection.fd, select.POLLIN, lambda mask: connection.go_on())
        status, body, content_type, more = self._answer_to(known.rest)
        head = f"HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {len(body)}\r\n{more}"
        head += "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n\r\n"
        with contextlib.suppress(OSError):  # it has not waited
            connection.send(head.encode() + (b"" if known.rest.startswith(b"HEAD ") else body))
        connection.close()
        if connection.waiting:
            self._answering.append(connection)
            if len(self._answering) > ANSWERING_MAX:
                self._answering.popleft().abort()

    def _answer_to(self, head: bytes) -> _Answer:
        first, *headers = head.split(b"\r\n")
        words = first.split(b" ")
        if len(words) != 3 or not words[2].startswith(b"HTTP/1."):
            return _Answer("400 Bad Request", b"no request of HTTP/1: ask for /metrics or /healthz\n")
        path = words[1].partition(b"?")[0]
        if path not in (b"/metrics", b"/healthz"):
            return _Answer("404 Not Found", b"no such path: ask for /metrics or /healthz\n")
        if words[0] not in (b"GET", b"HEAD"):
            return _Answer("405 Method Not Allowed", b"no such method: use GET\n", more="Allow: GET, HEAD\r\n")
        if path == b"/healthz" and self.is_alive:
            return _Answer("200 OK", b"ok\n")
        if path == b"/metrics" and not self._has_token(headers):
            return _Answer("401 Unauthorized", f"{_NO_TOKEN}\n".encode(), more="WWW-Authenticate: Bearer\r\n")
        texts: queue.SimpleQueue[str] = queue.SimpleQueue()
        with contextlib.suppress(queue.Empty):
            if self.is_alive and path == b"/metrics":
                self._coordinator.tell_metrics(texts.put)
                return _Answer("200 OK", exposition([]) + texts.get(timeout=ANSWER_S).encode(), CONTENT_TYPE)
        return _Answer("503 Service Unavailable", b"the coordinator does not answer: see its log\n")

    def _has_token(self, headers: Sequence[bytes]) -> bool:
        for name, _, value in [header.partition(b":") for header in headers]:
            scheme, _, token = value.strip().partition(b" ")
            if name.lower() == b"authorization" and scheme.lower() == b"bearer":
                return any(hmac.compare_digest(token.strip(), one) for one in self._tokens.for_scrapers())
        return False

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next request times out."""
        return self._listener.timeout_s

    def work(self, now_ns: int) -> None:
        """Closes connections whose request has timed out."""
        self._listener.tick(now_ns)

    def leave(self, error: BaseException | None) -> None:
        """Closes all connections when the thread ends."""
        self._listener.close()
        for connection in self._answering:
            connection.abort()
        if error is not None:
            self._note(f"stopped serving metrics: {type(error).__name__}: {error}")


class _Request:
    """Waits for the head of a request; see :class:`mrcore.net.greeting.Exchange`."""

    def __init__(self) -> None:
        self._data = b""

    def handle_start(self, now_ns: int) -> Step:
        return Step(State.ACCEPTED)

    def handle_bytes(self, data: bytes, now_ns: int) -> Step:
        self._data += data
        head, end, _ = self._data.partition(b"\r\n\r\n")
        return Step(State.ACCEPTED, peer=_ANYBODY if end else None, rest=head)

    def handle_end(self) -> Step:
        return Step(State.REFUSED, error=ProtocolError("it disconnected before completing its request"))

    def handle_time(self, now_ns: int) -> Step:
        return Step(State.REFUSED, error=AuthenticationError("it did not complete its request in time"))
