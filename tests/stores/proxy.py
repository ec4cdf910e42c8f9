"""An HTTP/1.1 proxy on loopback that records requests and injects faults, in front of one loopback server.

It forwards each request unchanged, the Host header included, so signatures stay valid::

    with Proxy(server.endpoint) as proxy:
        rule = proxy.answer(503, "SlowDown", when=lambda request: request.method == "PUT", skip=2, times=3)
        ...  # a client of proxy.endpoint
        assert rule.hits == 3

Every rule takes ``when``, a predicate on the :class:`Request` (default: all); ``skip``, how many matching requests pass
first (default: 0); and ``times``, how many it then applies to (default: 1; None for all). Rules can be combined.

``python -P proxy.py ENDPOINT --delay SECONDS`` runs it for a benchmark. It prints its endpoint, answers each
line of its standard input with the totals since the last one, as JSON, and ends when that input does.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import select
import socket
import struct
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, BinaryIO, NamedTuple, Self
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

PIECE = 256 << 10


@dataclass
class Request:
    """One request. Its path and query are decoded, and the names of its headers are in lower case."""

    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str] = field(repr=False)
    status: int | None = None  # of the server or of a rule, even if the answer was then lost
    bytes_up: int = 0  # of the request's body
    bytes_down: int = 0  # of the answer's body, as far as it was passed on

    range = property(lambda self: self.headers.get("range"))
    if_match = property(lambda self: self.headers.get("if-match"))
    if_none_match = property(lambda self: self.headers.get("if-none-match"))
    copy_source = property(lambda self: self.headers.get("x-amz-copy-source"))


@dataclass
class Rule:
    """A fault and the requests that it applies to. ``fired`` is set at the first of them."""

    kind: str
    value: Any
    when: Callable[[Request], object] | None = None
    skip: int = 0
    times: int | None = 1
    hits: int = 0
    fired: threading.Event = field(default_factory=threading.Event, repr=False)
    released: threading.Event = field(default_factory=threading.Event, repr=False)

    def release(self) -> None:
        """Ends the rule: it applies to no more requests, and those that it stalls continue."""
        self.released.set()

    def _takes(self, request: Request) -> bool:
        if self.released.is_set() or self.hits == self.times or (self.when and not self.when(request)):
            return False
        if self.skip:
            self.skip -= 1
            return False
        self.hits += 1
        self.fired.set()
        return True


class Proxy:
    """The proxy, which listens from its construction until :meth:`close`.

    Attributes:
        endpoint: the server's endpoint with the proxy's port.
        requests: all so far, in the order of their arrival.
        most_in_flight: the most requests that were unanswered at one time.
    """

    def __init__(self, upstream: str, listener: socket.socket | None = None) -> None:
        parts = urlsplit(upstream)
        if parts.scheme != "http" or parts.hostname != "127.0.0.1":
            raise ValueError(f"{upstream} is not an endpoint at http://127.0.0.1")
        self._upstream = ("127.0.0.1", parts.port)
        self._listener = listener or socket.create_server(("127.0.0.1", 0), backlog=1024)
        host, port = self._listener.getsockname()
        self.endpoint = f"http://{host}:{port}{parts.path}"
        self.requests: list[Request] = []
        self.most_in_flight = 0
        self._in_flight = 0
        self._rules: list[Rule] = []
        self._errors: list[BaseException] = []
        self._connections: set[_Connection] = set()
        self._lock = threading.RLock()
        self._closed = threading.Event()
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    def delay(self, seconds: float, **which: Any) -> Rule:
        """Waits before it forwards the request."""
        return self._add("delay", seconds, which)

    def answer(
        self, status: int, code: str, message: str = "", headers: Mapping[str, str] | None = None, **which: Any
    ) -> Rule:
        """Answers with an error in S3's form, such as 503 SlowDown, without forwarding."""
        error = f"<Error><Code>{code}</Code><Message>{escape(message or code)}</Message></Error>"
        body = f'<?xml version="1.0" encoding="UTF-8"?>\n{error}'.encode()
        return self._add("answer", (status, body, headers or {}), which)

    def add_headers(self, headers: Mapping[str, str], **which: Any) -> Rule:
        """Puts headers into the server's answer, in the place of those with the same names."""
        return self._add("headers", headers, which)

    def reset_connection(self, **which: Any) -> Rule:
        """Resets the connection without forwarding."""
        return self._add("reset", None, which)

    def drop(self, **which: Any) -> Rule:
        """Closes the connection without forwarding."""
        return self._add("drop", None, which)

    def lose_answer(self, **which: Any) -> Rule:
        """Forwards the request, and closes the connection when the server has answered."""
        return self._add("lose", None, which)

    def cut(self, after: int, **which: Any) -> Rule:
        """Closes the connection after so many bytes of the answer's body, if it has more."""
        return self._add("cut", after, which)

    def trickle(self, size: int, seconds: float, **which: Any) -> Rule:
        """Sends the answer's body in pieces of at most ``size`` bytes, with a pause before each."""
        return self._add("trickle", (size, seconds), which)

    def stall(self, after: int | None = None, **which: Any) -> Rule:
        """Goes silent until the client gives up or the rule is released.

        It does so before forwarding, or with ``after`` when it has sent so many bytes of the answer's body.
        """
        return self._add("hold" if after is None else "stall", after, which)

    def before(self, callback: Callable[[Request], object], **which: Any) -> Rule:
        """Calls a function before it forwards the request."""
        return self._add("before", callback, which)

    def after(self, callback: Callable[[Request], object], **which: Any) -> Rule:
        """Calls a function when the server has answered, before the client learns of it."""
        return self._add("after", callback, which)

    def reset(self) -> None:
        """Forgets the requests so far, and keeps the rules."""
        with self._lock:
            self.requests = []
            self.most_in_flight = self._in_flight

    def totals(self) -> dict[str, int]:
        """Returns the sums over ``requests``."""
        return {
            "requests": len(self.requests),
            "bytes_up": sum(request.bytes_up for request in self.requests),
            "bytes_down": sum(request.bytes_down for request in self.requests),
            "most_in_flight": self.most_in_flight,
        }

    def close(self) -> None:
        """Ends all connections, and raises the first error of a predicate or callback."""
        self._closed.set()
        _shut_down(self._listener)
        self._acceptor.join()
        self._listener.close()
        for connection in self._connections.copy():
            connection.interrupt()
            connection.join()
        if self._errors:
            raise self._errors.pop(0)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _add(self, kind: str, value: object, which: dict[str, Any]) -> Rule:
        self._rules.append(rule := Rule(kind, value, **which))
        return rule

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection = _Connection(self, self._listener.accept()[0])
                self._connections.add(connection)
                connection.start()

    def _begin(self, request: Request) -> list[Rule]:
        with self._lock:
            self.requests.append(request)
            self._in_flight += 1
            self.most_in_flight = max(self.most_in_flight, self._in_flight)
            return [rule for rule in self._rules if self._call(rule._takes, request)]

    def _end(self) -> None:
        with self._lock:
            self._in_flight -= 1

    def _call(self, function: Callable[[Request], object], request: Request) -> object:
        try:
            return function(request)
        except BaseException as error:  # pytest's failures are no Exception
            self._errors.append(error)
            return None


