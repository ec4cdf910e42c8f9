"""Reads the records of jobs: while the jobs run, after their end, and after a crash.

The reader trusts nothing in a record: a file that is damaged, torn or missing reads as one that says nothing, and
:attr:`StoredJob.damage` reports what could not be read. Only the lock of a record shows whether its job lives.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
from dataclasses import dataclass
from functools import cached_property

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown
from mrcore.storage.filesystem.files import TOO_MANY, reading, writing
from mrcore.storage.filesystem.ownership import open_plain_file
from mrcore.storage.job_history.history import DETACHED, OUTCOMES
from mrcore.storage.job_history.history_files import (
    CANCEL,
    EVENTS,
    ID,
    JOB,
    LOG_END,
    LOGS,
    STATUS,
    is_locked,
    jobs_folder,
    log_name,
    record_ids,
    served_folder,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from io import BufferedReader
    from typing import Any

RUNNING = "running"
CRASHED = "crashed"
LAST = "last"
JSON_BYTES_MAX = 16 << 20  # a command line alone may take 2 MiB
LINE_BYTES_MAX = 16 << 20
READ_BYTES = 1 << 20
NAMED_MAX = 5  # jobs that a message names
NUMBER_MAX = 1 << 96  # no record has a larger number; damage may make one too large for arithmetic and for text
DEPTH_MAX = 32

_UNDECODABLE = (msgspec.MsgspecError, ValueError, RecursionError)
_ESCAPED = re.compile(rb"%([0-9A-F]{2})")


class Event(NamedTuple):
    """A line of ``events.jsonl``."""

    t_ns: int  # since the job began
    name: str
    fields: dict[str, Any]


@dataclass(frozen=True, slots=True)
class JobSummary:
    """A job, as a list of jobs shows it."""

    id: str
    state: str  # running, crashed, or an outcome
    what: str
    started: str  # ISO 8601 with its zone
    elapsed_s: float
    tasks: dict[str, tuple[int, int]]  # by phase: committed, and all
    output: str
    error: str
    pid: int


class StoredJob:
    """One record.

    Attributes:
        id: its name.
        folder: its path.
        damage: what the reader could not read so far.
    """

    def __init__(self, identity: str, folder: bytes) -> None:
        self.id = identity
        self.folder = folder
        self.damage: list[str] = []

    @property
    def state(self) -> str:
        """``running``, ``crashed``, or how the job ended, as of now."""
        if is_locked(self.folder):  # asked first, because a job writes its outcome before it releases the lock
            return RUNNING
        outcome = self.status().get("outcome")
        if outcome == DETACHED and os.path.lexists(os.path.join(self.folder, CANCEL.encode())):
            return "cancelled"
        return outcome if isinstance(outcome, str) and outcome in OUTCOMES else CRASHED

    @cached_property
    def about(self) -> dict[str, Any]:
        """What was known when the job began."""
        return self._json(JOB)

    def status(self) -> dict[str, Any]:
        """Returns the newest numbers, and how the job ended; empty while there are none."""
        return self._json(STATUS)

    def events(self) -> Iterator[Event]:
        """Yields what happened, in order. It skips lines that do not parse, such as the torn last one of a crash."""
        bad = 0
        for line in self._lines():
            event = _decode_event(line)
            if event is None:
                bad += 1
            else:
                yield event
        if bad:
            self._note(f"{EVENTS}: {bad} lines do not parse")

    def open(self, name: bytes) -> int:
        """Opens a regular file of the record for reading. The caller owns the descriptor.

        Raises:
            OSError: it is not there, or something else is.
        """
        return open_plain_file(os.path.join(self.folder, name))

    def request_cancel(self) -> None:
        """Asks the job to end, by a file for which the job looks four times a second.

        Raises:
            OutputExistsError, DiskFullError: the file cannot be written.
        """
        path = os.path.join(self.folder, CANCEL.encode())
        with writing(path):
            os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600))

    def elapsed_s(self, state: str) -> float:
        """Returns the seconds from the job's start to its end, to now, or to the last sign of life if it crashed."""
        from datetime import datetime

        took = self.status().get("t")
        if state not in (RUNNING, CRASHED) and isinstance(took, int):
            return max(0, took) / 1e9
        try:
            started = datetime.fromisoformat(str(self.about.get("started"))).timestamp()
        except (ValueError, OverflowError):
            return 0.0
        return max(0.0, _now_s() - started if state == RUNNING else self._last_sign_s() - started)

    def summary(self) -> JobSummary:
        """Returns the job as a list of jobs shows it."""
        state = self.state
        status = self.status()
        about = self.about
        paths = about.get("paths")
        words = [text_of(about.get(word)) for word in ("verb", "name")]
        words += map(text_of, paths if isinstance(paths, list) else ())
        pid = about.get("pid")
        return JobSummary(
            self.id,
            state,
            " ".join(word for word in words if word) or "?",
            text_of(about.get("started")),
            round(self.elapsed_s(state), 3),
            _tasks(status.get("tasks")),
            text_of(about.get("output")),
            text_of(status.get("error")),
            pid if isinstance(pid, int) else 0,
        )

    # ---- logs ------------------------------------------------------------------------------

    def log_workers(self) -> list[str]:
        """Returns the names of the workers that have a log, in order."""
        try:
            names = sorted(os.listdir(os.path.join(self.folder, LOGS.encode())))
        except OSError:
            return []
        unescaped = (_ESCAPED.sub(lambda found: bytes([int(found[1], 16)]), name) for name in names)
        return [os.fsdecode(name.removesuffix(LOG_END)) for name in unescaped if name.endswith(LOG_END)]

    def log_size(self, worker: str) -> int:
        """Returns the bytes of a worker's log; 0 if it has none, or if something else is there."""
        with contextlib.suppress(OSError):
            found = os.lstat(self._log(worker))
            if stat.S_ISREG(found.st_mode):
                return found.st_size
            self._note(f"{LOGS}: the log of {shown(worker)} is not a file")
        return 0

    def read_log(self, worker: str, start: int, stop: int) -> Iterator[bytes]:
        """Yields a part of what a worker printed, in pieces, as far as it is there and can be read."""
        try:
            fd = open_plain_file(self._log(worker))
        except FileNotFoundError:
            return
        except OSError as error:
            self._note(f"{LOGS}: the log of {shown(worker)}: {error.strerror}")
            return
        try:
            while start < stop and (piece := os.pread(fd, min(READ_BYTES, stop - start), start)):
                yield piece
                start += len(piece)
        except OSError as error:
            self._note(f"{LOGS}: the log of {shown(worker)}, byte {start}: {error.strerror}")
        finally:
            os.close(fd)

    # ---- files -----------------------------------------------------------------------------

    def _log(self, worker: str) -> bytes:
        return os.path.join(self.folder, LOGS.encode(), log_name(worker))

    def _json(self, name: str) -> dict[str, Any]:
        path = os.path.join(self.folder, name.encode())
        try:
            fd = open_plain_file(path)
        except FileNotFoundError:
            return {}
        except OSError as error:
            if error.errno in TOO_MANY:  # no damage: a job that has succeeded would read as one that has crashed
                raise
            self._note(f"{name}: {error.strerror}")
            return {}
        try:
            content = msgspec.json.decode(os.read(fd, JSON_BYTES_MAX))
        except (*_UNDECODABLE, OSError):
            content = None
        finally:
            os.close(fd)
        if not isinstance(content, dict) or not _is_plausible(content):
            self._note(f"{name}: it does not parse")
            return {}
        return content

    def _lines(self) -> Iterator[bytes]:
        path = os.path.join(self.folder, EVENTS.encode())
        try:
            fd = open_plain_file(path)
        except OSError as error:
            self._note(f"{EVENTS}: {error.strerror}")
            return
        with open(fd, "rb") as file:
            while line := self._read_line(file):
                if line.endswith(b"\n"):  # otherwise it is torn, or is being written just now
                    yield line

    def _read_line(self, file: BufferedReader) -> bytes:
        try:
            return file.readline(LINE_BYTES_MAX)
        except OSError as error:
            self._note(f"{EVENTS}: {error.strerror}")
            return b""

    def _last_sign_s(self) -> float:
        times = [0.0]
        for name in (JOB, STATUS, EVENTS):
            with contextlib.suppress(OSError):
                times.append(os.lstat(os.path.join(self.folder, name.encode())).st_mtime)
        return max(times)

    def _note(self, what: str) -> None:
        if what not in self.damage:
            self.damage.append(what)


