"""Sends single HTTP requests over a pool of connections, for S3 and for web servers.

It never retries: a network failure becomes a :class:`mrcore.storage.stores.retries.TransientError`. Response headers
are parsed only when they are needed, so an unrelated malformed header does not fail a request.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import select
import socket
import ssl
import threading
import time
import urllib.parse
import weakref
from typing import Any, Self

from mrcore.errors import UsageError, shown
from mrcore.storage.stores.client_options import is_true
from mrcore.storage.stores.http_routes import Router
from mrcore.storage.stores.http_transfer import FinalResponse, send_body
from mrcore.storage.stores.service_errors import error_code, error_details, error_for, no_answer
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from mrcore.storage.stores.http_routes import Origin

REDIRECTS_MAX = 10
IDLE_S = 15.0  # S3 closes a connection after about 20 s without a request
_PIECE_BYTES = 1 << 20  # bytes read between two checks of the deadline
_ERROR_BYTES = 64 << 10  # the maximum read from the body of an error response
_REDIRECTS = (301, 302, 303, 307, 308)
# Other headers may be secret, so they do not follow a redirect to another origin.
_PUBLIC_HEADERS = ("range", "if-match", "accept-encoding")
# Name prefixes of the headers whose values may appear in error messages.
_QUOTABLE_HEADERS = ("host", "x-amz-acl", "x-amz-storage-class", "x-amz-server-side-encryption-aws-kms-key-id")
URL_SAFE = "/%:@!$&'()*+,;=[]"  # characters that are not percent-encoded in a path, as in browsers


class HttpClient:
    """A thread-safe HTTP client with the connection pool of one store.

    Args:
        options: see :func:`mrcore.storage.stores.client_options.take_client_options`.
        address: the address of the store, for messages.

    Attributes:
        headers: the headers to send with every request, with names in lower case.

    Raises:
        UsageError: an option is invalid.
    """

    def __init__(self, options: Mapping[str, Any], address: str) -> None:
        self.address = address
        self.read_timeout_s: float = options["read_timeout"]
        self._total_timeout_s: float = options["timeout"]
        trusts_all = is_true("allow_invalid_certificates", options.get("allow_invalid_certificates", False))
        self._router = Router(options, trusts_all=trusts_all)
        # Some firewalls refuse a request without Accept.
        self._own_headers = {"user-agent": str(options.get("user_agent", f"mrcore/{__version__}")), "accept": "*/*"}
        user_headers = {name.lower(): str(value) for name, value in options.get("default_headers", {}).items()}
        self.headers = self._own_headers | user_headers
        for name, value in self.headers.items():
            if not re.fullmatch(r"[!-9;-~]+", name) or not re.fullmatch(r"[\t -~]*", value):
                raise UsageError(f"invalid header of a store: {shown(name)!r}: use printable ASCII in name and value")
        self._accepts_gzip = False
        self._lock = threading.Lock()
        self._idle: dict[Origin, list[tuple[http.client.HTTPConnection, float]]] = {}  # each with its last use
        # With __del__, the cycle collector could finalize the sockets first, and warn that they are not closed.
        weakref.finalize(self, _close_all, self._idle).atexit = False

    def send(
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None = None, timeout_s: float = 0.0
    ) -> Response:
        """Sends a request and returns its response, of any status, once the headers arrive. The caller closes it.

        GET and HEAD requests follow redirects.

        Args:
            url: the percent-encoded URL.
            timeout_s: the read timeout, or 0 for the store's ``read_timeout``.
        """
        headers = {**self.headers, **headers}
        if self._accepts_gzip and "range" in headers:
            headers["accept-encoding"] = "gzip"
        secrets = [value for name, value in headers.items() if not name.startswith(_QUOTABLE_HEADERS)]
        has_left_origin = False
        for _ in range(REDIRECTS_MAX + 1):
            response = self._exchange(method, url, headers, body, timeout_s or self.read_timeout_s)
            secrets.append(url.partition("?")[2])
            response.secrets += secrets
            if has_left_origin and response.status in (401, 403) and self.headers != self._own_headers:
                target = shown("{}://{}:{}".format(*_origin_of(url)))
                response.remark = f"after a redirect to {target}, which was not sent the default_headers"
            if response.is_transcoded and "accept-encoding" not in headers:
                # Offer gzip only to this server, because others would start to compress on the fly.
                self._accepts_gzip = True
                headers["accept-encoding"] = "gzip"
            elif "x-amz-date" in headers and response.header("x-amz-bucket-region"):
                return response  # if it redirects, the other region needs a new signature
            elif method in ("GET", "HEAD") and (target := response.redirect_from(url)):
                if _origin_of(target) != _origin_of(url):
                    has_left_origin = True
                    headers = self._own_headers | {name: headers[name] for name in _PUBLIC_HEADERS if name in headers}
                url = target
            else:
                return response
            response.close()
        raise OSError("too many redirects: check the URL, which may need a login")

    def _exchange(
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None, timeout_s: float
    ) -> Response:
        """Sends one request on a pooled or new connection and returns its response, without following redirects."""
        origin = _origin_of(url)
        deadline = time.monotonic() + self._total_timeout_s
        with self.network_errors(self._router.shown_proxy(origin)):
            connection = self._idle_connection(origin) or self._router.connect(origin)
            try:
                connection.sock.settimeout(max(0.001, min(timeout_s, self._total_timeout_s)))
                target, proxy_headers = self._router.request_target(origin, url)
                length = {"content-length": str(len(body))} if body else {}
                connection.response_class = FinalResponse
                is_sent = False
                # A server may refuse an upload and close before it has read the body. Its response has the reason.
                with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                    connection.request(method, target, None, {**headers, **proxy_headers, **length})
                    if body:
                        began_at = time.monotonic()
                        is_sent = send_body(connection.sock, body, timeout_s, deadline)
                        # The body may still be in proxy or server buffers, so extend the timeout by the time that
                        # sending took.
                        wait_s = min(timeout_s + time.monotonic() - began_at, deadline - time.monotonic())
                        connection.sock.settimeout(max(0.001, wait_s if is_sent else 0))
                response = Response(self, origin, connection, deadline)
                response.secrets += proxy_headers.values()
                # After refusing a body, MinIO may close the connection a moment later, without announcing it.
                response.keeps_connection = not body or (is_sent and response.status < 300)
                return response
            except BaseException:
                connection.close()
                raise

    def _idle_connection(self, origin: Origin) -> http.client.HTTPConnection | None:
        """Returns a reusable connection from the pool, or None. Stale connections are closed."""
        while True:
            with self._lock:
                if not self._idle.get(origin):
                    return None
                connection, used_at = self._idle[origin].pop()
            poll = select.poll()
            poll.register(connection.sock, select.POLLIN)
            if time.monotonic() - used_at < IDLE_S and not poll.poll(0):  # else the server has closed it
                return connection
            connection.close()

    def return_to_pool(self, origin: Origin, connection: http.client.HTTPConnection) -> None:
        """Puts a connection back into the pool after its response was read completely."""
        with self._lock:
            self._idle.setdefault(origin, []).append((connection, time.monotonic()))

    @contextlib.contextmanager
    def network_errors(self, proxy: str = "") -> Iterator[None]:
        """Converts socket, TLS and HTTP protocol errors into user-facing errors, which name ``proxy`` if it is set."""
        try:
            yield
        except ssl.SSLCertVerificationError as error:
            remedy = "set SSL_CERT_FILE to its issuer's certificate, or add --store PREFIX,allow_invalid_certificates=1"
            raise OSError(
                f"the certificate of {self.address} is not trusted ({error.verify_message}): {remedy}"
            ) from None
        except ssl.SSLError as error:
            if error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG"):
                remedy = "if that is intended, write the endpoint with http://"
                raise OSError(f"{self.address} does not speak TLS: {remedy}") from None
            raise no_answer(self.address, "connection lost") from None
        except (OSError, http.client.HTTPException) as error:
            address = f"{self.address} by way of the proxy {proxy}" if proxy else self.address
            raise no_answer(address, _cause_of(error)) from None


def _close_all(idle: Mapping[Origin, list[tuple[http.client.HTTPConnection, float]]]) -> None:
    for connections in idle.values():
        for connection, _ in connections:
            connection.close()


class Response:
    """An HTTP response whose body has not been read yet; a context manager."""

    def __init__(
        self, client: HttpClient, origin: Origin, connection: http.client.HTTPConnection, deadline: float
    ) -> None:
        self._client = client
        self._origin = origin
        self._connection: http.client.HTTPConnection | None = connection
        self._deadline = deadline
        self._body = connection.getresponse()
        self.status = self._body.status
        self.keeps_connection = True  # whether the connection may be reused
        self.secrets: list[str] = []  # secrets of the request, to redact if an error response echoes them
        self.remark = ""  # extra text for the error message

    def header(self, name: str) -> str:
        """Returns the first value of a header; empty if there is none."""
        return str(self._body.headers.get(name, "")).strip()

    @property
    def is_transcoded(self) -> bool:
        """Whether Google Cloud Storage has decompressed the object. It then ignores ranges, and states no size."""
        return self.header("x-goog-stored-content-encoding") == "gzip" and self.header("content-encoding") != "gzip"

    @property
    def retry_after_s(self) -> float:
        """The seconds in ``Retry-After`` (RFC 9110, 10.2.3), or 0. A date is relative to the server's own clock."""
        value = self.header("retry-after")
        if re.fullmatch(r"[0-9]{1,9}(\.[0-9]+)?", value):
            return float(value)
        until = parse_date(value)
        return max(0.0, until - (parse_date(self.header("date")) or time.time())) if until else 0.0

    def redirect_from(self, url: str) -> str:
        """Returns the redirect target, resolved against ``url``, or an empty string if this is not a redirect."""
        if self.status not in _REDIRECTS or not self.header("location"):
            return ""
        location = urllib.parse.quote(self.header("location").partition("#")[0].encode("latin-1"), safe=URL_SAFE + "?")
        return urllib.parse.urljoin(url, location)

    def read_some(self, buffer: memoryview) -> int:
        """Reads part of the body into a non-empty buffer, and returns the byte count, which is 0 only at the end."""
        with self._client.network_errors():
            if time.monotonic() > self._deadline:
                raise TimeoutError
            count = self._body.readinto(buffer[:_PIECE_BYTES])
            if not count and self._body.length:  # http.client does not report a truncated body here
                raise ConnectionResetError
        return count

    def read(self, bytes_max: int) -> bytes:
        """Returns up to ``bytes_max`` bytes of the body."""
        pieces = bytearray()
        buffer = memoryview(bytearray(min(bytes_max, self._body.length or _ERROR_BYTES, _PIECE_BYTES)))
        while len(pieces) < bytes_max and (count := self.read_some(buffer[: bytes_max - len(pieces)])):
            pieces += buffer[:count]
        return bytes(pieces)

    def error_text(self) -> str:
        """Returns the start of an error response's body as text."""
        return self.read(_ERROR_BYTES).decode(errors="replace")

    def error(self, text: str) -> OSError:
        """Returns the exception for this error response, whose body is ``text``."""
        request_id = self.header("x-amz-request-id") or self.header("x-guploader-uploadid")
        details = ", ".join(filter(None, [error_details(text, self.secrets, request_id), self.remark]))
        code = error_code(text) or ("InternalError" if self.status == 200 else "")
        return error_for(self.status, code, self.retry_after_s, details)

    def close(self) -> None:
        """Returns the connection to the pool if the whole response was read, and otherwise closes it."""
        connection = self._connection
        self._connection = None
        if connection is None:
            return
        is_complete = self._body.length == 0 or (self._body.chunked and self._body.isclosed())
        self._body.close()
        if is_complete and self.keeps_connection and connection.sock is not None:
            self._client.return_to_pool(self._origin, connection)
        else:
            connection.close()

    def abort(self) -> None:
        """Closes the connection, in whatever state it is."""
        connection = self._connection
        self._connection = None
        self._body.close()
        if connection is not None:
            connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.close()
        else:
            self.abort()


