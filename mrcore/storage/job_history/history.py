"""Writes the record of a running job, which ``mrcore jobs`` and ``mrcore trace`` read during and after the job.

The driver calls this module from a single thread. Unlike a journal, a record is best-effort: it is not synced, no job
depends on it, and data that cannot be written is dropped. :mod:`mrcore.storage.job_history.history_files` decides where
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
    prune_at_job_start,
    take_lock,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Self

FORMAT = "mrcore-job"
VERSION = 6
BUFFER_BYTES = 64 << 10
DETACHED = "detached"
OUTCOMES = ("succeeded", "failed", "cancelled", "interrupted", DETACHED)

_NEW_TRIES = 10  # attempts to find an unused ID, as jobs started in the same microsecond can collide


class JobRecord:
    """Writes the history of one job into a directory, which stays locked until :meth:`end` or the process dies.

    Attributes:
        id: the job ID, made of hexadecimal digits and ``-``. IDs sort by start time.
        folder: the path of the directory.
    """

    events_bytes_max = 64 << 20
    buffer_age_ns = 500_000_000
    status_interval_ns = 1_000_000_000

    def __init__(self, identity: str, folder: bytes, lock: int, events: int) -> None:
        """Takes ownership of the descriptors of the lock and the event file. Use :meth:`begin` to create a record."""
        self.id = identity
        self.folder = folder
        self._lock = lock
        self._events = events
        self._began_ns = time.monotonic_ns()
        self._buffered_lines: list[bytes] = []
        self._buffered_bytes = 0
        self._buffered_since_ns = 0
        self._written_bytes = 0
        self._progress: dict[str, object] = {}
        self._phases: dict[object, list[int]] = {}  # by step and stage: the entry of _tasks that counts its tasks
        self._tasks: dict[str, list[int]] = {}  # phase name -> [committed tasks, total tasks]
        self._changed = False
        self._status_due_ns = 0
        self._write_error = ""  # the first write error, after which events are dropped

    @classmethod
    def begin(cls, about: dict[str, object]) -> JobRecord | None:
        """Creates the record of a job that is about to run, and removes old records.

        Args:
            about: the content of ``job.json``, in which ``bytes`` values are paths. ``pid`` and ``started`` are added
                if they are missing.

        Returns:
            The record, or None if the history directory cannot be created or written.
        """
        record = None
        try:
            root = jobs_folder()
            make_folders(root)
            prune_at_job_start(root)
            record = cls._create_hidden(root)
            record._publish(root, about)
        except OSError:  # history is best-effort, so the job runs without a record
            if record is not None:
                record._close()
            return None
        return record

    @classmethod
    def _create_hidden(cls, root: bytes) -> JobRecord:
        """Returns a record with a new ID, in a hidden directory under ``root``."""
        for tries_left in reversed(range(_NEW_TRIES)):
            job_id = new_id()
            folder = os.path.join(root, b"." + job_id.encode())
            if os.path.lexists(os.path.join(root, job_id.encode())):
                continue
            try:
                os.mkdir(folder, 0o700)
                break
            except FileExistsError:
                if not tries_left:
                    raise
        return cls._open(job_id, folder)

    @classmethod
    def _open(cls, identity: str, folder: bytes) -> Self:
        """Creates the lock, log directory and event file in ``folder``, and returns the record that owns them."""
        lock = take_lock(folder)
        try:
            os.mkdir(os.path.join(folder, LOGS.encode()), 0o700)
            flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
            return cls(identity, folder, lock, os.open(os.path.join(folder, EVENTS.encode()), flags, 0o600))
        except BaseException:
            os.close(lock)
            raise

    def _publish(self, root: bytes, metadata: dict[str, object]) -> dict[str, object]:
        """Writes ``job.json``, renames the hidden directory to the job's ID, and returns the content written."""
        content = {
            "format": FORMAT,
            "version": VERSION,
            "id": self.id,
            "pid": os.getpid(),
            "started": _now(),
        } | metadata
        self._replace(JOB, content)
        os.rename(self.folder, target := os.path.join(root, self.id.encode()))
        self.folder = target
        return content

    def log_event(self, event: str, /, **fields: object) -> None:
        """Logs an event, with the nanoseconds since the job began as ``t``. It may stay buffered until :meth:`tick`.

        This costs two microseconds, plus one write per 64 KiB. After ``events_bytes_max`` bytes, a final ``left_out``
        event is written and all later events are dropped.

        The events ``phase`` and ``end`` also update the task counts in the job's progress.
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
        if not self._buffered_lines:
            self._buffered_since_ns = now
        self._buffered_lines.append(line)
        self._buffered_bytes += len(line)
        if self._buffered_bytes >= BUFFER_BYTES or now - self._buffered_since_ns >= self.buffer_age_ns:
            self._write_best_effort(self._flush)
        if self._written_bytes > self.events_bytes_max:
            self._write_best_effort(self._flush)
            self._stop_events()

    def now_ns(self) -> int:
        """Returns the nanoseconds since the job began, which the caller can pass to :meth:`log_event` as ``t``."""
        return time.monotonic_ns() - self._began_ns

    def _count(self, event: str, fields: dict[str, object]) -> None:
        """Updates a phase's total task count on a ``phase`` event, or its committed count on an ``end`` event."""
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
        """Updates the given progress fields, which :meth:`tick` writes for ``mrcore jobs``."""
        self._progress.update(fields)
        self._changed = True

    def tick(self) -> None:
        """Writes events that are half a second old, and once a second the progress if it has changed.

        To be called several times a second.
        """
        now = time.monotonic_ns()
        if self._buffered_lines and now - self._buffered_since_ns >= self.buffer_age_ns:
            self._write_best_effort(self._flush)
        if self._changed and now >= self._status_due_ns and self._lock >= 0:
            self._status_due_ns = now + self.status_interval_ns
            self._changed = False
            self._write_best_effort(lambda: self._write_status({}))

    def log_file(self, worker: str) -> bytes:
        """Returns the path for a worker's standard output and error. It is to be opened with O_APPEND and mode 0600."""
        return os.path.join(self.folder, LOGS.encode(), log_name(worker))

    def cancel_wanted(self) -> bool:
        """Returns whether ``mrcore jobs cancel`` has requested cancellation. Costs one system call."""
        return os.path.lexists(os.path.join(self.folder, CANCEL.encode()))

    def end(self, outcome: str, error: str = "", **fields: object) -> None:
        """Writes how the job ended, and releases the lock. Later events are lost, and a second call does nothing.

        Args:
            outcome: one of ``OUTCOMES``.
            fields: further job-wide entries for ``status.json``, such as ``counters``.
        """
        assert outcome in OUTCOMES, outcome
        if self._lock < 0:
            return
        try:
            self._write_best_effort(self._flush)
            self._write_best_effort(
                lambda: self._write_status({"outcome": outcome, "error": error, "ended": _now()} | fields)
            )
        finally:
            self._close()

    # ---- files -----------------------------------------------------------------------------

    def _write_best_effort(self, write: Callable[[], None]) -> None:
        """Calls ``write``. On an OSError, stops logging events but lets the job continue.

        A full disk under the home directory must not fail a job that has run for hours and writes elsewhere.
        ``status.json`` shows the error, if it can be written. Logging stops at the first error, because events after a
        torn line would be misleading.
        """
        try:
            write()
        except OSError as error:
            self._write_error = self._write_error or reason(error)
            self._stop_events()

    def _flush(self) -> None:
        lines = self._buffered_lines
        self._buffered_lines = []
        self._buffered_bytes = 0
        if lines and self._events >= 0:
            write_fully(self._events, b"".join(lines))

    def _write_status(self, extra_fields: dict[str, object]) -> None:
        error_field = {"history_error": self._write_error} if self._write_error else {}
        tasks = {"tasks": self._tasks} if self._tasks else {}
        self._replace(
            STATUS, {"t": time.monotonic_ns() - self._began_ns} | tasks | self._progress | error_field | extra_fields
        )

    def _replace(self, name: str, content: dict[str, object]) -> None:
        """Atomically replaces a JSON file of the record, without syncing it."""
        path = os.path.join(self.folder, name.encode())
        write_atomically(path, msgspec.json.encode(_json_safe(content)) + b"\n", sync=False, mode=PRIVATE)

    def _stop_events(self) -> None:
        """Closes the event file and discards buffered events."""
        fd = self._events
        self._events = -1
        self._buffered_lines = []
        self._buffered_bytes = 0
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
        except TypeError, ValueError:  # ValueError: a lone surrogate; TypeError: JSON has no form for a value
            pass
    return msgspec.json.encode(_json_safe(content)) + b"\n"


def _json_safe(value: object) -> object:
    """Returns a value that JSON can encode: bytes and unknown types become text, and invalid UTF-8 is escaped."""
    if isinstance(value, dict):
        return {plain_text(str(key)): _json_safe(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_json_safe(item) for item in value]
    if isinstance(value, bytes):
        return value.decode("utf-8", "backslashreplace")
    if value is None or isinstance(value, bool | int | float):
        return value
    return plain_text(str(value))


def _now() -> str:
    """Returns the wall-clock time with its zone, as in ISO 8601."""
    seconds, rest_ns = divmod(time.time_ns(), 1_000_000_000)
    return time.strftime(f"%Y-%m-%dT%H:%M:%S.{rest_ns // 1_000_000:03d}%z", time.localtime(seconds))