def list_jobs(limit: int | None = None) -> list[JobSummary]:
    """Returns all records, or the newest ``limit``; the newest is the last. One that is removed meanwhile is left out.

    Raises:
        InputError: the folder of records cannot be read.
    """
    jobs = [StoredJob(identity, folder) for identity, folder in _records()[-(limit or 0) :]]
    found = [(job.summary(), job.folder) for job in jobs]
    return [summary for summary, folder in found if os.path.isdir(folder)]


def find_job(wanted: str) -> StoredJob:
    """Returns the job whose ID, or the last part of it, begins with ``wanted``. ``last`` is the newest job.

    Raises:
        UsageError: there is no such job, or more than one.
        InputError: the folder of records cannot be read.
    """
    if ID.fullmatch(wanted) and (job := job_by_id(wanted)) is not None:  # the service may have 100,000
        return job
    records = _records()
    if not records:
        raise UsageError(f"no job {shown(wanted)}: the history in {shown(_root())} is empty")
    if wanted == LAST:
        return StoredJob(*records[-1])
    found = [record for record in records if wanted and record[0].startswith(wanted)]
    found = found or [record for record in records if wanted and record[0].rpartition("-")[2].startswith(wanted)]
    if not found:
        raise UsageError(f"no job {shown(wanted)}: 'mrcore jobs list' shows all jobs; 'last' is the newest")
    if len(found) > 1:
        names = ", ".join(identity for identity, _ in found[-NAMED_MAX:])
        more = "" if len(found) <= NAMED_MAX else f"{len(found)} jobs, the newest of them "
        raise UsageError(f"more than one job {shown(wanted)}: {more}{names}: give more of its ID")
    return StoredJob(*found[0])


