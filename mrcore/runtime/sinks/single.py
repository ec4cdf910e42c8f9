"""Writes a job's result, in global order, to a single file, file descriptor or device.

A file appears only when it is complete. Until then it is written as ``.FILE.mrcore`` in the same directory. Other users
can predict that name, so the sink never writes to an existing file of that name. If such a file belongs to this user
and no running job has locked it, the sink removes it and creates a new one. Otherwise the job is rejected.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import re
import stat

from mrcore.base.terminal import ControlEscaper, escape_pieces, needs_escapes
from mrcore.engine.spec import FileRange
from mrcore.errors import OutputExistsError, reason, shown
from mrcore.kernels.system.process import start_writeback
from mrcore.runtime.sinks.base import NonResumableSink
from mrcore.runtime.sinks.separation import regular_file
from mrcore.runtime.sinks.spelling import COMMAND, Spelling
from mrcore.storage.filesystem.files import (
    PRIVATE,
    WRITEBACK_BYTES,
    is_file_locked,
    publish,
    sync_directory,
    write_error,
    writing,
)
from mrcore.storage.filesystem.locks import lock_file, try_lock
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.filesystem.permissions import Permissions, permissions_of, set_permissions
from mrcore.storage.intermediate.work_files import unmanaged_path_error
from mrcore.storage.intermediate.workdir import WorkDir, temporary
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped

_COPY_BYTES = 4 << 20  # the bytes copied to the output at a time
_STANDARD_DESCRIPTORS = {b"stdin": 0, b"stdout": 1, b"stderr": 2}
_DESCRIPTOR = rb"/dev/(?:fd/([0-9]+)|(stdin|stdout|stderr))|/proc/(self|thread-self|[0-9]+)/fd/([0-9]+)"
_CREATE_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC


class FileSink(NonResumableSink):
    """A sink for a single ordered file, which appears atomically on commit. A symbolic link is followed."""

    ordered = True
    durable = True

    def __init__(self, path: bytes, *, overwrite: bool = False, spelling: Spelling = COMMAND) -> None:
        self.path = os.path.realpath(path) if os.path.islink(path) else path
        self.spelling = spelling
        self.may_overwrite = overwrite
        directory, name = os.path.split(self.path)
        self._temporary = os.path.join(directory, b"." + name + b".mrcore")
        self._old = self._temporary + b"-old"  # a backup of the replaced file, until the commit is final
        self._fd = -1
        self._writeback_offset = 0
        self._old_permissions: Permissions | None = None  # of the file to be replaced, when the job began
        # Whether the backup exists, and whether a published result can be rolled back.
        self._has_old = False
        self._can_undo = False

    def open(self, tmp: bytes) -> WorkDir:
        """Creates the temporary output file, and returns a new work directory."""
        self.create()
        try:
            return temporary(tmp)
        except BaseException:
            self.abandon()
            raise

    def create(self) -> None:
        """Creates and locks a temporary file next to the target. Callers that run no job use it instead of open()."""
        from mrcore.storage.outputs.output_guard import claim_output

        self._check_target()
        self._writeback_offset = 0
        with writing(self.path):
            self._old_permissions = permissions_of(self.path)
            self._fd = self._create_temporary_file()
        try:
            with writing(self.path):
                has_lock = try_lock(self._fd)
            if not has_lock:  # another job found our file before we locked it
                os.close(self._fd)
                self._fd = -1
                raise self._job_running_error()
            claim_output(self.path)
        except BaseException:
            self.abandon()
            raise

    def files(self) -> dict[FileId, bytes]:
        """Returns the file that would be replaced."""
        return regular_file(self.path)

    def _check_target(self) -> None:
        """Raises OutputExistsError if the target is in use, is not a regular file, or may not be overwritten."""
        from mrcore.storage.outputs.output_guard import check_output

        spelling = self.spelling
        check_output(self.path)
        if os.path.isdir(self.path):
            remedy = f"remove {spelling.single}, or choose a file" if spelling.single else "choose a file"
            raise OutputExistsError(f"output is a directory: {shown(self.path)}: {remedy}")
        if os.path.lexists(self.path) and not self.may_overwrite:
            if is_file_locked(self._temporary):
                raise self._job_running_error()
            raise self._output_exists_error()
        if os.path.lexists(self.path) and not os.path.isfile(self.path):  # a rename would destroy the device
            raise OutputExistsError(f"output is not a regular file: {shown(self.path)}: choose a file")

    def _output_exists_error(self) -> OutputExistsError:
        remedy = f"choose another file, or replace it with {self.spelling.overwrite}"
        return OutputExistsError(f"output exists: {shown(self.path)}: {remedy}")

    def _create_temporary_file(self) -> int:
        """Creates the temporary file, replacing a stale one, and returns its descriptor."""
        mode = 0o666 if self._old_permissions is None else PRIVATE  # until the commit gives it those permissions
        try:
            return os.open(self._temporary, _CREATE_FLAGS, mode)
        except FileExistsError:
            self._remove_stale_temporary()
        try:
            return os.open(self._temporary, _CREATE_FLAGS, mode)
        except FileExistsError:
            raise self._job_running_error() from None

    def _remove_stale_temporary(self) -> None:
        """Removes the temporary file left by a killed job; raises if it is locked or belongs to another user."""
        try:
            stale_fd = open_own_file(self._temporary, os.O_WRONLY)
        except FileNotFoundError:
            return
        except OSError as error:
            remedy = "move it away, or choose another file"
            raise unmanaged_path_error(self._temporary, reason(error), remedy) from error
        try:
            lock_file(stale_fd)
            if _is_at(stale_fd, self._temporary):  # its job may have renamed it into place before we got the lock
                os.unlink(self._temporary)
        except BlockingIOError:
            raise self._job_running_error() from None
        finally:
            os.close(stale_fd)

    def _job_running_error(self) -> OutputExistsError:
        from mrcore.storage.outputs.output_guard import running_job_error

        return running_job_error(self.path, self.spelling.output, self.spelling.overwrite)

    def take(self, part: TaskResult) -> None:
        """Appends the part."""
        with writing(self.path):
            copy_file(part.output, self._fd, self._start_writeback)

    def _start_writeback(self) -> None:
        """Starts writing the appended bytes to disk if there are enough, so that the final sync has little to do."""
        end = os.lseek(self._fd, 0, os.SEEK_CUR)
        if self.durable and end - self._writeback_offset >= WRITEBACK_BYTES:
            start_writeback(self._fd, self._writeback_offset, end - self._writeback_offset)
            self._writeback_offset = end

    def reserve(self, sizes: Sequence[int]) -> list[FileRange] | None:
        """Reserves byte ranges at the end of the file for local tasks to fill; None if they cannot open the file."""
        with writing(self.path):
            return _reserve(self._fd, os.path.realpath(self._temporary), self.path, sizes, is_durable=True)

    def is_at_end_of_file(self) -> bool:
        """Returns True, because the file has no other writer; see :meth:`DescriptorSink.is_at_end_of_file`."""
        return True

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Appends the text; returns its size in bytes."""
        size = 0
        for block in blocks:
            with writing(self.path):
                size += write_all(self._fd, block)
                self._start_writeback()
        return size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Gives the file the permissions of the one that it replaces, syncs it, and renames it into place."""
        with writing(self.path):
            set_permissions(self._fd, permissions_of(self.path) or self._old_permissions)
            os.fsync(self._fd)
        if not _is_at(self._fd, self._temporary):
            raise unmanaged_path_error(self._temporary, "it was replaced while the job ran", "run the job again")
        is_new = not os.path.lexists(self.path)
        if not is_new:
            if not self.may_overwrite:  # it has appeared while the job ran
                raise self._output_exists_error()
            self._back_up_target()
        publish(self._temporary, self.path)
        self._can_undo = is_new or self._has_old
        os.close(self._fd)
        self._fd = -1
        with writing(self.path):
            sync_directory(os.path.dirname(self.path) or b".")
        return (self.path,)

    def _back_up_target(self) -> None:
        """Backs up the file to be replaced as a hidden hard link, if the file system supports links."""
        with contextlib.suppress(OSError):
            os.unlink(self._old)  # left by a job that was killed during its commit
        with contextlib.suppress(OSError):
            os.link(self.path, self._old)
            self._has_old = True

    def _remove_backup(self) -> None:
        if self._has_old:
            self._has_old = False
            with contextlib.suppress(OSError):
                os.unlink(self._old)

    def settle(self) -> None:
        """Makes the commit final; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self._can_undo = False
        self._remove_backup()

    def undo(self) -> None:
        """Restores the file that the result replaced, or removes the result if it replaced none."""
        if self._can_undo:
            self._can_undo = False
            with contextlib.suppress(OSError):
                if self._has_old:
                    self._has_old = False
                    os.replace(self._old, self.path)
                else:
                    os.unlink(self.path)

    def abandon(self) -> None:
        """Removes the temporary file and the backup."""
        self._remove_backup()
        if self._fd >= 0:
            if _is_at(self._fd, self._temporary):  # else it was renamed just before an interrupt
                with contextlib.suppress(OSError):
                    os.unlink(self._temporary)
            still_exists = _is_at(self._fd, self._temporary)  # FUSE without rename cannot delete an open file
            os.close(self._fd)
            self._fd = -1
            if still_exists:
                with contextlib.suppress(OSError):
                    os.unlink(self._temporary)


