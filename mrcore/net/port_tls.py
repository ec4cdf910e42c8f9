"""The TLS 1.3 settings for both ends of a connection between machines.

No authority verifies the certificate. Instead its hash, the *binding*, is included in the proofs that both sides
exchange (:mod:`mrcore.wire.handshake`).
"""

from __future__ import annotations

import hashlib
import ssl

SEGMENT_BYTES = 1200
"""The TCP segment size for paths where a tunnel may drop large packets.

With headers, it stays below the 1,280 bytes that every IPv6 link carries (RFC 8200, section 5).
"""


def dialler_context() -> ssl.SSLContext:
    """Returns a TLS client context. It accepts any certificate, since the token handshake authenticates the peer."""
    context = tls_context(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def tls_context(protocol: int) -> ssl.SSLContext:
    """Returns a context for one side, without a certificate."""
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_COMPRESSION | ssl.OP_NO_RENEGOTIATION
    context.set_ecdh_curve("prime256v1")  # both ends are mrcore; with all curves, OpenSSL takes four times as long
    return context


def binding_of(peer: ssl.SSLSocket | ssl.SSLObject) -> bytes:
    """Returns the SHA-256 of the server's certificate. The client calls it after the TLS handshake."""
    return hashlib.sha256(peer.getpeercert(binary_form=True) or b"").digest()
