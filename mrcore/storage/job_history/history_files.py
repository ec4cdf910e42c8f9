"""Names the records of jobs, locks them, and removes the oldest ones when there are too many.

``docs/reference/formats/history.md`` describes the files. A record is a directory ``ID`` under
``$XDG_STATE_HOME/mrcore/jobs``. A job creates it under the hidden name ``.ID``, and renames it once it holds the lock.
The OS releases the lock of a dead process, so a visible record is locked exactly while its job is running. To remove a
record, mrcore takes its lock, hides it again, and then deletes it, so that readers never see a partial record. Only one
process removes records at a time.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import time

from mrcore.errors import plain_text
from mrcore.storage.filesystem.files import is_file_locked
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.ownership import why_not_own
from mrcore.storage.filesystem.removal import remove_tree

JOBS_MAX = 200
BYTES_MAX = 512 << 20
MEASURE_INTERVAL_S = 60
HIDDEN_OLD_S = 60
"""The age after which a hidden directory counts as abandoned, rather than as a record being created."""

LOG_END = b".log"
_NAME_MAX = 100  # a worker's escaped name is truncated to this many bytes
_UNSAFE_NAME_BYTE = re.compile(rb"[^A-Za-z0-9_-]")

ID = re.compile(r"[0-9]{8}-[0-9]{6}-[0-9a-f]{6}")
LOCK = "lock"
JOB = "job.json"
STATUS = "status.json"
EVENTS = "events.jsonl"
CANCEL = "cancel"
LOGS = "logs"
PRUNED = ".pruned"
"""The lock file for removing records. Its modification time is when the sizes of all records were last measured."""


def jobs_folder() -> bytes:
    """Returns ``$XDG_STATE_HOME/mrcore/jobs``, using ``~/.local/state`` if the variable is not an absolute path.

    Raises:
        FileNotFoundError: there is no home directory either.
    """
    state = os.environ.get("XDG_STATE_HOME", "")
    if not os.path.isabs(state):
        home = os.path.expanduser("~") if os.environ.get("HOME", "/") else ""
        if not os.path.isabs(home):
            raise FileNotFoundError("no home directory: set XDG_STATE_HOME to a directory")
        state = os.path.join(home, ".local", "state")
    return os.fsencode(os.path.join(state, "mrcore", "jobs"))


def service_folder() -> bytes:
    """Returns the state directory of ``mrcore serve``. Raises as :func:`jobs_folder` does."""
    return os.path.join(os.path.dirname(jobs_folder()), b"service")


def served_folder() -> bytes:
    """Returns the directory with the records of the service's jobs. Only the service removes these."""
    return os.path.join(service_folder(), b"jobs")


def make_folders(path: bytes) -> None:
    """Creates a directory and its parents, private to their owner. Costs one system call if it already exists."""
    try:
        os.mkdir(path, 0o700)
    except FileExistsError:
        return
    except FileNotFoundError:
        make_folders(os.path.dirname(path))
        os.mkdir(path, 0o700)


