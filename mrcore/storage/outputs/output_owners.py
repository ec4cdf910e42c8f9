"""Records in ``owners.db`` which submitter of the service owns each output or state location.

``docs/reference/formats/service.md`` describes the file. The process of a job or stream records a location after
creating it. This also covers locations named only in its code, and if two submitters race, one fails. The owner of a
directory owns everything in it. A row outlives the history of its job, and stays valid as long as the output exists at
its path. Where files have birth times, a file created there later invalidates the row. Only a job's process can ask an
object store whether a URL still exists.

The file is separate from the service's database, because jobs keep running without the service and its database.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import canonical_url, is_url
from mrcore.errors import CorruptionError, MrcoreError, OutputExistsError, shown
from mrcore.kernels.system.process import file_status

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable, Iterator

NAME = b"owners.db"
VERSION = 2
SUBMITTER_VARIABLE = "MRCORE_SUBMITTER"
DATASET = b"cluster:"
BUSY_S = 60.0
PRUNED_ABOVE = 100_000
"""Rows of missing locations are pruned only above this row count, as a file system may be temporarily unmounted."""
# The names that mrcore creates in outputs, views and states.
_OWN_NAMES = rb"_|(part|epoch|batch|live)-|.*=|CURRENT|lock\Z|journal|program\.json"


class Submitter(NamedTuple):
    """The user of the service for whom a process runs.

    An admin may write anywhere, but does not take over ownership.
    """

    name: str
    is_admin: bool


def act_for(submitter: Submitter) -> None:
    """Sets the submitter who will own the outputs of this process and its children."""
    import json

    from mrcore.storage.job_history.history_files import service_folder

    os.environ[SUBMITTER_VARIABLE] = json.dumps([os.fsdecode(service_folder()), *submitter])


def current_submitter() -> Submitter | None:
    """Returns the submitter set by :func:`act_for`, or None if the service did not start this process."""
    if not (value := os.environ.get(SUBMITTER_VARIABLE)):
        return None
    import json  # imported here, so that jobs outside the service do not load it

    return Submitter(*json.loads(value)[1:])


def canonical_location(path: bytes) -> bytes:
    """Returns the canonical form of a local path or URL."""
    if is_url(path):
        return canonical_url(path.decode()).rstrip("/").encode()
    return os.path.realpath(path)


class Owners:
    """The table of locations and their owners. SQLite errors are raised as MrcoreError.

    A location is ``cluster:NAME`` or a result of :func:`canonical_location`.

    Args:
        folder: the state directory of the service. Defaults to that of the service that started this process.
    """

    def __init__(self, folder: str | None = None) -> None:
        import json

        self.path = os.path.join(os.fsencode(folder or json.loads(os.environ[SUBMITTER_VARIABLE])[0]), NAME)

    def check(self, place: bytes, who: Submitter) -> None:
        """Raises OutputExistsError if a location equals, contains or is inside another submitter's location."""
        with self._transaction() as db:
            conflict = _other_owner(db, place, who.name)
        if conflict is not None and not who.is_admin:
            raise _other_owner_error(place, *conflict)

    def claim(self, location: bytes, submitter: Submitter, *, is_new: bool = False) -> None:
        """Checks a location as :meth:`check` does, and records its owner.

        ``is_new`` means that the location did not exist before, so any old row is replaced without a check.
        """
        with self._transaction() as db:
            conflict = None if is_new else _other_owner(db, location, submitter.name)
            if conflict is None and (is_new or _owner_of(db, location) is None):
                db.execute("INSERT OR REPLACE INTO owners VALUES (?, ?)", (location, submitter.name))
            if conflict is None or submitter.is_admin:
                _note_birth(db, location)
        if conflict is not None and not submitter.is_admin:
            raise _other_owner_error(location, *conflict)

    def forget_gone(self, url: bytes, submitter: Submitter) -> None:
        """Removes the rows that would determine the owner of ``url``, if their objects no longer exist.

        The store may be slow, so it is queried outside of transactions.
        """
        components = url.split(b"/")
        ancestors = [b"/".join(components[:count]) for count in range(len(components), 2, -1)]
        with self._transaction() as db:
            ancestors = [
                candidate
                for candidate in ancestors
                if db.execute("SELECT 1 FROM owners WHERE place = ?", (candidate,)).fetchone()
            ]
            descendants = [location for location, _ in _others_below(db, url, submitter.name)]
        gone = [
            candidate
            for candidates in (ancestors, descendants)
            for candidate in itertools.takewhile(_is_gone_from_store, candidates)
        ]
        with self._transaction() as db:
            db.executemany("DELETE FROM owners WHERE place = ?", [(location,) for location in gone])

    def fill_once(self, find: Callable[[], Iterable[tuple[bytes, str]]]) -> None:
        """Fills a new database with the (location, owner) pairs from ``find``. The first pair for a location wins."""
        with self._transaction() as db:
            if db.execute("PRAGMA user_version").fetchone()[0]:
                return
        rows = [row for row in find() if _exists(row[0])]
        with self._transaction() as db:
            db.executemany("INSERT OR IGNORE INTO owners VALUES (?, ?)", rows)
            for location, _ in rows:
                _note_birth(db, location)
            db.execute(f"PRAGMA user_version = {VERSION}")

    def prune(self) -> None:
        """Removes the rows of missing locations, if there are more than ``PRUNED_ABOVE`` rows."""
        with self._transaction() as db:
            locations = [location for (location,) in db.execute("SELECT place FROM owners")]
        if len(locations) > PRUNED_ABOVE and (gone := [location for location in locations if not _exists(location)]):
            with self._transaction() as db:
                for location in gone:
                    _validate_or_delete_row(db, location)

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """Yields a connection in a write transaction, creating the database if needed, and commits on success."""
        import sqlite3  # imported here, so that jobs outside the service do not load it

        try:
            if not os.path.exists(self.path):  # create it here, because SQLite would make it readable by other users
                with contextlib.suppress(FileExistsError):
                    os.close(os.open(self.path, os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))
            with contextlib.closing(sqlite3.connect(self.path, timeout=BUSY_S, isolation_level=None)) as db:
                db.execute("BEGIN IMMEDIATE")
                db.execute("CREATE TABLE IF NOT EXISTS owners (place BLOB PRIMARY KEY, owner TEXT NOT NULL)")
                db.execute("CREATE TABLE IF NOT EXISTS births (place BLOB PRIMARY KEY, born_ns INTEGER NOT NULL)")
                yield db
                db.execute("COMMIT")
        except (OSError, sqlite3.OperationalError) as error:
            raise MrcoreError(f"cannot use {shown(self.path)}: {error}: tell the service administrator") from error
        except sqlite3.DatabaseError as error:
            remedy = "restart 'mrcore serve' to replace it"
            raise CorruptionError(f"damaged: {shown(self.path)}: {error}: {remedy}") from error


