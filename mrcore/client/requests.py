"""Sends authenticated requests to the service, and converts its error responses to mrcore's errors.

A request that may have been lost is retried, so callers do not notice a restart of the service. This is safe because
every request is read-only, idempotent, or has an idempotency key.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import ssl
import time
from typing import Any, TypeVar
from urllib.parse import urlencode, urlsplit

import msgspec

from mrcore import errors
from mrcore.client.links import is_loopback
from mrcore.errors import AuthenticationError, InputError, MrcoreError, ProtocolError, UsageError, reason, shown
from mrcore.net.tokens import FILE_VARIABLE, VARIABLE, default_token_file
from mrcore.service.messages import Problem
from mrcore.service.state_folder import local_service
from mrcore.storage.filesystem.secret_files import read_secret

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

T = TypeVar("T")

SERVER_VARIABLE = "MRCORE_SERVER"
RESPONSE_TIMEOUT_S = 330.0
RETRY_TIMEOUT_S = 60.0
FIRST_CONTACT_TIMEOUT_S = 3.0
"""How long to wait for a response; to retry a service that has responded before; and to retry one that has not."""
PIECE_BYTES = 1 << 20
UPLOAD_BYTES = 64 << 10  # no proxy is likely to refuse a smaller body
_UPLOAD_REMEDY = "raise the proxy's limit (client_max_body_size in nginx), or keep fewer files in the job's directory"
_CLOSED = (ConnectionError, ssl.SSLEOFError)
_TOKEN = re.compile(rb"^\s*(mrcore-api-[A-Za-z0-9_-]{43})\s*(?:#.*)?$", re.MULTILINE)
_LOST = (OSError, http.client.HTTPException)
_KINDS: dict[int | str, type[MrcoreError]] = {
    401: AuthenticationError,
    "scope": AuthenticationError,
    "not_owner": AuthenticationError,
    "output_exists": errors.OutputExistsError,
    "not_allowed": InputError,
    410: InputError,
    507: errors.DiskFullError,
    **dict.fromkeys((400, 403, 404, 409, 413, 422), UsageError),
}


class Requests:
    """An HTTP client for the service's API, with retries. Thread-safe: each request has its own connection.

    The arguments are the same as for :class:`mrcore.Client`.

    Attributes:
        url: the service's URL, without a trailing slash.
        is_local: whether this user runs the service on this machine.
    """

    def __init__(self, url: str | None, token_file: bytes | None, ca_file: str | None) -> None:
        local = local_service()
        url = url or os.environ.get(SERVER_VARIABLE) or (local[0] if local else "")
        if not url:
            raise UsageError(
                f"no service was found: start 'mrcore serve', or name one with --server URL or ${SERVER_VARIABLE}"
            )
        self.url = url.rstrip("/")
        self._scheme, self._host, self._port, self._base = _parts(self.url)
        self.is_local = local is not None and _is_same_url(local[0], self.url)
        self._token = _token(token_file, local[1] if local and self.is_local else "")
        try:
            self._tls = ssl.create_default_context(cafile=ca_file) if self._scheme == "https" else None
        except OSError as error:
            raise InputError(f"cannot use {shown(ca_file or '')}: {reason(error)}: name a PEM file") from error
        self._retry_timeout_s = FIRST_CONTACT_TIMEOUT_S

    def get(self, path: str, kind: type[T], **query: object) -> T:
        """Sends a GET request and returns the response decoded as ``kind``. Omits query parameters that are None."""
        parameters = {name: value for name, value in query.items() if value is not None}
        return self.send("GET", f"{path}?{urlencode(parameters)}" if parameters else path, kind)

    def send(
        self, method: str, path: str, kind: type[T], body: bytes | None = None, headers: Mapping[str, str] = {}
    ) -> T:
        """Sends a request to a path under ``/api/v1/``, and returns the response decoded as ``kind``.

        Raises:
            MrcoreError: the service refuses it, or cannot be reached.
        """
        for _ in self._tries():
            with self._catch_retryable_errors(), self._open(method, path, body, headers) as response:
                data = response.read()
                break
        return self.decode(data or b"null", kind)

    def decode(self, data: bytes, kind: type[T]) -> T:
        """Decodes a response or an event as ``kind``. Raises ProtocolError if it is malformed."""
        try:
            return msgspec.json.decode(data, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            raise ProtocolError(f"not a response from mrcore: {self.url}: {error}: check the URL") from error

    def pieces(self, path: str) -> Iterator[bytes]:
        """Downloads a file in chunks. If it has an ETag, the download resumes after a broken connection."""
        received = 0
        etag = ""
        while True:
            for _ in self._tries():
                headers = {"Range": f"bytes={received}-", "If-Range": etag} if received else {}
                received_before = received
                with self._catch_retryable_errors(), self._open("GET", path, None, headers) as response:
                    if received and response.status != 206:
                        raise InputError(f"the file changed while it was read: {self.url}: {path}: read it again")
                    etag = response.getheader("ETag", '""')
                    while piece := response.read1(PIECE_BYTES):
                        received += len(piece)
                        yield piece
                    if not response.length:
                        return
                if received > received_before:  # progress restarts the retry timeout
                    break

    def events(self, path: str, seconds: float | None) -> Iterator[tuple[str, bytes]]:
        """Yields the type and data of server-sent events for ``seconds``, or forever if None. Reconnects as needed."""
        deadline = None if seconds is None else time.monotonic() + seconds
        while True:
            for _ in self._tries():
                kind = ""
                has_received = False
                with self._catch_retryable_errors(), self._open("GET", path, None, {}) as response:
                    for line in _lines(response, deadline):
                        name, _, value = line.rstrip(b"\r\n").partition(b": ")
                        kind = value.decode(errors="replace") if name == b"event" else kind
                        has_received = True
                        if name == b"data" and line.endswith(b"\n"):
                            yield kind, value
                if deadline is not None and time.monotonic() >= deadline:
                    return
                if has_received:
                    time.sleep(0.1)
                    break

    def _tries(self) -> Iterator[None]:
        """Yields once per try, with exponential backoff. Raises the last error when the retry timeout expires."""
        pause_s = 0.05
        deadline = None
        while True:
            yield
            deadline = time.monotonic() + self._retry_timeout_s if deadline is None else deadline
            if time.monotonic() >= deadline:
                raise self._last_error
            time.sleep(pause_s := min(1.0, 2 * pause_s))

    @contextlib.contextmanager
    def _catch_retryable_errors(self) -> Iterator[None]:
        """Suppresses a retryable error, and saves it for :meth:`_tries` to raise if all tries fail."""
        self._last_error = MrcoreError(f"truncated response: {self.url}: try again")
        try:
            yield
        except ssl.SSLCertVerificationError as error:
            remedy = "name its certificate in $SSL_CERT_FILE, or as ca_file"
            raise AuthenticationError(f"cannot trust {self.url}: {error.verify_message}: {remedy}") from error
        except _RetryableError as busy:
            self._last_error = MrcoreError(str(busy))
            self._last_error.exit_code = busy.exit_code
        except _LOST as error:
            cause = reason(error) if isinstance(error, OSError) else "its response is truncated or not HTTP"
            self._last_error = _unreachable(f"cannot reach {self.url}: {cause}")

    @contextlib.contextmanager
    def _open(self, method: str, path: str, body: bytes | None, headers: Mapping[str, str]) -> Iterator[Any]:
        """Sends one request on a new connection and yields the response. Raises for a status of 300 or above.

        The response's ``line`` attribute is the socket, so that the caller can change its timeout.
        """
        connection = (
            http.client.HTTPConnection(self._host, self._port, timeout=10)
            if self._tls is None
            else http.client.HTTPSConnection(self._host, self._port, timeout=10, context=self._tls)
        )
        with contextlib.closing(connection):
            connection.connect()
            connection.sock.settimeout(RESPONSE_TIMEOUT_S)
            sock = connection.sock
            size = len(body or b"")
            all_headers = {"Authorization": f"Bearer {self._token}", **headers}
            try:
                # A proxy that rejects the body responds and closes without reading it.
                with contextlib.suppress(*_CLOSED):
                    connection.request(method, f"{self._base}/api/v1/{path}", body, all_headers)
                response = connection.getresponse()
            except _CLOSED as error:
                if size < UPLOAD_BYTES:
                    raise
                problem = f"the connection was closed during an upload of {size:,} bytes: {self.url}"
                raise _RetryableError(
                    f"{problem}: the service has stopped, or a proxy refuses that size: {_UPLOAD_REMEDY}", 7
                ) from error
            with response:
                if response.status >= 300:
                    raise self._error_of(response, size)
                self._retry_timeout_s = RETRY_TIMEOUT_S
                response.line = sock  # type: ignore[attr-defined]
                yield response

    def _error_of(self, response: http.client.HTTPResponse, size: int) -> Exception:
        """Returns the exception for an HTTP error response. ``size`` is the length of the request body."""
        try:
            problem = msgspec.json.decode(response.read(PIECE_BYTES), type=Problem)
        except (msgspec.MsgspecError, ValueError, RecursionError, *_LOST):
            return _proxy_error(self.url, response, size)
        if problem.status == 503 or (problem.code == "rate" and response.getheader("Retry-After") == "1"):
            return _RetryableError(shown(problem.detail))
        return _KINDS.get(problem.code, _KINDS.get(problem.status, MrcoreError))(shown(problem.detail))


class _RetryableError(Exception):
    """A temporary failure of the service or a proxy. ``exit_code`` is used for the final error if all tries fail."""

    def __init__(self, text: str, exit_code: int = 1) -> None:
        super().__init__(text)
        self.exit_code = exit_code


def _proxy_error(url: str, response: http.client.HTTPResponse, size: int) -> Exception:
    """Returns the error for a response that did not come from the service. ``size`` is the request body's length."""
    status = response.status
    where = f"{url}: status {status}"
    if status == 413:
        return UsageError(f"an upload of {size:,} bytes is too large for a proxy: {where}: {_UPLOAD_REMEDY}")
    if status in (502, 503):
        return _RetryableError(
            f"a proxy cannot reach the service: {where}: check whether 'mrcore serve' runs behind it", 7
        )
    if status in (408, 504):
        return _RetryableError(f"a proxy timed out: {where}: check the service, or raise the proxy's timeout", 7)
    if status == 429:
        return _RetryableError(f"a proxy limits the rate of requests: {where}: try again later")
    if status in (401, 403, 407):
        return AuthenticationError(f"a proxy refuses access: {where}: ask its admin to forward requests with a token")
    if status < 400 and (target := response.getheader("Location", "").partition("?")[0]):
        return ProtocolError(f"redirected to {shown(target[:200])}: {where}: name the URL of the service itself")
    remedy = "see the log of the proxy" if status >= 500 else "check the URL"
    return ProtocolError(f"not a response from mrcore: {where}: {remedy}")


