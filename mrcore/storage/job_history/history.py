"""Writes the record of a running job, which ``mrcore jobs`` and ``mrcore trace`` read during and after the job.

The driver of a job calls this module from one thread. A record is a history, not a journal: mrcore does not sync it, no
job depends on it, and what cannot be written is left out. :mod:`mrcore.storage.job_history.history_files` decides where
the files are and removes old ones; :mod:`mrcore.storage.job_history.history_reader` reads them.
"""

from __future__ import annotations

import contextlib
import os
import time

import msgspec

from mrcore.base.ids import parse_attempt, parse_step
from mrcore.errors import plain_text, reason
from mrcore.storage.filesystem.files import PRIVATE, write_atomically, write_fully
from mrcore.storage.filesystem.locks import release_lock
from mrcore.storage.job_history.history_files import (
    CANCEL,
    EVENTS,
    JOB,
    LOGS,
    STATUS,
    jobs_folder,
    log_name,
    make_folders,
    new_id,
    prune_often,
    take_lock,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Self

FORMAT = "mrcore-job"
VERSION = 5
BUFFER_BYTES = 64 << 10
DETACHED = "detached"
OUTCOMES = ("succeeded", "failed", "cancelled", "interrupted", DETACHED)

_NEW_TRIES = 10  # tries to find a name that no other job of the same microsecond has


class JobRecord:
    """The record of one job: a folder of its own, whose lock the job holds until :meth:`end` or its death.

    Attributes:
        id: digits, letters a to f and ``-``; sorts by the time the job began.
        folder: its path.
    """

    events_bytes_max = 64 << 20
    buffer_age_ns = 500_000_000
    status_interval_ns = 1_000_000_000

    def __init__(self, identity: str, folder: bytes, lock: int, events: int) -> None:
        """Called by :meth:`begin`. The record owns both descriptors from then on."""
        self.id = identity
        self.folder = folder
        self._lock = lock
        self._events = events
        self._began_ns = time.monotonic_ns()
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._waiting_since_ns = 0
        self._written_bytes = 0
        self._progress: dict[str, object] = {}
        self._phases: dict[object, list[int]] = {}  # by step and stage: the entry of _tasks that counts its tasks
        self._tasks: dict[str, list[int]] = {}  # by the name of a phase: committed tasks, and all
        self._changed = False
        self._status_due_ns = 0
        self._wrong = ""  # why events are no longer written

    @classmethod
    def begin(cls, about: dict[str, object]) -> JobRecord | None:
        """Makes the record of a job that is about to run, and removes old ones.

        Args:
            about: the content of ``job.json``; ``bytes`` are paths. ``pid`` and ``started`` are added if they are
                missing.

        Returns:
            The record; None if the folder for records cannot be made or written.
        """
        record = None
        try:
            root = jobs_folder()
            make_folders(root)
            prune_often(root)
            record = cls._make(root)
            record._publish(root, about)
        except OSError:  # by design, see _tried: a job whose record has no place runs without one
            if record is not None:
                record._close()
            return None
        return record

    @classmethod
    def _make(cls, root: bytes) -> JobRecord:
        for more in reversed(range(_NEW_TRIES)):
            identity = new_id()
            folder = os.path.join(root, b"." + identity.encode())
            if os.path.lexists(os.path.join(root, identity.encode())):
                continue
            try:
                os.mkdir(folder, 0o700)
                break
            except FileExistsError:
                if not more:
                    raise
        return cls._open(identity, folder)

    @classmethod
    def _open(cls, identity: str, folder: bytes) -> Self:
        lock = take_lock(folder)
        try:
            os.mkdir(os.path.join(folder, LOGS.encode()), 0o700)
            flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
            return cls(identity, folder, lock, os.open(os.path.join(folder, EVENTS.encode()), flags, 0o600))
        except BaseException:
            os.close(lock)
            raise

    def _publish(self, root: bytes, about: dict[str, object]) -> dict[str, object]:
        """Writes ``job.json`` and gives the hidden folder its name; returns what it has written."""
        known = {"format": FORMAT, "version": VERSION, "id": self.id, "pid": os.getpid(), "started": _now()} | about
        self._replace(JOB, known)
        os.rename(self.folder, target := os.path.join(root, self.id.encode()))
        self.folder = target
        return known

    def say(self, event: str, /, **fields: object) -> None:
        """Writes an event, with the nanoseconds since the job began as ``t``. It may wait for :meth:`tick`.

        Cost: two microseconds, and a write for every 64 KiB. After ``events_bytes_max`` bytes, the record gets one more
        event, ``left_out``, and then no others.

        The method also counts tasks by the events ``phase`` and ``end``, because the progress shows how many are done.
        """
        if event in ("phase", "end"):
            self._count(event, fields)
        if self._events < 0:
            return
        now = time.monotonic_ns()
        line = encode_line({"t": now - self._began_ns, "event": event, **fields})
        self._written_bytes += len(line)
        if self._written_bytes > self.events_bytes_max:
            line = encode_line({"t": now - self._began_ns, "event": "left_out", "bytes_max": self.events_bytes_max})
        if not self._waiting:
            self._waiting_since_ns = now
        self._waiting.append(line)
        self._waiting_bytes += len(line)
        if self._waiting_bytes >= BUFFER_BYTES or now - self._waiting_since_ns >= self.buffer_age_ns:
            self._tried(self._flush)
        if self._written_bytes > self.events_bytes_max:
            self._tried(self._flush)
            self._stop_events()

    def now_ns(self) -> int:
        """Returns the nanoseconds since the job began. A caller who keeps them gives them to :meth:`say` as ``t``."""
        return time.monotonic_ns() - self._began_ns

    def _count(self, event: str, fields: dict[str, object]) -> None:
        if event == "phase":
            tasks = fields.get("tasks")
            counts = self._tasks.setdefault(str(fields.get("name")), [0, 0])
            counts[1] += tasks if isinstance(tasks, int) else 0
            self._phases[parse_step(str(fields.get("step"))), fields.get("stage")] = counts
        elif fields.get("outcome") == "committed":
            attempt = parse_attempt(str(fields.get("attempt")))
            phase = parse_step(attempt.job), attempt.stage
            if phase in self._phases:
                self._phases[phase][0] += 1
        self._changed = True

    def progress(self, **fields: object) -> None:
        """Updates the numbers for ``mrcore jobs``, which :meth:`tick` writes. Numbers that are not named stay."""
        self._progress.update(fields)
        self._changed = True

    def tick(self) -> None:
        """Writes events that are half a second old, and once a second the progress if it has changed.

        To be called several times a second.
        """
        now = time.monotonic_ns()
        if self._waiting and now - self._waiting_since_ns >= self.buffer_age_ns:
            self._tried(self._flush)
        if self._changed and now >= self._status_due_ns and self._lock >= 0:
            self._status_due_ns = now + self.status_interval_ns
            self._changed = False
            self._tried(lambda: self._write_status({}))

    def log_file(self, worker: str) -> bytes:
        """Returns the path for a worker's standard output and error. It is to be opened with O_APPEND and mode 0600."""
        return os.path.join(self.folder, LOGS.encode(), log_name(worker))

    def cancel_wanted(self) -> bool:
        """Whether ``mrcore jobs cancel`` has asked for the end of the job. Cost: one system call."""
        return os.path.lexists(os.path.join(self.folder, CANCEL.encode()))

    def end(self, outcome: str, error: str = "", **fields: object) -> None:
        """Writes how the job ended, and releases the lock. Later events are lost, and a second call does nothing.

        Args:
            outcome: one of ``OUTCOMES``.
            fields: more for ``status.json``: ``counters``, and whatever else readers need to know of the whole job.
        """
        assert outcome in OUTCOMES, outcome
        if self._lock < 0:
            return
        try:
            self._tried(self._flush)
            self._tried(lambda: self._write_status({"outcome": outcome, "error": error, "ended": _now()} | fields))
        finally:
            self._close()

    # ---- files -----------------------------------------------------------------------------

    def _tried(self, write: Callable[[], None]) -> None:
        """Calls a function that writes. An OSError of it ends the events, but not the job.

        The method swallows the error, because a full disk under the home folder must not end a job of hours that writes
        elsewhere. ``status.json`` shows the error, if it can be written. Events stop at the first error, because events
        after a torn line would only confuse.
        """
        try:
            write()
        except OSError as error:
            self._wrong = self._wrong or reason(error)
            self._stop_events()

    def _flush(self) -> None:
        lines = self._waiting
        self._waiting = []
        self._waiting_bytes = 0
        if lines and self._events >= 0:
            write_fully(self._events, b"".join(lines))

    def _write_status(self, more: dict[str, object]) -> None:
        wrong = {"history_error": self._wrong} if self._wrong else {}
        tasks = {"tasks": self._tasks} if self._tasks else {}
        self._replace(STATUS, {"t": time.monotonic_ns() - self._began_ns} | tasks | self._progress | wrong | more)

    def _replace(self, name: str, content: dict[str, object]) -> None:
        path = os.path.join(self.folder, name.encode())
        write_atomically(path, msgspec.json.encode(_plain(content)) + b"\n", sync=False, mode=PRIVATE)

    def _stop_events(self) -> None:
        fd = self._events
        self._events = -1
        self._waiting = []
        self._waiting_bytes = 0
        if fd >= 0:
            os.close(fd)

    def _close(self) -> None:
        self._stop_events()
        lock = self._lock
        self._lock = -1
        if lock >= 0:
            with contextlib.suppress(OSError):  # the descriptor is closed either way
                release_lock(lock)


def encode_line(content: dict[str, object]) -> bytes:
    """Returns the content as one line of JSON with its LF. Text in it that UTF-8 cannot encode is escaped."""
    if bytes not in map(type, content.values()):  # msgspec would write them as base64
        try:
            return msgspec.json.encode(content) + b"\n"
        except (TypeError, ValueError):  # ValueError: a lone surrogate; TypeError: JSON has no form for a value
            pass
    return msgspec.json.encode(_plain(content)) + b"\n"


def _plain(value: object) -> object:
    if isinstance(value, dict):
        return {plain_text(str(key)): _plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item) for item in value]
    if isinstance(value, bytes):
        return value.decode("utf-8", "backslashreplace")
    if value is None or isinstance(value, bool | int | float):
        return value
    return plain_text(str(value))


def _now() -> str:
    """Returns the wall-clock time with its zone, as in ISO 8601."""
    seconds, rest_ns = divmod(time.time_ns(), 1_000_000_000)
    return time.strftime(f"%Y-%m-%dT%H:%M:%S.{rest_ns // 1_000_000:03d}%z", time.localtime(seconds))