def _other_owner(db: sqlite3.Connection, location: bytes, submitter_name: str) -> tuple[bytes, str] | None:
    """Returns another submitter's location that overlaps with this one, and its owner, or None if there is none."""
    owner_row = _owner_of(db, location)
    if owner_row is not None and owner_row[1] != submitter_name:
        return owner_row
    if owner_row is not None and owner_row[0] == location:  # release 0.9.0 may have let others write below it
        return None
    return next(
        (row for row in _others_below(db, location, submitter_name) if _validate_or_delete_row(db, row[0])), None
    )


def _others_below(db: sqlite3.Connection, location: bytes, submitter_name: str) -> list[tuple[bytes, str]]:
    """Returns the (location, owner) rows below a location that belong to other submitters."""
    query = "SELECT place, owner FROM owners WHERE place > ? AND place < ? AND owner != ?"
    return db.execute(query, (location + b"/", location + b"0", submitter_name)).fetchall()  # "0" follows "/"


def _owner_of(db: sqlite3.Connection, location: bytes) -> tuple[bytes, str] | None:
    """Returns the valid (location, owner) row of a location or of its nearest ancestor, or None."""
    while location.strip(b"/"):
        row = db.execute("SELECT owner FROM owners WHERE place = ?", (location,)).fetchone()
        if row is not None and _validate_or_delete_row(db, location):
            return location, row[0]
        location = os.path.dirname(location)
    return None


def _validate_or_delete_row(db: sqlite3.Connection, location: bytes) -> bool:
    """Returns whether a location's row is still valid, and deletes the row if the location is gone or was recreated.

    A stale row would otherwise apply again once another submitter creates the location.
    """
    birth_row = db.execute("SELECT born_ns FROM births WHERE place = ?", (location,)).fetchone()
    if _exists(location) and (birth_row is None or not 0 < birth_row[0] < _born_ns(location)):
        return True
    db.execute("DELETE FROM owners WHERE place = ?", (location,))
    db.execute("DELETE FROM births WHERE place = ?", (location,))
    return False


def _note_birth(db: sqlite3.Connection, location: bytes) -> None:
    """Records the creation time of an owned location, or of the temporary file that will replace it."""
    born_ns = max(_born_ns(location), _born_ns(_temporary_path(location)))
    db.execute("INSERT OR REPLACE INTO births SELECT place, ? FROM owners WHERE place = ?", (born_ns, location))


def _born_ns(location: bytes) -> int:
    """Returns the creation time of a file or directory, or 0 if it is unknown."""
    try:
        return 0 if location.startswith(DATASET) else file_status(location)[2]
    except OSError:
        return 0


def _temporary_path(location: bytes) -> bytes:
    """Returns the hidden path at which a job writes a file before renaming it to ``location``."""
    folder, name = os.path.split(location)
    return os.path.join(folder, b"." + name + b".mrcore")


def _exists(location: bytes) -> bool:
    """Returns whether a location has a file, a job's temporary file, or a directory with mrcore's files.

    URLs and cluster datasets cannot be checked here, and count as existing.
    """
    try:
        with os.scandir(location) as entries:
            return any(re.match(_OWN_NAMES, entry.name) for entry in entries)
    except FileNotFoundError:
        return (
            location.startswith(DATASET)
            or is_url(location)
            or any(map(os.path.lexists, (_temporary_path(location), location)))
        )
    except OSError:
        return True


def _is_gone_from_store(location: bytes) -> bool:
    """Returns whether a URL is neither an object nor a prefix with mrcore's objects. Returns False on errors."""
    from mrcore.storage.stores import access

    url = location.decode()
    with contextlib.suppress(MrcoreError):
        names = [entry.url[len(url) + 1 :].encode() for entry in access.list_folder(f"{url}/", deep=False)]
        return not any(re.match(_OWN_NAMES, name) for name in names) and (url.count("/") < 3 or not access.head(url))
    return False


def _other_owner_error(location: bytes, owned_location: bytes, owner: str) -> OutputExistsError:
    description = (
        shown(location) if location == owned_location else f"{shown(location)} overlaps with {shown(owned_location)}"
    )
    return OutputExistsError(
        f"the output or state belongs to {owner}: {description}: choose another path, or ask an admin"
    )