def _unreachable(problem: str) -> MrcoreError:
    error = MrcoreError(f"{problem}: check the URL, and whether 'mrcore serve' runs")
    error.exit_code = 7
    return error


def _lines(response: Any, deadline: float | None) -> Iterator[bytes]:
    """Yields the lines of an event stream until it ends or the monotonic ``deadline`` passes."""
    while True:
        response.line.settimeout(45.0 if deadline is None else max(0.01, min(45.0, deadline - time.monotonic())))
        if not (line := response.readline(PIECE_BYTES)):
            return
        yield line
        if deadline is not None and time.monotonic() >= deadline:
            return


def _parts(url: str) -> tuple[str, str, int | None, str]:
    """Validates a service URL, and returns its scheme, host, port and path."""
    try:
        parts = urlsplit(url)
        scheme = parts.scheme
        host = parts.hostname
        port = parts.port
    except ValueError:
        scheme = ""
        host = None
        port = None
    if scheme not in ("http", "https") or not host or parts.username is not None or parts.query or parts.fragment:
        raise UsageError("invalid service URL: write http://127.0.0.1:7463 or https://HOST:7463, and nothing after it")
    if scheme == "http" and not is_loopback(host):
        raise UsageError(f"the token would cross the network in the clear: {shown(url)}: write https://")
    return scheme, host, port, parts.path