def _shut_down(sock: socket.socket) -> None:
    """Unlike closing, this wakes a blocked thread, and works although a forked child has a copy of the socket."""
    with contextlib.suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)


class _Head(NamedTuple):
    raw: bytes
    words: list[str]  # of the first line
    headers: dict[str, str]

    @property
    def is_chunked(self) -> bool:
        return "chunked" in self.headers.get("transfer-encoding", "").lower()

    def with_headers(self, headers: Mapping[str, str]) -> _Head:
        replaced = tuple(f"{name.lower()}:".encode() for name in headers)
        lines = [line for line in self.raw.split(b"\r\n")[:-2] if not line.lower().startswith(replaced)]
        lines += [f"{name}: {value}".encode() for name, value in headers.items()]
        return self._replace(raw=b"\r\n".join([*lines, b"", b""]))

    @property
    def closes(self) -> bool:
        return "HTTP/1.0" in self.words or self.headers.get("connection", "").lower() == "close"


class _Piece(NamedTuple):
    data: bytes
    is_content: bool  # and not the framing of chunks
    is_last: bool = False


class _Peer:
    """A socket from which HTTP messages are read. Its end inside a message is a ConnectionError."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock = sock
        self._file: BinaryIO = sock.makefile("rb")

    def head(self) -> _Head:
        raw = self._paragraph()
        first, *lines = raw.decode("latin-1").split("\r\n")[:-2]
        fields = (line.partition(":") for line in lines)
        return _Head(raw, first.split(" ", 2), {name.lower(): value.strip() for name, _, value in fields})

    def body(self, head: _Head, until_end: bool = False) -> Iterator[_Piece]:
        if head.is_chunked:
            while size := int((line := self._line()).partition(b";")[0], 16):
                yield _Piece(line, False)
                yield from (_Piece(piece.data, True) for piece in self._exactly(size))
                yield _Piece(self._line(), False)
            yield _Piece(line + self._paragraph(), False, True)
        elif until_end:
            while data := self._file.read1(PIECE):
                yield _Piece(data, True)
        else:
            yield from self._exactly(int(head.headers.get("content-length", 0)))

    def has_hung_up(self) -> bool:
        poll = select.poll()
        poll.register(self.sock, select.POLLRDHUP)
        return bool(poll.poll(0))

    def reset(self) -> None:
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self._file.close()
        self.sock.close()

    def close(self) -> None:
        _shut_down(self.sock)
        self._file.close()
        self.sock.close()

    def _line(self) -> bytes:
        if not (line := self._file.readline()).endswith(b"\n"):
            raise ConnectionAbortedError
        return line

    def _paragraph(self) -> bytes:
        return b"".join(iter(self._line, b"\r\n")) + b"\r\n"

    def _exactly(self, size: int) -> Iterator[_Piece]:
        while size:
            if not (data := self._file.read1(min(size, PIECE))):
                raise ConnectionAbortedError
            size -= len(data)
            yield _Piece(data, True, size == 0)


class _Connection(threading.Thread):
    """Serves one connection of a client, through one connection to the server. An OSError ends both."""

    def __init__(self, proxy: Proxy, client: socket.socket) -> None:
        super().__init__(daemon=True)
        self._proxy = proxy
        self._client = _Peer(client)
        self._server: _Peer | None = None
        self._is_in_flight = False

    def run(self) -> None:
        try:
            with contextlib.suppress(OSError):
                while self._serve(self._client.head()):
                    self._land()
        finally:
            self._land()
            for peer in filter(None, (self._client, self._server)):
                peer.close()
            self._proxy._connections.discard(self)

    def interrupt(self) -> None:
        for peer in filter(None, (self._client, self._server)):
            _shut_down(peer.sock)

    def _serve(self, head: _Head) -> bool:
        """Serves one request, and returns whether the connection stays open."""
        path, _, query = head.words[1].partition("?")
        request = Request(head.words[0], unquote(path), dict(parse_qsl(query, keep_blank_values=True)), head.headers)
        self._is_in_flight = True
        rules = self._proxy._begin(request)
        faults = {rule.kind: rule for rule in reversed(rules)}
        for rule in rules:
            if rule.kind == "before":
                self._proxy._call(rule.value, request)
            elif rule.kind == "delay":
                self._pause(rule.value)
            elif rule.kind == "hold":
                self._stall(rule)
        if "reset" in faults:
            self._client.reset()
        if "drop" in faults or "reset" in faults:
            return False
        if "answer" in faults:
            self._upload(request, head, None)
            self._refuse(request, *faults["answer"].value)
            return not head.closes
        answer = self._forward(request, head)
        if "headers" in faults:
            answer = answer.with_headers(faults["headers"].value)
        for rule in rules:
            if rule.kind == "after":
                self._proxy._call(rule.value, request)
        return "lose" not in faults and self._download(request, answer, faults) and not head.closes

    def _forward(self, request: Request, head: _Head) -> _Head:
        if self._server is not None and self._server.has_hung_up():
            self._server.close()
            self._server = None
        self._server = self._server or _Peer(socket.create_connection(self._proxy._upstream))
        self._pause(0)  # close() may have missed the new socket
        self._server.sock.sendall(head.raw)
        self._upload(request, head, self._server.sock)
        while (answer := self._server.head()).words[1].startswith("1"):
            pass
        request.status = int(answer.words[1])
        return answer

    def _upload(self, request: Request, head: _Head, server: socket.socket | None) -> None:
        """Reads the whole body, even if the server has answered early and takes no more of it."""
        if head.headers.get("expect", "").lower() == "100-continue":
            self._client.sock.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
        for piece in self._client.body(head):
            if piece.is_content:
                request.bytes_up += len(piece.data)
            if server is not None:
                with contextlib.suppress(ConnectionError):
                    server.sendall(piece.data)

    def _refuse(self, request: Request, status: int, body: bytes, headers: Mapping[str, str]) -> None:
        head = f"HTTP/1.1 {status} {HTTPStatus(status).phrase}\r\nContent-Type: application/xml\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        head += f"Content-Length: {len(body)}\r\n\r\n"
        body = b"" if request.method == "HEAD" else body
        request.status = status
        request.bytes_down = len(body)
        self._send(head.encode() + body, is_last=True)

    def _download(self, request: Request, answer: _Head, faults: dict[str, Rule]) -> bool:
        is_empty = request.method == "HEAD" or request.status in (204, 304)
        is_empty = is_empty or answer.headers.get("content-length") == "0"
        self._send(answer.raw, is_last=is_empty)
        if is_empty:
            return not answer.closes
        until_end = not answer.is_chunked and "content-length" not in answer.headers
        size, pause = faults["trickle"].value if "trickle" in faults else (PIECE, 0)
        stops = sorted((faults[kind] for kind in ("stall", "cut") if kind in faults), key=lambda rule: rule.value)
        for data, is_content, is_last in self._server.body(answer, until_end):
            rest = memoryview(data)
            while is_content and rest:
                while stops and stops[0].value == request.bytes_down:
                    if stops[0].kind == "cut":
                        return False
                    self._stall(stops.pop(0))
                count = min(size, len(rest), stops[0].value - request.bytes_down if stops else size)
                if pause:
                    self._pause(pause)
                request.bytes_down += count
                self._send(rest[:count], is_last and count == len(rest))
                rest = rest[count:]
            if rest:
                self._send(rest, is_last)
        return not (until_end or answer.closes)

    def _send(self, data: bytes | memoryview, is_last: bool) -> None:
        """A request lands before its last bytes leave, or the client's next one could seem to overlap it."""
        if is_last:
            self._land()
        self._client.sock.sendall(data)

    def _land(self) -> None:
        if self._is_in_flight:
            self._is_in_flight = False
            self._proxy._end()

    def _pause(self, seconds: float) -> None:
        if self._proxy._closed.wait(seconds):
            raise ConnectionAbortedError

    def _stall(self, rule: Rule) -> None:
        while not rule.released.is_set():
            self._pause(0.01)
            if self._client.has_hung_up():
                raise ConnectionAbortedError


def main() -> None:
    parser = argparse.ArgumentParser(description="Delays and counts the requests to a server on loopback.")
    parser.add_argument("endpoint")
    parser.add_argument("--delay", type=float, default=0, metavar="SECONDS")
    arguments = parser.parse_args()
    with Proxy(arguments.endpoint) as proxy:
        proxy.delay(arguments.delay, times=None)
        print(proxy.endpoint, flush=True)
        for _ in sys.stdin:
            totals = proxy.totals()
            proxy.reset()
            print(json.dumps(totals), flush=True)


if __name__ == "__main__":
    main()
