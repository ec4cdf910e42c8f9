"""Locks and opens a coordinator's state directory.

:mod:`mrcore.distributed.coordinator.server` describes the files in it.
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
"""The subdirectory names of the three kinds of log."""

_MARKS = {PBFT: (PBFT, b"seat"), RAFT: (RAFT, b"coordinators"), FILE: (FILE,)}
"""The entries of a state directory that identify its kind of log."""


class StateFolder:
    """A state directory, locked by this process until :meth:`release`. It is created if it does not exist.

    Args:
        log: the subdirectory name of this coordinator's kind of log.
        note: writes a diagnostic line.

    Attributes:
        blobs: the blobs that drivers have uploaded for their tasks.

    Raises:
        UsageError: another coordinator is using the directory, or it contains another kind of log.
    """

    def __init__(self, folder: bytes, log: bytes, note: Callable[[str], None]) -> None:
        self._lock = _lock_state(folder, log)
        self._clock_file = ClockFile(os.path.join(folder, b"clock"))
        process_clock().keep(self._clock_file, note)
        self.blobs = BlobStore(ensure_state_subdirectory(folder, b"blobs"), BLOB_BYTES_MAX)

    def release(self) -> None:
        """Unlocks the directory, so that another coordinator can use it."""
        process_clock().release(self._clock_file)
        os.close(self._lock)


def _lock_state(folder: bytes, log: bytes) -> int:
    """Checks a state directory's kind of log, locks the directory, and returns the lock's file descriptor."""
    existing_log = _detect_log_kind(folder) or log
    if existing_log != log and (existing_log, log) != (FILE, RAFT):  # a standalone coordinator can start a Raft group
        option = f"--log {'file' if existing_log == FILE else existing_log.decode()}"
        remedy = f"start it with {option}, or name another directory with --state"
        raise UsageError(f"the state directory has another kind of log: {shown(folder)}: {remedy}")
    lock = lock_folder(folder)
    if lock is None:
        remedy = "stop it first, or name another directory with --state"
        raise UsageError(f"another coordinator is using the state directory {shown(folder)}: {remedy}")
    return lock


def _detect_log_kind(folder: bytes) -> bytes:
    """Returns the kind of log that a state directory has or once had, or empty bytes for none."""
    kinds = (log for log, names in _MARKS.items() for name in names if os.path.lexists(os.path.join(folder, name)))
    return next(kinds, b"")


def ensure_state_subdirectory(state: bytes, name: bytes) -> bytes:
    """Returns the path of a subdirectory of the state directory, creating it if necessary."""
    path = os.path.join(state, name)
    with writing(path):
        os.makedirs(path, 0o700, exist_ok=True)
    return path


def load_or_create_secret(folder: bytes) -> bytes:
    """Returns the secret stored in a state directory, generating it on first use."""
    path = os.path.join(folder, b"secret")
    if not os.path.exists(path):
        write_secret(path, os.urandom(32))
    return read_secret(path)
