"""Limits on what an unauthenticated peer can do with a connection, before any request has reached the application.

uvicorn has no limit on the time or size of request headers, or on the number of connections and pipelined requests.
This module adds limits through the callbacks of ``asyncio.Protocol`` and of httptools' parser. Invariant: a connection
either has a response in progress, or a timer that will close it.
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
"""A request must arrive within ``REQUEST_S``, plus one second per ``LEAST_BYTES_A_SECOND`` bytes of its body."""
HEAD_BYTES_MAX = 64 << 10
BODY_BYTES_MAX = 2 * BLOB_BYTES_MAX  # a rejected body is still read, so that its sender gets the response
CONNECTIONS_MAX = 2000
BACKLOG = 256
FILES_WANTED = 8192
"""The desired limit of open files.

A connection may use two files in addition to its socket, and asyncio accepts a whole backlog before it calls the
protocol.
"""


def limited_protocol() -> type[asyncio.Protocol]:
    """Returns the protocol class for one server's connections. Increases the open file limit if permitted."""
    files, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files := max(files, min(FILES_WANTED, hard)), hard))

    class Connection(_Limited):
        most = min(CONNECTIONS_MAX, files // 4)
        waiting: dict[_Limited, None] = {}  # noqa: RUF012 - shared per server

    return Connection


class _Limited(HttpToolsProtocol):
    """An HTTP connection with limits on request time, request size, pipelining and the connection count."""

    waiting: dict[_Limited, None]
    """Connections without a complete request, oldest first. Above the connection limit, the oldest is closed."""
    most: int
    _line: asyncio.Transport
    _is_ahead = False
    """Whether a request arrived before the previous response ended. The connection closes after that response."""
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
        self._expect()  # empty lines start no request, and would otherwise keep the connection open forever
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
            if not self._is_answering:  # the request was rejected before its body arrived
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
        """Aborts the connection if the request is overdue, or re-arms the timer if its deadline has moved."""
        left_s = self._since + REQUEST_S + self._body / LEAST_BYTES_A_SECOND - time.monotonic()
        if left_s > 0:
            self._timer = asyncio.get_running_loop().call_later(left_s, self._look)
        else:
            self._cut(Refusal(408, "too_slow", "the request timed out: send it again"))

    def _cut(self, refusal: Refusal | None) -> None:
        """Aborts the connection. First sends the error response, if there is one and the peer has sent any bytes."""
        self._rest()
        if refusal is not None and self._head and not self._line.is_closing():
            body = msgspec.json.encode(refusal.problem)
            head = (
                f"HTTP/1.1 {refusal.problem.status} {refusal.problem.title}\r\ncontent-type: "
                f"{PROBLEM}\r\nconnection: close"
            )
            self._line.write(f"{head}\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)
        self._line.abort()
