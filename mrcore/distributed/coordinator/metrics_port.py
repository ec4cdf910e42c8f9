"""The coordinator's HTTP port, which serves ``/metrics`` (with the metrics token) and ``/healthz`` (without).

It runs on its own thread, so unauthenticated peers put no load on the coordinator's thread. The usual listener limits
apply (:mod:`mrcore.net.listener`): 256 connections with an incomplete request, each limited to ten seconds and 16 KiB.
A connection carries one request without a body. A token crosses the network only over TLS.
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
from mrcore.wire.greetings import SUPPORTED_VERSIONS, Role
from mrcore.wire.handshake import Peer, Step
from mrcore.wire.handshake_table import State

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.net.addresses import Address
    from mrcore.net.certificates import Certificate
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection
    from mrcore.net.tokens import TokenSource

METRICS_PORT = 7459
METRICS_TIMEOUT_S = 5.0  # the timeout for the coordinator's thread to produce the metrics
ANSWERING_MAX = 64  # the limit on connections whose response is still being sent
# A placeholder identity, because a listener hands over only connections that have one.
_ANONYMOUS_PEER = Peer(Role.DRIVER, "scraper", SUPPORTED_VERSIONS.newest, is_newer=False)
_NO_TOKEN = (
    "no valid metrics token: send the header 'Authorization: Bearer TOKEN', where TOKEN is the output of 'mrcore "
    "token show --metrics'"
)


class MetricsSource(Protocol):
    """The interface that the metrics port needs from any kind of coordinator. It is thread-safe."""

    @property
    def is_alive(self) -> bool: ...
    def request_metrics(self, on_done: Callable[[str], None]) -> None: ...
    def close(self) -> None: ...


class _Response(NamedTuple):
    status: str
    body: bytes
    content_type: str = "text/plain; charset=utf-8"
    more: str = ""  # extra header lines


def require_tls_or_loopback(addresses: Sequence[Address], certificate: Certificate | None) -> None:
    """Raises UsageError if other machines could connect to one of the addresses without TLS."""
    for address in addresses:
        if certificate is None and not resolve(address)[0].is_loopback:
            remedy = "add --metrics-cert and --metrics-key, or listen at 127.0.0.1"
            raise UsageError(f"other machines could reach the metrics without TLS: {address}: {remedy}")


class MetricsPort:
    """Wraps a coordinator and serves its metrics and health over HTTP.

    Takes ownership of the coordinator, and closes it even if the constructor raises.

    Attributes:
        addresses: the listening addresses.

    Raises:
        MrcoreError: listening on an address is not permitted, or fails.
    """

    def __init__(
        self,
        coordinator: MetricsSource,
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
            with loop.holding():  # a client may connect before the constructor is done
                self._listener = Listener(
                    addresses,
                    certificate,
                    lambda binding, deadline_ns: _Request(),
                    loop.watch,
                    self._send_response,
                    lambda text: note(f"metrics port: {text}"),
                )
                loop.soon(lambda: loop.add(self))
            undo.pop_all()
        self.addresses = self._listener.addresses
        scheme = "http" if certificate is None else "https"
        note(f"serving metrics at {', '.join([f'{scheme}://{address}/metrics' for address in self.addresses])}")

    @property
    def is_alive(self) -> bool:
        """Whether the coordinator is running. It keeps running if this port fails."""
        return self._coordinator.is_alive

    def close(self) -> None:
        """Closes the port, and ends the coordinator."""
        self._loop.close()
        self._coordinator.close()

    def _send_response(self, request: AuthenticatedConnection) -> None:
        """Sends the response to a complete request, and closes the connection."""
        connection = request.connection
        self._loop.watch(connection.fd, select.POLLIN, lambda mask: connection.on_writable())
        status, body, content_type, extra_headers = self._build_response(request.rest)
        head = f"HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {len(body)}\r\n{extra_headers}"
        head += "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n\r\n"
        with contextlib.suppress(OSError):  # the client has disconnected
            connection.send(head.encode() + (b"" if request.rest.startswith(b"HEAD ") else body))
        connection.close()
        if connection.waiting:
            self._answering.append(connection)
            if len(self._answering) > ANSWERING_MAX:
                self._answering.popleft().abort()

    def _build_response(self, head: bytes) -> _Response:
        """Returns the response to a request, given its request line and headers."""
        request_line, *headers = head.split(b"\r\n")
        words = request_line.split(b" ")
        if len(words) != 3 or not words[2].startswith(b"HTTP/1."):
            return _Response("400 Bad Request", b"not an HTTP/1 request: ask for /metrics or /healthz\n")
        path = words[1].partition(b"?")[0]
        if path not in (b"/metrics", b"/healthz"):
            return _Response("404 Not Found", b"no such path: ask for /metrics or /healthz\n")
        if words[0] not in (b"GET", b"HEAD"):
            return _Response("405 Method Not Allowed", b"no such method: use GET\n", more="Allow: GET, HEAD\r\n")
        if path == b"/healthz" and self.is_alive:
            return _Response("200 OK", b"ok\n")
        if path == b"/metrics" and not self._has_token(headers):
            return _Response("401 Unauthorized", f"{_NO_TOKEN}\n".encode(), more="WWW-Authenticate: Bearer\r\n")
        texts: queue.SimpleQueue[str] = queue.SimpleQueue()
        with contextlib.suppress(queue.Empty):
            if self.is_alive and path == b"/metrics":
                self._coordinator.request_metrics(texts.put)
                return _Response("200 OK", exposition([]) + texts.get(timeout=METRICS_TIMEOUT_S).encode(), CONTENT_TYPE)
        return _Response("503 Service Unavailable", b"the coordinator does not answer: see its log\n")

    def _has_token(self, headers: Sequence[bytes]) -> bool:
        for name, _, value in [header.partition(b":") for header in headers]:
            scheme, _, token = value.strip().partition(b" ")
            if name.lower() == b"authorization" and scheme.lower() == b"bearer":
                return any(
                    hmac.compare_digest(token.strip(), valid_token) for valid_token in self._tokens.for_scrapers()
                )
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
    """Buffers an HTTP request until its headers end. Implements :class:`mrcore.net.greeting.Exchange`."""

    def __init__(self) -> None:
        self._data = b""

    def handle_start(self, now_ns: int) -> Step:
        return Step(State.ACCEPTED)

    def handle_bytes(self, data: bytes, now_ns: int) -> Step:
        self._data += data
        head, end, _ = self._data.partition(b"\r\n\r\n")
        return Step(State.ACCEPTED, peer=_ANONYMOUS_PEER if end else None, rest=head)

    def handle_end(self) -> Step:
        return Step(State.REFUSED, error=ProtocolError("the client disconnected before completing its request"))

    def handle_time(self, now_ns: int) -> Step:
        return Step(State.REFUSED, error=AuthenticationError("the client did not complete its request in time"))
