"""Determines whether any process has a file open for writing.

Three methods are tried in order:

1. A read lease (fcntl(2)), which Linux refuses while any process on this machine, in any container, has the file open
   for writing. Only the file's owner and root may request it. A granted lease is released immediately. Callers check
   only files that are idle or were renamed, because an ``open`` for writing would block during those microseconds.
2. inotify(7): whether the last event since the watch started was a write or a close.
3. ``/proc/PID/fd`` of the processes that are accessible. This can find a writer, but cannot rule one out.

On network file systems and FUSE, a lease does not reflect other machines, so none is taken.
"""

from __future__ import annotations

import contextlib
import enum
import errno
import fcntl
import math
import os
import signal
import stat
import time

from mrcore import resources

SCAN_PAUSE_S = 1.0
SCAN_PAUSE_FACTOR = 50
"""Scans of ``/proc`` are at least ``SCAN_PAUSE_S`` apart, and at least this multiple of the last scan's duration."""


class Writer(enum.Enum):
    """Whether a file is open for writing."""

    OPEN = "a process has it open for writing"
    NONE = "no process has"
    UNKNOWN = "the system does not tell"


class WriterDetector:
    """Detects whether files are open for writing, and caches the results of the slow checks."""

    def __init__(self) -> None:
        self._is_local: dict[int, bool] = {}  # by device
        self._links: dict[str, str] = {}  # by the path of a file that is open for writing: its link in /proc
        self._next_scan_s = -math.inf

    def of(self, fd: int, device: int, was_closed: bool | None = None) -> Writer:
        """Returns OPEN if a process has a file open for writing, NONE if not, or else UNKNOWN.

        ``fd`` is a read-only descriptor of the file.

        Args:
            was_closed: whether the last inotify event was a close rather than a write, or None if there was no event.
        """
        if device not in self._is_local:
            self._is_local[device] = not resources.is_network_file_system(f"/proc/self/fd/{fd}")
        lease_result = try_lease(fd) if self._is_local[device] else Writer.UNKNOWN
        if lease_result is not Writer.UNKNOWN:
            return lease_result
        if was_closed is False or self._is_in_proc(fd):
            return Writer.OPEN
        return Writer.NONE if was_closed else Writer.UNKNOWN

    def _is_in_proc(self, fd: int) -> bool:
        """Whether a cached scan of ``/proc`` shows a process that still has this file open for writing."""
        started_s = time.monotonic()
        if started_s >= self._next_scan_s:
            self._links = _scan_proc()
            self._next_scan_s = started_s + max(SCAN_PAUSE_S, SCAN_PAUSE_FACTOR * (time.monotonic() - started_s))
        try:
            path = os.readlink(f"/proc/self/fd/{fd}")
            return path in self._links and os.readlink(self._links[path]) == path
        except OSError:
            return False


def try_lease(fd: int) -> Writer:
    """Detects a writer by briefly taking a read lease. Returns OPEN, NONE, or UNKNOWN if leases are unavailable."""
    try:
        # If a writer breaks the lease, the kernel signals us. SIGIO would end this process; SIGURG is ignored.
        fcntl.fcntl(fd, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_RDLCK)
    except OSError as error:
        return Writer.OPEN if error.errno == errno.EAGAIN else Writer.UNKNOWN
    with contextlib.suppress(BlockingIOError):  # the kernel revoked the lease while this process was suspended
        fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    return Writer.NONE


def _scan_proc() -> dict[str, str]:
    """Returns the ``/proc/PID/fd`` link of each file that is open for writing, by the file's path.

    It reads only the links, so a hung mount does not block it.
    """
    links: dict[str, str] = {}
    for pid in filter(str.isdigit, _names_in("/proc")):
        for name in _names_in(f"/proc/{pid}/fd"):
            link = f"/proc/{pid}/fd/{name}"
            with contextlib.suppress(OSError):  # closed meanwhile
                if (path := os.readlink(link)).startswith("/") and os.lstat(link).st_mode & stat.S_IWUSR:
                    links[path] = link
    return links


def _names_in(folder: str) -> list[str]:
    try:
        return os.listdir(folder)
    except OSError:  # the process has ended, or is another user's
        return []
