"""Sends requests to the service with a token, and turns its refusals into mrcore's errors.

A request that may have been lost is sent again, so a service that restarts is not noticed. That is safe, because each
one only reads, has an idempotency key, or does the same a second time.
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
from mrcore.net.tokens import FILE_VARIABLE, VARIABLE, usual_file
from mrcore.service.messages import Problem
from mrcore.service.state_folder import local_service
from mrcore.storage.filesystem.secret_files import read_secret

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

T = TypeVar("T")

SERVER_VARIABLE = "MRCORE_SERVER"
SILENCE_S = 330.0
AGAIN_S = 60.0
FIRST_S = 3.0
"""How long an answer may take; how long a service that has answered may be away; and one that never has."""
PIECE_BYTES = 1 << 20
UPLOAD_BYTES = 64 << 10  # no proxy is likely to refuse a smaller body
_SMALLER = "raise the proxy's limit (client_max_body_size in nginx), or keep fewer files beside the job's"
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
    """See the module. Any thread may use it: each request has a connection of its own.

    The arguments are those of :class:`mrcore.Client`.

    Attributes:
        url: without a slash at its end.
        is_local: whether this user runs the service on this machine.
    """

    def __init__(self, url: str | None, token_file: bytes | None, ca_file: str | None) -> None:
        local = local_service()
        url = url or os.environ.get(SERVER_VARIABLE) or (local[0] if local else "")
        if not url:
            raise UsageError(f"no service: start 'mrcore serve', or name one with --server URL or ${SERVER_VARIABLE}")
        self.url = url.rstrip("/")
        self._scheme, self._host, self._port, self._base = _parts(self.url)
        self.is_local = local is not None and _same_place(local[0], self.url)
        self._token = _token(token_file, local[1] if local and self.is_local else "")
        try:
            self._tls = ssl.create_default_context(cafile=ca_file) if self._scheme == "https" else None
        except OSError as error:
            raise InputError(f"cannot use {shown(ca_file or '')}: {reason(error)}: name a PEM file") from error
        self._patience_s = FIRST_S

    def get(self, path: str, kind: type[T], **query: object) -> T:
        """Returns the answer to a question; parameters that are None are left out."""
        given = {name: value for name, value in query.items() if value is not None}
        return self.send("GET", f"{path}?{urlencode(given)}" if given else path, kind)

    def send(
        self, method: str, path: str, kind: type[T], body: bytes | None = None, headers: Mapping[str, str] = {}
    ) -> T:
        """Returns the answer to a request for a path below ``/api/v1/``.

        Raises:
            MrcoreError: the service refuses it, or cannot be reached.
        """
        for _ in self._tries():
            with self._lost_is_noted(), self._open(method, path, body, headers) as response:
                data = response.read()
                break
        try:
            return msgspec.json.decode(data or b"null", type=kind)
        except msgspec.MsgspecError as error:
            raise ProtocolError(f"not a response from mrcore: {self.url}: {error}: check the URL") from error

    def pieces(self, path: str) -> Iterator[bytes]:
        """Yields the bytes of a file. If it has an ETag, it goes on behind a broken connection."""
        got = 0
        tag = ""
        while True:
            for _ in self._tries():
                headers = {"Range": f"bytes={got}-", "If-Range": tag} if got else {}
                before = got
                with self._lost_is_noted(), self._open("GET", path, None, headers) as response:
                    if got and response.status != 206:
                        raise InputError(f"changed while it was read: {self.url}: {path}: read it again")
                    tag = response.getheader("ETag", '""')
                    while piece := response.read1(PIECE_BYTES):
                        got += len(piece)
                        yield piece
                    if not response.length:
                        return
                if got > before:  # so the service is not away
                    break

    def events(self, path: str, seconds: float | None) -> Iterator[tuple[str, bytes]]:
        """Yields the kind and the data of server-sent events, for ever or for some time."""
        end = None if seconds is None else time.monotonic() + seconds
        while True:
            for _ in self._tries():
                kind = ""
                has_heard = False
                with self._lost_is_noted(), self._open("GET", path, None, {}) as response:
                    for line in _lines(response, end):
                        name, _, value = line.rstrip(b"\r\n").partition(b": ")
                        kind = value.decode(errors="replace") if name == b"event" else kind
                        has_heard = True
                        if name == b"data" and line.endswith(b"\n"):
                            yield kind, value
                if end is not None and time.monotonic() >= end:
                    return
                if has_heard:
                    time.sleep(0.1)
                    break

    def _tries(self) -> Iterator[None]:
        """Yields until the service has been away for too long, and then raises what was wrong last."""
        pause_s = 0.05
        end = None
        while True:
            yield
            end = time.monotonic() + self._patience_s if end is None else end
            if time.monotonic() >= end:
                raise self._last_error
            time.sleep(pause_s := min(1.0, 2 * pause_s))

    @contextlib.contextmanager
    def _lost_is_noted(self) -> Iterator[None]:
        self._last_error = MrcoreError(f"truncated response: {self.url}: try again")
        try:
            yield
        except ssl.SSLCertVerificationError as error:
            remedy = "name its certificate in $SSL_CERT_FILE, or as ca_file"
            raise AuthenticationError(f"cannot trust {self.url}: {error.verify_message}: {remedy}") from error
        except _Busy as busy:
            self._last_error = MrcoreError(str(busy))
            self._last_error.exit_code = busy.exit_code
        except _LOST as error:
            why = reason(error) if isinstance(error, OSError) else "its response is truncated or not HTTP"
            self._last_error = _unreachable(f"cannot reach {self.url}: {why}")

    @contextlib.contextmanager
    def _open(self, method: str, path: str, body: bytes | None, headers: Mapping[str, str]) -> Iterator[Any]:
        connection = (
            http.client.HTTPConnection(self._host, self._port, timeout=10)
            if self._tls is None
            else http.client.HTTPSConnection(self._host, self._port, timeout=10, context=self._tls)
        )
        with contextlib.closing(connection):
            connection.connect()
            connection.sock.settimeout(SILENCE_S)
            line = connection.sock
            size = len(body or b"")
            sent = {"Authorization": f"Bearer {self._token}", **headers}
            try:
                with contextlib.suppress(*_CLOSED):  # a proxy answers and closes without reading a body that it refuses
                    connection.request(method, f"{self._base}/api/v1/{path}", body, sent)
                response = connection.getresponse()
            except _CLOSED as error:
                if size < UPLOAD_BYTES:
                    raise
                what = f"the connection was closed during an upload of {size:,} bytes: {self.url}"
                raise _Busy(f"{what}: the service has stopped, or a proxy refuses that size: {_SMALLER}", 7) from error
            with response:
                if response.status >= 300:
                    raise self._error_of(response, size)
                self._patience_s = AGAIN_S
                response.line = line  # type: ignore[attr-defined]
                yield response

    def _error_of(self, response: http.client.HTTPResponse, size: int) -> Exception:
        try:
            problem = msgspec.json.decode(response.read(PIECE_BYTES), type=Problem)
        except (msgspec.MsgspecError, ValueError, *_LOST):
            return _proxy_error(self.url, response, size)
        if problem.status == 503 or (problem.code == "rate" and response.getheader("Retry-After") == "1"):
            return _Busy(shown(problem.detail))
        return _KINDS.get(problem.code, _KINDS.get(problem.status, MrcoreError))(shown(problem.detail))


class _Busy(Exception):
    """The service or a proxy asks to try again. ``exit_code`` is that of the error if all tries fail."""

    def __init__(self, text: str, exit_code: int = 1) -> None:
        super().__init__(text)
        self.exit_code = exit_code


def _proxy_error(url: str, response: http.client.HTTPResponse, size: int) -> Exception:
    """Explains an answer that is not the service's, to a request whose body had ``size`` bytes."""
    status = response.status
    where = f"{url}: status {status}"
    if status == 413:
        return UsageError(f"an upload of {size:,} bytes is too large for a proxy: {where}: {_SMALLER}")
    if status in (502, 503):
        return _Busy(f"a proxy cannot reach the service: {where}: check whether 'mrcore serve' runs behind it", 7)
    if status in (408, 504):
        return _Busy(f"a proxy timed out: {where}: check the service, or raise the proxy's timeout", 7)
    if status == 429:
        return _Busy(f"a proxy limits the rate of requests: {where}: try again later")
    if status in (401, 403, 407):
        return AuthenticationError(f"a proxy refuses access: {where}: ask its admin to forward requests with a token")
    if status < 400 and (target := response.getheader("Location", "").partition("?")[0]):
        return ProtocolError(f"redirected to {shown(target[:200])}: {where}: name the URL of the service itself")
    remedy = "see the log of the proxy" if status >= 500 else "check the URL"
    return ProtocolError(f"not a response from mrcore: {where}: {remedy}")


