"""TLS 1.3 as a filter between the bytes of a network and those of the protocol, without a socket.

:mod:`mrcore.net.tcp` puts it on a connection. No authority vouches for a certificate. Instead, both sides
put its hash, the *binding*, into their proofs (:mod:`mrcore.wire.handshake`), so nobody else can pass for the listener.

There are no session tickets, so each connection has fresh keys and a listener keeps nothing of the last one. TLS 1.3
has neither compression nor renegotiation. The end of a stream needs no word of TLS: frames have lengths, and a process
that was killed cannot say that it ends.
"""

from __future__ import annotations

import re
import ssl

from mrcore.errors import AuthenticationError, ProtocolError, UsageError
from mrcore.net.port_tls import binding_of, tls_context

_RECORD_BYTES = 1 << 14  # most bytes that one record of TLS holds
_PIN = re.compile(r"sha256:([0-9a-f]{64})")


def parse_pin(text: str) -> bytes:
    """Returns the binding that ``--pin`` names.

    Raises:
        UsageError: it is none.
    """
    found = _PIN.fullmatch(text.lower().replace(":", "").replace("sha256", "sha256:", 1))
    if found is None:
        raise UsageError(f"not a pin: {text!r}: write 'sha256:' and 64 hexadecimal digits, as the coordinator does")
    return bytes.fromhex(found[1])


def listener_context() -> ssl.SSLContext:
    """Returns what all connections of one listener share, without a certificate yet."""
    context = tls_context(ssl.PROTOCOL_TLS_SERVER)
    context.num_tickets = 0
    return context


class TlsFilter:
    """One side of one connection.

    Args:
        context: of :class:`mrcore.net.certificates.Certificate`, or from
            :func:`mrcore.net.port_tls.dialler_context`.
        binding: of our certificate, if we listen; None: we dial, and learn it.
        pin: the binding that a dialler expects; None: any.

    Attributes:
        binding: SHA-256 of the listener's certificate; None as long as the two sides have not agreed on keys.
    """

    def __init__(self, context: ssl.SSLContext, binding: bytes | None = None, pin: bytes | None = None) -> None:
        self.binding: bytes | None = None
        self._own_binding = binding
        self._pin = pin
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=binding is not None)
        self._agree()  # a dialler speaks first

    def decrypt(self, data: bytes) -> bytes:
        """Takes bytes from the network and returns all of the protocol's that they complete.

        Nothing that could be returned stays inside, so poll(2) knows of everything that is still to be read.

        Raises:
            ProtocolError: the peer does not speak TLS 1.3, or somebody has changed bytes.
            AuthenticationError: the certificate is not the one that was pinned.
        """
        self._incoming.write(data)
        if self.binding is None and not self._agree():
            return b""
        pieces = []
        try:
            while piece := self._tls.read(_RECORD_BYTES):
                pieces.append(piece)
        except (ssl.SSLWantReadError, ssl.SSLZeroReturnError):
            pass
        except ssl.SSLError as error:
            raise _error(error) from error
        return b"".join(pieces)

    def encrypt(self, data: bytes | bytearray) -> None:
        """Encrypts bytes of the protocol. The keys must be agreed on."""
        self._tls.write(data)

    def take(self) -> bytes:
        """Returns what must be sent to the other side, and forgets it. That may be something after each call."""
        return self._outgoing.read()

    def _agree(self) -> bool:
        """Goes on to agree on keys. Returns whether that is done."""
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        except ssl.SSLError as error:
            raise _error(error) from error
        self.binding = self._own_binding or binding_of(self._tls)
        if self._pin not in (None, self.binding):
            raise AuthenticationError(
                f"the server's certificate is sha256:{self.binding.hex()}, which does not match --pin: check the "
                "address, and the pin that the coordinator prints at start-up"
            )
        return True


def _error(error: ssl.SSLError) -> ProtocolError:
    why = (error.reason or "").replace("_", " ").lower()
    return ProtocolError(f"the TLS 1.3 handshake failed ({why}): check address and port")
