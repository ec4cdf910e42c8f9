"""Limits on what an unauthenticated peer can do with a connection, before any request has reached the application.

uvicorn has no limit on the time or size of request headers, or on the number of connections and pipelined requests.
This module adds limits through the callbacks of ``asyncio.Protocol`` and of httptools' parser. Invariant: a connection
either has a response in progress, or a timer that will close it.

uvicorn does not document the class that is extended here, so ``pyproject.toml`` allows only the tested minor version.
Run ``tests/service/test_security.py`` before raising that bound.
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

    class Connection(_LimitedProtocol):
        connections_max = min(CONNECTIONS_MAX, files // 4)
        waiting: dict[_LimitedProtocol, None] = {}  # noqa: RUF012 - shared per server

    return Connection


class _LimitedProtocol(HttpToolsProtocol):
    """An HTTP connection with limits on request time, request size, pipelining and the connection count."""

    waiting: dict[_LimitedProtocol, None]
    """Connections without a complete request, oldest first. Above the connection limit, the oldest is closed."""
    connections_max: int
    _client_transport: asyncio.Transport
    _is_pipelined = False
    """Whether a request arrived before the previous response ended. The connection closes after that response."""
    _timer: asyncio.TimerHandle | None = None
    _since = 0.0
    _received_bytes = 0
    _body_bytes = 0
    _has_head = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._client_transport = transport
        self._start_request_timer()
        if len(self.connections) > self.connections_max:
            next(iter(self.waiting))._abort(Refusal(503, "unavailable", "too many connections: try again"))

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_request_timer()
        super().connection_lost(exc)

    def data_received(self, data: bytes | memoryview) -> None:
        """Parses received bytes, and aborts the connection if the headers or the body exceed their size limits."""
        if self._is_pipelined:
            return
        # Empty lines start no request, and would otherwise keep the connection open forever.
        self._start_request_timer()
        self._since = self._since if self._received_bytes else time.monotonic()
        self._received_bytes += len(data)
        super().data_received(bytes(data))  # older releases of uvicorn declare bytes only; bytes are not copied
        if self._timer is not None and self._received_bytes - self._body_bytes > HEAD_BYTES_MAX + (
            self._body_bytes if self._has_head else 0
        ):
            self._abort(Refusal(431, "too_large", "the request headers exceed 64 KiB: send less"))
        elif self._body_bytes > BODY_BYTES_MAX:
            self._abort(None)

    def on_message_begin(self) -> None:
        if self._is_answering:
            self._is_pipelined = True
            self.shutdown()
        else:
            self._start_request_timer()
        super().on_message_begin()

    def on_headers_complete(self) -> None:
        if not self._is_pipelined:
            self._has_head = True
            super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        if not self._is_pipelined:
            self._body_bytes += len(body)
            super().on_body(body)

    def on_message_complete(self) -> None:
        if not self._is_pipelined:
            self._cancel_request_timer()
            super().on_message_complete()
            if not self._is_answering:  # the request was rejected before its body arrived
                self._start_request_timer()

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if not self._client_transport.is_closing():
            self._start_request_timer()

    @property
    def _is_answering(self) -> bool:
        return self.cycle is not None and not self.cycle.response_complete

    def _start_request_timer(self) -> None:
        if self._timer is None:
            self._since = time.monotonic()
            self._received_bytes = 0
            self._body_bytes = 0
            self._has_head = False
            self._timer = asyncio.get_running_loop().call_later(REQUEST_S, self._check_deadline)
            self.waiting[self] = None

    def _cancel_request_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            del self.waiting[self]

    def _check_deadline(self) -> None:
        """Aborts the connection if the request is overdue, or re-arms the timer if its deadline has moved."""
        left_s = self._since + REQUEST_S + self._body_bytes / LEAST_BYTES_A_SECOND - time.monotonic()
        if left_s > 0:
            self._timer = asyncio.get_running_loop().call_later(left_s, self._check_deadline)
        else:
            self._abort(Refusal(408, "too_slow", "the request timed out: send it again"))

    def _abort(self, refusal: Refusal | None) -> None:
        """Aborts the connection. First sends the error response, if there is one and the peer has sent any bytes."""
        self._cancel_request_timer()
        if refusal is not None and self._received_bytes and not self._client_transport.is_closing():
            body = msgspec.json.encode(refusal.problem)
            head = (
                f"HTTP/1.1 {refusal.problem.status} {refusal.problem.title}\r\ncontent-type: "
                f"{PROBLEM}\r\nconnection: close"
            )
            self._client_transport.write(f"{head}\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)
        self._client_transport.abort()
