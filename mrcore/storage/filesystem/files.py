"""Opens, writes and publishes files, and converts OS errors into mrcore errors.

A file that other processes will rely on is written under a temporary name, synced, and renamed into place, so that a
reader sees all of it or nothing.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
import threading
import time

from mrcore.errors import (
    BudgetError,
    DiskFullError,
    MrcoreError,
    OutputExistsError,
    local_fault,
    reason,
    shown,
    unreadable,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

WRITEBACK_BYTES = 8 << 20
"""Writers start writeback after each block of this size, so that the final sync has little left to do."""

NEW = b".new"
"""The suffix of the temporary file that :func:`write_atomically` writes."""
PRIVATE = 0o600

OTHER_LOCATION_REMEDY = "choose another location with --tmp or -o"  # the remedy for a full disk
NO_SPACE = "no space left"
"""The prefix of the error message for a full disk."""
TOO_MANY_FILES_ERRNOS = (errno.EMFILE, errno.ENFILE)
_FULL = (errno.ENOSPC, errno.EDQUOT)
_NO_DIRECTORY_SYNC = (errno.EINVAL, errno.EBADF, errno.ENOSYS, errno.EOPNOTSUPP)
_NO_LINKS = (errno.EPERM, errno.EACCES, errno.ENOSYS, errno.EOPNOTSUPP, errno.EMLINK, errno.EXDEV)


class _Syncs(threading.local):
    """The sync timing of the current task. It is thread-local, as writers are nested too deeply to be passed it."""

    times: tuple[int, int] | None = None  # the start of the first sync and the end of the last
    due_s = 0.0  # monotonic time; outputs completed before it are not synced
    are_deferred = False


_syncs = _Syncs()


def skip_syncs_for(seconds: float) -> None:
    """Skips the sync of outputs that this thread completes within the next ``seconds``."""
    _syncs.due_s = time.monotonic() + seconds


@contextlib.contextmanager
def deferred_syncs() -> Iterator[None]:
    """Makes this thread only start the writeback of the outputs that it completes. Another process syncs them."""
    _syncs.are_deferred = True
    try:
        yield
    finally:
        _syncs.are_deferred = False


def is_sync_due() -> bool:
    """Whether an output that this thread completes now is synced; see :func:`skip_syncs_for`."""
    return time.monotonic() >= _syncs.due_s


def sync_output(fd: int) -> None:
    """Syncs a task's output file and records the time taken, unless syncs are being skipped. Raises OSError."""
    if not is_sync_due():
        return
    if _syncs.are_deferred:
        from mrcore.kernels.system.process import start_writeback

        start_writeback(fd, 0, os.fstat(fd).st_size)
        return
    began_ns = _syncs.times[0] if _syncs.times else time.monotonic_ns()
    os.fsync(fd)
    _syncs.times = began_ns, time.monotonic_ns()


def take_sync_times() -> tuple[int, int] | None:
    """Returns and resets the monotonic start and end times of this thread's output syncs, or None if it had none."""
    times = _syncs.times
    _syncs.times = None
    return times


@contextlib.contextmanager
def reading(path: bytes) -> Iterator[None]:
    """Turns an OSError of the body into an InputError that names ``path``."""
    try:
        yield
    except OSError as error:
        raise read_error(path, error) from error


def read_error(path: bytes, error: OSError) -> MrcoreError:
    """Returns the user-facing error for a failed read of ``path``."""
    if error.errno in TOO_MANY_FILES_ERRNOS:
        return _too_many_files_error(path)
    if error.errno == errno.ENOMEM:  # no address space is left for a mapping
        return BudgetError(f"out of memory: cannot read {shown(path)}: lower -j, or raise the limit (ulimit -v)")
    return local_fault(unreadable(f"cannot read: {shown(path)}: {reason(error)}"))


@contextlib.contextmanager
def writing(path: bytes) -> Iterator[None]:
    """Turns an OSError of the body into a DiskFullError or an OutputExistsError that names ``path``."""
    try:
        yield
    except OSError as error:
        raise write_error(path, error) from error


def write_error(path: bytes, error: OSError) -> MrcoreError:
    """Returns the user-facing error for a failed write to ``path``."""
    if error.errno in TOO_MANY_FILES_ERRNOS:
        return _too_many_files_error(path)
    if error.errno == errno.EFBIG:
        remedy = "raise the limit on the size of files (ulimit -f), or use a file system that allows larger ones"
        return DiskFullError(f"file too large: {shown(path)}: {remedy}")
    if error.errno in _FULL:
        return DiskFullError(f"{NO_SPACE}: {shown(path)}: free some space, or {OTHER_LOCATION_REMEDY}")
    return OutputExistsError(f"cannot write: {shown(path)}: {reason(error)}")


def _too_many_files_error(path: bytes) -> MrcoreError:
    return MrcoreError(f"too many open files: {shown(path)}: raise the limit (ulimit -n), or lower -j")


@contextlib.contextmanager
def closing_fd(fd: int) -> Iterator[int]:
    """Closes a descriptor at the end of a block, as :func:`contextlib.closing` does with an object."""
    try:
        yield fd
    finally:
        os.close(fd)


def read_fully(fd: int, size: int, offset: int) -> bytes:
    """Reads like ``os.pread``, but returns fewer than ``size`` bytes only at the end of the file.

    One system call reads 2 GiB at most, and on some file systems less.
    """
    content = os.pread(fd, size, offset)
    while len(content) < size and (more := os.pread(fd, size - len(content), offset + len(content))):
        content += more
    return content


