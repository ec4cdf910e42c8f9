"""The SQLite file of the service: jobs that wait, tokens, the audit log, and an index of the history.

It is in WAL mode, except on a network file system: WAL needs shared memory, which other machines do not see, so there
it has a rollback journal. Each commit is synced.

One thread of the service writes, and it commits together what has come meanwhile, so a slow disk lowers the speed of
each submission and not their rate. ``mrcore token`` writes as a second process, in short transactions.
``docs/reference/formats/service.md`` has the tables.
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
    """Opens the file in a state directory, and makes it if it is not there. The caller begins transactions itself.

    Raises:
        CorruptionError: it is damaged.
        UsageError: a newer mrcore has written it.
        MrcoreError: it cannot be opened.
    """
    path = os.path.join(folder, NAME)
    db = None
    try:
        if not os.path.exists(path):  # SQLite would let others read it. Closing a file that it has open ends its locks.
            os.close(os.open(path, os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600))
        is_shared = is_network_file_system(folder)
        db = _open(path)
        try:
            (version,) = db.execute("PRAGMA user_version").fetchone()
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_IOERR_SHMMAP:
                raise
            db.close()  # it is in WAL mode, without shared mappings: only a process that is alone can read it
            db = _open(path)
            is_shared = True
            db.execute("PRAGMA locking_mode = EXCLUSIVE")
            (version,) = db.execute("PRAGMA user_version").fetchone()
        if version > VERSION:
            raise UsageError(f"written by a newer mrcore: {shown(path)}: install that one, or use --state")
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
    """Returns what a command says of an error of SQLite."""
    if _code(error) in _DAMAGED:
        return CorruptionError(f"damaged: {shown(path)}: {error}: start 'mrcore serve' again, which replaces it")
    return MrcoreError(f"cannot use {shown(path)}: {error}: make room, or name another directory with --state")


def repair(folder: str, note: Callable[[str], None]) -> None:
    """Puts a damaged file aside, and says what is lost with it or with one that is gone."""
    path = os.path.join(folder, NAME)
    lost = "queued jobs, tokens and the audit log are lost; the history is rebuilt from the job records"
    if os.path.exists(path) and os.path.getsize(path):
        if _is_sound(folder):
            return
        aside = f"{path}.damaged-{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}"
        os.rename(path, aside)
        note(f"the database was damaged, and is now {shown(aside)}: {lost}")
    elif os.path.exists(os.path.join(folder, "token")):
        note(f"the database is gone: {shown(path)}: {lost}")
    for end in ("-wal", "-shm", "-journal"):  # SQLite would take them for those of the new file
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path + end)


def _is_sound(folder: str) -> bool:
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
    return int(getattr(error, "sqlite_errorcode", 0)) & 0xFF


class Database:
    """The file, for the thread with the service's event loop. Its methods raise Refusal if SQLite fails.

    Args:
        folder: the state directory.
        fail: hears, on any thread, that the file is damaged or gone. The service must end.
    """

    def __init__(self, folder: str, fail: Callable[[str], None]) -> None:
        self.folder = folder
        self._path = os.path.join(folder, NAME)
        self._fail = fail
        self._writer = connect(folder)
        self._quick = connect(folder)
        self._slow = connect(folder)
        self._inode = os.stat(self._path).st_ino
        self._writes: queue.SimpleQueue[_Write | None] = queue.SimpleQueue()
        self._searches = ThreadPoolExecutor(1, "mrcore-search")
        self._thread = threading.Thread(target=self._write_all, name="mrcore-database", daemon=True)
        self._thread.start()

    def row(self, sql: str, *values: object) -> tuple[Any, ...] | None:
        """Returns the row of a query that SQLite answers from an index, at once."""
        try:
            rows = self._quick.execute(sql, values).fetchall()
        except sqlite3.Error as error:
            raise self._refusal(error) from error
        return rows[0] if rows else None

    async def read(self, query: Callable[[sqlite3.Connection], T]) -> T:
        """Returns what a function reads, on another thread."""
        try:
            return await asyncio.wrap_future(self._searches.submit(query, self._slow))
        except sqlite3.Error as error:
            raise self._refusal(error) from error

    async def write(self, change: Callable[[sqlite3.Connection], T]) -> T:
        """Returns what a function returns, when all its changes are on the disk. If it raises, none is."""
        return await asyncio.wrap_future(self.write_later(change))

    def write_later(self, change: Callable[[sqlite3.Connection], T]) -> Future[T]:
        """Does the same, for changes whose loss does no harm."""
        done: Future[T] = Future()
        done.set_running_or_notify_cancel()  # so that it is written even if its request is cancelled
        self._writes.put((change, done))
        return done

    def check(self) -> None:
        """Raises Refusal if the file is gone: SQLite would go on writing into one that has no name."""
        with contextlib.suppress(FileNotFoundError):
            if os.stat(self._path).st_ino == self._inode:
                return
        self._fail(f"the database is gone: {shown(self._path)}: start 'mrcore serve' again, which makes a new one")
        raise Refusal(503, "unavailable", "the service has lost its database: try again when it is back")

    def close(self) -> None:
        """Writes what waits, and closes the file."""
        self._writes.put(None)
        self._thread.join()
        self._searches.shutdown()
        for db in (self._quick, self._slow, self._writer):
            db.close()

    def _write_all(self) -> None:
        while (first := self._writes.get()) is not None:
            batch = [first]
            while len(batch) < BATCH_MAX and not self._writes.empty():
                if (more := self._writes.get()) is None:
                    self._writes.put(None)
                    break
                batch.append(more)
            self._commit(batch)

    def _commit(self, batch: list[_Write]) -> None:
        db = self._writer
        try:
            db.execute("BEGIN IMMEDIATE")
            results = [change(db) for change, _ in batch]
            db.execute("COMMIT")
            self.check()
        except Exception as error:  # those who wait get it
            with contextlib.suppress(sqlite3.Error):  # SQLite has done so after some errors
                db.execute("ROLLBACK")
            if len(batch) > 1 and not isinstance(error, sqlite3.OperationalError):
                for one in batch:  # the others are innocent
                    self._commit([one])
                return
            for _, done in batch:
                done.set_exception(self._refusal(error) if isinstance(error, sqlite3.Error) else error)
            return
        for (_, done), result in zip(batch, results, strict=True):
            done.set_result(result)

    def _refusal(self, error: sqlite3.Error) -> Refusal:
        if _code(error) == sqlite3.SQLITE_FULL:
            return disk_full()
        if _code(error) in _DAMAGED:
            self._fail(str(error_of(error, self._path)))
        return Refusal(503, "unavailable", f"the service cannot use its database: {error}: tell its admin")
