"""Writes each epoch to a table in one transaction, together with the stream's cursor."""

from __future__ import annotations

import functools

from mrcore.base.notes import note
from mrcore.connectors.postgres.address import one_line
from mrcore.connectors.postgres.column_types import RowColumn
from mrcore.connectors.postgres.copy_text import blank_deletions, quote_end_markers, replace_invalid_text
from mrcore.connectors.postgres.cursors import CURSORS, StoredCursor, lock_creation, locked_transaction
from mrcore.connectors.postgres.row_search import MAY_SEARCH, write_accepted_rows
from mrcore.connectors.postgres.session import Refusal, Session
from mrcore.connectors.postgres.statements import NULL_KEY, REPLACES, RowLayout, Statements, create_table
from mrcore.connectors.postgres.tables import (
    TableName,
    check_name,
    drop_statement,
    listed,
    literal,
    read_table,
    version_query,
)
from mrcore.connectors.sinks import SinkContext, SinkCursor, StreamSink
from mrcore.engine.column_names import BOUNDS
from mrcore.errors import Unavailable, UsageError, did_you_mean, missing_column, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.connectors.epoch_rows import EpochRows
    from mrcore.connectors.postgres.address import Address
    from mrcore.connectors.postgres.tables import Table

_BETWEEN_ROWS = ("23503", "23505", "23P01")
"""The SQLSTATEs of foreign-key, unique and exclusion constraints, whose violation depends on the order of keys."""


