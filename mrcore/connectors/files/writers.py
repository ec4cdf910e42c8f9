"""Finds out whether a program has a file open for writing.

Three sources are asked in turn:

1. A read lease (fcntl(2)), which Linux refuses while any process of this machine, in any container, has the file open
   for writing. Only the file's owner and root may ask. A lease that is granted is given back at once. Callers ask only
   about files that are quiet or were renamed, because an ``open`` for writing within those microseconds would have to
   wait for that.
2. inotify(7): whether the file was written to or closed last, since we have been watching it.
3. ``/proc/PID/fd`` of the processes that we may look into. This can find a writer, but cannot rule one out.

On network file systems and FUSE, a lease says nothing about other machines, so none is taken.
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
"""Between two scans of ``/proc`` lie at least so many seconds, and so many times what the last one took."""


class Writer(enum.Enum):
    """What is known about the writers of a file."""

    OPEN = "a process has it open for writing"
    NONE = "no process has"
    UNKNOWN = "the system does not tell"


class Writers:
    """Asks the system, and caches the answers that are slow to get."""

    def __init__(self) -> None:
        self._is_local: dict[int, bool] = {}  # by device
        self._links: dict[str, str] = {}  # by the path of a file that is open for writing: its link in /proc
        self._next_scan_s = -math.inf

    def of(self, fd: int, device: int, was_closed: bool | None = None) -> Writer:
        """Returns what is known about the file of a descriptor that is open for reading.

        Args:
            was_closed: whether the last event of inotify was a close and not a write; None: there was none.
        """
        if device not in self._is_local:
            self._is_local[device] = not resources.is_network_file_system(f"/proc/self/fd/{fd}")
        found = try_lease(fd) if self._is_local[device] else Writer.UNKNOWN
        if found is not Writer.UNKNOWN:
            return found
        if was_closed is False or self._is_in_proc(fd):
            return Writer.OPEN
        return Writer.NONE if was_closed else Writer.UNKNOWN

    def _is_in_proc(self, fd: int) -> bool:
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
    """Takes a read lease and gives it back."""
    try:
        # If a writer breaks the lease, the kernel signals us. SIGIO would end this process; SIGURG is ignored.
        fcntl.fcntl(fd, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_RDLCK)
    except OSError as error:
        return Writer.OPEN if error.errno == errno.EAGAIN else Writer.UNKNOWN
    with contextlib.suppress(BlockingIOError):  # the kernel has taken it back, because this process was suspended
        fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    return Writer.NONE


def _scan_proc() -> dict[str, str]:
    """Returns the files that are open for writing. It reads only links, so a mount that hangs does not stop it."""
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
