"""One HTTP request to a collector, within limits of time and size.

Only the export thread imports this module, because ``http.client`` takes longer to load than a small job takes to run.
"""

from __future__ import annotations

import io
import socket
import ssl
import time
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection

from mrcore.runtime.trace.answer import BODY_BYTES_MAX, Answer, decode_answer

RESPONSE_BYTES_MAX = BODY_BYTES_MAX + (16 << 10)  # with the headers


def post(
    place: str, tls: ssl.SSLContext | None, target: str, headers: dict[str, bytes], body: bytes, timeout_s: float
) -> Answer:
    """Sends a request to ``HOST[:PORT]`` on a connection of its own, and returns the answer.

    Raises:
        OSError: there is no connection, the time is over, or the answer is no HTTP.
    """
    deadline = time.monotonic() + timeout_s
    try:
        if tls is None:
            connection = HTTPConnection(place, timeout=timeout_s)
        else:
            connection = HTTPSConnection(place, timeout=timeout_s, context=tls)
        connection.connect()
        with connection.sock as connected:
            connection.sock = _BoundedSocket(connected, deadline)
            connection.request("POST", target, body, headers)
            return _read_answer(connection.getresponse())
    except UnicodeError:
        raise OSError("invalid host name") from None
    except HTTPException:  # its text may quote the request's path, or whatever the other side has sent
        raise OSError("its response is not HTTP") from None


def _read_answer(response: HTTPResponse) -> Answer:
    while response.status < 200:  # of the interim responses, http.client skips only 100
        response.headers = None  # type: ignore[assignment]  # so that begin() reads the next head
        response.begin()
    try:
        body = response.read(BODY_BYTES_MAX) if response.status < 300 else b""
    except (OSError, HTTPException):  # the status has told that the spans are taken
        body = b""
    return decode_answer(response.status, response.headers, body)


class _BoundedSocket(io.RawIOBase):
    """The socket as ``http.client`` uses it, with one deadline for all calls and a limit on the response.

    A socket's own timeout begins anew with each call, so a collector that trickles bytes would never exceed it.
    """

    def __init__(self, connected: socket.socket, deadline: float) -> None:
        self._socket = connected
        self._deadline = deadline
        self._bytes_left = RESPONSE_BYTES_MAX

    def sendall(self, content: bytes) -> None:
        unsent = memoryview(content)
        while unsent:
            self._socket.settimeout(self._left_s())
            unsent = unsent[self._socket.send(unsent) :]

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        if not self._bytes_left:
            return 0
        self._socket.settimeout(self._left_s())
        size = self._socket.recv_into(buffer[: self._bytes_left])
        self._bytes_left -= size
        return size

    def close(self) -> None:
        """Leaves the socket to its owner: ``http.client`` closes a connection before it reads the last body."""

    def _left_s(self) -> float:
        if (left_s := self._deadline - time.monotonic()) <= 0:
            raise TimeoutError
        return left_s