class PostgresSink(StreamSink):
    """The sink that implements :meth:`mrcore.Dataset.write_postgres`.

    Its name omits the host, user and password, because these may change while a stream exists. The cursor shows whether
    a server has the right data.

    Raises:
        UsageError: a column or the key is invalid.
    """

    _session: Session | None = None
    _stream_id: str
    _statements: Statements
    _table_version: object = None  # the version of the table definition that the statements were built for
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
                raise missing_column(f"write_postgres() has no column {name!r}{remedy}")
            if layout.key.count(name) > 1:
                raise UsageError(f"key= has the column {name!r} twice: remove one")
        self.name = f"PostgreSQL table {table}" + (f" of {shown(address.database)}" if address.database else "")
        self.ignores_order = not layout.key  # appending does not need the workers' parts to be merged in order
        self._address = address
        self._table = table
        self._place = f"{table} at {address}"
        self._given = layout
        self._layout = layout
        self._creates = creates
        self._replaces_invalid_text = replaces_invalid_text
        self._context = SinkContext()

    def setup(self, context: SinkContext) -> None:
        """Adds the extra columns of updating results, such as ``pane``, to the row layout.

        Raises:
            UsageError: the results are updated, and ``key=`` is missing or cannot identify their rows.
        """
        user_layout = self._given
        user_columns = {column.name: column for column in user_layout.columns}
        columns = tuple(
            [user_columns.get(column.name) or RowColumn(column.name, column.type) for column in context.columns]
        )
        optional = tuple([column.name for column in columns if column.name not in user_columns])
        self._context = context
        self._layout = user_layout._replace(columns=columns, optional=optional)
        if context.is_updating and not user_layout.key:
            raise UsageError(
                f"results that are updated need key=: {self._place}: name the columns that identify a row, such as "
                "the window's start and those of group_by()"
            )
        has_time = any(user_columns[name].type == "timestamp" for name in user_layout.key)
        if REPLACES in optional and has_time and not any(bound in user_layout.key for bound in BOUNDS):
            raise UsageError(
                f"key= has no window bound, so the rows of sessions that merge could not be replaced: {self._place}: "
                f"keep the column {BOUNDS[0]!r} under that name, and put it into key="
            )

    def open(self, stream_id: str) -> SinkCursor | None:
        """Connects, checks the table and the privileges, and returns the cursor.

        For a batch job, table creation is rolled back here and repeated in the commit, so a failed job leaves nothing.
        """
        self._stream_id = stream_id
        session = Session(self._address, self._place, self._context)
        self._session = session
        with locked_transaction(session, stream_id, self._context.check_held, commits=not self._context.is_batch):
            cursor = self._prepare(session)
            # Sinks on one server commit in order, because of foreign keys. Its start time identifies it under any
            # address.
            started_s = session.run("select extract(epoch from pg_postmaster_start_time())").fetchone()[0]
            self.commit_group = f"PostgreSQL server {started_s}"
            if cursor is None and not self._context.is_batch and not self._layout.key:
                self._note_other_streams()
            session.run("savepoint trial")
            self._begin_epoch(session, cursor.epoch if cursor else 0, cursor or SinkCursor(0, ""))
            self._write(session, (), 0)
            session.run("rollback to savepoint trial")
        return cursor

    def _note_other_streams(self) -> None:
        """Warns if another stream has already written to the table, because rows may then be appended twice."""
        if others := self._cursor.other_streams(self._table.table):
            note(
                f"{self._place} has rows of another stream ({shown(others[0])} in {CURSORS}), and this stream starts "
                "from the beginning: if it replaces the other stream, rows that both read are appended twice"
            )

    def _prepare(self, session: Session) -> SinkCursor | None:
        """Finds or creates the target and cursor tables, builds the statements, and returns the stored cursor."""
        table = read_table(session, self._table)
        is_new = table is None
        if table is None:
            table = self._create(session)
        self._build_statements(table)
        self._cursor = StoredCursor(session, table.name.schema, self._stream_id)
        self._cursor.create_table()
        cursor = self._cursor.read()
        if is_new and cursor is not None and cursor.epoch:
            raise UsageError(
                f"the table is gone, but the stream has written the epochs up to {cursor.epoch} to it: {self._place}: "
                "restore it; or create it yourself, to continue without these rows; or use a new state"
            )
        return cursor

    def _build_statements(self, table: Table) -> None:
        """Builds the statements for a table's definition. Raises UsageError if the rows cannot be written to it."""
        self._table_version = None
        self._statements = Statements(table, self._layout, self._place, is_batch=self._context.is_batch)
        if table.is_unlogged and not self._context.is_batch:
            raise UsageError(
                f"the table is unlogged, so a crash of the server would empty it but keep the stream's cursor: "
                f"{self._place}: run: alter table {shown(table.name.sql)} set logged"
            )

    def _create(self, session: Session) -> Table:
        if not self._creates:
            raise UsageError(f"no such table: {self._place}: check its name and case, or pass create=True")
        lock_creation(session)
        session.run(create_table(self._table, self._layout, session.server_version))
        table = read_table(session, self._table)
        assert table is not None
        return table

    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        """Advances the cursor and writes the rows in bulk. If a row causes an error, retries with the accepted rows."""
        session = self._session
        assert session is not None
        cursor = SinkCursor(epoch, rows.checksum)
        try:
            self._try_commit(session, previous, cursor, rows, None)
            return
        except UsageError:
            if session.row_fault is None:
                raise
        # Reread the table: its version does not cover domains and roles, whose change may reject every row.
        self._table_version = None
        self._try_commit(session, previous, cursor, rows, session.row_fault)

    def _try_commit(
        self, session: Session, previous: int, cursor: SinkCursor, rows: EpochRows, fault: Refusal | None
    ) -> None:
        """Writes an epoch and its cursor in one transaction. With ``fault``, searches for the rows that caused it."""
        with locked_transaction(session, self._stream_id, self._context.check_held):
            if self._context.is_batch:
                self._prepare(session)
            self._begin_epoch(session, previous, cursor)
            if fault is not None or self._statements.needs_single_rows:
                self._write_accepted(session, rows, fault)
            else:
                # A batch job that is cancelled during its last statement must not commit.
                self._write(session, self._text_of(rows), len(rows), commits=not self._context.is_batch)

    def _begin_epoch(self, session: Session, previous: int, cursor: SinkCursor) -> None:
        """Moves the cursor, locks the table's definition and adapts to it, usually in one round trip."""
        statements = self._statements
        name = statements.table.name
        cursor_rows, _, staging, version = session.fetch_each(
            [
                self._cursor.move_statement(previous, cursor, self._table.table),
                # This takes the lock of an INSERT. LOCK TABLE would refuse a role that has privileges on columns only.
                f"explain insert into {name.sql} select where false",
                # Behind a connection pooler, each transaction may be in another session.
                f"select 1 where to_regclass({literal(statements.staging)}) is not null",
                version_query(name),
            ]
        )
        if not cursor_rows:
            raise Unavailable(f"the cursor of {self._stream_id} in {CURSORS} is no longer at epoch {previous}")
        table = statements.table if version == self._table_version else read_table(session, name)
        assert table is not None
        if has_changed := table != statements.table:
            self._build_statements(table)
            session.run(f"drop table if exists {statements.staging}, {self._statements.staging}")
        self._table_version = version
        if (has_changed or not staging) and not self._statements.is_direct:
            session.run(self._statements.create_staging())

    def _text_of(self, rows: EpochRows) -> Iterator[bytes]:
        """Returns the rows as blocks of CSV that are safe for ``COPY``."""
        pieces = rows.csv()
        columns = self._layout.columns
        if flag := self._layout.delete:
            names = [column.name for column in columns]
            kept_fields = {names.index(name) for name in (flag, *self._layout.key, *self._layout.optional)}
            pieces = blank_deletions(pieces, names.index(flag), kept_fields)
        if self._replaces_invalid_text:
            pieces = replace_invalid_text(
                pieces, [index for index, column in enumerate(columns) if column.type == "json"]
            )
        return quote_end_markers(pieces) if len(columns) == 1 else pieces

    def _write(self, session: Session, pieces: Iterable[bytes], count: int, *, commits: bool = False) -> None:
        """Loads ``count`` CSV rows with ``COPY``, and applies them to the table if they went to the staging table."""
        statements = self._statements
        if (copied := session.copy(statements.copy, pieces)) != count:
            raise UsageError(
                f"PostgreSQL inserted only {copied:,} of {count:,} rows: {self._place}: remove the trigger that "
                "drops or redirects rows, or pass key="
            )
        if not statements.is_direct:
            session.run(statements.apply(statements.staging) + ("; commit" if commits else ""))

    def _write_accepted(self, session: Session, rows: EpochRows, fault: Refusal | None) -> None:
        """Writes the rows that the server accepts, and reports the others. ``fault`` is the error of the bulk write."""
        if not session.run(MAY_SEARCH).fetchone()[0]:
            raise UsageError(
                f"PostgreSQL refused the write: {self._place}: {fault or 'a privilege is missing'}. To write or skip "
                "single rows, grant TEMPORARY on the database and USAGE on the language plpgsql"
            )
        if self._statements.is_direct:
            session.run(self._statements.create_staging())
        remedy_for = functools.cache(functools.partial(_remedy_for_order, session))
        with rows.deferred_refusals():
            for index, refusal in write_accepted_rows(session, self._statements, self._text_of(rows)):
                if self._layout.key and refusal.code in _BETWEEN_ROWS:
                    refusal = refusal._replace(
                        remedy=remedy_for(TableName(refusal.schema, refusal.table), refusal.constraint)
                    )
                reason = str(refusal)
                if refusal.constraint == NULL_KEY:
                    reason = (
                        "a key is null, which the table's index cannot find: allow nulls, create a unique index on "
                        f"({shown(listed(self._layout.key))}) with NULLS NOT DISTINCT, and start again"
                    )
                try:
                    rows.refuse(index, UsageError(reason))
                except UsageError as error:
                    if fault and fault.context and fault.message == refusal.message:  # only COPY names the column
                        error.args = (f"{error} ({shown(one_line(fault.context)[:300])})",)
                    raise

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


def _remedy_for_order(session: Session, table: TableName, constraint: str) -> str:
    """Returns the advice for an upsert or a deletion that violates a constraint between rows.

    Retrying the row later in its epoch would not be enough: the change that it waits for may be in any later epoch.
    """
    if not (statement := drop_statement(session, table, constraint)):  # a trigger has raised the error
        return "correct the row or change the trigger"
    return (
        "the row may be valid but early, because partitions and topics are read in no fixed order, and skipping it "
        f"would lose it. If the source of the rows enforces this constraint, run: {shown(statement)}; then start "
        "again. Only otherwise is the row itself wrong, and should be corrected or skipped"
    )