def _unreachable(what: str) -> MrcoreError:
    error = MrcoreError(f"{what}: check the URL, and whether 'mrcore serve' runs")
    error.exit_code = 7
    return error


def _lines(response: Any, end: float | None) -> Iterator[bytes]:
    while True:
        response.line.settimeout(45.0 if end is None else max(0.01, min(45.0, end - time.monotonic())))
        if not (line := response.readline(PIECE_BYTES)):
            return
        yield line
        if end is not None and time.monotonic() >= end:
            return


def _parts(url: str) -> tuple[str, str, int | None, str]:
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


def _same_place(ours: str, url: str) -> bool:
    return url in (ours, ours.replace("//127.0.0.1:", "//localhost:"), ours.replace("//localhost:", "//127.0.0.1:"))


def _token(file: bytes | None, own: str) -> str:
    """Returns the token. ``own`` is that of the service's own user, which counts if no other place has one."""
    named = file or os.fsencode(os.environ.get(FILE_VARIABLE, ""))
    value = b"" if named else os.fsencode(os.environ.get(VARIABLE, ""))
    path = named or usual_file()
    if own and not named and not value:
        return own
    found = _TOKEN.search(value or (read_secret(path) if named or os.path.lexists(path) else b""))
    if found is not None:
        return found[1].decode()
    if own and not file:  # the variables are for a cluster
        return own
    where = f"the variable {VARIABLE}" if value else shown(path)
    raise InputError(f"no service token: {where}: set it to the output of 'mrcore token new --scope SCOPE'")
