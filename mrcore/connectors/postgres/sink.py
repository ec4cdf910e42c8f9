"""Writes each epoch to a table in one transaction, together with the stream's cursor."""

from __future__ import annotations

from mrcore.base.notes import note
from mrcore.connectors.postgres.column_types import RowColumn
from mrcore.connectors.postgres.copy_text import quote_end_markers, replace_invalid_text
from mrcore.connectors.postgres.cursors import CURSORS, StoredCursor, lock_creation, lock_stream
from mrcore.connectors.postgres.session import Session
from mrcore.connectors.postgres.statements import REPLACES, RowLayout, create_table, statements_for
from mrcore.connectors.postgres.tables import check_name, listed, read_table
from mrcore.connectors.sinks import SinkContext, SinkCursor, StreamSink
from mrcore.engine.column_names import BOUNDS
from mrcore.errors import UsageError, did_you_mean, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.connectors.epoch_rows import EpochRows
    from mrcore.connectors.postgres.address import Address
    from mrcore.connectors.postgres.statements import Statements
    from mrcore.connectors.postgres.tables import Table, TableName


class PostgresSink(StreamSink):
    """See :meth:`mrcore.Dataset.write_postgres`.

    Its name has no host, user or password, because these change during the life of a stream. The cursor shows whether
    a server has the right data.

    Raises:
        UsageError: a column or the key is invalid.
    """

    _session: Session | None = None
    _stream_id: str
    _statements: Statements
    _cursor: StoredCursor

    def __init__(
        self, address: Address, table: TableName, layout: RowLayout, *, creates: bool, replaces_invalid_text: bool
    ) -> None:
        names = [column.name for column in layout.columns]
        for name in names:
            check_name(name, "column")
        for name in layout.key:
            if name not in names:
                remedy = did_you_mean(name, names, f"choose key= among {shown(', '.join(names))}")
                raise UsageError(f"write_postgres() has no column {name!r}{remedy}")
            if layout.key.count(name) > 1:
                raise UsageError(f"key= has the column {name!r} twice: remove one")
        self.name = f"PostgreSQL table {table}" + (f" of {shown(address.database)}" if address.database else "")
        self._address = address
        self._table = table
        self._place = f"{table} at {address}"
        self._given = layout
        self._layout = layout
        self._creates = creates
        self._replaces_invalid_text = replaces_invalid_text
        self._context = SinkContext()

    def setup(self, context: SinkContext) -> None:
        """Adds the columns of updating results.

        Raises:
            UsageError: these need another key.
        """
        given = self._given
        known = {column.name: column for column in given.columns}
        columns = tuple([known.get(one.name) or RowColumn(one.name, one.type) for one in context.columns])
        optional = tuple([column.name for column in columns if column.name not in known])
        self._context = context
        self._layout = RowLayout(columns, given.key, optional)
        if context.is_updating and not given.key:
            raise UsageError(
                f"results that are updated need key=: {self._place}: name the columns that identify a row, such as "
                "the window's start and those of group_by()"
            )
        has_time = any(known[name].type == "timestamp" for name in given.key)
        if REPLACES in optional and has_time and not any(bound in given.key for bound in BOUNDS):
            raise UsageError(
                f"sessions that merge cannot be found by this key: {self._place}: keep the column {BOUNDS[0]!r} under "
                "that name, and put it into key="
            )

    def open(self, stream_id: str) -> SinkCursor | None:
        """Connects, checks the table and the privileges, and returns the cursor.

        A batch job only tries to create tables here. It does so for good in its commit, so a failure leaves nothing.
        """
        self._stream_id = stream_id
        session = Session(self._address, self._place, self._context)
        self._session = session
        with session.transaction(commits=not self._context.is_batch):
            lock_stream(session, stream_id, self._context.check_held)
            found = self._prepare(session)
            if found is None and not self._context.is_batch and not self._layout.key:
                self._note_other_streams()
            session.run("savepoint trial")
            self._cursor.move(found.epoch if found else 0, found or SinkCursor(0, ""), self._table.table)
            self._write(session, (), 0)
            session.run("rollback to savepoint trial")
        return found

    def _note_other_streams(self) -> None:
        if others := self._cursor.other_streams(self._table.table):
            note(
                f"{self._place} has rows of another stream ({shown(others[0])} in {CURSORS}), and this one begins "
                "anew: if it replaces that one, rows that both read are appended twice"
            )

    def _prepare(self, session: Session) -> SinkCursor | None:
        """Finds or creates the tables, makes the statements, and returns the cursor."""
        table = read_table(session, self._table)
        is_new = table is None
        if table is None:
            table = self._create(session)
        self._statements = statements_for(table, self._layout, self._place, self._stream_id)
        if table.is_unlogged and not self._context.is_batch:
            raise UsageError(
                f"the table is unlogged, so a crash of the server would empty it behind the stream's cursor: "
                f"{self._place}: run: alter table {shown(table.name.sql)} set logged"
            )
        self._cursor = StoredCursor(session, table.name.schema, self._stream_id)
        self._cursor.create_table()
        found = self._cursor.read()
        if is_new and found is not None and found.epoch:
            raise UsageError(
                f"the table is gone, but the stream has written the epochs up to {found.epoch} to it: {self._place}: "
                "restore it; or create it yourself, to go on without these rows; or use a new state"
            )
        return found

    def _create(self, session: Session) -> Table:
        if not self._creates:
            raise UsageError(f"no such table: {self._place}: check its name and case, or pass create=True")
        lock_creation(session)
        session.run(create_table(self._table, self._layout, session.server_version))
        table = read_table(session, self._table)
        assert table is not None
        return table

    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        """Moves the cursor and writes the rows."""
        session = self._session
        assert session is not None
        with session.transaction():
            lock_stream(session, self._stream_id, self._context.check_held)
            if self._context.is_batch:
                self._prepare(session)
            self._cursor.move(previous, SinkCursor(epoch, rows.checksum), self._table.table)
            self._write(session, self._text_of(rows), len(rows))

    def _text_of(self, rows: EpochRows) -> Iterator[bytes]:
        pieces = rows.csv()
        columns = self._layout.columns
        if self._replaces_invalid_text:
            pieces = replace_invalid_text(pieces, [at for at, column in enumerate(columns) if column.type == "json"])
        return quote_end_markers(pieces) if len(columns) == 1 else pieces

    def _write(self, session: Session, pieces: Iterable[bytes], count: int) -> None:
        statements = self._statements
        # Behind a connection pooler, each transaction may be in another session.
        if statements.staged and session.run("select to_regclass(%s) is null", statements.staged).fetchone()[0]:
            session.run(statements.stage)
        if (copied := session.copy(statements.copy, pieces)) != count:
            raise UsageError(
                f"PostgreSQL took {copied:,} of {count:,} rows: {self._place}: remove the trigger that drops or "
                "redirects rows, or pass key="
            )
        if statements.find_null_key and session.run(statements.find_null_key).rowcount:
            raise UsageError(
                f"a key is null, and the table's index would store it once per epoch: {self._place}: create a unique "
                f"index on ({shown(listed(self._layout.key))}) with NULLS NOT DISTINCT, and start again"
            )
        if statements.apply:
            session.run(statements.apply)

    def remove_cursor(self) -> None:
        """Deletes the cursor of a batch job."""
        assert self._session is not None
        with self._session.transaction():
            self._cursor.remove()

    def close(self) -> None:
        """Disconnects, which rolls back an open transaction."""
        if self._session is not None:
            self._session.close()
            self._session = None
