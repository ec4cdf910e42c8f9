"""Creates and removes the work directories of jobs, which hold their intermediate files.

A job with an output directory uses ``OUT/_work``, on the same file system, so that finished files can be renamed into
place. Any other job uses ``mrcore-…`` in the temporary directory, and holds its lock. The OS releases the lock of a
dead process, so the next job can recognize and remove a directory left by a crash.

The name ``OUT/_work`` is predictable, so only files with known names are removed from it
(:mod:`mrcore.storage.intermediate.work_files`). The temporary work directory has a random name and is private to its
owner, so it is removed as a whole.
"""

from __future__ import annotations

import contextlib
import os
import re
import time

from mrcore.base.ids import FileKind, kind_of_file
from mrcore.errors import OutputExistsError, reason, shown
from mrcore.storage.filesystem.files import closing_fd, writing
from mrcore.storage.filesystem.locks import lock_file, unlock_file
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder, others_may_write
from mrcore.storage.filesystem.removal import remove_empty, remove_tree
from mrcore.storage.intermediate.work_files import SHARED, remove_known, remove_steps

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container

PREFIX = b"mrcore-"
WORK_DIR_PATTERN = rb"mrcore-[0-9]+-[0-9a-f]{8}"  # the names that temporary() creates; no others are cleaned up
LOCK = b"lock"
MEMORY = b"/dev/shm"
MEMORY_BYTES_MAX = 64 << 20  # the limit for intermediate files in /dev/shm, which has this size in containers
# The number of file descriptors reserved for cleanup.
SPARE = 3
YOUNG_S = 60  # a directory up to this age may not be locked yet


def default_tmp() -> bytes:
    """Returns ``$TMPDIR``, or ``/tmp``.

    Raises:
        OutputExistsError: ``$TMPDIR`` is not a directory.
    """
    tmpdir = os.environ.get("TMPDIR")
    if tmpdir and not os.path.isdir(tmpdir):
        try:
            os.stat(tmpdir)
            problem = "not a directory"
        except OSError as error:
            problem = reason(error)
        raise OutputExistsError(f"TMPDIR is not a directory: {shown(tmpdir)}: {problem}: set TMPDIR to an existing one")
    return os.fsencode(tmpdir or "/tmp")


def choose_tmp(requested_dir: bytes | None, *, small: bool, option: str) -> tuple[bytes, bool]:
    """Returns a writable directory for intermediate files, and whether it is in memory.

    Args:
        requested_dir: the directory that the user chose, or None for the default.
        small: whether the input is small enough to fall back to /dev/shm if the default is not writable.
        option: the option that sets the directory, for the error message.

    Raises:
        OutputExistsError: the directory is not writable.
    """
    tmp = default_tmp() if requested_dir is None else requested_dir
    if os.access(tmp, os.W_OK | os.X_OK):
        return tmp, False
    if requested_dir is None and small and os.access(MEMORY, os.W_OK | os.X_OK):
        return MEMORY, True
    remedy = f"choose another location for intermediate files with {option}"
    raise OutputExistsError(f"cannot write: {shown(tmp)}: {_why_not_writable(tmp)}: {remedy}")


def _why_not_writable(path: bytes) -> str:
    try:
        if os.statvfs(path).f_flag & os.ST_RDONLY:
            return "read-only file system"
    except OSError as error:
        return reason(error)
    return "permission denied" if os.path.isdir(path) else "not a directory"


