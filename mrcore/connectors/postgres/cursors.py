"""The table ``mrcore_cursors``, which has one row for each stream that writes to a table of its schema."""

from __future__ import annotations

import contextlib

import xxhash

from mrcore.connectors.postgres.tables import TableName, literal
from mrcore.connectors.sinks import SinkCursor

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.connectors.postgres.session import Session

CURSORS = "mrcore_cursors"
CURSOR_COLUMNS = (
    "stream text primary key, epoch bigint not null, checksum text not null, target text not null, "
    "committed_at timestamptz not null default now()"
)

_TERMINATE = """select pg_terminate_backend(l.pid) from pg_locks l join pg_stat_activity a on a.pid = l.pid
where locktype = 'advisory' and granted and objsubid = 1 and (classid::bigint << 32 | objid::bigint) = %s
and a.datname = current_database() and a.usename = session_user and l.pid <> pg_backend_pid()"""


def lock_key(name: str) -> int:
    """Returns the key of an advisory lock."""
    return xxhash.xxh3_64_intdigest(f"mrcore {name}".encode()) >> 1


@contextlib.contextmanager
def locked_transaction(
    session: Session, stream_id: str, check_held: Callable[[], None], *, commits: bool = True
) -> Iterator[None]:
    """Runs the block in a transaction that holds the stream's advisory lock, terminating any other holder first.

    Another holder is a lost connection, or a process that was suspended and no longer owns the stream's state.
    """
    key = lock_key(stream_id)
    with session.transaction(f"pg_try_advisory_xact_lock({key})", commits=commits) as is_locked:
        if not is_locked:
            check_held()
            session.run(_TERMINATE, key)
            session.run("select pg_advisory_xact_lock(%s::bigint)", key)
        yield


def lock_creation(session: Session) -> None:
    """Waits for other transactions that create tables, because concurrent ``IF NOT EXISTS`` may fail."""
    session.run("select pg_advisory_xact_lock(%s::bigint)", lock_key("create table"))


class StoredCursor:
    """One stream's row in ``mrcore_cursors``. All methods need a transaction that holds the stream's lock."""

    def __init__(self, session: Session, schema: str, stream_id: str) -> None:
        self._session = session
        self._stream_id = stream_id
        self._table = TableName(schema, CURSORS).sql
        self._escaped = self._table.replace("%", "%%")  # for statements with parameters

    def _has_table(self) -> bool:
        return bool(self._session.run("select to_regclass(%s) is not null", self._table).fetchone()[0])

    def create_table(self) -> None:
        """Creates the cursor table if it is missing. If it exists, no CREATE privilege is needed."""
        if not self._has_table():
            lock_creation(self._session)
            self._session.run(f"create table if not exists {self._table} ({CURSOR_COLUMNS})")

    def read(self) -> SinkCursor | None:
        """Returns the stream's stored cursor, or None if there is none."""
        statement = f"select epoch, checksum from {self._escaped} where stream = %s"
        row = self._session.run(statement, self._stream_id).fetchone() if self._has_table() else None
        return None if row is None else SinkCursor(*row)

    def other_streams(self, target: str) -> list[str]:
        """Returns the IDs of the other streams that have written to a table."""
        statement = f"select stream from {self._escaped} where target = %s and stream <> %s and epoch > 0 order by 1"
        return [stream for (stream,) in self._session.run(statement, target, self._stream_id).fetchall()]

    def move_statement(self, previous: int, cursor: SinkCursor, target: str) -> str:
        """Returns a compare-and-set statement, which stores a cursor if the stored epoch equals ``previous``.

        The statement returns a row only on success. Testing merely for a lower epoch would accept a restored database.
        """
        stream = literal(self._stream_id)
        values = f"{cursor.epoch}, {literal(cursor.checksum)}, {literal(target)}"
        update = f"set (epoch, checksum, target, committed_at) = ({values}, now()) where c.epoch = {previous}"
        if previous:
            return f"update {self._table} c {update} and stream = {stream} returning 1"
        return (
            f"insert into {self._table} as c (stream, epoch, checksum, target) values ({stream}, {values}) "
            f"on conflict (stream) do update {update} returning 1"
        )

    def remove(self) -> None:
        """Deletes the stream's cursor."""
        self._session.run(f"delete from {self._escaped} where stream = %s", self._stream_id)
