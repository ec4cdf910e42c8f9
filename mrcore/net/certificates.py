"""The certificate with which a listener speaks TLS. By default, mrcore makes it and nobody signs it.

No authority is needed, because :mod:`mrcore.wire.handshake` proves that the certificate belongs to a holder of the
token. So the only thing that counts is its hash, the *binding*. The certificate is kept with its key in the folder that
the caller names: a coordinator's state, or a worker's directory. So the hash stays the same, and those who want to can
pin it (:func:`mrcore.net.tls.parse_pin`).

It is made by the package ``cryptography``, if that is installed (the extra ``cluster``), else by the
command ``openssl``. Whoever has a PKI gives files of his own with :func:`given_certificate`.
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
"""The name of the kept file. It has the key and then the certificate."""

_SUBJECT = "mrcore"
_DAYS = 36_500  # nobody asks whether it is still valid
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
        context: what all connections of a listener share. It has the certificate and its key.
    """

    binding: bytes
    context: ssl.SSLContext

    @property
    def pin(self) -> str:
        """The binding as users write it. It is no secret."""
        return f"sha256:{self.binding.hex()}"


def own_certificate(folder: bytes) -> Certificate:
    """Returns the certificate that is kept in a folder, and makes it first if there is none.

    Raises:
        InputError: the kept one cannot be read, or others may read its key.
        OutputExistsError, DiskFullError: a new one cannot be kept.
        MrcoreError: nothing is installed that makes one.
    """
    path = os.path.join(folder, NAME)
    if not os.path.lexists(path):
        write_secret(path, _made())
    return given_certificate(path, path)


def given_certificate(path: bytes, key_path: bytes) -> Certificate:
    """Returns the certificate in a PEM file, the first one of several. A renewed one counts from the next start on.

    Raises:
        InputError: a file cannot be read, others may read the key, or the two do not belong together.
    """
    read_secret(key_path)
    text = read_public(path)
    found = _CERTIFICATE.search(text.decode("latin-1"))
    if found is None:
        raise InputError(f"no certificate: {shown(path)}: name a PEM file that starts with the server certificate")
    context = listener_context()
    try:
        context.load_cert_chain(path, key_path, password=lambda: b"")  # it never asks
    except (OSError, ValueError) as error:
        places = " and ".join(dict.fromkeys(map(shown, (path, key_path))))
        raise InputError(f"cannot use certificate and key: {places}: name a matching pair of PEM files") from error
    if read_public(path) != text:  # it was renewed just now, and the context may have another one than we read
        return given_certificate(path, key_path)
    return Certificate(hashlib.sha256(ssl.PEM_cert_to_DER_cert(found[0])).digest(), context)


def _made() -> bytes:
    """Returns a new key and its certificate as PEM.

    Raises:
        MrcoreError: neither the package nor the command is there, or the command fails.
    """
    try:
        return _made_by_cryptography()
    except ImportError:
        pass
    try:
        done = subprocess.run(_OPENSSL, input=_OPENSSL_CONFIG, capture_output=True, check=True, timeout=60)
    except (OSError, subprocess.SubprocessError) as error:
        raise MrcoreError(
            f"cannot create a TLS certificate: run {install_advice('cluster')}, or install openssl"
        ) from error
    return done.stdout


def _made_by_cryptography() -> bytes:
    import datetime

    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, _SUBJECT)])
    now = datetime.datetime.now(datetime.UTC)
    made = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    made = made.serial_number(x509.random_serial_number())
    made = made.not_valid_before(now).not_valid_after(now + datetime.timedelta(days=_DAYS))
    encoding = serialization.Encoding.PEM
    plain = serialization.NoEncryption()
    key_text: bytes = key.private_bytes(encoding, serialization.PrivateFormat.PKCS8, plain)
    text: bytes = made.sign(key, hashes.SHA256()).public_bytes(encoding)
    return key_text + text
