"""The collector that OpenTelemetry's variables name, and one request to it by HTTP.

The request is written by hand, because ``http.client`` takes longer to load than a small job takes to run. No
error shows a header, a path or a password, because any of them may be a secret.
"""

from __future__ import annotations

import os
import socket
import time

from mrcore.errors import UsageError, reason, shown
from mrcore.runtime.trace.answer import Answer, read_answer
from mrcore.runtime.trace.context import ENDPOINTS, parse_pairs
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl

TIMEOUT_S, TIMEOUT_S_MAX = 10.0, 600.0
_OWN_HEADERS = ("connection", "content-encoding", "content-length", "content-type", "host", "transfer-encoding")


class Collector:
    """See the module. The constructor reads the variables; :meth:`post` may block for ``timeout_s``.

    Attributes:
        place: host and port, for messages.
        wants_protobuf: whether requests are to be in Protocol Buffers, and not in JSON.
        timeout_s: how long a request may take.

    Raises:
        UsageError: a variable is wrong.
    """

    def __init__(self) -> None:
        variable = next(name for name in ENDPOINTS if os.environ.get(name, "").strip())
        self._is_secure, user, authority, path = _parse_url(variable)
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
        lines = [f"POST {path} HTTP/1.1", f"Host: {authority}", "Connection: close", *_headers(user)]
        self._head = "\r\n".join(lines + ["Content-Encoding: gzip"] * self._compresses)

    def post(self, content_type: str, body: bytes) -> Answer:
        """Sends a request on a connection of its own; returns the answer.

        Raises:
            OSError: there is no connection, the time is over, or the answer is no HTTP.
        """
        if self._compresses:
            import zlib

            body = zlib.compress(body, 1, wbits=31)
        head = f"{self._head}\r\nContent-Type: {content_type}\r\nContent-Length: {len(body)}\r\n\r\n"
        deadline = time.monotonic() + self.timeout_s
        # The name is given as bytes, because Python would load the codec of IDNA for a text.
        with socket.create_connection((self._host.encode(), self._port), self.timeout_s) as plain:  # type: ignore[arg-type]
            plain.settimeout(_left_s(deadline))
            with self._secured(plain) if self._is_secure else plain as link:
                rest = memoryview(os.fsencode(head) + body)
                while rest:
                    link.settimeout(_left_s(deadline))
                    rest = rest[link.send(rest) :]

                def receive(size: int) -> bytes:
                    link.settimeout(_left_s(deadline))
                    return link.recv(size)

                return read_answer(receive)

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


def _headers(user: str) -> list[str]:
    found = {"user-agent": f"mrcore/{__version__}"}
    if user:
        from base64 import b64encode
        from urllib.parse import unquote_to_bytes

        found["authorization"] = f"Basic {b64encode(unquote_to_bytes(user)).decode()}"
    for name, value in parse_pairs(_setting("HEADERS")):
        if not (name.isascii() and f"{name}{value}".isprintable()) or " " in name or ":" in name:
            raise UsageError("invalid HTTP header: OTEL_EXPORTER_OTLP_HEADERS: write comma-separated name=value pairs")
        found[name.lower()] = value
    return [f"{name}: {value}" for name, value in found.items() if name not in _OWN_HEADERS]


def _left_s(deadline: float) -> float:
    if (left_s := deadline - time.monotonic()) <= 0:
        raise TimeoutError
    return left_s
