"""Which submitter of the service owns which output or state: ``owners.db``, described in
``docs/reference/formats/service.md``.

The process of a job or stream records a place when it has made it, so places that its code names count too, and of two
that race, one fails. The owner of a folder owns all that is in it. A row outlives the record of its job, and counts for
as long as what was made is at its path. Where files have birth times, one that was made there later does not count.
Only the process of a job can ask a store whether the place of a URL is gone.

The file is apart from the service's database, because jobs go on without the service and its database.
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
"""Rows of places that are gone stay until there are so many, because a file system may be away only for a while."""
_OWN_NAMES = rb"_|(part|epoch|batch|live)-|.*=|CURRENT|lock\Z|journal|program\.json"  # in outputs, views and states


class Submitter(NamedTuple):
    """For whom a process runs. An admin may write anywhere, but takes nothing over."""

    name: str
    is_admin: bool


def act_for(who: Submitter) -> None:
    """Makes the outputs of this process and its children those of a submitter."""
    import json

    from mrcore.storage.job_history.history_files import service_folder

    os.environ[SUBMITTER_VARIABLE] = json.dumps([os.fsdecode(service_folder()), *who])


def current_submitter() -> Submitter | None:
    """Returns the argument of :func:`act_for`; None: the service has not started this process."""
    if not (value := os.environ.get(SUBMITTER_VARIABLE)):
        return None
    import json  # which jobs outside the service need not load

    return Submitter(*json.loads(value)[1:])


def place_of(path: bytes) -> bytes:
    """Returns the one name of a place in a file system or a store."""
    if is_url(path):
        return canonical_url(path.decode()).rstrip("/").encode()
    return os.path.realpath(path)


class Owners:
    """The table. A place is ``cluster:NAME``, or what :func:`place_of` returns. Errors of SQLite become MrcoreError.

    Args:
        folder: the state of the service; by default, of the one that has started this process.
    """

    def __init__(self, folder: str | None = None) -> None:
        import json

        self.path = os.path.join(os.fsencode(folder or json.loads(os.environ[SUBMITTER_VARIABLE])[0]), NAME)

    def check(self, place: bytes, who: Submitter) -> None:
        """Raises OutputExistsError if a place is another submitter's, or lies in or above such a one."""
        with self._transaction() as db:
            other = _other_owner(db, place, who.name)
        if other is not None and not who.is_admin:
            raise _not_yours(place, *other)

    def claim(self, place: bytes, who: Submitter, *, is_new: bool = False) -> None:
        """Does the same, and records the owner. ``is_new``: the caller knows that nothing was there."""
        with self._transaction() as db:
            other = None if is_new else _other_owner(db, place, who.name)
            if other is None and (is_new or _owner_of(db, place) is None):
                db.execute("INSERT OR REPLACE INTO owners VALUES (?, ?)", (place, who.name))
            if other is None or who.is_admin:
                _note_birth(db, place)
        if other is not None and not who.is_admin:
            raise _not_yours(place, *other)

    def forget_gone(self, url: bytes, who: Submitter) -> None:
        """Removes the rows of URLs that would decide about a place, if their objects are gone.

        A store may be slow, so it is not asked during a transaction.
        """
        names = url.split(b"/")
        above = [b"/".join(names[:count]) for count in range(len(names), 2, -1)]
        with self._transaction() as db:
            above = [one for one in above if db.execute("SELECT 1 FROM owners WHERE place = ?", (one,)).fetchone()]
            below = [place for place, _ in _others_below(db, url, who.name)]
        gone = [one for some in (above, below) for one in itertools.takewhile(_is_gone_from_store, some)]
        with self._transaction() as db:
            db.executemany("DELETE FROM owners WHERE place = ?", [(place,) for place in gone])

    def fill_once(self, find: Callable[[], Iterable[tuple[bytes, str]]]) -> None:
        """Adds places with their owners if the file is new. Of two with one path, the first counts."""
        with self._transaction() as db:
            if db.execute("PRAGMA user_version").fetchone()[0]:
                return
        rows = [row for row in find() if _exists(row[0])]
        with self._transaction() as db:
            db.executemany("INSERT OR IGNORE INTO owners VALUES (?, ?)", rows)
            for place, _ in rows:
                _note_birth(db, place)
            db.execute(f"PRAGMA user_version = {VERSION}")

    def prune(self) -> None:
        """Removes the rows of places that are gone, if there are many rows."""
        with self._transaction() as db:
            places = [place for (place,) in db.execute("SELECT place FROM owners")]
        if len(places) > PRUNED_ABOVE and (gone := [place for place in places if not _exists(place)]):
            with self._transaction() as db:
                for place in gone:
                    _counts(db, place)

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        import sqlite3  # which jobs outside of the service do not load

        try:
            if not os.path.exists(self.path):  # SQLite would let others read it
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


