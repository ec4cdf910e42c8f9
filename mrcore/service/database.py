"""The service's SQLite database: queued jobs, tokens, the audit log, and an index of the job history.

It is in WAL mode, except on a network file system: WAL needs shared memory, which other machines do not see, so there
it has a rollback journal. Each commit is synced.

A single thread writes, using group commit, so a slow disk raises the latency of submissions without limiting their
rate. ``mrcore token`` writes from a second process, in short transactions. ``docs/reference/formats/service.md``
describes the tables.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import queue
import sqlite3
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from mrcore.errors import CorruptionError, MrcoreError, UsageError, shown
from mrcore.resources import is_network_file_system
from mrcore.service.refusal import Refusal, disk_full

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    _Write = tuple[Callable[[sqlite3.Connection], Any], Future[Any]]

T = TypeVar("T")

NAME = "service.db"
VERSION = 1
BUSY_S = 10.0
BATCH_MAX = 256
_DAMAGED = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)

_SCHEMA = f"""
BEGIN IMMEDIATE;
CREATE TABLE IF NOT EXISTS jobs (
    id TEXT PRIMARY KEY, state TEXT NOT NULL, owner TEXT NOT NULL, verb TEXT NOT NULL, words TEXT NOT NULL,
    ended TEXT, job BLOB NOT NULL);
