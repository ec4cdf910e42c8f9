"""A PostgreSQL connection that detects an unresponsive server or network, and raises mrcore's errors.

TCP keepalives do not detect a proxy or a frozen server that still acknowledges packets, and a fixed timeout would also
abort a long upsert on every retry. So a watchdog thread asks the server, over a second connection, whether it is still
executing the request.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import socket
import threading
import time
from typing import Any, NamedTuple

from mrcore.connectors.postgres.address import SilentServer, import_psycopg, one_line
from mrcore.connectors.sinks import SinkContext
from mrcore.errors import MrcoreError, Unavailable, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.connectors.postgres.address import Address

SILENCE_S = 15.0
"""How long a request may make no progress before the watchdog probes the server."""
STOPPING_SILENCE_S = 2.0
"""Replaces ``SILENCE_S`` while the stream is stopping. A server that is working can still complete its commit."""
POLL_S = 0.25

# The settings are local to the transaction, because of connection poolers. Commits must be synchronous: if a server
# crash undid one, the cursor could be older than the stream's checkpoint. The idle timeout ends the transaction of a
# suspended process that its successor has no permission to terminate.
_BEGIN = """begin isolation level read committed;
select pg_backend_pid(), {expression}, set_config('timezone', 'UTC', true), set_config('jit', 'off', true),
set_config('intervalstyle', 'postgres', true), set_config('standard_conforming_strings', 'on', true),
set_config('idle_in_transaction_session_timeout', '60s', true),
case when current_setting('synchronous_commit') = 'off' then set_config('synchronous_commit', 'on', true) end"""

_IS_BACKEND_ACTIVE = """select count(*) from pg_stat_activity
where pid = %s and state = 'active' and coalesce(wait_event_type, '') <> all(%s)"""

_TRANSIENT = ("08", "40001", "40P01", "53100", "53200", "53300", "55P03", "57P0", "25006", "25P03", "25P04")
"""SQLSTATE prefixes: connections, deadlocks, resources, lock timeouts, shutdowns, and a server that is read-only."""
ROW_FAULT = "^(?!0|2[^1-3]|2200H|3|4[02]|5|72|F0|HV|XX)|^5400[01]|^42501new row violates row-level security"
"""Matches the SQLSTATE and message of an error that a row causes. It is used in Python and in SQL.

A trigger may raise any code, so the pattern excludes the server's classes that are not about values. 2200H is an
exhausted sequence, and 54000 and 54001 are a value that is too large or too deep. A violation of row-level security has
the same code as a missing privilege.
"""
INPUT_FAULT = f"{ROW_FAULT}|^(42601|XX000)"
"""Extends ``ROW_FAULT`` for parsing input text, where types such as tsvector and hstore raise further codes."""
_REMEDIES = {
    "23505": "pass key= to upsert, or change the constraint",
    "23": "correct the row or change the constraint",
    "22021": "pass invalid_text='replace'",
    "22P05": "pass invalid_text='replace'",
    "22": "correct the value or change the type of the column",
    "42501": "grant the privilege or change the policy",
    "42P10": "create a unique index on exactly the columns of key=",
    "57014": "raise statement_timeout, and start again",
}


class Refusal(NamedTuple):
    """A server error that is not an outage. ``code`` is its SQLSTATE.

    Attributes:
        constraint, schema, table: the violated constraint or index, and the table that has it.
        remedy: replaces the usual advice for the code.
    """

    code: str
    message: str
    detail: str = ""
    constraint: str = ""
    schema: str = ""
    table: str = ""
    context: str = ""
    remedy: str = ""

    def __str__(self) -> str:
        details = [one_line(text)[:300] for text in (self.detail, self.context) if text]
        description = "; ".join([one_line(self.message), *details]).removesuffix(".")
        remedy = next((text for prefix, text in _REMEDIES.items() if self.code.startswith(prefix)), "check the table")
        return f"{shown(description)} (SQLSTATE {self.code}): {self.remedy or remedy}"


class Session:
    """A PostgreSQL connection, with a watchdog that ends requests which hang.

    Args:
        place: describes the table in error messages.
        context: signals when the stream or job stops waiting.

    Attributes:
        row_fault: the error of the last transaction, if a row may have caused it.
    """

    def __init__(self, address: Address, place: str, context: SinkContext | None = None) -> None:
        self._address = address
        self._place = place
        self._connection = address.connect()
        self.server_version: int = self._connection.info.server_version
        self.row_fault: Refusal | None = None
        self._watchdog = _Watchdog(address, self._connection, context or SinkContext())

    @contextlib.contextmanager
    def transaction(self, expression: str = "null", *, commits: bool = True) -> Iterator[Any]:
        """Runs the body in a transaction. After an error, the next transaction or :meth:`close` rolls it back.

        To save round trips, it yields the value of an SQL expression, and the body's last request may commit.

        Raises:
            Unavailable: a retry on a new connection may succeed.
            UsageError: the server has refused a statement or a row.
        """
        self.row_fault = None
        try:
            if self._is_in_transaction:
                self.run("rollback")
            # Behind a pooler, the backend changes with each transaction.
            self._watchdog.backend, value, *_ = self.fetch_each([_BEGIN.format(expression=expression)])[-1][0]
            yield value
            if self._is_in_transaction:
                self.run("commit" if commits else "rollback")
            return
        except import_psycopg().Error as error:
            failure = self._failure(error)
        raise failure

    @property
    def _is_in_transaction(self) -> bool:
        return bool(self._connection.info.transaction_status != import_psycopg().pq.TransactionStatus.IDLE)

    def fetch_each(self, statements: Iterable[str]) -> list[list[Any]]:
        """Runs statements in one round trip, and returns the rows of each."""
        cursor = self.run("; ".join(statements))
        results = []
        while True:
            results.append(cursor.fetchall() if cursor.description else [])
            if not cursor.nextset():
                return results

    def run(self, statement: str, *parameters: object) -> Any:
        """Runs statements, and returns psycopg's cursor. Without parameters, a ``%`` needs no escaping."""
        with self._watchdog.watching():
            return self._connection.execute(statement, parameters or None)

    def copy(self, statement: str, pieces: Iterable[bytes]) -> int:
        """Runs a ``COPY FROM STDIN``, and returns the number of rows that the server has counted."""
        with self._watchdog.watching(), self._connection.cursor() as cursor:
            with cursor.copy(statement) as copy:
                for piece in pieces:
                    copy.write(piece)
                    self._drain()
                    self._watchdog.note_progress()
            return int(cursor.rowcount)

    def _drain(self) -> None:
        """Waits until libpq has sent its buffer, which would otherwise grow to the size of all rows."""
        libpq = self._connection.pgconn
        while libpq.flush():
            poller = select.poll()
            poller.register(libpq.socket, select.POLLIN | select.POLLOUT)
            if any(events & ~select.POLLOUT for _, events in poller.poll()):
                libpq.consume_input()

    def close(self) -> None:
        """Disconnects."""
        self._watchdog.close()
        self._connection.close()

    def _failure(self, error: Any) -> MrcoreError:
        """Returns the mrcore error for a psycopg error, and sets ``row_fault`` if a row may have caused it."""
        code = error.sqlstate or ""
        message = one_line(self._watchdog.abort_reason or error.diag.message_primary or error)
        if self._watchdog.abort_reason or code.startswith(_TRANSIENT) or (not code and self._connection.closed):
            return Unavailable(f"PostgreSQL is unavailable: {self._address}: {shown(message)}")
        if not code and isinstance(error, import_psycopg().OperationalError):
            return Unavailable(f"lost the connection to PostgreSQL: {self._address}: {shown(message)}")
        refusal = Refusal(code, message, error.diag.message_detail or "", context=error.diag.context or "")
        if code and re.match(INPUT_FAULT, code + message):
            self.row_fault = refusal
        return UsageError(f"PostgreSQL refused the write: {self._place}: {refusal}")


