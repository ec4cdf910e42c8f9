"""Sends file ranges to one reader: with sendfile(2), or through a buffer if they must be encrypted.

Small pieces are collected and sent together, so that a thousand small slices do not cost a thousand packets.
"""

from __future__ import annotations

import os
import socket
import ssl

from mrcore.errors import InputError

BUFFER_BYTES = 256 << 10
DIRECT_BYTES = 32 << 10
"""The minimum size for sendfile(2). A smaller range is cheaper to copy into the buffer."""


class Outgoing:
    """A buffered writer of bytes and file ranges to a reader's socket.

    Args:
        peer: the socket. Without TLS, it must be blocking.
        buffer: ``BUFFER_BYTES`` bytes for this object's exclusive use until the last :meth:`flush`.
    """

    def __init__(self, peer: socket.socket, buffer: bytearray) -> None:
        self._peer = peer
        self._view = memoryview(buffer)
        self._used = 0
        self._is_plain = not isinstance(peer, ssl.SSLSocket)
        self._is_corked = False

    def put(self, data: bytes | memoryview) -> None:
        """Sends bytes from memory, buffering them if they fit."""
        if self._used + len(data) > len(self._view):
            self.flush(more=True)
        if len(data) > len(self._view):
            return self._peer.sendall(data)
        self._view[self._used : self._used + len(data)] = data
        self._used += len(data)
        return None

    def copy(self, fd: int, offset: int, size: int) -> None:
        """Sends a range of a file.

        Raises:
            InputError: the file became shorter. The reader expects more bytes, so the connection has to be closed.
        """
        if self._is_plain and size >= DIRECT_BYTES:
            self.flush(more=True)
            while size:
                sent = _require_progress(os.sendfile(self._peer.fileno(), fd, offset, size))
                offset = offset + sent
                size = size - sent
        while size:
            if self._used == len(self._view):
                self.flush(more=True)
            read = _require_progress(os.preadv(fd, [self._view[self._used : self._used + size]], offset))
            self._used = self._used + read
            offset = offset + read
            size = size - read

    def flush(self, *, more: bool = False) -> None:
        """Sends the buffered bytes. With ``more``, the kernel may hold back a partial packet for the next bytes."""
        used = self._used
        self._used = 0
        if more:
            self._set_cork(True)
        if used:
            self._peer.sendall(self._view[:used])
        if not more:
            self._set_cork(False)

    def _set_cork(self, is_corked: bool) -> None:
        """Makes the kernel hold back partial packets, or send them (``TCP_CORK`` in tcp(7)).

        TLS writes each record of 16 KiB by itself and takes no ``MSG_MORE``. Without a cork, each record would pass
        through the network stack alone, and wake the reader.
        """
        if is_corked != self._is_corked:
            self._peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, is_corked)
            self._is_corked = is_corked


def _require_progress(count: int) -> int:
    if not count:
        raise InputError("a file was truncated while it was sent")
    return count
