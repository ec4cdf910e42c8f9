"""What is known of a connection: its lines, how fast they come, and where its sender goes on."""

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
_BURST_S = 1.0  # what a connection did not send in so long, it may send at once


class Refused(Exception):
    """A sender did what it must not do; the text tells it."""


class Connection:
    """A connection, or standard input.

    Attributes:
        fd: from which to read.
        lines: cuts them out of what comes.
        sender: name of a sender that can go on after a break; empty: it has none.
        heard_s: when something came last.
        last_bytes: what has come since the stream wants to end.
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
        self._paid_s = 0.0  # up to when the rate allows what has come
        self._wanted = -1
        self._told = -1
        self._unsent = b""

    @property
    def is_standard_input(self) -> bool:
        """Whether this is no connection."""
        return self._link is None

    def note(self, size: int) -> float:
        """Notes that bytes have come. Returns until when nothing more is to be read."""
        self.heard_s = time.monotonic()
        self._paid_s = max(self._paid_s, self.heard_s - _BURST_S) + size / self._rate
        return self._paid_s

    def greet(self, pieces: list[bytes | None]) -> bool:
        """Looks at the first line. Returns whether it was a sender's name, which is then no line of the input.

        Raises:
            Refused: a web page has sent it, perhaps without the user's knowledge; or the sender does not wait.
        """
        if not self._is_new or not pieces or self._link is None:
            return False
        self._is_new = False
        first = pieces[0] or b""
        if _HTTP.match(first):
            raise Refused("this is not an HTTP server")
        if not first.startswith(b"mrcore-resume "):
            return False
        found = _RESUME.fullmatch(first)
        if found is None or pieces[1:] or self.lines.has_part:
            raise Refused("send 'mrcore-resume NAME', and wait for the answer")
        self.sender = found[1].decode()
        return True

    def answer(self, lines: int) -> None:
        """Tells the sender how many of its lines it need not send again."""
        self._wanted = lines
        self.flush()

    def flush(self) -> None:
        """Sends what the sender was not told yet, as far as it takes that now."""
        while self._link is not None and (self._unsent or self._told != self._wanted):
            if not self._unsent:
                self._told = self._wanted
                self._unsent = b"%d\n" % self._wanted
            try:
                self._unsent = self._unsent[self._link.send(self._unsent) :]
            except OSError:  # it does not read now, or is gone
                return

    def close(self, why: str = "") -> None:
        """Closes the connection, and tells the sender why, if there is a reason."""
        if self._link is not None:
            self.flush()
            if why:
                with contextlib.suppress(OSError):
                    self._link.send(b"error: %b\n" % why.encode())
            self._link.close()
