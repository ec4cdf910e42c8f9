"""Reads the records of jobs: while the jobs run, after their end, and after a crash.

The reader trusts nothing in a record: a corrupt, torn or missing file is treated as empty, and :attr:`StoredJob.damage`
lists the problems. Only the lock of a record shows whether its job is running.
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
from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.storage.filesystem.files import TOO_MANY_FILES_ERRNOS, reading, writing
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
    from collections.abc import Iterator, Mapping
    from io import BufferedReader
    from typing import Any

RUNNING = "running"
CRASHED = "crashed"
LAST = "last"
JSON_BYTES_MAX = 16 << 20  # a command line alone may take 2 MiB
LINE_BYTES_MAX = 16 << 20
READ_BYTES = 1 << 20
NAMED_MAX = 5  # the maximum number of job IDs in an error message
NUMBER_MAX = 1 << 96  # a larger number is corrupt, and could be too large to compute with or print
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
    """One row of the job list."""

    id: str
    state: str  # running, crashed, or an outcome
    what: str
    started: str  # ISO 8601 with its zone
    elapsed_s: float
    tasks: dict[str, tuple[int, int]]  # phase name -> (committed tasks, total tasks)
    output: str
    error: str
    pid: int


class StoredJob:
    """Reads the history record of one job.

    Attributes:
        id: the job ID.
        folder: the path of the record's directory.
        damage: descriptions of the read problems found so far.
    """

    def __init__(self, identity: str, folder: bytes) -> None:
        self.id = identity
        self.folder = folder
        self.damage: list[str] = []

    @property
    def state(self) -> str:
        """``running``, ``crashed``, or how the job ended, as of now."""
        if is_locked(self.folder):  # checked first, because a job writes its outcome before it releases the lock
            return RUNNING
        outcome = self.status().get("outcome")
        if outcome == DETACHED and os.path.lexists(os.path.join(self.folder, CANCEL.encode())):
            return "cancelled"
        return outcome if isinstance(outcome, str) and outcome in OUTCOMES else CRASHED

    @cached_property
    def about(self) -> dict[str, Any]:
        """The content of ``job.json``: the metadata recorded when the job began."""
        return self._json(JOB)

    def status(self) -> dict[str, Any]:
        """Returns the latest progress and the outcome from ``status.json``, or an empty dict if there is none yet."""
        return self._json(STATUS)

    def events(self) -> Iterator[Event]:
        """Yields the job's events in order, skipping invalid lines such as a last line torn by a crash."""
        invalid_lines = 0
        for line in self._lines():
            event = _decode_event(line)
            if event is None:
                invalid_lines += 1
            else:
                yield event
        if invalid_lines:
            self._record_damage(f"{EVENTS}: {invalid_lines} lines do not parse")

    def open(self, name: bytes) -> int:
        """Opens a regular file of the record for reading. The caller owns the descriptor.

        Raises:
            OSError: the file is missing or is not a regular file.
        """
        return open_plain_file(os.path.join(self.folder, name))

    def request_cancel(self) -> None:
        """Requests cancellation by creating a file that the job polls for four times a second.

        Raises:
            OutputExistsError, DiskFullError: the file cannot be written.
        """
        path = os.path.join(self.folder, CANCEL.encode())
        with writing(path):
            os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600))

    def elapsed_s(self, state: str) -> float:
        """Returns the job's duration in seconds: up to now if it is running, or to its last write if it crashed."""
        from datetime import datetime

        duration_ns = self.status().get("t")
        if state not in (RUNNING, CRASHED) and isinstance(duration_ns, int):
            return max(0, duration_ns) / 1e9
        try:
            started = datetime.fromisoformat(str(self.about.get("started"))).timestamp()
        except ValueError, OverflowError:
            return 0.0
        return max(0.0, _now_s() - started if state == RUNNING else self._last_write_time_s() - started)

    def summary(self) -> JobSummary:
        """Returns the job's row for the job list."""
        state = self.state
        status = self.status()
        metadata = self.about
        paths = metadata.get("paths")
        words = [text_of(metadata.get(word)) for word in ("verb", "name")]
        words += map(text_of, paths if isinstance(paths, list) else ())
        pid = metadata.get("pid")
        return JobSummary(
            self.id,
            state,
            " ".join(word for word in words if word) or "?",
            text_of(metadata.get("started")),
            round(self.elapsed_s(state), 3),
            _tasks(status.get("tasks")),
            text_of(metadata.get("output")),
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
        unescaped = (_ESCAPED.sub(lambda match: bytes([int(match[1], 16)]), name) for name in names)
        return [os.fsdecode(name.removesuffix(LOG_END)) for name in unescaped if name.endswith(LOG_END)]

    def log_size(self, worker: str) -> int:
        """Returns the size of a worker's log in bytes, or 0 if it is missing or not a regular file."""
        with contextlib.suppress(OSError):
            status = os.lstat(self._log_path(worker))
            if stat.S_ISREG(status.st_mode):
                return status.st_size
            self._record_damage(f"{LOGS}: the log of {shown(worker)} is not a file")
        return 0

    def read_log(self, worker: str, start: int, stop: int) -> Iterator[bytes]:
        """Yields bytes ``[start, stop)`` of a worker's log in blocks, stopping early at its end or on a read error."""
        try:
            fd = open_plain_file(self._log_path(worker))
        except FileNotFoundError:
            return
        except OSError as error:
            self._record_damage(f"{LOGS}: the log of {shown(worker)}: {error.strerror}")
            return
        try:
            while start < stop and (piece := os.pread(fd, min(READ_BYTES, stop - start), start)):
                yield piece
                start += len(piece)
        except OSError as error:
            self._record_damage(f"{LOGS}: the log of {shown(worker)}, byte {start}: {error.strerror}")
        finally:
            os.close(fd)

    # ---- files -----------------------------------------------------------------------------

    def _log_path(self, worker: str) -> bytes:
        return os.path.join(self.folder, LOGS.encode(), log_name(worker))

    def _json(self, name: str) -> dict[str, Any]:
        """Returns the object in a JSON file of the record, or an empty dict if the file is missing or invalid."""
        path = os.path.join(self.folder, name.encode())
        try:
            fd = open_plain_file(path)
        except FileNotFoundError:
            return {}
        except OSError as error:
            # Not corruption; ignoring it would make a successful job appear crashed.
            if error.errno in TOO_MANY_FILES_ERRNOS:
                raise
            self._record_damage(f"{name}: {error.strerror}")
            return {}
        try:
            content = msgspec.json.decode(os.read(fd, JSON_BYTES_MAX))
        except (*_UNDECODABLE, OSError):
            content = None
        finally:
            os.close(fd)
        if not isinstance(content, dict) or not _is_plausible(content):
            self._record_damage(f"{name}: it does not parse")
            return {}
        return content

    def _lines(self) -> Iterator[bytes]:
        """Yields the complete lines of the event file."""
        path = os.path.join(self.folder, EVENTS.encode())
        try:
            fd = open_plain_file(path)
        except OSError as error:
            self._record_damage(f"{EVENTS}: {error.strerror}")
            return
        with open(fd, "rb") as file:
            while line := self._read_line(file):
                if line.endswith(b"\n"):  # otherwise the line is torn, or still being written
                    yield line

    def _read_line(self, file: BufferedReader) -> bytes:
        try:
            return file.readline(LINE_BYTES_MAX)
        except OSError as error:
            self._record_damage(f"{EVENTS}: {error.strerror}")
            return b""

    def _last_write_time_s(self) -> float:
        times = [0.0]
        for name in (JOB, STATUS, EVENTS):
            with contextlib.suppress(OSError):
                times.append(os.lstat(os.path.join(self.folder, name.encode())).st_mtime)
        return max(times)

    def _record_damage(self, problem: str) -> None:
        if problem not in self.damage:
            self.damage.append(problem)


def list_jobs(limit: int | None = None) -> list[JobSummary]:
    """Returns summaries of all jobs, or of the newest ``limit``, oldest first. Records removed meanwhile are skipped.

    Raises:
        InputError: the history directory cannot be read.
    """
    jobs = [StoredJob(identity, folder) for identity, folder in _records()[-(limit or 0) :]]
    summaries = [(job.summary(), job.folder) for job in jobs]
    return [summary for summary, folder in summaries if os.path.isdir(folder)]


def find_job(prefix: str) -> StoredJob:
    """Returns the job whose ID, or the last part of its ID, starts with ``prefix``. ``last`` selects the newest job.

    Raises:
        UsageError: no job matches, or more than one.
        InputError: the history directory cannot be read.
    """
    # Avoid listing the records, of which the service may have 100,000.
    if ID.fullmatch(prefix) and (job := job_by_id(prefix)) is not None:
        return job
    records = _records()
    if not records:
        raise UsageError(f"no job {shown(prefix)}: the history in {shown(_root())} is empty")
    if prefix == LAST:
        return StoredJob(*records[-1])
    matches = [record for record in records if prefix and record[0].startswith(prefix)]
    matches = matches or [record for record in records if prefix and record[0].rpartition("-")[2].startswith(prefix)]
    if not matches:
        raise UsageError(f"no job {shown(prefix)}: 'mrcore jobs list' shows all jobs; 'last' is the newest")
    if len(matches) > 1:
        names = ", ".join(identity for identity, _ in matches[-NAMED_MAX:])
        count_text = "" if len(matches) <= NAMED_MAX else f"{len(matches)} jobs, of which the newest are "
        raise UsageError(f"more than one job matches {shown(prefix)}: {count_text}{names}: give more of its ID")
    return StoredJob(*matches[0])


def job_by_id(job_id: str) -> StoredJob | None:
    """Returns the job with exactly this ID, or None if it has no record."""
    folders = [os.path.join(root, job_id.encode()) for root in _roots()] if ID.fullmatch(job_id) else []
    return next(
        (StoredJob(job_id, folder) for folder in folders if os.path.isdir(folder) and not os.path.islink(folder)), None
    )


def report_in_history(output: str, counters: Mapping[str, int]) -> bytes:
    """Returns the report directory in the newest record of a job with this output and these counters; else empty."""
    with contextlib.suppress(MrcoreError):  # the history cannot be read
        for job_id, folder in reversed(_records()):
            job = StoredJob(job_id, folder)
            if job.about.get("output") == output and (status := job.status()).get("counters") == counters:
                report = os.fsencode(text_of(status.get("report")))
                return report if os.path.isdir(report) else b""
    return b""


def text_of(value: object) -> str:
    """Returns a field of a record as text, or an empty string for None."""
    return "" if value is None else value if isinstance(value, str) else str(value)


def _root() -> bytes:
    with reading(b"the home folder"):
        return jobs_folder()


def _roots() -> tuple[bytes, bytes]:
    """Returns the history directories of locally started jobs and of the service's jobs."""
    return _root(), served_folder()


def _records() -> list[tuple[str, bytes]]:
    """Returns the ID and directory of every record, oldest first."""
    records: list[tuple[str, bytes]] = []
    for root in _roots():
        with reading(root):
            records += [(job_id, os.path.join(root, job_id.encode())) for job_id in record_ids(root)]
    return sorted(records)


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
    """Returns whether a JSON value is safe to compute with and print: no huge integers and no deep nesting."""
    level = [value]
    for _ in range(DEPTH_MAX):
        next_level = list[object]()
        for item in level:
            if isinstance(item, int) and abs(item) >= NUMBER_MAX:
                return False
            if isinstance(item, dict | list):
                next_level += item.values() if isinstance(item, dict) else item
        if not next_level:
            return True
        level = next_level
    return False


def _tasks(value: object) -> dict[str, tuple[int, int]]:
    """Returns the committed and total task counts by phase from a status field, skipping invalid entries."""
    pairs = value.items() if isinstance(value, dict) else ()
    return {
        name: (min(counts[0], counts[1]), counts[1])  # a task is committed again if its output was lost
        for name, counts in pairs
        if isinstance(counts, list) and len(counts) == 2 and all(type(count) is int for count in counts)
    }


def _now_s() -> float:
    import time

    return time.time()