def _is_same_url(local_url: str, url: str) -> bool:
    """Returns whether two URLs are equal, treating ``localhost`` and ``127.0.0.1`` as the same host."""
    return url in (
        local_url,
        local_url.replace("//127.0.0.1:", "//localhost:"),
        local_url.replace("//localhost:", "//127.0.0.1:"),
    )


def _token(file: bytes | None, owner_token: str) -> str:
    """Returns the API token from ``file``, the environment, ``owner_token`` or the default file, in that order.

    ``owner_token`` is the token of the user's own local service, or "" for any other service.
    """
    explicit_file = file or os.fsencode(os.environ.get(FILE_VARIABLE, ""))
    value = b"" if explicit_file else os.fsencode(os.environ.get(VARIABLE, ""))
    path = explicit_file or default_token_file()
    if owner_token and not explicit_file and not value:
        return owner_token
    match = _TOKEN.search(value or (read_secret(path) if explicit_file or os.path.lexists(path) else b""))
    if match is not None:
        return match[1].decode()
    if owner_token and not file:  # the environment holds a cluster token instead
        return owner_token
    source = f"the variable {VARIABLE}" if value else shown(path)
    raise InputError(
        f"no service token was found in {source}: store the output of 'mrcore token new --scope SCOPE' there"
    )
