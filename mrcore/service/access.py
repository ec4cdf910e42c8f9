"""Authentication for the service: tokens, browser sessions and the audit log.

Tokens, session cookies and one-time codes each have 256 random bits. Only their SHA-256 is stored, so neither the
database nor the timing of a lookup reveals a secret. A session has the rights of its token, and ends with it.
"""

from __future__ import annotations

import hashlib
import re
import secrets
import sqlite3
import time
from typing import NamedTuple

from mrcore.service.messages import SCOPES, TOKEN_NAME, NewToken, Scope, Token
from mrcore.service.refusal import Refusal, bad_request
from mrcore.service.times import time_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.service.database import Database

PREFIX = "mrcore-api-"
SESSION_S = 7 * 86_400
CODE_S = 600
# The session limit is per token. The other two limits are for the whole service.
SESSIONS_MAX = 100
CODES_MAX = 1000
TOKENS_MAX = 10_000
_USED_S = 60  # minimum interval between updates of ``last_used``


class Caller(NamedTuple):
    """The sender of a request.

    Attributes:
        name, scope, hash: the name, scope and SHA-256 of the caller's token.
        address: the remote address of the connection.
        traceparent: the request's ``traceparent`` header.
    """

    name: str
    scope: Scope
    hash: bytes = b""
    address: str = ""
    traceparent: str = ""

    def may(self, scope: Scope) -> bool:
        """Returns whether the token has this scope, or a higher one."""
        return SCOPES.index(self.scope) >= SCOPES.index(scope)

    @property
    def sees_outside(self) -> bool:
        """Whether the caller may know of jobs and streams that ran outside the service.

        They have no owner. ``--allow`` did not confine them, so their records may quote any file of the machine.
        """
        return self.may("admin")

    def check_owns(self, subject: str, owner: str) -> None:
        """Raises Refusal unless the caller owns the job or stream, or is an admin."""
        if owner != self.name and not self.may("admin"):
            owner_name = owner or "the user of the service's machine"
            raise Refusal(403, "not_owner", f"{subject} belongs to {owner_name}: ask them, or an admin")


def hash_of(secret: str) -> bytes:
    """Returns the SHA-256 under which a secret is stored."""
    return hashlib.sha256(secret.encode(errors="replace")).digest()


def audit(db: sqlite3.Connection, caller: Caller, action: str, subject: str = "") -> None:
    """Appends an entry to the audit log, in the same transaction as the action that it records."""
    row = time_text(), caller.name, caller.address, action, subject
    db.execute("INSERT INTO audit (at, who, address, what, subject) VALUES (?, ?, ?, ?, ?)", row)


def make_token(db: sqlite3.Connection, caller: Caller, request: NewToken) -> Token:
    """Creates a token and returns it with its secret, which cannot be retrieved later.

    Raises:
        Refusal: the name is taken or invalid, or there are too many tokens.
    """
    if not re.fullmatch(TOKEN_NAME, request.name):
        raise bad_request(f"invalid token name: {request.name}: write up to 64 letters, digits and _.@-")
    if db.execute("SELECT count(*) FROM tokens").fetchone()[0] >= TOKENS_MAX:
        raise Refusal(409, "too_many", f"the limit of {TOKENS_MAX:,} tokens is reached: revoke unused tokens")
    secret = PREFIX + secrets.token_urlsafe(32)
    now = time.time()
    expires = None if request.expires_in_s is None else time_text(now + request.expires_in_s)
    row = hash_of(secret), request.name, request.scope, time_text(now), expires
    if not db.execute("INSERT OR IGNORE INTO tokens VALUES (?, ?, ?, ?, ?, NULL)", row).rowcount:
        raise Refusal(409, "token_exists", f"token {request.name} exists: choose another name, or revoke it first")
    audit(db, caller, f"made a token of scope {request.scope}", request.name)
    return Token(request.name, request.scope, time_text(now), expires, None, secret)


