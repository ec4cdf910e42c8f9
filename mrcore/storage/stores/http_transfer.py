"""Adds two features to ``http.client``: an inactivity timeout for uploads, and handling of interim responses."""

from __future__ import annotations

import fcntl
import http.client
import select
import socket
import sys
import termios
import time

INTERIM_MAX = 1000  # responses before the final one
_PIECE_BYTES = 1 << 20
_POLL_S = 0.02


class FinalResponse(http.client.HTTPResponse):
    """Skips all interim responses (RFC 9110, 15.2). ``http.client`` skips only status 100."""

    def begin(self) -> None:
        """Reads the status line and headers of the final response."""
        for _ in range(INTERIM_MAX):
            if self.fp.peek(1).startswith((b"\r", b"\n")):  # some servers end a response with an extra newline
                self.fp.read(1)
                continue
            super().begin()
            if self.status >= 200:
                return
            # The base class's begin() does nothing while the headers are set.
            self.headers = None  # type: ignore[assignment]
        raise http.client.HTTPException


def send_body(sock: socket.socket, body: bytes, silence_s: float, deadline: float) -> bool:
    """Sends a body, and returns whether the peer acknowledged all of it in time.

    It gives up at ``deadline``, or after ``silence_s`` seconds without progress. A socket timeout cannot distinguish a
    slow link from a dead one: the timeout of ``sendall`` covers the whole body, and the kernel buffers megabytes that
    are still in transit when the wait for the response begins.
    """
    unsent = memoryview(body)
    acknowledged_bytes = 0
    progress_at = time.monotonic()
    poll = select.poll()
    while True:
        queued_bytes = int.from_bytes(fcntl.ioctl(sock, termios.TIOCOUTQ, bytes(4)), sys.byteorder)  # see tcp(7)
        if not unsent and not queued_bytes:
            return True
        if acknowledged_bytes != len(body) - len(unsent) - queued_bytes:
            acknowledged_bytes = len(body) - len(unsent) - queued_bytes
            progress_at = time.monotonic()
        if time.monotonic() > min(progress_at + silence_s, deadline):
            return False
        # No poll event signals an empty send queue, so wake up on the response instead. Input that arrives earlier (an
        # interim response, a refusal or a TLS message) stays readable, so poll for input only once.
        if unsent:
            poll.register(sock, select.POLLOUT)
        events = poll.poll(1000 * _POLL_S)
        if events and events[0][1] & (select.POLLERR | select.POLLHUP):
            return False
        if events and unsent:
            unsent = unsent[sock.send(unsent[:_PIECE_BYTES]) :]
            poll.register(sock, select.POLLIN)
        elif events:
            poll.register(sock, 0)
