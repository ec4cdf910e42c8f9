"""What is in the state directory of a coordinator, and to whom it belongs; :mod:`mrcore.distributed.coordinator.server`
says what the files are.
"""

from __future__ import annotations

import os
from collections.abc import Callable

from mrcore.errors import UsageError, shown
from mrcore.net.process_clock import process_clock
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.folder_lock import lock_folder
from mrcore.storage.filesystem.secret_files import read_secret, write_secret
from mrcore.storage.inputs.blobs import BlobStore
from mrcore.storage.journals.clock_file import ClockFile

BLOB_BYTES_MAX = 10 << 30

FILE = b"journal"
RAFT = b"raft"
PBFT = b"pbft"
"""The folders of the three logs."""

_MARKS = {PBFT: (PBFT, b"seat"), RAFT: (RAFT, b"coordinators"), FILE: (FILE,)}
"""The names in a state directory that tell which log it has."""


class StateFolder:
    """A state directory that belongs to this process until :meth:`release`. It is made if it is not there.

    Args:
        log: the folder of this coordinator's log.
        note: takes lines for the log.

    Attributes:
        blobs: what drivers have sent for their tasks.

    Raises:
        UsageError: another coordinator has it, or it has another log.
    """

    def __init__(self, folder: bytes, log: bytes, note: Callable[[str], None]) -> None:
        self._lock = _lock_state(folder, log)
        self._clock_file = ClockFile(os.path.join(folder, b"clock"))
        process_clock().keep(self._clock_file, note)
        self.blobs = BlobStore(own_folder(folder, b"blobs"), BLOB_BYTES_MAX)

    def release(self) -> None:
        """Lets another coordinator have the directory."""
        process_clock().release(self._clock_file)
        os.close(self._lock)


def _lock_state(folder: bytes, log: bytes) -> int:
    """Returns the descriptor that holds the lock of a state directory."""
    found = _log_in(folder) or log
    if found != log and (found, log) != (FILE, RAFT):  # a coordinator that was alone can found a group
        option = f"--log {'file' if found == FILE else found.decode()}"
        how = f"start it with {option}, or name another directory with --state"
        raise UsageError(f"the state directory has another kind of log: {shown(folder)}: {how}")
    lock = lock_folder(folder)
    if lock is None:
        how = "stop it first, or name another directory with --state"
        raise UsageError(f"another coordinator is using the state directory {shown(folder)}: {how}")
    return lock


def _log_in(folder: bytes) -> bytes:
    """Returns which log a state directory has, or has had; empty: none."""
    found = (log for log, names in _MARKS.items() for name in names if os.path.lexists(os.path.join(folder, name)))
    return next(found, b"")


def own_folder(state: bytes, name: bytes) -> bytes:
    """Returns the path of a folder in a state directory; makes it if there is none."""
    path = os.path.join(state, name)
    with writing(path):
        os.makedirs(path, 0o700, exist_ok=True)
    return path


def own_secret(folder: bytes) -> bytes:
    """Returns the secret of a state directory; makes it if there is none."""
    path = os.path.join(folder, b"secret")
    if not os.path.exists(path):
        write_secret(path, os.urandom(32))
    return read_secret(path)
