"""Says where a stream listens, and what it takes from there."""

from __future__ import annotations

import msgspec


class Listener(msgspec.Struct, frozen=True):
    """What :func:`mrcore.listen` was given.

    Attributes:
        address: ``tcp:HOST:PORT``, ``unix:PATH`` or ``-``.
        spool: the directory.
        ending: of the names of its parts.
        head: of each part.
        quoting: delimiter and quote of CSV; None: a quote has no meaning.
        keeps: the spool keeps what was read.
        anyone: other machines or users may send.
        line_bytes: length of the longest line that is taken.
        connections: how many there may be at a time.
        rate: bytes a second that are taken from a connection.
        silence_s: a connection from which nothing comes for so long is closed.
        unread_bytes: if so much of the spool is unread, nothing more is taken.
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
