"""A TLS client on a blocking socket, optimized for receiving bulk data.

``ssl.SSLSocket`` makes two system calls for each record of 16 KiB, one for its header and one for its body, and Python
cannot turn on OpenSSL's read-ahead. This class receives many records with one call, and decrypts them from memory.
"""

from __future__ import annotations

import socket
import ssl

from mrcore.net.port_tls import binding_of

RECEIVE_BYTES = 128 << 10  # small enough that the copies stay in the CPU cache


class BufferedTls:
    """A TLS stream with a socket's ``sendall`` and ``recv_into``. It raises OSError. The caller closes ``peer``."""

    def __init__(self, peer: socket.socket, context: ssl.SSLContext, host: str) -> None:
        self._peer = peer
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        self._ciphertext = memoryview(bytearray(RECEIVE_BYTES))

    def handshake(self) -> bytes:
        """Performs the TLS handshake, and returns the hash of the server's certificate."""
        while True:
            try:
                self._tls.do_handshake()
            except ssl.SSLWantReadError:
                self._flush()
                if not self._fill():
                    self._incoming.write_eof()  # the next try raises the error
            else:
                self._flush()
                return binding_of(self._tls)

    def sendall(self, plaintext: bytes) -> None:
        """Encrypts and sends all bytes."""
        self._tls.write(plaintext)
        self._flush()

    def recv_into(self, buffer: memoryview) -> int:
        """Waits for some bytes, and returns how many it has put into the buffer; 0 at the end of the stream."""
        size = len(buffer)
        filled = 0
        while filled < size:
            try:
                count: int = self._tls.read(size - filled, buffer[filled:])  # type: ignore[assignment]
            except ssl.SSLWantReadError:
                if filled or not self._fill():
                    break
                continue
            if not count:  # the server has sent close_notify
                break
            filled += count
        return filled

    def _fill(self) -> bool:
        """Waits for more ciphertext; returns False at the end of the stream."""
        count = self._peer.recv_into(self._ciphertext)
        self._incoming.write(self._ciphertext[:count])
        return count > 0

    def _flush(self) -> None:
        self._peer.sendall(self._outgoing.read())
