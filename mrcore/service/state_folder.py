"""The service's state directory, which one service locks at a time.

``docs/reference/formats/service.md`` lists its files.
"""

from __future__ import annotations

import contextlib
import os
import sqlite3
import time

from mrcore.errors import MrcoreError, UsageError, reason, shown
from mrcore.service.access import Caller, hash_of, make_token, revoke_token
from mrcore.service.messages import NewToken
from mrcore.storage.filesystem.files import PRIVATE, write_atomically
from mrcore.storage.filesystem.locks import NoLocksError, try_lock
from mrcore.storage.job_history.history_files import is_locked, make_folders, service_folder

OWNER = "owner"
"""The name of the token of the user who runs the service. Its secret is in the file ``token``."""
ON_MACHINE = Caller("", "admin", address="this machine")
_LOCK_TRIES = 10  # a process that tests the lock holds it briefly


def state_folder() -> str:
    """Returns the path of the state directory, creating it if needed.

    Raises:
        MrcoreError: it cannot be created.
    """
    try:
        make_folders(folder := service_folder())
    except OSError as error:
        raise MrcoreError(f"no state directory for the service: {reason(error)}: name one with --state") from error
    return os.fsdecode(folder)


def lock_state(folder: str) -> int:
    """Locks the state directory and returns the descriptor that holds the lock.

    Raises:
        UsageError: another service holds the lock, or the file system does not support locks.
        OSError: it cannot be written.
    """
    fd = os.open(os.path.join(folder, "lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    with contextlib.ExitStack() as undo:
        undo.callback(os.close, fd)
        for _ in range(_LOCK_TRIES):
            try:
                is_free = try_lock(fd)
            except NoLocksError as error:
                raise UsageError(f"cannot use --state {shown(folder)}: {reason(error)}") from error
            if is_free:
                os.ftruncate(fd, 0)
                undo.pop_all()
                return fd
            time.sleep(0.02)
    url_hint = f", at {url}" if (url := _read(folder, "lock")) else ""
    raise UsageError(
        f"another service uses this state directory: {shown(folder)}{url_hint}: use that service, or choose another "
        "directory with --state"
    )


def own_token(db: sqlite3.Connection, folder: str) -> bytes:
    """Returns the hash of the token of the user who runs the service.

    Creates a new token if the file ``token`` has no valid one.
    """
    stored_hash = hash_of(_read(folder, "token"))
    if db.execute("SELECT 1 FROM tokens WHERE hash = ?", (stored_hash,)).fetchone() is not None:
        return stored_hash
    if db.execute("SELECT 1 FROM tokens WHERE name = ?", (OWNER,)).fetchone() is not None:
        revoke_token(db, ON_MACHINE, OWNER)
    secret = make_token(db, ON_MACHINE, NewToken(OWNER, "admin")).token
    path = os.path.join(folder, "token")
    assert secret is not None
    write_atomically(os.fsencode(path), f"{secret}\n".encode(), sync=False, mode=PRIVATE)
    return hash_of(secret)


def local_service() -> tuple[str, str] | None:
    """Returns the URL and the token of the service that this user runs on this machine; None if there is none."""
    try:
        folder = service_folder()
    except FileNotFoundError:
        return None
    url_and_token = _read(os.fsdecode(folder), "lock"), _read(os.fsdecode(folder), "token")
    return url_and_token if all(url_and_token) and is_locked(folder) else None


def _read(folder: str, name: str) -> str:
    try:
        with open(os.path.join(folder, name), "rb") as file:
            return file.read(4096).decode(errors="replace").strip()
    except OSError:
        return ""
