"""Checks whether a database can take the output of a stream, for ``mrcore doctor``. It changes nothing."""

from __future__ import annotations

from typing import Literal, NamedTuple

from mrcore.connectors.postgres.address import Address
from mrcore.connectors.postgres.cursors import CURSORS
from mrcore.connectors.postgres.session import Session
from mrcore.connectors.postgres.statements import NULLS_NOT_DISTINCT_SINCE
from mrcore.connectors.postgres.tables import TableName, read_table
from mrcore.errors import MrcoreError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_SERVER = """select current_setting('server_version'), current_user::text, pg_is_in_recovery()
or current_setting('transaction_read_only')::boolean, current_setting('fsync')::boolean,
current_setting('server_encoding'), has_database_privilege(current_database(), 'temporary'), current_schema()::text"""


class DatabaseFinding(NamedTuple):
    """The result of one check. Unless ``level`` is ``ok``, ``text`` ends with what to do."""

    level: Literal["ok", "warning", "error"]
    subject: str
    text: str


def check_database(dsn: str, table: str | Sequence[str] | None = None) -> list[DatabaseFinding]:
    """Returns findings on the connection, the server, the privileges, and a table. They never contain the password."""
    findings: list[DatabaseFinding] = []
    try:
        address = Address(dsn)
        name = None if table is None else TableName.parse(table)
        session = Session(address, str(address))
        try:
            with session.transaction(commits=False):
                findings.extend(_check(session, address, name))
        finally:
            session.close()
    except MrcoreError as error:
        findings.append(DatabaseFinding("error", "connection", str(error)))
    return findings


def _check(session: Session, address: Address, name: TableName | None) -> Iterator[DatabaseFinding]:
    """Yields findings on the server's settings, the target table, the user's privileges and the cursor table."""
    version, user, is_read_only, syncs, encoding, may_stage, schema = session.run(_SERVER).fetchone()
    yield DatabaseFinding("ok", "connection", f"{address}: PostgreSQL {shown(version)}, as {shown(user)}")
    if is_read_only:
        yield DatabaseFinding("error", "server", "it is read-only: connect to the primary")
    if not syncs:
        yield DatabaseFinding("warning", "server", "fsync is off, so a power failure may lose commits: turn it on")
    if encoding != "UTF8":
        yield DatabaseFinding(
            "warning", "server", f"its encoding is {encoding}, which cannot store all Unicode characters: use UTF8"
        )
    if session.server_version < NULLS_NOT_DISTINCT_SINCE:
        yield DatabaseFinding(
            "warning", "server", "null keys need PostgreSQL 15 or later: call fill_null() on the key columns"
        )
    if not may_stage:
        text = "key=, skip_bad and row-level security need temporary tables: grant TEMPORARY on the database"
        yield DatabaseFinding("warning", "privileges", text)
    table = None if name is None else read_table(session, name)
    if name is not None and table is None:
        yield DatabaseFinding("warning", "table", f"no such table: {name}: check its name and case, or have it created")
    elif table is not None and table.kind not in ("r", "p"):
        yield DatabaseFinding("error", "table", f"not a table: {table.name}: name a table")
    elif table is not None:
        columns = ", ".join([f"{column.name} {column.declared}" for column in table.columns.values()])
        keys = "".join([f"; unique ({', '.join(index.columns)})" for index in table.indexes])
        yield DatabaseFinding("ok", "table", f"{table.name}: {shown(columns + keys)}")
        if table.is_unlogged:
            yield DatabaseFinding("warning", "table", "streams refuse an unlogged table: alter it with SET LOGGED")
        yield from _check_privileges(session, table.name, "error", ["INSERT"])
        yield from _check_privileges(session, table.name, "warning", ["SELECT", "UPDATE", "DELETE"], " for key=")
        if table.denied(["INSERT"]):
            yield DatabaseFinding("error", "privileges", "row-level security allows no INSERT: create a policy")
        elif denied := table.denied(["SELECT", "UPDATE", "DELETE"]):
            text = f"row-level security allows no {', '.join(denied)}: create a policy if you use key="
            yield DatabaseFinding("warning", "privileges", text)
    yield from _check_cursors(session, table.name.schema if table else (name and name.schema) or schema or "")


def _check_privileges(
    session: Session, name: TableName, level: Literal["warning", "error"], needed: Sequence[str], purpose: str = ""
) -> Iterator[DatabaseFinding]:
    """Yields a finding if the user lacks any of the needed privileges on a table."""
    statement = "select has_table_privilege(%s::text, %s)"
    if missing := [privilege for privilege in needed if not session.run(statement, name.sql, privilege).fetchone()[0]]:
        yield DatabaseFinding(level, "privileges", f"missing on {name}{purpose}: grant {', '.join(missing)}")


def _check_cursors(session: Session, schema: str) -> Iterator[DatabaseFinding]:
    """Yields a finding on whether the cursor table in a schema can be written or created."""
    name = TableName(schema, CURSORS)
    statement = "select has_schema_privilege(oid, 'create') from pg_namespace where nspname = %s"
    may_create = session.run(statement, schema).fetchone()
    if may_create is None:
        yield DatabaseFinding("error", "cursors", f"no such schema: {schema!r}: create it")
    elif read_table(session, name) is not None:
        missing = list(_check_privileges(session, name, "error", ["SELECT", "INSERT", "UPDATE", "DELETE"]))
        yield from missing or [DatabaseFinding("ok", "cursors", f"{name} is writable")]
    elif may_create[0]:
        yield DatabaseFinding("ok", "cursors", f"{name} will be created")
    else:
        yield DatabaseFinding("error", "cursors", f"cannot create {name}: grant CREATE on the schema for the first run")
