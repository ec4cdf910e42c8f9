"""Tokens, codes for browsers, and the audit log."""

from __future__ import annotations

import sqlite3
from typing import Annotated

import msgspec

from mrcore.service import access
from mrcore.service.messages import Limit, NewToken, Scope, Token
from mrcore.service.operations import API, Call, Operation


class Me(msgspec.Struct):
    """The token of the caller."""

    name: str
    scope: Scope


class Tokens(msgspec.Struct):
    """All tokens, by name."""

    tokens: list[Token]


class Code(msgspec.Struct):
    """Lets one browser sign in as the caller, at ``/login?code=CODE``."""

    code: str
    expires_in_s: float


class AuditLine(msgspec.Struct):
    """An audit entry. ``who`` is a token's name; empty for an unauthenticated client or a local command."""

    at: str
    who: str
    address: str
    what: str
    subject: str


class AuditPage(msgspec.Struct):
    """Lines of the audit log, the newest first."""

    lines: list[AuditLine]
    next: str | None


class AuditRange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which lines to list."""

    limit: Limit = 100
    cursor: Annotated[str, msgspec.Meta(pattern="^[0-9]{1,18}$")] | None = None


async def show_me(call: Call) -> Me:
    """Shows the caller's identity."""
    return Me(call.who.name, call.who.scope)


async def list_tokens(call: Call) -> Tokens:
    """Lists the tokens."""
    return Tokens(await call.service.database.read(access.list_tokens))


async def make_token(call: Call, body: NewToken) -> Token:
    """Creates a token. Only this response contains it."""
    return await call.service.database.write(lambda db: access.make_token(db, call.who, body))


async def revoke_token(call: Call) -> None:
    """Revokes a token and its sessions immediately. Its jobs keep running."""
    await call.service.database.write(lambda db: access.revoke_token(db, call.who, call.path["name"]))


async def make_code(call: Call) -> Code:
    """Creates a one-time sign-in code for a browser."""
    return Code(call.service.access.new_code(call.who.hash), access.CODE_S)


async def list_audit(call: Call, query: AuditRange) -> AuditPage:
    """Lists the audit log of changes and refused requests. It keeps a million lines."""

    def read(db: sqlite3.Connection) -> AuditPage:
        bounds = int(query.cursor or 1 << 62), query.limit + 1
        rows = db.execute("SELECT * FROM audit WHERE number < ? ORDER BY number DESC LIMIT ?", bounds).fetchall()
        cursor = str(rows[query.limit - 1][0]) if len(rows) > query.limit else None
        return AuditPage([AuditLine(*row[1:]) for row in rows[: query.limit]], cursor)

    return await call.service.database.read(read)


OPERATIONS = (
    Operation("GET", f"{API}/me", "viewer", show_me),
    Operation("POST", f"{API}/codes", "viewer", make_code, 201),
    Operation("GET", f"{API}/tokens", "admin", list_tokens),
    Operation("POST", f"{API}/tokens", "admin", make_token, 201),
    Operation("DELETE", f"{API}/tokens/{{name}}", "admin", revoke_token, 204),
    Operation("GET", f"{API}/audit", "admin", list_audit),
)
