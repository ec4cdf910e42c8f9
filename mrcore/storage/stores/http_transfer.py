"""What ``http.client`` lacks for an exchange: a timeout that measures silence while sending, and interim responses."""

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
    """Skips all interim responses (RFC 9110, 15.2). ``http.client`` skips only 100."""

    def begin(self) -> None:
        """Reads up to the body."""
        for _ in range(INTERIM_MAX):
            if self.fp.peek(1).startswith((b"\r", b"\n")):  # some servers end a response with a spare line
                self.fp.read(1)
                continue
            super().begin()
            if self.status >= 200:
                return
            self.headers = None  # type: ignore[assignment]  # or begin() would not read on
        raise http.client.HTTPException


def send_body(sock: socket.socket, body: bytes, silence_s: float, deadline: float) -> bool:
    """Sends a body, and returns whether the peer has acknowledged all of it before a silence or the deadline.

    The timeout of a socket cannot tell a slow link from a dead one. That of ``sendall`` covers the whole body, and the
    kernel buffers megabytes, which are still on their way when the wait for the answer begins.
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
        # No event reports an empty queue, but the answer ends the wait for it. Earlier input is an interim response,
        # a refusal or a message of TLS, and stays readable, so it is waited for only once.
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
