"""Who may use the service: tokens, the sessions of browsers, and the audit log of what they did.

A token, a session's cookie and a one-time code each have 256 random bits. The database has only their SHA-256, so it
gives nothing away, and looking one up tells nothing about others by its time. A session is as good as its token, and
ends with it.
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
# sessions of one token
SESSIONS_MAX = 100
CODES_MAX = 1000
TOKENS_MAX = 10_000
_USED_S = 60  # how exact ``last_used`` is


class Caller(NamedTuple):
    """Who has sent a request.

    Attributes:
        name, scope, hash: of the token.
        address: of the other end of the connection.
        traceparent: the header of this name.
    """

    name: str
    scope: Scope
    hash: bytes = b""
    address: str = ""
    traceparent: str = ""

    def may(self, scope: Scope) -> bool:
        """Whether the token has this scope, or a higher one."""
        return SCOPES.index(self.scope) >= SCOPES.index(scope)

    def check_owns(self, what: str, owner: str) -> None:
        """Raises Refusal if a job or a stream is another's, unless the caller is an admin."""
        if owner != self.name and not self.may("admin"):
            whose = owner or "the user of the service's machine"
            raise Refusal(403, "not_owner", f"{what} belongs to {whose}: ask them, or an admin")


def hash_of(secret: str) -> bytes:
    """Returns what the database has of a secret."""
    return hashlib.sha256(secret.encode(errors="replace")).digest()


def audit(db: sqlite3.Connection, who: Caller, what: str, subject: str = "") -> None:
    """Adds a line to the audit log, in the transaction of what it tells."""
    line = time_text(), who.name, who.address, what, subject
    db.execute("INSERT INTO audit (at, who, address, what, subject) VALUES (?, ?, ?, ?, ?)", line)


def make_token(db: sqlite3.Connection, who: Caller, wanted: NewToken) -> Token:
    """Makes a token; returns it, for the only time.

    Raises:
        Refusal: its name is taken or no name, or there are too many.
    """
    if not re.fullmatch(TOKEN_NAME, wanted.name):
        raise bad_request(f"invalid token name: {wanted.name}: write up to 64 letters, digits and _.@-")
    if db.execute("SELECT count(*) FROM tokens").fetchone()[0] >= TOKENS_MAX:
        raise Refusal(409, "too_many", f"there are {TOKENS_MAX:,} tokens: revoke some")
    secret = PREFIX + secrets.token_urlsafe(32)
    now = time.time()
    expires = None if wanted.expires_in_s is None else time_text(now + wanted.expires_in_s)
    row = hash_of(secret), wanted.name, wanted.scope, time_text(now), expires
    if not db.execute("INSERT OR IGNORE INTO tokens VALUES (?, ?, ?, ?, ?, NULL)", row).rowcount:
        raise Refusal(409, "token_exists", f"token {wanted.name} exists: choose another name, or revoke it first")
    audit(db, who, f"made a token of scope {wanted.scope}", wanted.name)
    return Token(wanted.name, wanted.scope, time_text(now), expires, None, secret)


def list_tokens(db: sqlite3.Connection) -> list[Token]:
    """Returns all tokens by name."""
    return [Token(*row) for row in db.execute("SELECT name, scope, created, expires, last_used FROM tokens ORDER BY 1")]


def revoke_token(db: sqlite3.Connection, who: Caller, name: str) -> None:
    """Removes a token and its sessions. Its jobs go on.

    Raises:
        Refusal: there is none of this name.
    """
    db.execute("DELETE FROM sessions WHERE token IN (SELECT hash FROM tokens WHERE name = ?)", (name,))
    if not db.execute("DELETE FROM tokens WHERE name = ?", (name,)).rowcount:
        raise Refusal(404, "no_token", f"no token {name}: see 'mrcore token list'")
    audit(db, who, "revoked a token", name)


class Access:
    """Finds out who somebody is. It asks the database each time, so a token ends when any process revokes it."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._codes: dict[bytes, tuple[bytes, float]] = {}  # by hash: its token, and its end
        self._noted: dict[bytes, float] = {}  # when ``last_used`` was written

    def by_token(self, secret: str, address: str) -> Caller | None:
        """Returns who has a token; None if it is not valid."""
        return self.by_hash(hash_of(secret), address)

    def by_session(self, cookie: str, address: str) -> Caller | None:
        """Returns who has a session; None if it is not valid."""
        row = self._database.row("SELECT token, expires FROM sessions WHERE hash = ?", hash_of(cookie))
        return None if row is None or row[1] <= time_text() else self.by_hash(row[0], address)

    def by_code(self, code: str, address: str) -> Caller | None:
        """Returns for whom a code was made, and forgets it; None if it is not valid."""
        token, end = self._codes.pop(hash_of(code), (b"", 0.0))
        return self.by_hash(token, address) if time.monotonic() < end else None

    def by_hash(self, token: bytes, address: str) -> Caller | None:
        """Returns who has the token with this hash; None if it is not valid now."""
        row = self._database.row("SELECT name, scope, expires FROM tokens WHERE hash = ?", token)
        if row is None or (row[2] is not None and row[2] <= time_text()):
            return None
        if time.monotonic() >= self._noted.get(token, 0.0):
            self._noted[token] = time.monotonic() + _USED_S
            values = (time_text(), token)
            self._database.write_later(lambda db: db.execute("UPDATE tokens SET last_used = ? WHERE hash = ?", values))
        return Caller(row[0], row[1], token, address)

    def new_code(self, token: bytes) -> str:
        """Returns a code with which one browser can sign in as the token of this hash, within ten minutes."""
        code = secrets.token_urlsafe(32)
        self._codes[hash_of(code)] = token, time.monotonic() + CODE_S
        if len(self._codes) > CODES_MAX:
            del self._codes[next(iter(self._codes))]
        return code

    async def begin_session(self, who: Caller) -> str:
        """Returns the value of a new cookie."""
        cookie = secrets.token_urlsafe(32)

        def begin(db: sqlite3.Connection) -> None:
            row = hash_of(cookie), who.hash, time_text(time.time() + SESSION_S)
            db.execute("INSERT INTO sessions VALUES (?, ?, ?)", row)
            oldest = "SELECT hash FROM sessions WHERE token = ? ORDER BY expires DESC LIMIT -1 OFFSET ?"
            db.execute(f"DELETE FROM sessions WHERE hash IN ({oldest})", (who.hash, SESSIONS_MAX))
            audit(db, who, "signed in")

        await self._database.write(begin)
        return cookie

    async def end_session(self, who: Caller, cookie: str) -> None:
        """Makes a cookie worthless."""

        def end(db: sqlite3.Connection) -> None:
            if db.execute("DELETE FROM sessions WHERE hash = ?", (hash_of(cookie),)).rowcount:
                audit(db, who, "signed out")

        await self._database.write(end)