class _Watchdog:
    """Shuts down the socket of a connection whose request hangs, so that the blocked call fails.

    Attributes:
        backend: the process ID of the connection's backend on the server.
        abort_reason: the reason for the shutdown; empty if there was none.
    """

    def __init__(self, address: Address, connection: Any, context: SinkContext) -> None:
        self._address = address
        self.backend = connection.info.backend_pid
        self._socket = socket.socket(fileno=os.dup(connection.fileno()))  # libpq may close its descriptor at any time
        self._context = context
        self._last_progress_s: float | None = None  # when the current request last made progress; None between requests
        self._lock = threading.Lock()
        self._is_closed = threading.Event()
        self.abort_reason = ""
        threading.Thread(target=self._watch, name="mrcore-postgres-watchdog", daemon=True).start()

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        self.note_progress()
        try:
            yield
        finally:
            self._last_progress_s = None

    def note_progress(self) -> None:
        self._last_progress_s = time.monotonic()

    def _watch(self) -> None:
        """Runs the watchdog thread: probes the server when a request stalls, and aborts if the probe hangs too."""
        probed_s = 0.0
        probe: threading.Thread | None = None
        while not self._is_closed.wait(POLL_S):
            since_s = self._last_progress_s
            if since_s is None:
                continue
            now_s = time.monotonic()
            is_stopping = self._context.should_give_up()
            if is_stopping and self._context.is_batch:
                self._abort_connection("the job was cancelled")
            elif now_s - max(since_s, probed_s) >= (STOPPING_SILENCE_S if is_stopping else SILENCE_S):
                probed_s = now_s
                if probe is not None and probe.is_alive():
                    self._abort_connection("no answer to the request, or on a new connection")
                    continue
                probe = threading.Thread(target=self._probe, args=(since_s, is_stopping), daemon=True)
                probe.start()

    def _probe(self, since_s: float, is_stopping: bool) -> None:
        """Aborts the connection if a second connection times out, or shows that the request is not being executed."""
        arguments = (self.backend, ["Client", "Lock"] if is_stopping else ["Client"])
        try:
            with self._address.connect() as connection:
                for _ in range(4):  # a slow network makes a server wait for its client now and then
                    if connection.execute(_IS_BACKEND_ACTIVE, arguments).fetchone()[0] or self._is_closed.wait(POLL_S):
                        return
        except SilentServer:
            pass
        # Errors such as too many connections imply nothing about the watched connection.
        except MrcoreError, import_psycopg().Error:
            if not is_stopping:
                return
        if self._last_progress_s == since_s:
            self._abort_connection(f"no answer for {time.monotonic() - since_s:.0f} s")

    def _abort_connection(self, reason: str) -> None:
        with self._lock, contextlib.suppress(OSError):
            self.abort_reason = reason
            self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._is_closed.set()
        with self._lock:
            self._socket.close()