def _other_owner(db: sqlite3.Connection, place: bytes, name: str) -> tuple[bytes, str] | None:
    """Returns a place of another submitter that is in the way, and its owner."""
    found = _owner_of(db, place)
    if found is not None and found[1] != name:
        return found
    if found is not None and found[0] == place:  # release 0.9.0 may have let others write below it
        return None
    return next((row for row in _others_below(db, place, name) if _counts(db, row[0])), None)


def _others_below(db: sqlite3.Connection, place: bytes, name: str) -> list[tuple[bytes, str]]:
    below = "SELECT place, owner FROM owners WHERE place > ? AND place < ? AND owner != ?"
    return db.execute(below, (place + b"/", place + b"0", name)).fetchall()  # "0" follows "/"


def _owner_of(db: sqlite3.Connection, place: bytes) -> tuple[bytes, str] | None:
    """Returns the row of a place, or of the nearest folder above it that has one."""
    while place.strip(b"/"):
        row = db.execute("SELECT owner FROM owners WHERE place = ?", (place,)).fetchone()
        if row is not None and _counts(db, place):
            return place, row[0]
        place = os.path.dirname(place)
    return None


def _counts(db: sqlite3.Connection, place: bytes) -> bool:
    """Removes the row of a place that is gone, which would count again when somebody else makes it."""
    known = db.execute("SELECT born_ns FROM births WHERE place = ?", (place,)).fetchone()
    if _exists(place) and (known is None or not 0 < known[0] < _born_ns(place)):
        return True
    db.execute("DELETE FROM owners WHERE place = ?", (place,))
    db.execute("DELETE FROM births WHERE place = ?", (place,))
    return False


def _note_birth(db: sqlite3.Connection, place: bytes) -> None:
    """Records the birth of what is at a place with a row, or of the file that is going to replace it."""
    born_ns = max(_born_ns(place), _born_ns(_hidden(place)))
    db.execute("INSERT OR REPLACE INTO births SELECT place, ? FROM owners WHERE place = ?", (born_ns, place))


def _born_ns(place: bytes) -> int:
    """Returns when a file or folder was made; 0: that is not known."""
    try:
        return 0 if place.startswith(DATASET) else file_status(place)[2]
    except OSError:
        return 0


def _hidden(place: bytes) -> bytes:
    folder, name = os.path.split(place)
    return os.path.join(folder, b"." + name + b".mrcore")


def _exists(place: bytes) -> bool:
    """Whether there is a file, the hidden file that a job will rename to it, or a folder with files of mrcore."""
    try:
        with os.scandir(place) as entries:
            return any(re.match(_OWN_NAMES, entry.name) for entry in entries)
    except FileNotFoundError:
        return place.startswith(DATASET) or is_url(place) or any(map(os.path.lexists, (_hidden(place), place)))
    except OSError:
        return True


def _is_gone_from_store(place: bytes) -> bool:
    """Whether a URL names neither an object nor a prefix with objects of mrcore. In doubt, it is not gone."""
    from mrcore.storage.stores import access

    url = place.decode()
    with contextlib.suppress(MrcoreError):
        names = [one.url[len(url) + 1 :].encode() for one in access.list_folder(f"{url}/", deep=False)]
        return not any(re.match(_OWN_NAMES, name) for name in names) and (url.count("/") < 3 or not access.head(url))
    return False


def _not_yours(place: bytes, theirs: bytes, owner: str) -> OutputExistsError:
    where = shown(place) if place == theirs else f"{shown(place)} overlaps with {shown(theirs)}"
    return OutputExistsError(f"the output or state belongs to {owner}: {where}: choose another path, or ask an admin")
