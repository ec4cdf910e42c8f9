"""Removes and lists directories, including on file systems where a deleted file remains while it is open.

NFS, FUSE, SMB and AFS rename such a file to a *placeholder*, such as ``.nfs000000000012ab3400000001``, and delete that
after the last close. Until then its directory cannot be removed, but it can be renamed. So a directory that contains
only placeholders is moved into the *trash*, a hidden sibling directory. The next removal in the same parent directory
empties the trash.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import threading
import time
from typing import AnyStr

from mrcore.storage.filesystem.files import closing_fd
from mrcore.storage.filesystem.ownership import open_own_folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_TRASH = b".mrcore-trash-%d"  # one per user ID, because users may share /tmp
_LEFTOVER = rb"\.(?:nfs|fuse_hidden|smb|__smb|__afs)[0-9A-Fa-f]{4,}|\.mrcore-trash-[0-9]+"
_IN_USE = (errno.ENOTEMPTY, errno.EEXIST, errno.EBUSY)
_PAUSES_S = (0.001, 0.004, 0.02)  # a placeholder disappears shortly after close() returns
# remove_files() starts one thread per this many bytes of files.
_THREAD_BYTES = 16 << 20
_THREADS_MAX = 16


def is_leftover(name: str | bytes) -> bool:
    """Returns whether a name is a placeholder for a deleted file, such as ``.nfsXXXX``, or mrcore's trash directory."""
    return re.fullmatch(_LEFTOVER, os.fsencode(name)) is not None


def list_names(folder: AnyStr) -> list[AnyStr]:
    """Returns the names in a directory, except placeholders for deleted files and the trash. Raises OSError."""
    return [name for name in os.listdir(folder) if not is_leftover(name)]


def remove_tree(path: str | bytes, *, ignore_errors: bool = False) -> None:
    """Removes a directory tree like ``shutil.rmtree``, even if deleted files in it are still open. Raises OSError."""
    path = os.fsencode(path)
    try:
        _remove_all(path)
    except OSError as error:
        if not ignore_errors and error.errno not in _IN_USE:
            raise
        _remove_all(path, ignore_errors=True)  # remove the entries after the one that failed
        with contextlib.suppress(OSError if ignore_errors else FileNotFoundError):
            if not all(is_leftover(name) for _, _, names in os.walk(path) for name in names):
                raise
            _remove_in_use(path)
    empty_trash(os.path.dirname(path))


def remove_empty(path: bytes) -> None:
    """Removes a directory like ``os.rmdir``, even if it has placeholders for deleted files. Raises OSError."""
    try:
        os.rmdir(path)
    except OSError as error:
        if error.errno not in _IN_USE or list_names(path):
            raise
        _remove_in_use(path)
    empty_trash(os.path.dirname(path))


def empty_trash(folder: bytes) -> None:
    """Removes the files that are no longer open from a directory's trash. Costs one system call if it has no trash.

    The trash is a hidden subdirectory for trees that could not be removed, as on NFS, because a file in them was open.
    """
    trash = _trash_in(folder)
    with contextlib.suppress(OSError):
        os.close(open_own_folder(trash))
        _remove_all(trash, ignore_errors=True)


def _remove_all(path: bytes, *, ignore_errors: bool = False) -> None:
    """Removes a directory tree. Shallow trees avoid the import of ``shutil``, which loads three compression modules."""
    with contextlib.suppress(OSError):
        _empty(path, None, levels=1)
        os.rmdir(path)
        return
    try:
        import shutil
    except OSError:  # no descriptor is left
        if ignore_errors:
            return
        raise
    shutil.rmtree(path, ignore_errors=ignore_errors)


def _empty(path: str | bytes, parent: int | None, levels: int) -> None:
    """Empties a directory that has at most ``levels`` levels of subdirectories, without following symlinks."""
    with closing_fd(os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)) as fd:
        for name in os.listdir(fd):
            try:
                os.unlink(name, dir_fd=fd)
            except IsADirectoryError:
                if not levels:
                    raise
                _empty(name, fd, levels - 1)
                os.rmdir(name, dir_fd=fd)


def _trash_in(folder: bytes) -> bytes:
    return os.path.join(folder, _TRASH % os.geteuid())


def _remove_in_use(path: bytes) -> None:
    """Removes a tree that has only placeholders for deleted files that were open, such as ``.nfsXXXX``.

    If they persist, moves the tree into a hidden sibling directory, the trash, for later removal.
    """
    if os.path.islink(path) or not os.path.isdir(path):
        return
    for pause_s in _PAUSES_S:
        time.sleep(pause_s)
        for folder, _, _ in os.walk(path, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(folder)
        if not os.path.lexists(path):
            return
    trash = _trash_in(os.path.dirname(path))
    with contextlib.suppress(FileExistsError):
        os.mkdir(trash, 0o700)
    with closing_fd(open_own_folder(trash)) as fd:
        os.rename(path, os.urandom(8).hex(), dst_dir_fd=fd)


def remove_files(paths: Iterable[bytes], dir_fd: int | None = None) -> int:
    """Removes files, ignoring missing ones, and returns their total size in bytes.

    Freeing cached pages takes a tenth of a second for each GiB, so several threads remove large files.

    Args:
        dir_fd: the directory to which the paths are relative, if it is not the current one.
    """
    sizes: dict[bytes, int] = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            sizes[path] = os.stat(path, dir_fd=dir_fd).st_size
    remaining = list(sizes)

    def remove() -> None:
        with contextlib.suppress(IndexError, OSError):  # the final loop retries and raises any error
            while True:
                os.unlink(remaining.pop(), dir_fd=dir_fd)

    thread_count = min(len(remaining), sum(sizes.values()) // _THREAD_BYTES, _THREADS_MAX, os.cpu_count() or 1)
    threads = [threading.Thread(target=remove, daemon=True) for _ in range(thread_count if thread_count > 1 else 0)]
    with contextlib.suppress(RuntimeError):  # no further thread can be started
        for thread in threads:
            thread.start()
    for thread in threads:
        if thread.ident is not None:
            thread.join()
    for path in sizes:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path, dir_fd=dir_fd)
    return sum(sizes.values())
