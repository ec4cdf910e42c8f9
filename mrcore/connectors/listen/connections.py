"""The state of one incoming connection: line splitting, rate limiting, and acknowledgements to the sender."""

from __future__ import annotations

import contextlib
import re
import time

from mrcore.connectors.listen.lines import ConnectionLineSplitter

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
        last_received_s: when data last arrived.
        bytes_since_stop: the number of bytes received since the stream began to stop.
    """

    def __init__(self, fd: int, listener: Listener, link: socket.socket | None = None) -> None:
        self.fd = fd
        self._socket = link
        self._rate = listener.rate
        self.lines = ConnectionLineSplitter(listener.line_bytes, listener.quoting)
        self.sender = ""
        self.last_received_s = time.monotonic()
        self.bytes_since_stop = 0
        self._is_new = True
        self._throttled_until_s = 0.0  # the time at which the received bytes are within the rate limit
        self._ack_count = -1
        self._sent_ack_count = -1
        self._unsent = b""

    @property
    def is_standard_input(self) -> bool:
        """Whether this reads standard input rather than a socket."""
        return self._socket is None

    def record_received(self, size: int) -> float:
        """Records that ``size`` bytes arrived. Returns the monotonic time until which the rate limit pauses reading."""
        self.last_received_s = time.monotonic()
        self._throttled_until_s = max(self._throttled_until_s, self.last_received_s - _BURST_S) + size / self._rate
        return self._throttled_until_s

    def parse_handshake(self, pieces: list[bytes | None]) -> bool:
        """Returns whether the connection's first line is ``mrcore-resume NAME``, and if so stores the sender's name.

        That line is not part of the input. After the first line, the result is always False.

        Raises:
            Refused: the line is an HTTP request, which a web page may have sent without the user's knowledge; or the
                handshake is malformed, or the sender did not wait for the reply.
        """
        if not self._is_new or not pieces or self._socket is None:
            return False
        self._is_new = False
        first = pieces[0] or b""
        if _HTTP.match(first):
            raise Refused("this is not an HTTP server")
        if not first.startswith(b"mrcore-resume "):
            return False
        match = _RESUME.fullmatch(first)
        if match is None or pieces[1:] or self.lines.has_partial_line:
            raise Refused("send 'mrcore-resume NAME', and wait for the answer")
        self.sender = match[1].decode()
        return True

    def answer(self, lines: int) -> None:
        """Acknowledges to the sender the total number of its lines that it need not send again."""
        self._ack_count = lines
        self.flush()

    def flush(self) -> None:
        """Sends as much of the pending acknowledgement as the socket accepts without blocking."""
        while self._socket is not None and (self._unsent or self._sent_ack_count != self._ack_count):
            if not self._unsent:
                self._sent_ack_count = self._ack_count
                self._unsent = b"%d\n" % self._ack_count
            try:
                self._unsent = self._unsent[self._socket.send(self._unsent) :]
            except OSError:  # the sender is not reading, or has disconnected
                return

    def close(self, why: str = "") -> None:
        """Closes the connection. If a reason is given, it is first sent to the sender as an error."""
        if self._socket is not None:
            self.flush()
            if why:
                with contextlib.suppress(OSError):
                    self._socket.send(b"error: %b\n" % why.encode())
            self._socket.close()
