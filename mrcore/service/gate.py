"""Decides whether a request may go on, before anything else looks at it. ``docs/operations/security.md`` has the
threats.

1. Its ``Host`` is a name of this service. Else a page elsewhere could point its own name at our address.
2. Its ``Origin``, if it has one, is this service. A browser that changes something by its cookie must name one.
3. It has a valid token or session with the scope of the operation.
4. It is within the rate of its token, if it changes something.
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
"""Wrong tokens from one address: a second, and at once. Then they get 429, and no line in the audit log."""
BUCKETS_MAX = 10_000
HEADERS = (
    (b"content-security-policy", b"default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'self'"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"referrer-policy", b"same-origin"),
    (b"x-content-type-options", b"nosniff"),
    (b"cache-control", b"no-store"),
)
"""Of each answer that has no other value for them."""
_HOST = re.compile(r"(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(?::[0-9]{1,5})?")


class Buckets:
    """A token bucket for each of some names.

    Args:
        rate: what each gets a second.
        burst: the most that one holds.
    """

    def __init__(self, rate: float, burst: float) -> None:
        self._rate = rate
        self._burst = burst
        self._levels: dict[str, tuple[float, float]] = {}  # and when each was so; the last one was used last

    def take(self, name: str) -> float:
        """Takes one. Returns 0, or if there is none, the seconds until there is."""
        now = time.monotonic()
        level, then = self._levels.pop(name, (self._burst, now))
        level = min(self._burst, level + (now - then) * self._rate)
        self._levels[name] = level - (level >= 1), now
        if len(self._levels) > BUCKETS_MAX:
            del self._levels[next(iter(self._levels))]
        return 0.0 if level >= 1 else (1 - level) / self._rate


class Gate:
    """See the module. Its methods raise Refusal.

    Attributes:
        cookie: the name of this service's cookie. Browsers send cookies to all ports of a host.
    """

    def __init__(self, settings: Settings, folder: str, database: Database, access: Access) -> None:
        self._settings = settings
        self._database = database
        self._access = access
        self.cookie = f"mrcore-{hashlib.sha256(folder.encode(errors='replace')).hexdigest()[:8]}"
        self._changes = Buckets(settings.rate, max(1.0, 2 * settings.rate))
        self._wrong = Buckets(WRONG_RATE, WRONG_BURST)

    def check_place(self, request: Request) -> None:
        """Checks by which name the service is asked, and by which page."""
        settings = self._settings
        host = request.headers.get("host", "").lower()
        found = _HOST.fullmatch(host)
        if found is None or not (found[1] in (*LOOPBACK, *settings.hosts) or host in settings.proxies):
            raise Refusal(403, "wrong_host", f"unknown host {host[:100]}: start the service with --host for this name")
        origin = request.headers.get("origin")
        # A proxy ends TLS, and may put our own address into Host.
        scheme = "https" if host in settings.proxies else request.scope["scheme"]
        ours = [f"{scheme}://{host}", *[f"https://{name}" for name in settings.proxies]]
        if origin is not None and origin.lower() not in ours:
            raise Refusal(403, "wrong_origin", f"origin {origin[:100]} may not use this service: open it directly")

    def admit(self, request: Request, scope: Scope) -> Caller:
        """Returns who has sent a request, if they may."""
        has_token = _token_of(request) is not None
        is_by_cookie = not has_token and self.cookie in request.cookies
        if is_by_cookie and request.method not in READING and "origin" not in request.headers:
            raise Refusal(403, "wrong_origin", "a write with a cookie needs the Origin header: send a token")
        if (who := self.caller_of(request)) is None:
            raise self.refuse_unauthenticated(request, has_tried=has_token)
        if request.method not in READING and (wait_s := self._changes.take(who.name)):
            raise _too_many(f"token {who.name} exceeds {self._settings.rate:g} requests per second", wait_s)
        if not who.may(scope):
            self._audit(who, "was refused for its scope", request)
            raise Refusal(403, "scope", f"token {who.name} has scope {who.scope}: this needs scope {scope}")
        return who

    def caller_of(self, request: Request) -> Caller | None:
        """Returns whose token or session a request has; None if it has none that is valid now."""
        if (token := _token_of(request)) is not None:
            return self._access.by_token(token, address_of(request))
        cookie = request.cookies.get(self.cookie)
        return None if cookie is None else self._access.by_session(cookie, address_of(request))

    def refuse_unauthenticated(self, request: Request, *, has_tried: bool) -> Refusal:
        """Returns the refusal of somebody without a valid token. A valid one always passes, whatever others try."""
        if has_tried:
            if wait_s := self._wrong.take(address_of(request)):
                return _too_many("too many wrong tokens", wait_s)
            self._audit(Caller("", "viewer", address=address_of(request)), "was refused for a wrong token", request)
        what = "the token is wrong, revoked or expired" if has_tried else "no token"
        remedy = "send 'Authorization: Bearer TOKEN' with one from 'mrcore token new --scope SCOPE'"
        return Refusal(401, "no_token", f"{what}: {remedy}", {"WWW-Authenticate": "Bearer"})

    def _audit(self, who: Caller, what: str, request: Request) -> None:
        if not who.name or not self._wrong.take(who.name):
            subject = f"{request.method} {request.scope['path'][:200]}"
            self._database.write_later(lambda db: audit(db, who, what, subject))


def address_of(request: Request) -> str:
    """Returns the address of the other end. Headers of proxies are not believed."""
    return request.client.host if request.client else ""


def _token_of(request: Request) -> str | None:
    kind, _, secret = request.headers.get("authorization", "").partition(" ")
    return secret.strip() if kind.lower() == "bearer" else None  # a proxy may have a login of another kind


def _too_many(what: str, wait_s: float) -> Refusal:
    return Refusal(429, "rate", f"{what}: try again later", {"Retry-After": str(math.ceil(wait_s))})
