"""Limits on what an unauthenticated peer can do with a connection, before any request has reached the application.

uvicorn waits for ever for the head of a request, and keeps a head of any size, and any number of connections and of
pipelined requests. This class adds limits, by the callbacks of ``asyncio.Protocol`` and of httptools' parser. At any
time, a connection is being answered, or has a timer that ends it.
"""

from __future__ import annotations

import asyncio
import resource
import time

import msgspec
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from mrcore.service.bundles import BLOB_BYTES_MAX
from mrcore.service.openapi import PROBLEM
from mrcore.service.refusal import Refusal

REQUEST_S = 10.0
LEAST_BYTES_A_SECOND = 64 << 10
"""A request has so many seconds to arrive, and one more for each so many bytes of its body."""
HEAD_BYTES_MAX = 64 << 10
BODY_BYTES_MAX = 2 * BLOB_BYTES_MAX  # one that was refused is still read, so that its sender gets the answer
CONNECTIONS_MAX = 2000
BACKLOG = 256
FILES_WANTED = 8192
"""Descriptors: a connection may have two files beside its socket, and asyncio accepts a backlog before it tells us."""


def limited_protocol() -> type[asyncio.Protocol]:
    """Returns the class of the connections of one server. It raises this process's limit of open files, if it may."""
    files, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files := max(files, min(FILES_WANTED, hard)), hard))

    class Connection(_Limited):
        most = min(CONNECTIONS_MAX, files // 4)
        waiting: dict[_Limited, None] = {}  # noqa: RUF012 - of this server

    return Connection


class _Limited(HttpToolsProtocol):
    waiting: dict[_Limited, None]
    """Connections whose request has not come, the oldest first. If there are too many, that one goes."""
    most: int
    _line: asyncio.Transport
    _is_ahead = False
    """Whether a request has come before the answer to the last one. That answer then ends the connection."""
    _timer: asyncio.TimerHandle | None = None
    _since = 0.0
    _head = 0
    _body = 0
    _has_head = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._line = transport
        self._expect()
        if len(self.connections) > self.most:
            next(iter(self.waiting))._cut(Refusal(503, "unavailable", "too many connections: try again"))

    def connection_lost(self, exc: Exception | None) -> None:
        self._rest()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if self._is_ahead:
            return
        self._expect()  # empty lines begin no request, and would keep the connection for ever
        self._since = self._since if self._head else time.monotonic()
        self._head += len(data)
        super().data_received(data)
        if self._timer is not None and self._head - self._body > HEAD_BYTES_MAX + (self._body if self._has_head else 0):
            self._cut(Refusal(431, "too_large", "the request headers exceed 64 KiB: send less"))
        elif self._body > BODY_BYTES_MAX:
            self._cut(None)

    def on_message_begin(self) -> None:
        if self._is_answering:
            self._is_ahead = True
            self.shutdown()
        else:
            self._expect()
        super().on_message_begin()

    def on_headers_complete(self) -> None:
        if not self._is_ahead:
            self._has_head = True
            super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        if not self._is_ahead:
            self._body += len(body)
            super().on_body(body)

    def on_message_complete(self) -> None:
        if not self._is_ahead:
            self._rest()
            super().on_message_complete()
            if not self._is_answering:  # it was refused before its body came
                self._expect()

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if not self._line.is_closing():
            self._expect()

    @property
    def _is_answering(self) -> bool:
        return self.cycle is not None and not self.cycle.response_complete

    def _expect(self) -> None:
        if self._timer is None:
            self._since = time.monotonic()
            self._head = 0
            self._body = 0
            self._has_head = False
            self._timer = asyncio.get_running_loop().call_later(REQUEST_S, self._look)
            self.waiting[self] = None

    def _rest(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            del self.waiting[self]

    def _look(self) -> None:
        left_s = self._since + REQUEST_S + self._body / LEAST_BYTES_A_SECOND - time.monotonic()
        if left_s > 0:
            self._timer = asyncio.get_running_loop().call_later(left_s, self._look)
        else:
            self._cut(Refusal(408, "too_slow", "the request timed out: send it again"))

    def _cut(self, why: Refusal | None) -> None:
        self._rest()
        if why is not None and self._head and not self._line.is_closing():
            body = msgspec.json.encode(why.problem)
            head = f"HTTP/1.1 {why.problem.status} {why.problem.title}\r\ncontent-type: {PROBLEM}\r\nconnection: close"
            self._line.write(f"{head}\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)
        self._line.abort()