def parse_date(text: str) -> float:
    """Returns the Unix time of a date in any of HTTP's three formats (RFC 9110, 5.6.7), or 0 if it is invalid."""
    import email.utils

    with contextlib.suppress(ValueError, OverflowError):
        if text and (fields := email.utils.parsedate_tz(text)) is not None:
            return email.utils.mktime_tz((*fields[:9], fields[9] or 0))  # without a zone, it is in UTC
    return 0.0


def _origin_of(url: str) -> Origin:
    """Returns the scheme, host and port of an HTTP URL, or raises OSError if the URL is invalid."""
    try:
        parts = urllib.parse.urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname:
            port = parts.port or (443 if parts.scheme == "https" else 80)
            return parts.scheme, parts.hostname, port
    except ValueError:
        pass
    raise OSError("the URL leads to an invalid address: check the host, the port and the redirects")


def _cause_of(error: Exception) -> str:
    """Returns a short description of a network error, such as ``unknown host``."""
    if isinstance(error, socket.gaierror):
        return "unknown host"
    if isinstance(error, TimeoutError):
        return "timed out"
    if isinstance(error, OSError) and error.errno and not isinstance(error, ConnectionResetError | BrokenPipeError):
        return os.strerror(error.errno).lower()
    if refusal := re.match(r"Tunnel connection failed: (\d{3})", str(error)):
        return f"the proxy answers {refusal[1]}"
    return "connection lost"