CREATE INDEX IF NOT EXISTS jobs_by_state ON jobs (state, id);
CREATE INDEX IF NOT EXISTS jobs_to_search ON jobs (id, state, owner, verb, ended, words);
CREATE TABLE IF NOT EXISTS queue (id TEXT PRIMARY KEY, job_order BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS keys (
    owner TEXT NOT NULL, key TEXT NOT NULL, digest BLOB NOT NULL, id TEXT NOT NULL, created TEXT NOT NULL,
    PRIMARY KEY (owner, key));
CREATE TABLE IF NOT EXISTS tokens (
    hash BLOB PRIMARY KEY, name TEXT NOT NULL UNIQUE, scope TEXT NOT NULL, created TEXT NOT NULL, expires TEXT,
    last_used TEXT);
CREATE TABLE IF NOT EXISTS sessions (hash BLOB PRIMARY KEY, token BLOB NOT NULL, expires TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS audit (
    number INTEGER PRIMARY KEY, at TEXT NOT NULL, who TEXT NOT NULL, address TEXT NOT NULL, what TEXT NOT NULL,
    subject TEXT NOT NULL);
PRAGMA user_version = {VERSION};
COMMIT;
"""


def connect(folder: str) -> sqlite3.Connection:
    """Opens the database in a state directory, creating it if needed. The caller begins transactions explicitly.

    Raises:
        CorruptionError: the database is corrupt.
        UsageError: a newer mrcore has written it.
        MrcoreError: it cannot be opened.
    """
    path = os.path.join(folder, NAME)
    db = None
    try:
        # Create the file here, because SQLite would make it readable by others. Do not open an existing file: closing
        # it would release SQLite's locks.
        if not os.path.exists(path):
            os.close(os.open(path, os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600))
        is_shared = is_network_file_system(folder)
        db = _open(path)
        try:
            (version,) = db.execute("PRAGMA user_version").fetchone()
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_IOERR_SHMMAP:
                raise
            db.close()  # without shared mappings, a WAL database can be read only in exclusive mode
            db = _open(path)
            is_shared = True
            db.execute("PRAGMA locking_mode = EXCLUSIVE")
            (version,) = db.execute("PRAGMA user_version").fetchone()
        if version > VERSION:
            raise UsageError(
                f"the database was written by a newer mrcore: {shown(path)}: install that version, or use --state"
            )
        db.execute(f"PRAGMA journal_mode = {'TRUNCATE' if is_shared else 'WAL'}")
        db.execute("PRAGMA locking_mode = NORMAL")
        db.execute("PRAGMA user_version").fetchall()  # a read releases the exclusive lock
        db.execute("PRAGMA synchronous = FULL")
        if not version:
            db.executescript(_SCHEMA)
    except (OSError, sqlite3.Error, UsageError) as error:
        if db is not None:
            db.close()
        if isinstance(error, UsageError):
            raise
        raise error_of(error, path) from error
    return db


def _open(path: str) -> sqlite3.Connection:
    return sqlite3.connect(path, timeout=BUSY_S, isolation_level=None, check_same_thread=False)


def error_of(error: Exception, path: str) -> MrcoreError:
    """Converts an SQLite or OS error to the error that a command reports."""
    if _code(error) in _DAMAGED:
        return CorruptionError(
            f"the database is damaged: {shown(path)}: {error}: start 'mrcore serve' again, which replaces it"
        )
    return MrcoreError(
        f"cannot use {shown(path)}: {error}: free some disk space, or name another directory with --state"
    )


def repair(folder: str, note: Callable[[str], None]) -> None:
    """Moves a corrupt database aside, and logs which data is lost if it was corrupt or missing."""
    path = os.path.join(folder, NAME)
    loss_notice = "queued jobs, tokens and the audit log are lost; the history is rebuilt from the job records"
    if os.path.exists(path) and os.path.getsize(path):
        if _passes_integrity_check(folder):
            return
        backup_path = f"{path}.damaged-{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}"
        os.rename(path, backup_path)
        note(f"the database was damaged, and is now {shown(backup_path)}: {loss_notice}")
    elif os.path.exists(os.path.join(folder, "token")):
        note(f"the database is gone: {shown(path)}: {loss_notice}")
    for suffix in ("-wal", "-shm", "-journal"):  # SQLite would apply these to the new database
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path + suffix)


def _passes_integrity_check(folder: str) -> bool:
    try:
        with contextlib.closing(connect(folder)) as db:
            return bool(db.execute("PRAGMA quick_check(1)").fetchone() == ("ok",))
    except CorruptionError:
        return False
    except sqlite3.Error as error:
        if _code(error) not in _DAMAGED:
            raise error_of(error, os.path.join(folder, NAME)) from error
        return False


def _code(error: Exception) -> int:
    """Returns the primary SQLite result code of an error, or 0 if it has none."""
    return int(getattr(error, "sqlite_errorcode", 0)) & 0xFF


class Database:
    """Database access for the service's event loop. Its methods raise Refusal if SQLite fails.

    Args:
        folder: the state directory.
        fail: called, on any thread, if the file is corrupt or deleted. The service must then stop.
    """

    def __init__(self, folder: str, fail: Callable[[str], None]) -> None:
        self.folder = folder
        self._path = os.path.join(folder, NAME)
        self._fail = fail
        self._writer = connect(folder)
        self._lookup_reader = connect(folder)
        self._search_reader = connect(folder)
        self._inode = os.stat(self._path).st_ino
        self._writes: queue.SimpleQueue[_Write | None] = queue.SimpleQueue()
        self._searches = ThreadPoolExecutor(1, "mrcore-search")
        self._thread = threading.Thread(target=self._write_all, name="mrcore-database", daemon=True)
        self._thread.start()

    def row(self, sql: str, *values: object) -> tuple[Any, ...] | None:
        """Returns the first row of a query, or None. Blocks the event loop, so use it only for index lookups."""
        try:
            rows = self._lookup_reader.execute(sql, values).fetchall()
        except sqlite3.Error as error:
            raise self._refusal(error) from error
        return rows[0] if rows else None

    async def read(self, query: Callable[[sqlite3.Connection], T]) -> T:
        """Runs ``query`` on the reader thread and returns its result."""
        try:
            return await asyncio.wrap_future(self._searches.submit(query, self._search_reader))
        except sqlite3.Error as error:
            raise self._refusal(error) from error

    async def write(self, change: Callable[[sqlite3.Connection], T]) -> T:
        """Runs ``change`` in a transaction and returns its result once it is durable. Rolls back if it raises."""
        return await asyncio.wrap_future(self.write_later(change))

    def write_later(self, change: Callable[[sqlite3.Connection], T]) -> Future[T]:
        """Queues ``change`` and returns its future. Callers must wait for it unless losing the change is harmless."""
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()  # so that it is written even if its request is cancelled
        self._writes.put((change, future))
        return future

    def check(self) -> None:
        """Raises Refusal if the file was deleted or replaced, since SQLite would keep writing to the unlinked file."""
        with contextlib.suppress(FileNotFoundError):
            if os.stat(self._path).st_ino == self._inode:
                return
        self._fail(f"the database is gone: {shown(self._path)}: start 'mrcore serve' again, which makes a new one")
        raise Refusal(503, "unavailable", "the service has lost its database: try again when it is back")

    def close(self) -> None:
        """Commits the queued writes and closes the database."""
        self._writes.put(None)
        self._thread.join()
        self._searches.shutdown()
        for db in (self._lookup_reader, self._search_reader, self._writer):
            db.close()

    def _write_all(self) -> None:
        """Runs the writer thread: commits queued changes in batches until it gets the None sentinel."""
        while (first := self._writes.get()) is not None:
            batch = [first]
            while len(batch) < BATCH_MAX and not self._writes.empty():
                if (next_write := self._writes.get()) is None:
                    self._writes.put(None)
                    break
                batch.append(next_write)
            self._commit(batch)

    def _commit(self, batch: list[_Write]) -> None:
        """Applies a batch of changes in one transaction, and resolves their futures."""
        db = self._writer
        try:
            db.execute("BEGIN IMMEDIATE")
            results = [change(db) for change, _ in batch]
            db.execute("COMMIT")
            self.check()
        except Exception as error:  # passed on to the futures
            with contextlib.suppress(sqlite3.Error):  # after some errors, SQLite has already rolled back
                db.execute("ROLLBACK")
            if len(batch) > 1 and not isinstance(error, sqlite3.OperationalError):
                for write in batch:  # retry separately, so that only the faulty change fails
                    self._commit([write])
                return
            for _, future in batch:
                future.set_exception(self._refusal(error) if isinstance(error, sqlite3.Error) else error)
            return
        for (_, future), result in zip(batch, results, strict=True):
            future.set_result(result)

    def _refusal(self, error: sqlite3.Error) -> Refusal:
        """Converts an SQLite error to an HTTP error. A corrupt database also stops the service."""
        if _code(error) == sqlite3.SQLITE_FULL:
            return disk_full()
        if _code(error) in _DAMAGED:
            self._fail(str(error_of(error, self._path)))
        return Refusal(503, "unavailable", f"the service cannot use its database: {error}: tell its admin")