class DescriptorSink(NonResumableSink):
    """A sink that writes an ordered result to an open file descriptor, such as standard output.

    Attributes:
        is_raw: do not escape control codes when writing to a terminal.
    """

    ordered = True
    durable = False
    path: bytes | None = None

    spelling = COMMAND
    is_raw = False

    def __init__(self, fd: int, name: bytes = b"standard output") -> None:
        self.fd = fd
        self._name = name
        self._escaper = ControlEscaper()
        self._reserved_from: int | None = None  # offset of the first range that tasks fill
        self.announce: Callable[[], None] = _nothing
        """Called before each write, to remove a progress line from the same terminal."""

    def files(self) -> dict[FileId, bytes]:
        """Returns the descriptor's file if it is a regular file."""
        return regular_file(self.fd, self._name)

    def open(self, tmp: bytes) -> WorkDir:
        """Returns a new work directory. The descriptor is already open."""
        return temporary(tmp)

    def create(self) -> None:
        """Does nothing, because the descriptor is open; see :meth:`FileSink.create`."""

    def take(self, part: TaskResult) -> None:
        """Writes the part.

        Raises:
            BrokenPipeError: the reader has closed the pipe.
        """
        self.announce()
        with self._writing():
            print_file(part.output, self.fd, is_raw=self.is_raw)

    def reserve(self, sizes: Sequence[int]) -> list[FileRange] | None:
        """Reserves byte ranges for local tasks to fill; None unless the descriptor is at the end of a regular file."""
        with self._writing():
            if not self.is_at_end_of_file():
                return None
            start = os.lseek(self.fd, 0, os.SEEK_CUR)
            ranges = _reserve(self.fd, b"/proc/%d/fd/%d" % (os.getpid(), self.fd), self._name, sizes, is_durable=False)
        if ranges is not None and self._reserved_from is None:
            self._reserved_from = start
        return ranges

    def is_at_end_of_file(self) -> bool:
        """Whether the descriptor is at the end of a regular file that has no other known writer.

        Append mode (``>>``) and a file shared with standard error (``2>&1``) both indicate another writer.
        """
        import fcntl

        try:
            status = os.fstat(self.fd)
            flags = fcntl.fcntl(self.fd, fcntl.F_GETFL)
            if not stat.S_ISREG(status.st_mode) or flags & os.O_APPEND or flags & os.O_ACCMODE == os.O_RDONLY:
                return False
            return os.lseek(self.fd, 0, os.SEEK_CUR) == status.st_size and not os.path.samestat(status, os.fstat(2))
        except OSError:  # the first write reports it
            return False

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Writes the text and returns its size in bytes. Raises BrokenPipeError if the reader has closed the pipe."""
        size = 0
        escapes = not self.is_raw and needs_escapes(self.fd)
        for block in blocks:
            self.announce()
            with self._writing():
                write_all(self.fd, self._escaper.feed(block) if escapes else block)
            size += len(block)
        return size

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        """Converts an OSError other than a broken pipe into a write error that names the output."""
        try:
            yield
        except BrokenPipeError:
            raise
        except OSError as error:
            raise write_error(self._name, error) from error

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Returns no paths; everything is written already."""
        self._reserved_from = None
        return ()

    def abandon(self) -> None:
        """Truncates the file where the byte ranges reserved for tasks begin, since they may be only partly filled.

        Earlier writes are not undone.
        """
        start = self._reserved_from
        self._reserved_from = None
        if start is not None:
            with contextlib.suppress(OSError):
                os.ftruncate(self.fd, start)
                os.lseek(self.fd, start, os.SEEK_SET)


