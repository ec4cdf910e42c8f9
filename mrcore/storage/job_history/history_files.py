"""Names the records of jobs, locks them, and removes the oldest ones when there are too many.

``docs/reference/formats/history.md`` says what the files hold. A record is a folder ``ID`` under
``$XDG_STATE_HOME/mrcore/jobs``. A job makes it under a hidden name, ``.ID``, and renames it when it holds the lock. So
whoever sees ``ID`` can tell by the lock whether the job lives, because the system frees the lock of a dead process. To
remove a record, mrcore takes its lock, hides it again, and then empties it, so nobody ever reads half a record. Only
one process removes records at a time.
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
"""A hidden folder that is older than this is not a record that somebody is making."""

LOG_END = b".log"
_NAME_MAX = 100  # bytes of a worker's escaped name that are kept
_ODD = re.compile(rb"[^A-Za-z0-9_-]")

ID = re.compile(r"[0-9]{8}-[0-9]{6}-[0-9a-f]{6}")
LOCK = "lock"
JOB = "job.json"
STATUS = "status.json"
EVENTS = "events.jsonl"
CANCEL = "cancel"
LOGS = "logs"
PRUNED = ".pruned"
"""The process that removes records holds the lock of this file. Its time of change says when mrcore last added up the
sizes of all records."""


def jobs_folder() -> bytes:
    """Returns ``$XDG_STATE_HOME/mrcore/jobs``. If the variable is no absolute path, ``~/.local/state`` takes its place.

    Raises:
        FileNotFoundError: there is no home folder either.
    """
    state = os.environ.get("XDG_STATE_HOME", "")
    if not os.path.isabs(state):
        home = os.path.expanduser("~") if os.environ.get("HOME", "/") else ""
        if not os.path.isabs(home):
            raise FileNotFoundError("no home directory: set XDG_STATE_HOME to a directory")
        state = os.path.join(home, ".local", "state")
    return os.fsencode(os.path.join(state, "mrcore", "jobs"))


def service_folder() -> bytes:
    """Returns the state directory of ``mrcore serve``. Raises what :func:`jobs_folder` does."""
    return os.path.join(os.path.dirname(jobs_folder()), b"service")


def served_folder() -> bytes:
    """Returns the folder with the records of jobs that the service has accepted. Only the service removes these."""
    return os.path.join(service_folder(), b"jobs")


def make_folders(path: bytes) -> None:
    """Makes a folder and those above it, for its owner only. Cost: one system call if the folder exists."""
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
    begun = time.strftime("%Y%m%d-%H%M%S", time.gmtime(now_us // 1_000_000))
    return f"{begun}-{now_us % 1_000_000 << 4 | os.urandom(1)[0] & 15:06x}"


def record_ids(root: bytes) -> list[str]:
    """Returns the IDs of the records in a folder, oldest first; none if there is no such folder.

    Raises:
        OSError: the folder cannot be listed.
    """
    return [name for name in _folders(root) if ID.fullmatch(name)]


def _folders(root: bytes) -> list[str]:
    try:
        with os.scandir(root) as entries:
            return sorted(os.fsdecode(e.name) for e in entries if e.is_dir(follow_symlinks=False))
    except FileNotFoundError:
        return []


def log_name(worker: str) -> bytes:
    """Returns the name of a worker's log. Letters, digits, ``_`` and ``-`` stay, and other bytes become ``%XX``."""
    return _ODD.sub(lambda found: b"%%%02X" % found[0][0], plain_text(worker).encode())[:_NAME_MAX] + LOG_END


def take_lock(folder: bytes) -> int:
    """Makes and takes the lock of a new record. Returns its descriptor, which programs started later do not inherit."""
    fd = os.open(os.path.join(folder, LOCK.encode()), os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_CLOEXEC, 0o600)
    try:
        lock_file(fd)
    except BaseException:
        os.close(fd)
        raise
    return fd


def is_locked(folder: bytes) -> bool:
    """Whether the job of a record lives. It does not if there is no lock file."""
    return is_file_locked(os.path.join(folder, LOCK.encode()))


def prune_often(root: bytes) -> None:
    """Calls :func:`prune` at the start of a job: always by number, and once in ``MEASURE_INTERVAL_S`` by size as well.

    It takes 10 ms or more to learn the sizes of 200 records, which a short job would notice.

    Raises:
        OSError: the folder cannot be listed or written.
    """
    try:
        due = abs(time.time() - os.stat(os.path.join(root, PRUNED.encode())).st_mtime) > MEASURE_INTERVAL_S
    except FileNotFoundError:
        due = True
    prune(root, bytes_max=BYTES_MAX if due else None)


def prune(root: bytes, jobs_max: int = JOBS_MAX, bytes_max: int | None = BYTES_MAX) -> None:
    """Removes the oldest records if there are too many or they are too large together, but none whose job lives.

    The records of living jobs count too. What cannot be removed stays. Symbolic links are not followed. The function
    does nothing while another process removes records.

    Args:
        bytes_max: the limit for all files together; None: there is no limit, and the files are not measured.

    Raises:
        OSError: the folder cannot be listed or written.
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
    """Returns what :func:`record_ids` does, and removes hidden folders that dead processes have left."""
    names = _folders(root)
    for name in names:
        if name[:1] == "." and ID.fullmatch(name[1:]):
            _sweep(os.path.join(root, name.encode()))
    return [name for name in names if ID.fullmatch(name)]


def _prune(root: bytes, jobs_max: int, bytes_max: int | None) -> None:
    names = swept_ids(root)
    sizes = [0 if bytes_max is None else bytes_of(os.path.join(root, name.encode())) for name in names]
    jobs = len(names)
    size = sum(sizes)
    for name, its_size in zip(names, sizes, strict=True):
        if jobs <= jobs_max and size <= (bytes_max or 0):
            break
        if remove_record(root, name):
            jobs = jobs - 1
            size = size - its_size


def bytes_of(folder: bytes) -> int:
    """Returns the bytes of all files of a record. A file that disappears meanwhile counts as 0."""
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
    """Removes a record unless its job lives. Returns whether the record is gone."""
    folder = os.path.join(root, name.encode())
    hidden = os.path.join(root, b"." + name.encode())
    if not _is_own(folder):
        return False
    try:
        fd = os.open(os.path.join(folder, LOCK.encode()), os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
    except FileNotFoundError:
        fd = -1  # somebody removed the lock file, so nothing shows that the job lives
    except OSError:
        return False
    try:
        if fd >= 0:
            lock_file(fd)
        os.rename(folder, hidden)
    except OSError:  # its job lives, somebody tests its lock just now, or we may not rename it
        return not os.path.lexists(folder)
    finally:
        if fd >= 0:
            os.close(fd)
    remove_tree(hidden, ignore_errors=True)
    return True


def _sweep(hidden: bytes) -> None:
    """Removes a hidden folder whose process died while it made or removed a record."""
    with contextlib.suppress(OSError):
        if time.time() - os.lstat(hidden).st_mtime > HIDDEN_OLD_S and _is_own(hidden) and not is_locked(hidden):
            remove_tree(hidden, ignore_errors=True)


def _is_own(folder: bytes) -> bool:
    """Whether a folder is ours. This matters to root, who could remove the folders of others."""
    try:
        status = os.lstat(folder)
    except OSError:
        return False
    return stat.S_ISDIR(status.st_mode) and not why_not_own(status, os.path.dirname(folder))
