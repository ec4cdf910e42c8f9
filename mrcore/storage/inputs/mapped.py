"""Opens input: large files are mapped, and small ones are read into a buffer.

The kernels read a mapped file in windows, directly from the page cache. If another process truncates the file
meanwhile, accessing the lost pages raises SIGBUS, which the kernels turn into
:class:`~mrcore.kernels.base.fault.TruncatedError`. Python has no such protection, so neither this module nor its
callers may index a mapping. Small files are read whole, because mapping them costs more than it saves.
"""

from __future__ import annotations

import contextlib
import errno
import mmap
import os
import stat

from xxhash import xxh3_64

from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, shown
from mrcore.resources import address_space_limit
from mrcore.storage.epochs.replaced import replaced_path, with_replaced_fallback
from mrcore.storage.filesystem.files import open_above_stdio, read_error, read_fully, reading
from mrcore.storage.filesystem.mapping import NoMappingError, map_read_only
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.remote_files import (
    VIRTUAL,
    close_remote,
    find_object,
    find_remote,
    is_remote,
    open_remote,
    read_at,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# Mappings up to this size are not checked against the address space limit.
_MAPPED_UNCHECKED = 16 << 20
MAP_MIN = 1 << 20
"""Files smaller than this are read instead of mapped."""

HEAD_BYTES = 512
"""The number of leading bytes passed to the function that checks a file's format."""

STDIN = b"-"

SAMPLED_BYTES = 64 << 10
"""The ``limit`` for a :func:`prefix_checksum` that other machines compute repeatedly."""
_HASHED_BYTES = 256 << 10
_SAMPLES = 16


def shown_name(path: bytes) -> bytes:
    """Returns the name of an input in a result: a redirected standard input is still ``-``."""
    return STDIN if path == standard_input.proc_path() else path


def show_input(path: bytes) -> str:
    """Returns the name of an input for use in messages."""
    return "standard input" if shown_name(path) == STDIN else shown(path)


GROWS = -1
"""The ``FileState.mtime_ns`` of a file that may be appended to. Only its first ``size`` bytes are read."""


class FileState(NamedTuple):
    """Identifies a file while a job reads it. A file that replaced it, or that was written to, has another state.

    It misses a write that keeps the size and comes within one tick of the file system's clock (some milliseconds).
    """

    device: int
    inode: int
    size: int
    mtime_ns: int  # or GROWS

    def is_unchanged_or_longer(self, status: os.stat_result) -> bool:
        """Returns whether ``status`` describes the same file, either unchanged or longer.

        Only a checksum can show whether a longer file has the same prefix: see :mod:`mrcore.formats.discovery.growing`.
        """
        if (status.st_dev, status.st_ino) != self[:2] or status.st_size < self.size:
            return False
        return status.st_size > self.size or self.mtime_ns in (GROWS, status.st_mtime_ns)


def state_of(status: os.stat_result) -> FileState:
    """Returns the state of a file, given its ``stat`` result."""
    return FileState(status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns)


def prefix_checksum(fd: int, size: int, limit: int) -> int:
    """Returns the XXH3-64 of a file's first ``size`` bytes.

    If ``size`` exceeds ``limit``, only ``limit`` bytes are hashed, in evenly spaced blocks that include both ends.
    """
    if size <= limit:
        blocks = [(start, min(_HASHED_BYTES, size - start)) for start in range(0, size, _HASHED_BYTES)]
    else:
        length = limit // _SAMPLES
        starts = [(size - length) * number // (_SAMPLES - 1) for number in range(_SAMPLES)]
        blocks = [(start, length) for start in starts]
    checksum = xxh3_64()
    for start, length in blocks:
        checksum.update(os.pread(fd, length, start))
    return checksum.intdigest()


def changed(path: bytes, state: FileState | None = None) -> InputError:
    """Returns the error for an input that has changed since planning. ``state`` is its state at planning time."""
    if state is not None and state.mtime_ns == GROWS:
        return InputError(
            f"input was moved or truncated while it was read: {shown(path)}: run the job again to locate it"
        )
    return InputError(f"input changed while it was read: {shown(path)}: run the job again when nothing writes to it")


def _open(path: bytes, state: FileState | None) -> int:
    """Opens a local input and returns its descriptor. Raises InputError if it no longer matches ``state``.

    A log that was rotated, or a stream's output file that was merged, is opened at its new path.
    """
    fd = -1
    try:
        current_path = _find_rotated_path(path, state) if state is not None and state.mtime_ns == GROWS else path
        fd = (
            os.dup(standard_input.descriptor())
            if path == STDIN
            else with_replaced_fallback(current_path, _open_to_read)
        )
        status = os.fstat(fd)
        if stat.S_ISDIR(status.st_mode):
            raise IsADirectoryError(21, "is a directory")
        if state is not None and not state.is_unchanged_or_longer(status):
            raise changed(path, state)
    except BaseException as error:  # an attempt may be interrupted anywhere
        if fd >= 0:
            os.close(fd)
        if isinstance(error, FileNotFoundError) and state is not None and state.mtime_ns == GROWS:
            raise changed(path, state) from None
        if isinstance(error, FileNotFoundError) and state is not None and replaced_path(path) is not None:
            raise InputError(
                f"input was merged into a larger file by the stream that wrote it: {shown(path)}: run the job again"
            ) from error
        if isinstance(error, OSError):
            raise read_error(path, error) from error
        raise
    return fd


def _find_rotated_path(path: bytes, state: FileState) -> bytes:
    """Returns the current path of a log that may have been renamed within its directory since planning."""
    with contextlib.suppress(FileNotFoundError):
        if os.stat(path).st_ino == state.inode:
            return path
    with os.scandir(os.path.dirname(path) or b".") as entries:
        return next((entry.path for entry in entries if entry.inode() == state.inode), path)


def _open_to_read(path: bytes) -> int:
    return open_above_stdio(path, os.O_RDONLY)


@contextlib.contextmanager
def open_input(path: bytes, state: FileState | None = None) -> Iterator[int]:
    """Opens ``path`` for reading and yields the descriptor; ``-`` is this process's standard input.

    Input files may be remote, so read from the descriptor with :func:`mrcore.storage.inputs.remote_files.read_at`.

    Args:
        state: the state that the file must have both when it is opened and when the body ends. None skips the check.

    Raises:
        InputError: the input is missing, unreadable or a directory, or has changed.
    """
    if path.startswith(VIRTUAL):
        yield int(path.removeprefix(VIRTUAL))
        return
    # No state check is needed: every remote read refers to the version that was listed.
    if is_remote(path) and (remote := find_object(path) or find_remote(path)):
        fd = open_remote(path, remote)
        try:
            yield fd
        finally:
            close_remote(fd)
        return
    fd = _open(path, state)
    try:
        yield fd
        if state is not None and not state.is_unchanged_or_longer(os.fstat(fd)):
            raise changed(path, state)
    finally:
        os.close(fd)


def _crowds_address_space(size: int) -> bool:
    """Returns whether a mapping would take more than an eighth of the address space limit (``ulimit -v``).

    The task needs that space for its memory, which by default is half of the limit.
    """
    limit = address_space_limit()
    return limit is not None and size > limit // 8


@contextlib.contextmanager
def open_bytes(
    path: bytes, size: int, check_head: Callable[[bytes, bytes], None] | None = None, state: FileState | None = None
) -> Iterator[mmap.mmap | bytes]:
    """Yields the first ``size`` bytes of a file as one buffer. The overhead is about 10 µs.

    Args:
        check_head: called with the path and the first bytes, up to :data:`HEAD_BYTES`.
        state: see :func:`open_input`.

    Raises:
        InputError: the file cannot be read, is shorter than ``size``, or has changed.
        NoMappingError: its file system or ``ulimit -v`` does not allow a mapping, so the caller has to read it.
    """
    fd = _open(path, state)
    data: mmap.mmap | bytes = b""
    try:
        try:
            if state is None and os.fstat(fd).st_size < size:
                raise changed(path, state)
            if size > _MAPPED_UNCHECKED and _crowds_address_space(size):
                raise NoMappingError(errno.ENOMEM, "it is too large for the address space: raise the limit (ulimit -v)")
            data = read_fully(fd, size, 0) if size < MAP_MIN else map_read_only(fd, size)
            # Python must not read from a map, because its pages may be gone.
            head = data[:HEAD_BYTES] if isinstance(data, bytes) else os.pread(fd, HEAD_BYTES, 0)
        except ValueError:  # the file became shorter just now
            raise changed(path, state) from None
        except NoMappingError:
            raise
        except OSError as error:
            raise read_error(path, error) from error
        if len(data) != size:
            raise changed(path, state)
        if check_head is not None:
            check_head(path, head)
        yield data
        status = os.fstat(fd)
        if status.st_size < size if state is None else not state.is_unchanged_or_longer(status):
            raise changed(path, state)  # the last page of a shorter file reads as zeros after its end, without a fault
    finally:
        if isinstance(data, mmap.mmap):
            with contextlib.suppress(BufferError):  # a traceback may still hold a view of it
                data.close()
        os.close(fd)


def read_unchanged(path: bytes, size: int, state: FileState | None) -> bytes | None:
    """Returns the first ``size`` bytes of a file or object with the fewest calls, for jobs with very many files.

    Returns None if anything is unusual, such as an error or a changed file. The caller then falls back to
    :func:`open_input`, which reports the problem.
    """
    if state is None or state.mtime_ns == GROWS:
        return None
    if is_remote(path):
        return None if find_object(path) is None else sample(path, 0, size)
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            data = os.pread(fd, size, 0)
            return data if len(data) == size and state.is_unchanged_or_longer(os.fstat(fd)) else None
        finally:
            os.close(fd)
    except OSError:
        return None


def sample(path: bytes, start: int, size: int) -> bytes:
    """Returns a sample of an input: up to ``size`` bytes starting at ``start``."""
    with open_input(path) as fd, reading(path):
        return read_at(fd, size, start)
