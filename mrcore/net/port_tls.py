"""How both ends of a connection between machines use TLS 1.3. No authority vouches for a certificate: its hash, the
*binding*, is a part of the proofs that both sides exchange (:mod:`mrcore.wire.handshake`)."""

from __future__ import annotations

import hashlib
import ssl

SEGMENT_BYTES = 1200
"""Of TCP where a tunnel may swallow large packets: with headers less than the 1,280 bytes that every link of IPv6 takes
(RFC 8200, section 5)."""


def dialler_context() -> ssl.SSLContext:
    """Returns what all connections share that this process dials. It takes any certificate: the proofs decide."""
    context = tls_context(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def tls_context(protocol: int) -> ssl.SSLContext:
    """Returns a context for one side, without a certificate."""
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_COMPRESSION | ssl.OP_NO_RENEGOTIATION
    context.set_ecdh_curve("prime256v1")  # both sides are ours; with all curves OpenSSL takes four times as long
    return context


def binding_of(peer: ssl.SSLSocket | ssl.SSLObject) -> bytes:
    """Returns the hash of the certificate of the side that listens, on the other side, when the two have agreed."""
    return hashlib.sha256(peer.getpeercert(binary_form=True) or b"").digest()
