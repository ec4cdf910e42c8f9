"""Signatures that anybody can check who knows the public key: Ed25519 (RFC 8032), by the package ``cryptography``."""

from __future__ import annotations

import functools
import hashlib
import secrets
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.errors import UsageError

KEY_BYTES = 32  # of a secret key, and of a public one
SIGNATURE_BYTES = 64
REMEMBERED_MAX = 1 << 14
"""Signatures that are known to hold: the same one comes from several sides."""


def _ed25519() -> Any:
    try:
        from cryptography.hazmat.primitives.asymmetric import ed25519
    except ImportError as error:
        raise UsageError(f"--log pbft needs a package: run {install_advice('pbft')}") from error
    return ed25519


class SigningKey:
    """A secret key. It shows nothing of itself.

    Args:
        seed: 32 bytes that nobody else knows; None: new ones.

    Attributes:
        public: what others need to check signatures.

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
    """Checks signatures, and remembers those that hold. It belongs to one thread."""

    def __init__(self) -> None:
        self._held: dict[tuple[bytes, bytes, bytes], None] = {}

    def holds(self, public: bytes, data: bytes, signature: bytes) -> bool:
        """Returns whether the owner of a public key has signed this. No input makes it raise."""
        if len(public) != KEY_BYTES or len(signature) != SIGNATURE_BYTES:
            return False
        key = public, signature, hashlib.sha256(data).digest()
        if key in self._held:
            return True
        try:
            _public_key(public).verify(signature, data)
        except UsageError:
            raise
        except Exception:  # the package's own error; or the bytes are no key
            return False
        self._held[key] = None
        if len(self._held) > REMEMBERED_MAX:
            del self._held[next(iter(self._held))]
        return True