def job_by_id(identity: str) -> StoredJob | None:
    """Returns the job with this whole ID; None if it has no record."""
    folders = [os.path.join(root, identity.encode()) for root in _roots()] if ID.fullmatch(identity) else []
    return next((StoredJob(identity, one) for one in folders if os.path.isdir(one) and not os.path.islink(one)), None)


def text_of(value: object) -> str:
    """Returns a value of a record as text; empty if there is none."""
    return "" if value is None else value if isinstance(value, str) else str(value)


def _root() -> bytes:
    with reading(b"the home folder"):
        return jobs_folder()


def _roots() -> tuple[bytes, bytes]:
    return _root(), served_folder()


def _records() -> list[tuple[str, bytes]]:
    found: list[tuple[str, bytes]] = []
    for root in _roots():
        with reading(root):
            found += [(identity, os.path.join(root, identity.encode())) for identity in record_ids(root)]
    return sorted(found)


def _decode_event(line: bytes) -> Event | None:
    try:
        content = msgspec.json.decode(line)
    except _UNDECODABLE:
        return None
    if not isinstance(content, dict) or not _is_plausible(content):
        return None
    t_ns = content.pop("t", None)
    name = content.pop("event", None)
    return Event(t_ns, name, content) if type(t_ns) is int and t_ns >= 0 and isinstance(name, str) else None


def _is_plausible(value: object) -> bool:
    """Whether a value is fit for arithmetic and printing: no number is too large, and it is not nested too deeply."""
    level = [value]
    for _ in range(DEPTH_MAX):
        below = list[object]()
        for one in level:
            if isinstance(one, int) and abs(one) >= NUMBER_MAX:
                return False
            if isinstance(one, dict | list):
                below += one.values() if isinstance(one, dict) else one
        if not below:
            return True
        level = below
    return False


def _tasks(value: object) -> dict[str, tuple[int, int]]:
    pairs = value.items() if isinstance(value, dict) else ()
    return {
        name: (min(counts[0], counts[1]), counts[1])  # a task is committed again if its output was lost
        for name, counts in pairs
        if isinstance(counts, list) and len(counts) == 2 and all(type(count) is int for count in counts)
    }


def _now_s() -> float:
    import time

    return time.time()
