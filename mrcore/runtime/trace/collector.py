"""An HTTP client for the trace collector configured by OpenTelemetry's environment variables.

Error messages never include a header, a path or a password, because any of them may be a secret.
"""

from __future__ import annotations

import os
import re
import zlib
from base64 import b64encode
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit

from mrcore.errors import UsageError, reason, shown
from mrcore.runtime.trace.answer import Answer
from mrcore.runtime.trace.context import ENDPOINTS, parse_pairs
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl

TIMEOUT_S = 10.0  # the default timeout of a request to the collector
TIMEOUT_S_MAX = 600.0  # the upper bound on a configured timeout
# Headers that the environment variables cannot override.
_OWN_HEADERS = ("connection", "content-encoding", "content-length", "content-type", "host", "transfer-encoding")


class Collector:
    """A client for the OTLP collector configured in the ``OTEL_EXPORTER_OTLP_*`` environment variables.

    Attributes:
        place: the collector's host and port, safe to show in messages.
        wants_protobuf: whether requests use Protocol Buffers rather than JSON.
        timeout_s: the timeout of a request, and so the longest that :meth:`post` blocks.

    Raises:
        UsageError: an environment variable is invalid.
    """

    def __init__(self) -> None:
        variable = next(name for name in ENDPOINTS if os.environ.get(name, "").strip())
        self._url = _parse_url(variable)
        credentials, _, self.place = self._url.netloc.rpartition("@")
        protocol = _setting("PROTOCOL").lower() or "http/json"
        if protocol not in ("http/json", "http/protobuf"):
            remedy = "set it to http/protobuf, and use the collector's HTTP port, which is usually 4318"
            raise UsageError(f"unsupported protocol {shown(protocol)}: OTEL_EXPORTER_OTLP_PROTOCOL: {remedy}")
        self.wants_protobuf = protocol == "http/protobuf"
        self._compresses = _setting("COMPRESSION").lower() == "gzip"
        timeout = _setting("TIMEOUT")
        timeout_ms = int(timeout) if timeout.isdecimal() and len(timeout) < 20 else TIMEOUT_S * 1000
        self.timeout_s = min(timeout_ms / 1000 or TIMEOUT_S_MAX, TIMEOUT_S_MAX)  # 0 stands for no limit
        self._files = [_setting(name) or None for name in ("CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY")]
        self._tls: ssl.SSLContext | None = None
        self._headers = _headers(credentials)

    def post(self, content_type: str, body: bytes) -> Answer:
        """Sends a request on a new connection, and returns the response.

        Raises:
            OSError: the connection failed or timed out, or the response is not HTTP.
        """
        from mrcore.runtime.trace.request import post

        headers = self._headers | {"content-type": content_type.encode()}
        if self._compresses:
            body = zlib.compress(body, 1, wbits=31)
            headers["content-encoding"] = b"gzip"
        tls = self._tls_context() if self._url.scheme == "https" else None
        target = self._url.path + (f"?{self._url.query}" if self._url.query else "")
        return post(self.place, tls, target, headers, body, self.timeout_s)

    def _tls_context(self) -> ssl.SSLContext:
        import ssl

        if self._tls is None:
            authorities, certificate, key = self._files
            try:
                context = ssl.create_default_context(cafile=authorities)
                if certificate:
                    context.load_cert_chain(certificate, key, password=lambda: b"")  # never prompt for a password
            except OSError as error:
                raise OSError(f"cannot load the TLS files set in the environment: {reason(error)}") from error
            self._tls = context
        return self._tls


def _setting(name: str) -> str:
    """Returns an OTLP setting from its trace-specific environment variable, or else from the general one."""
    get = os.environ.get
    return get(f"OTEL_EXPORTER_OTLP_TRACES_{name}", "").strip() or get(f"OTEL_EXPORTER_OTLP_{name}", "").strip()


def _parse_url(variable: str) -> SplitResult:
    """Validates the endpoint in an environment variable, and returns the URL to which traces are posted."""
    text = os.environ[variable].strip()
    if re.search("://.*[/?#].*@", text):  # part of a password would be mistaken for the host
        raise UsageError(
            f"the URL has an @ after the host: {variable}: write /, ? and # in a password as %2F, %3F and %23"
        )
    try:
        url = urlsplit(text)
        is_valid = url.scheme in ("http", "https") and url.hostname and url.port != 0
    except ValueError:  # its text may quote the password
        is_valid = False
    if not (is_valid and text.isascii() and text.isprintable()) or " " in text:
        raise UsageError(f"not an HTTP URL: {variable}: write http://HOST:4318 or https://HOST:4318")
    if variable == ENDPOINTS[0]:  # the trace endpoint is a complete URL; the general endpoint needs the signal's path
        return url
    return url._replace(path=f"{url.path.rstrip('/')}/v1/traces")


def _headers(credentials: str) -> dict[str, bytes]:
    """Returns the request headers: the defaults, basic authentication, and those set in the environment."""
    headers = {"user-agent": f"mrcore/{__version__}".encode(), "connection": b"close"}
    if credentials:
        headers["authorization"] = b"Basic " + b64encode(unquote_to_bytes(credentials))
    for name, value in parse_pairs(_setting("HEADERS")):
        if not (name.isascii() and f"{name}{value}".isprintable()) or " " in name or ":" in name:
            raise UsageError("invalid HTTP header: OTEL_EXPORTER_OTLP_HEADERS: write comma-separated name=value pairs")
        if name.lower() not in _OWN_HEADERS:
            headers[name.lower()] = os.fsencode(value)
    return headers
