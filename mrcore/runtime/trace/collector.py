"""An OTLP/HTTP client for the collector that OpenTelemetry's environment variables name.

``http.client`` takes longer to import than a small job takes to run, so only the export thread imports it. No error
shows a header, a path or a password, because any of them may be a secret.
"""

from __future__ import annotations

import io
import os
import socket
import time

from mrcore.errors import UsageError, reason, shown
from mrcore.runtime.trace.answer import BODY_BYTES_MAX, Answer, read_answer
from mrcore.runtime.trace.context import ENDPOINTS, parse_pairs
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl

TIMEOUT_S, TIMEOUT_S_MAX = 10.0, 600.0
HEAD_BYTES_MAX = 16 << 10
_OWN_HEADERS = ("connection", "content-encoding", "content-length", "content-type", "host", "transfer-encoding")


class Collector:
    """Posts requests to one collector. The constructor reads the variables; :meth:`post` may block for ``timeout_s``.

    Attributes:
        place: host and port, for messages.
        wants_protobuf: whether requests are to be in Protocol Buffers, and not in JSON.
        timeout_s: how long a request may take.

    Raises:
        UsageError: a variable is wrong.
    """

    def __init__(self) -> None:
        variable = next(name for name in ENDPOINTS if os.environ.get(name, "").strip())
        self._is_secure, user, authority, self._path = _parse_url(variable)
        self._host, self._port = _parse_authority(authority, 443 if self._is_secure else 80, variable)
        self.place = authority
        protocol = _setting("PROTOCOL").lower() or "http/json"
        if protocol not in ("http/json", "http/protobuf"):
            how = "set it to http/protobuf, and use the collector's HTTP port, which is usually 4318"
            raise UsageError(f"unsupported protocol {shown(protocol)}: OTEL_EXPORTER_OTLP_PROTOCOL: {how}")
        self.wants_protobuf, self._compresses = protocol == "http/protobuf", _setting("COMPRESSION").lower() == "gzip"
        timeout = _setting("TIMEOUT")
        ms = int(timeout) if timeout.isdecimal() and len(timeout) < 20 else TIMEOUT_S * 1000
        self.timeout_s = min(ms / 1000 or TIMEOUT_S_MAX, TIMEOUT_S_MAX)  # 0 stands for no limit
        self._files = [_setting(name) or None for name in ("CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY")]
        self._tls: ssl.SSLContext | None = None
        self._headers = {"host": authority, "connection": "close", **_headers(user)}
        if self._compresses:
            self._headers["content-encoding"] = "gzip"

    def post(self, content_type: str, body: bytes) -> Answer:
        """Sends a request on a new connection, and returns the response.

        Raises:
            OSError: the connection fails, the request times out, or the response is not HTTP.
        """
        import http.client
        import zlib

        body = zlib.compress(body, 1, wbits=31) if self._compresses else body
        headers = {name: os.fsencode(value) for name, value in {**self._headers, "content-type": content_type}.items()}
        client, deadline = http.client.HTTPConnection(self._host, self._port), time.monotonic() + self.timeout_s
        # The name is given as bytes, because Python would load the IDNA codec for a str.
        with socket.create_connection((self._host.encode(), self._port), self.timeout_s) as plain:  # type: ignore[arg-type]
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # head and body are sent separately
            plain.settimeout(_left_s(deadline))
            with self._secured(plain) if self._is_secure else plain as link:
                client.sock = bounded = _BoundedSocket(link, deadline)
                try:
                    client.request("POST", self._path, body, headers)
                    response = client.getresponse()
                    while response.status < 200:  # of the interim responses, http.client skips only 100
                        response.headers = None  # type: ignore[assignment]
                        response.begin()
                except http.client.HTTPException as error:
                    raise OSError("its response is not HTTP") from error
                bounded.bytes_left = 8 * BODY_BYTES_MAX  # with room for the framing of chunks
                return read_answer(response)

    def _secured(self, plain: socket.socket) -> socket.socket:
        import ssl

        if self._tls is None:
            authorities, certificate, key = self._files
            try:
                context = ssl.create_default_context(cafile=authorities)
                if certificate:
                    context.load_cert_chain(certificate, key, password=lambda: b"")  # it never asks
            except OSError as error:
                raise OSError(f"cannot load the TLS files set in the environment: {reason(error)}") from error
            self._tls = context
        try:
            return self._tls.wrap_socket(plain, server_hostname=self._host)
        except UnicodeError as error:
            raise OSError("invalid host name for TLS") from error


