"""The state of one incoming connection: line splitting, rate limiting, and acknowledgements to the sender."""

from __future__ import annotations

import contextlib
import re
import time

from mrcore.connectors.listen.lines import Lines

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket

    from mrcore.connectors.listen.listener import Listener

_RESUME = re.compile(rb"mrcore-resume ([\w.-]{1,64})\r?\n")
_HTTP = re.compile(rb"[A-Z]+ \S+ HTTP/\d(?:\.\d)?\r?\n")
_BURST_S = 1.0  # a connection may save up this many seconds of its rate for a burst


class Refused(Exception):
    """A connection is rejected. The message is sent to the sender."""


class Connection:
    """A connection, or standard input.

    Attributes:
        fd: the descriptor to read from.
        lines: splits the received bytes into lines.
        sender: the name under which the sender can resume after a disconnect; empty if it has none.
        heard_s: when data last arrived.
        last_bytes: the number of bytes received since the stream began to stop.
    """

    def __init__(self, fd: int, listener: Listener, link: socket.socket | None = None) -> None:
        self.fd = fd
        self._link = link
        self._rate = listener.rate
        self.lines = Lines(listener.line_bytes, listener.quoting)
        self.sender = ""
        self.heard_s = time.monotonic()
        self.last_bytes = 0
        self._is_new = True
        self._paid_s = 0.0  # the time at which the received bytes are within the rate limit
        self._wanted = -1
        self._told = -1
        self._unsent = b""

    @property
    def is_standard_input(self) -> bool:
        """Whether this reads standard input rather than a socket."""
        return self._link is None

    def note(self, size: int) -> float:
        """Records that ``size`` bytes arrived. Returns the monotonic time until which the rate limit pauses reading."""
        self.heard_s = time.monotonic()
        self._paid_s = max(self._paid_s, self.heard_s - _BURST_S) + size / self._rate
        return self._paid_s

    def greet(self, pieces: list[bytes | None]) -> bool:
        """Returns whether the connection's first line is ``mrcore-resume NAME``, and if so stores the sender's name.

        That line is not part of the input. After the first line, the result is always False.

        Raises:
            Refused: the line is an HTTP request, which a web page may have sent without the user's knowledge; or the
                handshake is malformed, or the sender did not wait for the reply.
        """
        if not self._is_new or not pieces or self._link is None:
            return False
        self._is_new = False
        first = pieces[0] or b""
        if _HTTP.match(first):
            raise Refused("this is not an HTTP server")
        if not first.startswith(b"mrcore-resume "):
            return False
        match = _RESUME.fullmatch(first)
        if match is None or pieces[1:] or self.lines.has_part:
            raise Refused("send 'mrcore-resume NAME', and wait for the answer")
        self.sender = match[1].decode()
        return True

    def answer(self, lines: int) -> None:
        """Acknowledges to the sender the total number of its lines that it need not send again."""
        self._wanted = lines
        self.flush()

    def flush(self) -> None:
        """Sends as much of the pending acknowledgement as the socket accepts without blocking."""
        while self._link is not None and (self._unsent or self._told != self._wanted):
            if not self._unsent:
                self._told = self._wanted
                self._unsent = b"%d\n" % self._wanted
            try:
                self._unsent = self._unsent[self._link.send(self._unsent) :]
            except OSError:  # the sender is not reading, or has disconnected
                return

    def close(self, why: str = "") -> None:
        """Closes the connection. If a reason is given, it is first sent to the sender as an error."""
        if self._link is not None:
            self.flush()
            if why:
                with contextlib.suppress(OSError):
                    self._link.send(b"error: %b\n" % why.encode())
            self._link.close()
