"""The settings of a listening source: its address, its spool and its limits."""

from __future__ import annotations

import msgspec


class Listener(msgspec.Struct, frozen=True):
    """The settings from a call of :func:`mrcore.listen`.

    Attributes:
        address: ``tcp:HOST:PORT``, ``unix:PATH`` or ``-``.
        spool: the spool's directory.
        ending: the file extension of the spool's parts.
        head: the header at the start of each part.
        quoting: the CSV delimiter and quote, or None if quotes have no meaning.
        keeps: whether the spool retains lines after they were read.
        anyone: whether other machines or users may send.
        line_bytes: the maximum length of a line.
        connections: the maximum number of concurrent connections.
        rate: the maximum bytes per second read from one connection.
        silence_s: the idle timeout after which a connection is closed.
        unread_bytes: the server stops reading while this many bytes of the spool are unread.
    """

    address: str
    spool: bytes
    ending: str
    head: bytes = b""
    quoting: tuple[bytes, bytes] | None = None
    keeps: bool = False
    anyone: bool = False
    line_bytes: int = 1 << 20
    connections: int = 100
    rate: int = 64 << 20
    silence_s: float = 3600.0
    unread_bytes: int = 1 << 30