def list_tokens(db: sqlite3.Connection) -> list[Token]:
    """Returns all tokens, sorted by name."""
    return [Token(*row) for row in db.execute("SELECT name, scope, created, expires, last_used FROM tokens ORDER BY 1")]


def revoke_token(db: sqlite3.Connection, caller: Caller, name: str) -> None:
    """Removes a token and its sessions. Its jobs keep running.

    Raises:
        Refusal: no token has this name.
    """
    db.execute("DELETE FROM sessions WHERE token IN (SELECT hash FROM tokens WHERE name = ?)", (name,))
    if not db.execute("DELETE FROM tokens WHERE name = ?", (name,)).rowcount:
        raise Refusal(404, "no_token", f"no token {name}: see 'mrcore token list'")
    audit(db, caller, "revoked a token", name)


class Access:
    """Authenticates callers. It queries the database each time, so a revocation by any process applies at once."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._codes: dict[bytes, tuple[bytes, float]] = {}  # code hash -> (token hash, expiry)
        self._next_usage_update_s: dict[bytes, float] = {}  # token hash -> when to update ``last_used`` next

    def by_token(self, secret: str, address: str) -> Caller | None:
        """Returns the caller that a token identifies, or None if the token is invalid."""
        return self.by_hash(hash_of(secret), address)

    def by_session(self, cookie: str, address: str) -> Caller | None:
        """Returns the caller that a session cookie identifies, or None if the session is invalid."""
        row = self._database.row("SELECT token, expires FROM sessions WHERE hash = ?", hash_of(cookie))
        return None if row is None or row[1] <= time_text() else self.by_hash(row[0], address)

    def by_code(self, code: str, address: str) -> Caller | None:
        """Consumes a one-time sign-in code and returns its caller, or None if the code is invalid."""
        token, expiry_s = self._codes.pop(hash_of(code), (b"", 0.0))
        return self.by_hash(token, address) if time.monotonic() < expiry_s else None

    def by_hash(self, token: bytes, address: str) -> Caller | None:
        """Returns the caller whose token has this hash, or None if the token is unknown or expired."""
        row = self._database.row("SELECT name, scope, expires FROM tokens WHERE hash = ?", token)
        if row is None or (row[2] is not None and row[2] <= time_text()):
            return None
        if time.monotonic() >= self._next_usage_update_s.get(token, 0.0):
            self._next_usage_update_s[token] = time.monotonic() + _USED_S
            values = (time_text(), token)
            self._database.write_later(lambda db: db.execute("UPDATE tokens SET last_used = ? WHERE hash = ?", values))
        return Caller(row[0], row[1], token, address)

    def new_code(self, token: bytes) -> str:
        """Returns a one-time code, valid for ten minutes, that signs a browser in with the given token hash."""
        code = secrets.token_urlsafe(32)
        self._codes[hash_of(code)] = token, time.monotonic() + CODE_S
        if len(self._codes) > CODES_MAX:
            del self._codes[next(iter(self._codes))]
        return code

    async def begin_session(self, caller: Caller) -> str:
        """Creates a session and returns its cookie value. Evicts the token's oldest sessions above the limit."""
        cookie = secrets.token_urlsafe(32)

        def begin(db: sqlite3.Connection) -> None:
            row = hash_of(cookie), caller.hash, time_text(time.time() + SESSION_S)
            db.execute("INSERT INTO sessions VALUES (?, ?, ?)", row)
            oldest = "SELECT hash FROM sessions WHERE token = ? ORDER BY expires DESC LIMIT -1 OFFSET ?"
            db.execute(f"DELETE FROM sessions WHERE hash IN ({oldest})", (caller.hash, SESSIONS_MAX))
            audit(db, caller, "signed in")

        await self._database.write(begin)
        return cookie

    async def end_session(self, caller: Caller, cookie: str) -> None:
        """Deletes the session that a cookie identifies."""

        def end(db: sqlite3.Connection) -> None:
            if db.execute("DELETE FROM sessions WHERE hash = ?", (hash_of(cookie),)).rowcount:
                audit(db, caller, "signed out")

        await self._database.write(end)
