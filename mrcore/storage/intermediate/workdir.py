"""Makes the work directories of jobs, which hold their intermediate files, and removes them again.

A job with an output directory has ``OUT/_work``, on the same file system, so that finished files are renamed into
place. Any other job has ``mrcore-…`` in the directory for temporary files, and holds its lock. What a crash left there
is removed by the next job, because the system frees the lock of a dead process.

Anybody can guess the name ``OUT/_work``, so only files with names of ours are removed from it
(:mod:`mrcore.storage.intermediate.work_files`). The other directory has a name that nobody could know, and is for its
owner only, so it is removed as a whole.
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
from mrcore.storage.intermediate.work_files import remove_known, remove_steps

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container

PREFIX = b"mrcore-"
OURS = rb"mrcore-[0-9]+-[0-9a-f]{8}"  # the names that temporary() gives; nothing else is swept
LOCK = b"lock"
MEMORY = b"/dev/shm"
MEMORY_BYTES_MAX = 64 << 20  # of intermediate files there, because containers give it as much
SPARE = 3
YOUNG_S = 60  # a directory this young may not have its lock yet


def default_tmp() -> bytes:
    """Returns ``$TMPDIR``, or ``/tmp``.

    Raises:
        OutputExistsError: the variable names no directory.
    """
    named = os.environ.get("TMPDIR")
    if named and not os.path.isdir(named):
        try:
            os.stat(named)
            why = "not a directory"
        except OSError as error:
            why = reason(error)
        raise OutputExistsError(f"TMPDIR is not a directory: {shown(named)}: {why}: set TMPDIR to an existing one")
    return os.fsencode(named or "/tmp")


def choose_tmp(asked: bytes | None, *, small: bool, option: str) -> tuple[bytes, bool]:
    """Returns a directory for intermediate files, and whether it is in memory, which is the fallback for small input.

    Args:
        asked: the directory that the user names; None: the user names none.
        option: the option that names it, for the error.

    Raises:
        OutputExistsError: nothing can be written there. The error names the option.
    """
    tmp = default_tmp() if asked is None else asked
    if os.access(tmp, os.W_OK | os.X_OK):
        return tmp, False
    if asked is None and small and os.access(MEMORY, os.W_OK | os.X_OK):
        return MEMORY, True
    how = f"choose another location for intermediate files with {option}"
    raise OutputExistsError(f"cannot write: {shown(tmp)}: {_why_not_writable(tmp)}: {how}")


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
        path: of the directory, which is made unless there is a ``lock``.
        lock: the descriptor of the lock of a directory that exists and is used again. It belongs to this object.
        named: remove only files with names of ours.

    Raises:
        OutputExistsError: the directory cannot be made or written.
        DiskFullError: there is no space for it.
    """

    def __init__(self, path: bytes, lock: int = -1, *, named: bool = False) -> None:
        self.path = path
        self._lock = lock
        self._named = named
        self._spare: list[int] = []  # descriptors for the removal, in case the job has taken all others
        if lock >= 0:
            return
        with writing(path):
            os.mkdir(path, 0o700)
            try:
                self._lock = os.open(os.path.join(path, LOCK), os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
                lock_file(self._lock, wait=True)
                self._spare += [os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC) for _ in range(SPARE)]
            except BaseException:
                self._give_spare()
                if self._lock >= 0:
                    os.close(self._lock)
                with contextlib.suppress(OSError):  # by names, because there may be no descriptor left
                    with contextlib.suppress(FileNotFoundError):
                        os.unlink(os.path.join(path, LOCK))
                    remove_empty(path)
                raise

    def file(self, name: str) -> bytes:
        """Returns the path of a file in the directory."""
        return os.path.join(self.path, name.encode())

    def keep(self) -> None:
        """Leaves the directory there and releases its lock, so that a later job can resume this one."""
        if self._lock >= 0:
            self._give_spare()
            unlock_file(self._lock)
            os.close(self._lock)
            self._lock = -1

    def clear(self) -> None:
        """Removes what jobs have written into the directory, except the lock."""
        with writing(self.path), closing_fd(open_own_folder(self.path)) as fd:
            remove_known(fd, self.path, but=LOCK)

    def keep_steps(self, numbers: Container[int]) -> None:
        """Removes the journals and outputs of all steps but these."""
        with writing(self.path), closing_fd(open_own_folder(self.path)) as fd:
            remove_steps(fd, self.path, numbers)

    def size(self) -> int:
        """Returns the bytes of the intermediate files in it. Final outputs of tasks and subdirectories do not count."""
        with os.scandir(self.path) as entries:
            return sum(
                entry.stat().st_size
                for entry in entries
                if entry.is_file(follow_symlinks=False) and kind_of_file(entry.name) is not FileKind.FINAL
            )

    def remove(self) -> None:
        """Removes the directory, unless it holds somebody else's files. Does nothing if it was removed or kept."""
        if self._lock < 0:
            return
        self._give_spare()
        try:
            self._remove()
        except BaseException:  # a signal came just now: it stops the job, but not its cleaning up
            self._remove()
            raise

    def _remove(self) -> None:
        """Closes the lock after the files are gone but before the directory is, which it would keep on NFS."""
        is_refused = False
        if self._named and self._lock >= 0:  # once the lock is closed, the files may be another job's
            try:
                _remove_named(self.path)
            except OSError as error:
                is_refused = isinstance(error, PermissionError)  # FUSE without rename cannot delete an open file
        lock = self._lock
        self._lock = -1
        if lock >= 0:
            os.close(lock)
        if self._named:
            with contextlib.suppress(OSError):
                if is_refused:
                    _remove_named(self.path)
                remove_empty(self.path)
        else:
            remove_tree(self.path, ignore_errors=True)

    def _give_spare(self) -> None:
        while self._spare:
            os.close(self._spare.pop())

    def __enter__(self) -> WorkDir:
        return self

    def __exit__(self, *error: object) -> None:
        self.remove()


def temporary(tmp: bytes) -> WorkDir:
    """Makes a work directory under ``tmp``, after it has removed what dead jobs of this user left there."""
    with writing(tmp):
        _sweep(tmp)
    return WorkDir(os.path.join(tmp, b"%s%d-%s" % (PREFIX, os.getpid(), os.urandom(4).hex().encode())))


def _remove_named(path: bytes) -> None:
    with closing_fd(open_own_folder(path)) as fd:
        remove_known(fd, path)


def _sweep(tmp: bytes) -> None:
    with os.scandir(tmp) as entries:
        named = [entry for entry in entries if entry.name.startswith(b"mrcore-") and re.fullmatch(OURS, entry.name)]
        found = [entry.path for entry in named if entry.is_dir(follow_symlinks=False)]
    for path in found:
        # An error means that it is another user's, that its job lives, or that it is made or removed just now.
        with contextlib.suppress(OSError), closing_fd(open_own_folder(path)) as folder:
            if not others_may_write(os.fstat(folder), folder):
                _sweep_one(path, folder)


def _sweep_one(path: bytes, folder: int) -> None:
    with closing_fd(open_own_file(LOCK, os.O_RDWR, dir_fd=folder)) as lock:
        if time.time() - os.fstat(lock).st_mtime <= YOUNG_S:
            return
        lock_file(lock)
    if os.path.samestat(os.fstat(folder), os.lstat(path)):
        remove_tree(path, ignore_errors=True)
