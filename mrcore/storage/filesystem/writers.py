"""Finds out from ``/proc`` which files a process of this machine is writing, as ``lsof`` does.

Processes of other users are visible only to root, and those of other machines and containers not at all.
"""

from __future__ import annotations

import contextlib
import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


def being_written(paths: Iterable[bytes]) -> set[bytes]:
    """Returns the paths that another process is writing like a log: open for appending, or write-only.

    Other read-write files do not count, because programs keep finished temporary files open that way. A file that this
    process has open for writing, perhaps by inheritance, does not count either. Costs about 5 µs per open file.
    """
    paths_by_real_path = {os.path.realpath(path): path for path in paths}
    written_by_others = set[bytes]()
    written_by_self = set[bytes]()
    for pid in _list_or_empty(b"/proc") if paths_by_real_path else ():
        for fd in _list_or_empty(b"/proc/%s/fd" % pid) if pid.isdigit() else ():
            with contextlib.suppress(OSError):  # the descriptor was closed meanwhile
                path = paths_by_real_path.get(os.readlink(b"/proc/%s/fd/%s" % (pid, fd)))
                if path is not None and _is_writer(pid, fd):
                    (written_by_self if int(pid) == os.getpid() else written_by_others).add(path)
    return written_by_others - written_by_self


def _list_or_empty(folder: bytes) -> list[bytes]:
    try:
        return os.listdir(folder)
    except OSError:  # the process has ended, or is another user's
        return []


def _is_writer(pid: bytes, fd: bytes) -> bool:
    """Returns whether a descriptor of a process is open for appending or write-only."""
    with open(b"/proc/%s/fdinfo/%s" % (pid, fd), "rb") as info:
        flags = next((int(line.split()[1], 8) for line in info if line.startswith(b"flags:")), 0)
    return bool(flags & os.O_APPEND) or flags & os.O_ACCMODE == os.O_WRONLY
