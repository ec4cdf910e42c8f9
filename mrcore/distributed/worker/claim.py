"""Locks a worker's directory for one process at a time. The lock file contains the worker's name.

The lock also covers the clock file, which keeps timestamps increasing across restarts.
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
    """A worker's directory, locked by this process until :meth:`leave`."""

    lock: int
    name: str  # the worker's name
    clock_file: ClockFile

    def leave(self) -> None:
        """Unlocks the directory, so that another process can use it."""
        process_clock().release(self.clock_file)
        os.close(self.lock)


def claim(folder: bytes, note: Callable[[str], None]) -> Claim:
    """Locks a worker's directory, creating it and naming the worker on first use. Returns the claim.

    Args:
        note: writes a line to the log.

    Raises:
        UsageError: another worker is using the directory.
    """
    lock = lock_folder(folder)
    if lock is None:
        remedy = "give each worker its own directory with --dir"
        raise UsageError(f"another worker is using the directory {shown(folder)}: {remedy}")
    name = os.read(lock, 128).decode()
    if not name:
        name = f"{_short_host_name()}-{os.urandom(6).hex()}"
        os.write(lock, name.encode())
    process_clock().keep(clock_file := ClockFile(os.path.join(folder, b"clock")), note)
    return Claim(lock, name, clock_file)


def default_folder(note: Callable[[str], None]) -> bytes:
    """Returns the default for ``--dir``. It includes the host name, since nodes often share a home directory.

    Up to 0.10.0, all hosts had the same default. The host whose worker created that directory keeps using it.
    """
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    legacy_path = os.path.join(state, "mrcore", "worker")
    host_path = f"{legacy_path}-{re.sub('[^A-Za-z0-9.]+', '-', socket.gethostname())}"
    try:
        with open(os.path.join(legacy_path, "lock"), encoding="utf-8", errors="replace") as file:
            owner = file.read(128).rpartition("-")[0]
    except OSError:
        return os.fsencode(host_path)
    if owner == _short_host_name():
        return os.fsencode(legacy_path)
    if owner and not os.path.lexists(host_path):
        note(
            f"not using the directory {shown(legacy_path)}, which a worker on {owner} created: if {owner} is this "
            "machine, pass the directory with --dir"
        )
    return os.fsencode(host_path)


def _short_host_name() -> str:
    return re.sub("[^A-Za-z0-9]+", "-", socket.gethostname().partition(".")[0]).strip("-")[:40] or "worker"
