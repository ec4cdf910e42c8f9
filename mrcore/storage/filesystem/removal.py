"""Removes and lists folders, also where a deleted file stays for as long as it is open.

NFS, FUSE, SMB and AFS rename such a file to a *placeholder*, such as ``.nfs000000000012ab3400000001``, and delete that
after the last close. Until then its folder cannot be removed, but it can be renamed. So a folder with nothing but
placeholders is moved into the trash, a hidden folder beside it, and the next removal there empties the trash.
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

_TRASH = b".mrcore-trash-%d"  # one for each user, who may share /tmp
_LEFTOVER = rb"\.(?:nfs|fuse_hidden|smb|__smb|__afs)[0-9A-Fa-f]{4,}|\.mrcore-trash-[0-9]+"
_IN_USE = (errno.ENOTEMPTY, errno.EEXIST, errno.EBUSY)
_PAUSES_S = (0.001, 0.004, 0.02)  # a placeholder goes a moment after the close has returned
# of files that justify a thread
_THREAD_BYTES = 32 << 20
_THREADS_MAX = 16


def is_leftover(name: str | bytes) -> bool:
    """Whether this is the name of a placeholder or of a trash folder."""
    return re.fullmatch(_LEFTOVER, os.fsencode(name)) is not None


def list_names(folder: AnyStr) -> list[AnyStr]:
    """Returns the names in a folder, without those of deleted files. Raises OSError."""
    return [name for name in os.listdir(folder) if not is_leftover(name)]


def remove_tree(path: str | bytes, *, ignore_errors: bool = False) -> None:
    """Removes a folder with all that is in it, as ``shutil.rmtree`` does. Raises OSError."""
    path = os.fsencode(path)
    try:
        _remove_all(path)
    except OSError as error:
        if not ignore_errors and error.errno not in _IN_USE:
            raise
        _remove_all(path, ignore_errors=True)  # what came after the error
        with contextlib.suppress(OSError if ignore_errors else FileNotFoundError):
            if not all(is_leftover(name) for _, _, names in os.walk(path) for name in names):
                raise
            _remove_in_use(path)
    empty_trash(os.path.dirname(path))


def remove_empty(path: bytes) -> None:
    """Removes a folder that is empty except for deleted files, as ``os.rmdir`` does. Raises OSError."""
    try:
        os.rmdir(path)
    except OSError as error:
        if error.errno not in _IN_USE or list_names(path):
            raise
        _remove_in_use(path)
    empty_trash(os.path.dirname(path))


def empty_trash(folder: bytes) -> None:
    """Removes what is no longer open from the trash in a folder. Cost: one system call if there is no trash."""
    trash = _trash_in(folder)
    with contextlib.suppress(OSError):
        os.close(open_own_folder(trash))
        _remove_all(trash, ignore_errors=True)


def _remove_all(path: bytes, *, ignore_errors: bool = False) -> None:
    """Does ``shutil.rmtree``. A small tree does not need that module, which loads three compressors."""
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
    """Empties a folder that has at most so many levels of folders in it. It follows no link."""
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
    """Removes a tree of folders and placeholders, or moves it into the trash."""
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


def remove_files(paths: Iterable[bytes]) -> int:
    """Removes those of the files that exist; returns the bytes that they had.

    Freeing cached pages takes a tenth of a second for each GiB, so several threads remove large files.
    """
    sizes: dict[bytes, int] = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            sizes[path] = os.path.getsize(path)
    left = list(sizes)

    def remove() -> None:
        with contextlib.suppress(IndexError, OSError):  # the loop below reports what remains
            while True:
                os.unlink(left.pop())

    count = min(len(left), sum(sizes.values()) // _THREAD_BYTES, _THREADS_MAX, os.cpu_count() or 1)
    threads = [threading.Thread(target=remove, daemon=True) for _ in range(count if count > 1 else 0)]
    with contextlib.suppress(RuntimeError):  # no further thread can be started
        for thread in threads:
            thread.start()
    for thread in threads:
        if thread.ident is not None:
            thread.join()
    for path in sizes:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
    return sum(sizes.values())
