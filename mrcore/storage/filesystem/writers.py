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
    """Returns the paths that another process has open as one opens a log. Cost: some 5 µs for each open file.

    That is for appending, or for writing alone: temporary files, which programs keep open after they have filled them,
    are open for reading too. A file that this process has open for writing, perhaps by inheritance, is no log.
    """
    wanted = {os.path.realpath(path): path for path in paths}
    found = set[bytes]()
    own = set[bytes]()
    for process in _names(b"/proc") if wanted else ():
        for number in _names(b"/proc/%s/fd" % process) if process.isdigit() else ():
            with contextlib.suppress(OSError):  # the descriptor was closed meanwhile
                path = wanted.get(os.readlink(b"/proc/%s/fd/%s" % (process, number)))
                if path is not None and _is_writer(process, number):
                    (own if int(process) == os.getpid() else found).add(path)
    return found - own


def _names(folder: bytes) -> list[bytes]:
    try:
        return os.listdir(folder)
    except OSError:  # the process has ended, or is another user's
        return []


def _is_writer(process: bytes, number: bytes) -> bool:
    with open(b"/proc/%s/fdinfo/%s" % (process, number), "rb") as info:
        flags = next((int(line.split()[1], 8) for line in info if line.startswith(b"flags:")), 0)
    return bool(flags & os.O_APPEND) or flags & os.O_ACCMODE == os.O_WRONLY