class _BoundedSocket(io.RawIOBase):
    """Adds what ``http.client`` lacks: one deadline for the whole request, and a limit on the bytes received."""

    def __init__(self, link: socket.socket, deadline: float) -> None:
        self._link, self._deadline, self.bytes_left = link, deadline, HEAD_BYTES_MAX

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            self._link.settimeout(_left_s(self._deadline))
            rest = rest[self._link.send(rest) :]

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        self._link.settimeout(_left_s(self._deadline))
        size = self._link.recv_into(buffer, min(len(buffer), self.bytes_left)) if self.bytes_left else 0
        self.bytes_left -= size
        return size

    def close(self) -> None:
        """Does nothing: ``http.client`` calls this before the body is read."""


def _setting(name: str) -> str:
    """Returns the variable for traces, or else the one for all signals."""
    get = os.environ.get
    return get(f"OTEL_EXPORTER_OTLP_TRACES_{name}", "").strip() or get(f"OTEL_EXPORTER_OTLP_{name}", "").strip()


def _parse_url(variable: str) -> tuple[bool, str, str, str]:
    """Returns whether the URL in a variable wants TLS, its user with the password, its host with the port, its path."""
    url = os.environ[variable].strip()
    scheme, mark, rest = url.partition("://")
    if scheme.lower() not in ("http", "https") or not mark or not (url.isascii() and url.isprintable()) or " " in url:
        raise _no_url(variable)
    if any(mark in rest.rpartition("@")[0] for mark in "/?#"):  # a part of a password would pass for the host
        raise UsageError(f"@ after the host: {variable}: write /, ? and # in a password as %2F, %3F and %23")
    rest, mark, query = rest.partition("#")[0].partition("?")
    authority, _, path = rest.partition("/")
    if variable != ENDPOINTS[0]:  # that one is the whole URL, and the other one has a path for each signal
        path = f"{path.rstrip('/')}/v1/traces".removeprefix("/")
    user, _, authority = authority.rpartition("@")
    return scheme.lower() == "https", user, authority, f"/{path}{mark}{query}"


def _parse_authority(authority: str, port: int, variable: str) -> tuple[str, int]:
    host, _, digits = (authority if ":" in authority.rpartition("]")[2] else f"{authority}:{port}").rpartition(":")
    if not host.strip("[]") or not digits.isdecimal() or not 0 < int(digits[:6]) < 1 << 16:
        raise _no_url(variable)
    return host.strip("[]"), int(digits)


def _no_url(variable: str) -> UsageError:
    return UsageError(f"not an HTTP URL: {variable}: write http://HOST:4318 or https://HOST:4318")


def _headers(user: str) -> dict[str, str]:
    found = {"user-agent": f"mrcore/{__version__}"}
    if user:
        from base64 import b64encode
        from urllib.parse import unquote_to_bytes

        found["authorization"] = f"Basic {b64encode(unquote_to_bytes(user)).decode()}"
    for name, value in parse_pairs(_setting("HEADERS")):
        if not (name.isascii() and f"{name}{value}".isprintable()) or " " in name or ":" in name:
            raise UsageError("invalid HTTP header: OTEL_EXPORTER_OTLP_HEADERS: write comma-separated name=value pairs")
        found[name.lower()] = value
    return {name: value for name, value in found.items() if name not in _OWN_HEADERS}


def _left_s(deadline: float) -> float:
    if (left_s := deadline - time.monotonic()) <= 0:
        raise TimeoutError
    return left_s