def new_id() -> str:
    """Returns an ID for a job: date and time in UTC, then microseconds and a random digit in hexadecimal.

    So IDs sort by the time when their jobs began.
    """
    now_us = time.time_ns() // 1000
    timestamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime(now_us // 1_000_000))
    return f"{timestamp}-{now_us % 1_000_000 << 4 | os.urandom(1)[0] & 15:06x}"


def record_ids(root: bytes) -> list[str]:
    """Returns the IDs of the records in a directory, oldest first. A missing directory has none.

    Raises:
        OSError: the directory cannot be listed.
    """
    return [name for name in _folders(root) if ID.fullmatch(name)]


def _folders(root: bytes) -> list[str]:
    """Returns the sorted names of the subdirectories of ``root``, or an empty list if it does not exist."""
    try:
        with os.scandir(os.fsdecode(root)) as entries:
            return sorted([entry.name for entry in entries if entry.is_dir(follow_symlinks=False)])
    except FileNotFoundError:
        return []


def log_name(worker: str) -> bytes:
    """Returns the name of a worker's log. Letters, digits, ``_`` and ``-`` stay, and other bytes become ``%XX``."""
    return (
        _UNSAFE_NAME_BYTE.sub(lambda match: b"%%%02X" % match[0][0], plain_text(worker).encode())[:_NAME_MAX] + LOG_END
    )


def take_lock(folder: bytes) -> int:
    """Creates and locks the lock file of a new record. Returns its descriptor, which is closed on exec."""
    fd = os.open(os.path.join(folder, LOCK.encode()), os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC, 0o600)
    try:
        lock_file(fd)
    except BaseException:
        os.close(fd)
        raise
    return fd


def is_locked(folder: bytes) -> bool:
    """Returns whether a record is locked, which means that its job is running. A missing lock file is unlocked."""
    return is_file_locked(os.path.join(folder, LOCK.encode()))


def prune_at_job_start(root: bytes) -> None:
    """Removes old records when a job starts: always by count, and by size once per ``MEASURE_INTERVAL_S``.

    Measuring 200 records takes 10 ms or more, which would be noticeable in a short job.

    Raises:
        OSError: the directory cannot be listed or written.
    """
    try:
        due = abs(time.time() - os.stat(os.path.join(root, PRUNED.encode())).st_mtime) > MEASURE_INTERVAL_S
    except FileNotFoundError:
        due = True
    prune(root, bytes_max=BYTES_MAX if due else None)


def prune(root: bytes, jobs_max: int = JOBS_MAX, bytes_max: int | None = BYTES_MAX) -> None:
    """Removes the oldest records until their count and total size are within the limits.

    The records of running jobs count toward the limits, but are never removed. Records that cannot be removed are
    skipped. Symbolic links are not followed. Does nothing while another process is removing records.

    Args:
        bytes_max: the limit on the total size, or None to neither limit nor measure it.

    Raises:
        OSError: the directory cannot be listed or written.
    """
    fd = os.open(os.path.join(root, PRUNED.encode()), os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        lock_file(fd)
        if bytes_max is not None:
            os.utime(fd)
        _prune(root, jobs_max, bytes_max)
    except BlockingIOError:
        return
    finally:
        os.close(fd)


def swept_ids(root: bytes) -> list[str]:
    """Returns the record IDs, oldest first, and removes the hidden directories that dead processes left."""
    names = _folders(root)
    for name in names:
        if name[:1] == "." and ID.fullmatch(name[1:]):
            _sweep(os.path.join(root, name.encode()))
    return [name for name in names if ID.fullmatch(name)]


def _prune(root: bytes, jobs_max: int, bytes_max: int | None) -> None:
    """Removes the oldest records of finished jobs until both limits are met. The caller holds the pruning lock."""
    names = swept_ids(root)
    sizes = [0 if bytes_max is None else bytes_of(os.path.join(root, name.encode())) for name in names]
    job_count = len(names)
    total_size = sum(sizes)
    for name, record_size in zip(names, sizes, strict=True):
        if job_count <= jobs_max and total_size <= (bytes_max or 0):
            break
        if remove_record(root, name):
            job_count = job_count - 1
            total_size = total_size - record_size


def bytes_of(folder: bytes) -> int:
    """Returns the total size of a record's files. A file that disappears meanwhile counts as 0."""
    total = 0
    with contextlib.suppress(OSError), os.scandir(folder) as entries:
        for entry in entries:
            if entry.is_dir(follow_symlinks=False):
                total += bytes_of(entry.path)
            else:
                with contextlib.suppress(OSError):
                    total += entry.stat(follow_symlinks=False).st_size
    return total


def remove_record(root: bytes, name: str) -> bool:
    """Removes a record unless its job is running. Returns whether the record is gone."""
    folder = os.path.join(root, name.encode())
    hidden = os.path.join(root, b"." + name.encode())
    if not _is_own(folder):
        return False
    try:
        fd = os.open(os.path.join(folder, LOCK.encode()), os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
    except FileNotFoundError:
        fd = -1  # without a lock file, the job counts as not running
    except OSError:
        return False
    try:
        if fd >= 0:
            lock_file(fd)
        os.rename(folder, hidden)
    except OSError:  # the job is running, another process is testing the lock, or renaming is not allowed
        return not os.path.lexists(folder)
    finally:
        if fd >= 0:
            os.close(fd)
    remove_tree(hidden, ignore_errors=True)
    return True


def _sweep(hidden: bytes) -> None:
    """Removes a hidden directory whose process died while creating or removing a record."""
    with contextlib.suppress(OSError):
        if time.time() - os.lstat(hidden).st_mtime > HIDDEN_OLD_S and _is_own(hidden) and not is_locked(hidden):
            remove_tree(hidden, ignore_errors=True)


def _is_own(folder: bytes) -> bool:
    """Returns whether the current user owns a directory. This keeps root from removing other users' records."""
    try:
        status = os.lstat(folder)
    except OSError:
        return False
    return stat.S_ISDIR(status.st_mode) and not why_not_own(status, os.path.dirname(folder))