class DeviceSink(DescriptorSink):
    """Writes to a terminal, ``/dev/null`` or a named pipe, and never replaces it."""

    def __init__(self, path: bytes) -> None:
        super().__init__(-1, path)
        self.path = path

    def files(self) -> dict[FileId, bytes]:
        """Returns no files, because a device is not a regular file."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Opens the device, and returns a new work directory."""
        work = temporary(tmp)
        try:
            self.create()
        except BaseException:
            self._close()
            work.remove()
            raise
        return work

    def create(self) -> None:
        """Opens the device. For a named pipe this blocks until it has a reader, as ``>`` does."""
        with writing(self._name):
            self.fd = os.open(self._name, os.O_WRONLY | os.O_NOCTTY | os.O_CLOEXEC)
            if not _is_device(os.fstat(self.fd)):
                raise FileExistsError(errno.EEXIST, "it is no longer a device")

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Closes the device; everything is written already."""
        self._close()
        return ()

    def abandon(self) -> None:
        """Closes the device. Writes to it cannot be undone."""
        self._close()

    def _close(self) -> None:
        if self.fd >= 0:
            fd = self.fd
            self.fd = -1
            os.close(fd)


def local_sink(
    path: bytes, *, overwrite: bool, stdout: int = 1, inherited: bool = False, spelling: Spelling = COMMAND
) -> FileSink | DescriptorSink:
    """Returns the sink for a single local output: a file, a device, or a descriptor such as ``/dev/stdout``.

    Args:
        stdout: the descriptor that is standard output.
        inherited: accept only a descriptor that this process was started with, not one that it opened itself.

    Raises:
        OutputExistsError: the path is a disk or a socket, or a descriptor that is not open or not inherited.
    """
    fd = _descriptor_of(path)
    if fd is not None:
        with writing(path):
            if not os.get_inheritable(fd) and inherited and fd > max(_STANDARD_DESCRIPTORS.values()):
                raise OSError(errno.EBADF, os.strerror(errno.EBADF))
        return DescriptorSink(stdout if fd == 1 else fd, path)
    try:
        status = os.stat(path)
    except OSError:
        return FileSink(path, overwrite=overwrite, spelling=spelling)
    if _is_device(status):
        return DeviceSink(path)
    if stat.S_ISBLK(status.st_mode) or stat.S_ISSOCK(status.st_mode):
        kind = "a disk" if stat.S_ISBLK(status.st_mode) else "a socket"
        raise OutputExistsError(f"output is {kind}: {shown(path)}: choose a file, or write to standard output")
    return FileSink(path, overwrite=overwrite, spelling=spelling)


def _reserve(fd: int, path: bytes, name: bytes, sizes: Sequence[int], *, is_durable: bool) -> list[FileRange] | None:
    """Advances ``fd`` past consecutive byte ranges of the given sizes, and returns the ranges.

    Returns None if the same file cannot be reopened through ``path``, as tasks must do to fill the ranges.
    """
    status = os.fstat(fd)
    try:
        reopened_fd = os.open(path, os.O_RDWR | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC)
    except OSError:  # the umask or the file's owner forbids access, or /proc is missing
        return None
    try:
        if not os.path.samestat(status, os.fstat(reopened_fd)):
            return None
    finally:
        os.close(reopened_fd)
    total_bytes = sum(sizes)
    start = os.lseek(fd, total_bytes, os.SEEK_CUR) - total_bytes
    offsets = itertools.accumulate(sizes, initial=start)
    return [
        FileRange(path, name, status.st_dev, status.st_ino, offset, size, is_durable)
        for offset, size in zip(offsets, sizes, strict=False)
    ]


def _descriptor_of(path: bytes) -> int | None:
    """Returns the descriptor of this process that a path such as ``/dev/fd/3`` names, or None."""
    match = re.fullmatch(_DESCRIPTOR, path)
    if match is None:
        return None
    dev_fd, stream_name, process, proc_fd = match.groups()
    if process is not None and process.isdigit() and int(process) != os.getpid():
        return None
    return _STANDARD_DESCRIPTORS[stream_name] if stream_name else int(dev_fd or proc_fd)


def _is_device(status: os.stat_result) -> bool:
    return stat.S_ISCHR(status.st_mode) or stat.S_ISFIFO(status.st_mode)


def _nothing() -> None:
    pass


def _is_at(fd: int, path: bytes) -> bool:
    """Whether ``path`` currently names the file that is open as ``fd``."""
    try:
        return os.path.samestat(os.fstat(fd), os.lstat(path))
    except FileNotFoundError:
        return False


def print_file(path: bytes, out_fd: int, *, is_raw: bool = False) -> None:
    """Appends a file to a descriptor. For a terminal its control codes are escaped, unless ``is_raw``."""
    if is_raw or not needs_escapes(out_fd):
        copy_file(path, out_fd)
        return
    for piece in escape_pieces(pieces_of_part(path)):
        write_all(out_fd, piece)


def copy_file(path: bytes, out_fd: int, on_copied: Callable[[], None] = _nothing) -> None:
    """Appends a file to a descriptor: inside the kernel if possible, otherwise through a buffer.

    ``on_copied`` is called after every few MiB.
    """
    with open(path, "rb", buffering=0) as file:
        offset = 0
        try:
            while sent := os.sendfile(out_fd, file.fileno(), offset, _COPY_BYTES):
                offset += sent
                on_copied()
            return
        except OSError as error:  # sendfile does not support append mode and some devices
            if error.errno not in (errno.EINVAL, errno.ENOSYS, errno.EBADF) or offset:
                raise
        while data := file.read(_COPY_BYTES):
            write_all(out_fd, data)
            on_copied()


def write_all(out_fd: int, data: bytes) -> int:
    """Writes all bytes of ``data`` to a descriptor; returns their number."""
    view = memoryview(data)
    while view:
        view = view[os.write(out_fd, view) :]
    return len(data)
