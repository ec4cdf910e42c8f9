"""Ed25519 public-key signatures (RFC 8032), using the package ``cryptography``."""

from __future__ import annotations

import functools
import hashlib
import secrets
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.errors import UsageError

KEY_BYTES = 32  # both secret and public keys
SIGNATURE_BYTES = 64
REMEMBERED_MAX = 1 << 14
"""The size of the cache of verified signatures. The same signature arrives from several peers."""


def _ed25519() -> Any:
    try:
        from cryptography.hazmat.primitives.asymmetric import ed25519
    except ImportError as error:
        raise UsageError(f"--log pbft needs a package that is not installed: run {install_advice('pbft')}") from error
    return ed25519


class SigningKey:
    """An Ed25519 secret key. Its ``repr`` shows only the public key.

    Args:
        seed: 32 secret bytes, or None to generate a new key.

    Attributes:
        public: the public key.

    Raises:
        UsageError: the package ``cryptography`` is not installed.
    """

    __slots__ = ("_key", "public", "seed")

    def __init__(self, seed: bytes | None = None) -> None:
        self.seed = seed or secrets.token_bytes(KEY_BYTES)
        self._key = _ed25519().Ed25519PrivateKey.from_private_bytes(self.seed)
        self.public: bytes = self._key.public_key().public_bytes_raw()

    def __repr__(self) -> str:
        return f"SigningKey(public={self.public.hex()[:16]})"

    def sign(self, data: bytes) -> bytes:
        """Returns the 64 bytes of a signature."""
        signature: bytes = self._key.sign(data)
        return signature


@functools.lru_cache(1024)
def _public_key(public: bytes) -> Any:
    return _ed25519().Ed25519PublicKey.from_public_bytes(public)


class SignatureVerifier:
    """Verifies signatures, and caches the valid ones. Not thread-safe."""

    def __init__(self) -> None:
        self._verified: dict[tuple[bytes, bytes, bytes], None] = {}

    def holds(self, public: bytes, data: bytes, signature: bytes) -> bool:
        """Returns whether ``signature`` is valid for ``data`` and the public key. Malformed input returns False."""
        if len(public) != KEY_BYTES or len(signature) != SIGNATURE_BYTES:
            return False
        key = public, signature, hashlib.sha256(data).digest()
        if key in self._verified:
            return True
        try:
            _public_key(public).verify(signature, data)
        except UsageError:
            raise
        except Exception:  # InvalidSignature, or a malformed key
            return False
        self._verified[key] = None
        if len(self._verified) > REMEMBERED_MAX:
            del self._verified[next(iter(self._verified))]
        return True
