"""A worker's folder belongs to one process at a time. The file of its lock has the worker's name.

While it belongs to this process, so does the file by which the stamps of a later one go on.
"""

from __future__ import annotations

import os
import re
import socket
from typing import NamedTuple

from mrcore.errors import UsageError, shown
from mrcore.net.process_clock import process_clock
from mrcore.storage.filesystem.folder_lock import lock_folder
from mrcore.storage.journals.clock_file import ClockFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


class Claim(NamedTuple):
    """A worker's folder that belongs to this process until :meth:`leave`."""

    lock: int
    name: str  # of the worker
    clock_file: ClockFile

    def leave(self) -> None:
        """Leaves the folder to another process."""
        process_clock().release(self.clock_file)
        os.close(self.lock)


def claim(folder: bytes, note: Callable[[str], None]) -> Claim:
    """Locks a worker's folder, and makes it first if it is not there.

    Args:
        note: takes lines for the log.

    Raises:
        UsageError: another worker has it.
    """
    lock = lock_folder(folder)
    if lock is None:
        how = "give each worker its own with --dir"
        raise UsageError(f"another worker is using the folder {shown(folder)}: {how}")
    name = os.read(lock, 128).decode()
    if not name:
        name = f"{_short_host_name()}-{os.urandom(6).hex()}"
        os.write(lock, name.encode())
    process_clock().keep(clock_file := ClockFile(os.path.join(folder, b"clock")), note)
    return Claim(lock, name, clock_file)


def default_folder(note: Callable[[str], None]) -> bytes:
    """Returns the folder of a worker without ``--dir``. It is named after the host, since nodes often share a home.

    Up to 0.10.0, all hosts had the same default. The host whose worker made that folder keeps it.
    """
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    common = os.path.join(state, "mrcore", "worker")
    own = f"{common}-{re.sub('[^A-Za-z0-9.]+', '-', socket.gethostname())}"
    try:
        with open(os.path.join(common, "lock"), encoding="utf-8", errors="replace") as file:
            owner = file.read(128).rpartition("-")[0]
    except OSError:
        return os.fsencode(own)
    if owner == _short_host_name():
        return os.fsencode(common)
    if owner and not os.path.lexists(own):
        note(f"not using {shown(common)}, which a worker on {owner} made: if that is this machine, name it with --dir")
    return os.fsencode(own)


def _short_host_name() -> str:
    return re.sub("[^A-Za-z0-9]+", "-", socket.gethostname().partition(".")[0]).strip("-")[:40] or "worker"
