"""The TLS certificate of a listener. By default, mrcore generates a self-signed one.

No certificate authority is needed, because :mod:`mrcore.wire.handshake` proves that the certificate belongs to a holder
of the token. Only its hash matters, the *binding*. The certificate and its key are stored in a directory that the
caller chooses: a coordinator's state, or a worker's directory. So the hash is stable, and clients can pin it
(:func:`mrcore.net.tls.parse_pin`).

It is generated with the package ``cryptography`` if that is installed (the extra ``cluster``), otherwise with the
command ``openssl``. Users with a PKI can supply their own files through :func:`load_certificate`.
"""

from __future__ import annotations

import hashlib
import os
import re
import ssl
import subprocess

from mrcore.base.extras import install_advice
from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, MrcoreError, shown
from mrcore.net.tls import listener_context
from mrcore.storage.filesystem.secret_files import read_public, read_secret, write_secret

NAME = b"tls.pem"
"""The file that stores the generated key, followed by its certificate."""

_SUBJECT = "mrcore"
_DAYS = 36_500  # the expiry is never checked
_OPENSSL = (
    "openssl",
    "req",
    "-x509",
    "-newkey",
    "ec",
    "-pkeyopt",
    "ec_paramgen_curve:P-256",
    "-nodes",
    "-keyout",
    "-",
    "-days",
    str(_DAYS),
    "-subj",
    f"/CN={_SUBJECT}",
    "-config",
    "/dev/stdin",
)
_OPENSSL_CONFIG = b"[req]\ndistinguished_name = name\n[name]\n"  # the system's own file may be missing
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


class Certificate(NamedTuple):
    """A certificate that this process can use.

    Attributes:
        binding: SHA-256 of the certificate in DER, which both sides of a connection put into their proofs.
        context: the SSL context with the certificate and key, shared by all connections of a listener.
    """

    binding: bytes
    context: ssl.SSLContext

    @property
    def pin(self) -> str:
        """The certificate's hash in the form that users pin. It is not secret."""
        return f"sha256:{self.binding.hex()}"


def own_certificate(folder: bytes) -> Certificate:
    """Returns the certificate stored in a directory, generating it first if there is none.

    Raises:
        InputError: the stored file cannot be read, or other users can read its key.
        OutputExistsError, DiskFullError: a new certificate cannot be stored.
        MrcoreError: neither ``cryptography`` nor ``openssl`` is available.
    """
    path = os.path.join(folder, NAME)
    if not os.path.lexists(path):
        write_secret(path, _generate_pem())
    return load_certificate(path, path)


def load_certificate(path: bytes, key_path: bytes) -> Certificate:
    """Loads the first certificate in a PEM file, with its key. A renewal takes effect at the next start.

    Raises:
        InputError: a file cannot be read, other users can read the key, or key and certificate do not match.
    """
    read_secret(key_path)
    text = read_public(path)
    match = _CERTIFICATE.search(text.decode("latin-1"))
    if match is None:
        raise InputError(f"no certificate: {shown(path)}: name a PEM file that starts with the server certificate")
    context = listener_context()
    try:
        context.load_cert_chain(path, key_path, password=lambda: b"")  # never prompt for a password
    except (OSError, ValueError) as error:
        paths = " and ".join(dict.fromkeys(map(shown, (path, key_path))))
        raise InputError(f"cannot use certificate and key: {paths}: name a matching pair of PEM files") from error
    if read_public(path) != text:  # renewed in the meantime, so the context may not match our hash
        return load_certificate(path, key_path)
    return Certificate(hashlib.sha256(ssl.PEM_cert_to_DER_cert(match[0])).digest(), context)


def _generate_pem() -> bytes:
    """Returns a new key and its certificate as PEM.

    Raises:
        MrcoreError: ``cryptography`` is not installed, and ``openssl`` is missing or fails.
    """
    try:
        return _generate_with_cryptography()
    except ImportError:
        pass
    try:
        result = subprocess.run(_OPENSSL, input=_OPENSSL_CONFIG, capture_output=True, check=True, timeout=60)
    except (OSError, subprocess.SubprocessError) as error:
        raise MrcoreError(
            f"cannot create a TLS certificate: run {install_advice('cluster')}, or install openssl"
        ) from error
    return result.stdout


def _generate_with_cryptography() -> bytes:
    """Returns a new P-256 private key and its self-signed certificate as PEM."""
    import datetime

    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, _SUBJECT)])
    now = datetime.datetime.now(datetime.UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = builder.serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(now).not_valid_after(now + datetime.timedelta(days=_DAYS))
    encoding = serialization.Encoding.PEM
    plain = serialization.NoEncryption()
    key_text: bytes = key.private_bytes(encoding, serialization.PrivateFormat.PKCS8, plain)
    text: bytes = builder.sign(key, hashes.SHA256()).public_bytes(encoding)
    return key_text + text