def write_fully(fd: int, content: bytes | bytearray | memoryview, offset: int | None = None) -> None:
    """Writes all bytes, at an offset or else at the descriptor's position. One system call may write only some."""
    with memoryview(content) as view:
        written = 0
        while written < len(view):
            if offset is None:
                written += os.write(fd, view[written:])
            else:
                written += os.pwrite(fd, view[written:], offset + written)


def sync_directory(path: bytes) -> None:
    """Makes renames inside the directory durable."""
    sync_file(path)


def sync_file(path: str | bytes) -> None:
    """Makes the content of a file, or the entries of a directory, durable."""
    with closing_fd(os.open(path, os.O_RDONLY | os.O_CLOEXEC)) as fd:
        sync_descriptor(fd)


def sync_descriptor(fd: int) -> bool:
    """Syncs an open file or directory. Returns False for a directory that its file system cannot sync.

    SMB and some other file systems cannot sync directories. There, the durability of entries depends on the server.
    """
    try:
        os.fsync(fd)
    except OSError as error:
        if error.errno not in _NO_DIRECTORY_SYNC or not stat.S_ISDIR(os.fstat(fd).st_mode):
            raise
        return False
    return True


def link_or_copy(source: str | bytes, target: str | bytes) -> None:
    """Hard-links an immutable file, or copies it if the file system has no hard links.

    Raises:
        FileExistsError: the target exists.
        OSError: as for ``os.link``.
    """
    try:
        os.link(source, target)
        return
    except OSError as error:
        if error.errno not in _NO_LINKS:
            raise
    if os.path.lexists(target):
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), target)
    import shutil

    temporary = b"%s.%s.new" % (os.fsencode(target), os.urandom(4).hex().encode())
    try:
        with open(source, "rb") as original, open(temporary, "xb", opener=_open_private) as copy:
            shutil.copyfileobj(original, copy)
        os.rename(temporary, target)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(temporary)
        raise


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags, PRIVATE)


def publish(source: bytes, target: bytes) -> None:
    """Renames a finished file into place, replacing any existing file."""
    with writing(target):
        os.rename(source, target)


def write_atomically(
    path: bytes, content: bytes, *, sync: bool = True, mode: int = 0o666, concurrent: bool = False
) -> None:
    """Writes a file as ``PATH.new`` and renames it, so that a reader sees the complete old or new content.

    A crash may leave ``PATH.new``, which the next call replaces. An error leaves nothing.

    Args:
        sync: make the file and its name survive a power failure.
        mode: the permissions, before the umask; ``PRIVATE`` for the owner alone.
        concurrent: other threads or processes may write this path at the same time. The temporary name then has the
            id of the thread too.

    Raises:
        OSError: the write failed. :func:`writing` converts this into a user-facing error.
    """
    temporary = path + (b".%d" % threading.get_native_id() if concurrent else b"") + NEW
    # Do not reuse a leftover file: it may have wider permissions, or be a link to another file.
    with contextlib.suppress(FileNotFoundError):
        os.unlink(temporary)
    try:
        with open(open_above_stdio(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            file.write(content)
            if sync:
                file.flush()
                os.fsync(file.fileno())
        os.rename(temporary, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(temporary)
        raise
    if sync:
        sync_directory(os.path.dirname(path) or b".")


def open_above_stdio(path: bytes | str, flags: int, mode: int = 0o666) -> int:
    """Opens a file with a descriptor above 2, even if a user's function has closed the standard ones.

    Otherwise printed text would go into the file, or a program would read it as its input. This function can be the
    ``opener`` of ``open``.
    """
    fd = os.open(path, flags | os.O_CLOEXEC, mode)
    return fd if fd > 2 else _move_above_stdio(fd)


def is_file_locked(path: bytes) -> bool:
    """Returns whether a process holds the lock on a file. A file that cannot be opened counts as unlocked.

    Raises:
        OSError: this process is out of file descriptors, so the state of the lock is unknown.
    """
    from mrcore.storage.filesystem.locks import is_held

    try:
        fd = open_above_stdio(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError as error:
        if error.errno in TOO_MANY_FILES_ERRNOS:
            raise
        return False
    with closing_fd(fd):
        return is_held(fd)


def open_standard() -> None:
    """Opens /dev/null as each of the three standard descriptors that is closed. Cost: three system calls."""
    for fd in (0, 1, 2):
        try:
            os.fstat(fd)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)  # open() takes the lowest descriptor that is free


def _move_above_stdio(fd: int) -> int:
    """Moves a descriptor above 2 and returns its new number. Closed standard descriptors become /dev/null."""
    import fcntl

    new_fd = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 3)
    os.close(fd)
    open_standard()
    return new_fd


def open_directory() -> int:
    """Returns a descriptor of the current directory, for :func:`return_to`."""
    return os.open(".", os.O_PATH | os.O_CLOEXEC)


def return_to(directory: int) -> None:
    """Changes back to a directory from :func:`open_directory`, and closes its descriptor."""
    with closing_fd(directory):
        os.fchdir(directory)


def absolute_import_path(entry: str) -> str:
    """Returns a ``sys.path`` entry as an absolute path, or unchanged if the current directory was deleted."""
    try:
        return os.path.abspath(entry)
    except FileNotFoundError:
        return entry
