"""Authorizes each request before it is handled. ``docs/operations/security.md`` describes the threats.

1. ``Host`` must be a name of this service, which prevents DNS rebinding.
2. ``Origin``, if present, must be this service. A write that is authenticated by a cookie must have one.
3. The request must have a valid token or session with the scope of the operation.
4. A write must be within its token's rate limit.
"""

from __future__ import annotations

import hashlib
import math
import re
import time

from mrcore.service.access import Caller, audit
from mrcore.service.refusal import Refusal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from starlette.requests import Request

    from mrcore.service.access import Access
    from mrcore.service.database import Database
    from mrcore.service.messages import Scope
    from mrcore.service.settings import Settings

LOOPBACK = ("localhost", "127.0.0.1", "[::1]")
READING = ("GET", "HEAD")
WRONG_RATE = 1.0
WRONG_BURST = 30
"""Invalid tokens allowed per address: per second, and in a burst. Further tries get 429 and are not audited."""
BUCKETS_MAX = 10_000
HEADERS = (
    (b"content-security-policy", b"default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'self'"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"referrer-policy", b"same-origin"),
    (b"x-content-type-options", b"nosniff"),
    (b"cache-control", b"no-store"),
)
"""Security headers, added to every response that does not set them itself."""
_HOST = re.compile(r"(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(?::[0-9]{1,5})?")


class RateLimiter:
    """A rate limiter with one token bucket per name.

    Args:
        rate: tokens added to each bucket per second.
        burst: the capacity of a bucket.
    """

    def __init__(self, rate: float, burst: float) -> None:
        self._rate = rate
        self._burst = burst
        self._levels: dict[str, tuple[float, float]] = {}  # (level, update time), least recently used first

    def take(self, name: str) -> float:
        """Consumes a token. Returns 0, or the seconds to wait if the bucket is empty."""
        now = time.monotonic()
        level, updated_s = self._levels.pop(name, (self._burst, now))
        level = min(self._burst, level + (now - updated_s) * self._rate)
        self._levels[name] = level - (level >= 1), now
        if len(self._levels) > BUCKETS_MAX:
            del self._levels[next(iter(self._levels))]
        return 0.0 if level >= 1 else (1 - level) / self._rate


class Gate:
    """Checks the host, origin, credentials and rate of requests. Its methods raise Refusal.

    Attributes:
        cookie: the session cookie's name. It is unique per service, since browsers send cookies to all ports of a host.
    """

    def __init__(self, settings: Settings, folder: str, database: Database, access: Access) -> None:
        self._settings = settings
        self._database = database
        self._access = access
        self.cookie = f"mrcore-{hashlib.sha256(folder.encode(errors='replace')).hexdigest()[:8]}"
        self._write_limiter = RateLimiter(settings.rate, max(1.0, 2 * settings.rate))
        self._failure_limiter = RateLimiter(WRONG_RATE, WRONG_BURST)

    def check_host_and_origin(self, request: Request) -> None:
        """Raises Refusal unless the ``Host`` header, and ``Origin`` if present, name this service."""
        settings = self._settings
        host = request.headers.get("host", "").lower()
        match = _HOST.fullmatch(host)
        if match is None or not (match[1] in (*LOOPBACK, *settings.hosts) or host in settings.proxies):
            raise Refusal(403, "wrong_host", f"unknown host {host[:100]}: start the service with --host for this name")
        origin = request.headers.get("origin")
        # A proxy terminates TLS, and may put our own address into Host.
        scheme = "https" if host in settings.proxies else request.scope["scheme"]
        allowed_origins = [f"{scheme}://{host}", *[f"https://{name}" for name in settings.proxies]]
        if origin is not None and origin.lower() not in allowed_origins:
            raise Refusal(403, "wrong_origin", f"origin {origin[:100]} may not use this service: open it directly")

    def admit(self, request: Request, scope: Scope) -> Caller:
        """Authenticates a request and returns its caller. Raises Refusal if it lacks ``scope`` or is rate-limited."""
        has_token = _token_of(request) is not None
        is_by_cookie = not has_token and self.cookie in request.cookies
        if is_by_cookie and request.method not in READING and "origin" not in request.headers:
            raise Refusal(
                403,
                "wrong_origin",
                "a write request that authenticates with a cookie needs the Origin header: add the header, or send "
                "a token",
            )
        if (caller := self.caller_of(request)) is None:
            raise self.refuse_unauthenticated(request, has_tried=has_token)
        if request.method not in READING and (wait_s := self._write_limiter.take(caller.name)):
            raise _too_many(f"token {caller.name} exceeds {self._settings.rate:g} requests per second", wait_s)
        if not caller.may(scope):
            self._audit(caller, "was refused for its scope", request)
            raise Refusal(
                403, "scope", f"token {caller.name} has scope {caller.scope}, but this request needs scope {scope}"
            )
        return caller

    def caller_of(self, request: Request) -> Caller | None:
        """Returns the caller that the request's token or session identifies, or None if it has no valid one."""
        if (token := _token_of(request)) is not None:
            return self._access.by_token(token, address_of(request))
        cookie = request.cookies.get(self.cookie)
        return None if cookie is None else self._access.by_session(cookie, address_of(request))

    def refuse_unauthenticated(self, request: Request, *, has_tried: bool) -> Refusal:
        """Returns the error for a request without a valid token.

        ``has_tried`` means that it sent a wrong token. Such requests are rate-limited per address, which never affects
        valid tokens.
        """
        if has_tried:
            if wait_s := self._failure_limiter.take(address_of(request)):
                return _too_many("too many wrong tokens", wait_s)
            self._audit(Caller("", "viewer", address=address_of(request)), "was refused for a wrong token", request)
        problem = "the token is wrong, revoked or expired" if has_tried else "the request has no token"
        remedy = "send 'Authorization: Bearer TOKEN' with a token from 'mrcore token new --scope SCOPE'"
        return Refusal(401, "no_token", f"{problem}: {remedy}", {"WWW-Authenticate": "Bearer"})

    def _audit(self, caller: Caller, action: str, request: Request) -> None:
        """Records a rejected request in the audit log, at a limited rate per token."""
        if not caller.name or not self._failure_limiter.take(caller.name):
            subject = f"{request.method} {request.scope['path'][:200]}"
            self._database.write_later(lambda db: audit(db, caller, action, subject))


def address_of(request: Request) -> str:
    """Returns the remote address of the connection. Proxy headers are not trusted."""
    return request.client.host if request.client else ""


def _token_of(request: Request) -> str | None:
    kind, _, secret = request.headers.get("authorization", "").partition(" ")
    return secret.strip() if kind.lower() == "bearer" else None  # a proxy may use another authentication scheme


def _too_many(problem: str, wait_s: float) -> Refusal:
    return Refusal(429, "rate", f"{problem}: try again later", {"Retry-After": str(math.ceil(wait_s))})