class WorkDir:
    """A directory that is removed when its context ends, unless :meth:`keep` was called.

    Args:
        path: the directory, which is created unless ``lock`` is given.
        lock: the lock descriptor of an existing directory to reuse. This object takes ownership of it.
        named: whether to remove only files with the names that jobs use.

    Raises:
        OutputExistsError: the directory cannot be created or written.
        DiskFullError: there is no space for it.
    """

    def __init__(self, path: bytes, lock: int = -1, *, named: bool = False) -> None:
        self.path = path
        self._lock = lock
        self._named = named
        self._spare: list[int] = []  # descriptors reserved for cleanup, in case the job uses up all others
        if lock >= 0:
            return
        with writing(path):
            os.mkdir(path, 0o700)
            try:
                self._lock = os.open(os.path.join(path, LOCK), os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
                lock_file(self._lock, wait=True)
                self._spare += [os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC) for _ in range(SPARE)]
            except BaseException:
                self._close_spare_fds()
                if self._lock >= 0:
                    os.close(self._lock)
                with contextlib.suppress(OSError):  # remove by path, because no descriptor may be left
                    with contextlib.suppress(FileNotFoundError):
                        os.unlink(os.path.join(path, LOCK))
                    remove_empty(path)
                raise

    def file(self, name: str) -> bytes:
        """Returns the path of a file in the directory."""
        return os.path.join(self.path, name.encode())

    def keep(self) -> None:
        """Keeps the directory and releases its lock, so that the job can be resumed."""
        if self._lock >= 0:
            self._close_spare_fds()
            unlock_file(self._lock)
            os.close(self._lock)
            self._lock = -1

    def clear(self) -> None:
        """Removes the files that jobs have written into the directory, except the lock."""
        with writing(self.path), closing_fd(open_own_folder(self.path)) as fd:
            remove_known(fd, self.path, but=LOCK)

    def keep_steps(self, numbers: Container[int]) -> None:
        """Removes the journals and outputs of all steps except those in ``numbers``."""
        with writing(self.path), closing_fd(open_own_folder(self.path)) as fd:
            remove_steps(fd, self.path, numbers)

    def size(self) -> int:
        """Returns the total size of the intermediate files, not counting the job's output or subdirectories."""
        with os.scandir(self.path) as entries:
            return sum(
                entry.stat().st_size
                for entry in entries
                if entry.is_file(follow_symlinks=False)
                and kind_of_file(entry.name) is not FileKind.FINAL
                and not entry.name.startswith(SHARED.encode())
            )

    def remove(self) -> None:
        """Removes the directory, unless it holds unknown files. Does nothing if it was already removed or kept."""
        if self._lock < 0:
            return
        self._close_spare_fds()
        try:
            self._remove()
        except BaseException:  # interrupted by a signal: finish the cleanup before stopping
            self._remove()
            raise

    def _remove(self) -> None:
        """Removes the directory, closing the lock first, because an open file would prevent the removal on NFS.

        In a directory that another job may reuse, the job's files are removed while the lock is still held.
        """
        is_refused = False
        if self._named and self._lock >= 0:  # once the lock is closed, the files may be another job's
            try:
                _remove_job_files(self.path)
            except OSError as error:
                is_refused = isinstance(error, PermissionError)  # FUSE without rename cannot delete an open file
        lock = self._lock
        self._lock = -1
        if lock >= 0:
            os.close(lock)
        if self._named:
            with contextlib.suppress(OSError):
                if is_refused:
                    _remove_job_files(self.path)
                remove_empty(self.path)
        else:
            remove_tree(self.path, ignore_errors=True)

    def _close_spare_fds(self) -> None:
        while self._spare:
            os.close(self._spare.pop())

    def __enter__(self) -> WorkDir:
        return self

    def __exit__(self, *error: object) -> None:
        self.remove()


def temporary(tmp: bytes) -> WorkDir:
    """Returns a new work directory under ``tmp``, after removing those that dead jobs of this user left there."""
    with writing(tmp):
        _sweep(tmp)
    return WorkDir(os.path.join(tmp, b"%s%d-%s" % (PREFIX, os.getpid(), os.urandom(4).hex().encode())))


def _remove_job_files(path: bytes) -> None:
    with closing_fd(open_own_folder(path)) as fd:
        remove_known(fd, path)


def _sweep(tmp: bytes) -> None:
    """Removes the work directories that dead jobs of this user left under ``tmp``."""
    with os.scandir(tmp) as entries:
        candidates = [
            entry
            for entry in entries
            if entry.name.startswith(b"mrcore-") and re.fullmatch(WORK_DIR_PATTERN, entry.name)
        ]
        work_dirs = [entry.path for entry in candidates if entry.is_dir(follow_symlinks=False)]
    for path in work_dirs:
        # On an error, the directory is another user's, its job is running, or it is being created or removed.
        with contextlib.suppress(OSError), closing_fd(open_own_folder(path)) as folder_fd:
            if not others_may_write(os.fstat(folder_fd), folder_fd):
                _sweep_one(path, folder_fd)


def _sweep_one(path: bytes, folder_fd: int) -> None:
    """Removes a work directory unless it is very new. Raises BlockingIOError if its job still holds the lock."""
    with closing_fd(open_own_file(LOCK, os.O_RDWR, dir_fd=folder_fd)) as lock:
        if time.time() - os.fstat(lock).st_mtime <= YOUNG_S:
            return
        lock_file(lock)
    if os.path.samestat(os.fstat(folder_fd), os.lstat(path)):
        remove_tree(path, ignore_errors=True)
