"""Writes a job's result to one file, descriptor or device, sorted as a whole.

A file appears only when it is complete: until then the sink writes it as ``.FILE.mrcore`` in the same directory. Others
can guess that name, so the sink never writes to a file that already has it. If the file is ours and no living job holds
it, the sink removes it and makes a new one; otherwise it refuses the job.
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
from mrcore.runtime.sinks.base import Unresumed
from mrcore.runtime.sinks.separation import regular_file
from mrcore.runtime.sinks.spelling import COMMAND, Spelling
from mrcore.storage.filesystem.files import is_file_locked, publish, sync_directory, write_error, writing
from mrcore.storage.filesystem.locks import lock_file, try_lock
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.intermediate.work_files import foreign
from mrcore.storage.intermediate.workdir import WorkDir, temporary
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.sinks.base import FileId
    from mrcore.runtime.skipped import Skipped

_COPY_BYTES = 4 << 20
_STANDARD = {b"stdin": 0, b"stdout": 1, b"stderr": 2}
_DESCRIPTOR = rb"/dev/(?:fd/([0-9]+)|(stdin|stdout|stderr))|/proc/(self|thread-self|[0-9]+)/fd/([0-9]+)"
_MADE = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC


class FileSink(Unresumed):
    """One file, sorted as a whole, that appears when it is complete; a link to a file is followed."""

    ordered = True
    durable = True
    compression = ""  # of a result that is a number; for all others the plan says it
    _mode = 0o666  # of the hidden file, before the umask

    def __init__(self, path: bytes, *, overwrite: bool = False, spelling: Spelling = COMMAND) -> None:
        self.path = os.path.realpath(path) if os.path.islink(path) else path
        self.spelling = spelling
        self._overwrite = overwrite
        folder, name = os.path.split(self.path)
        self._temporary = os.path.join(folder, b"." + name + b".mrcore")
        self._old = self._temporary + b"-old"  # the file that the result replaces, until the commit is final
        self._fd = -1
        # whether there is such a file, and a published result to take back
        self._has_old = False
        self._can_undo = False

    def open(self, tmp: bytes) -> WorkDir:
        """Makes the file and a work directory; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self.create()
        try:
            return temporary(tmp)
        except BaseException:
            self.abandon()
            raise

    def create(self) -> None:
        """Makes a hidden file beside the target, and locks it. A writer that is no job needs only this."""
        from mrcore.storage.outputs.output_guard import claim_output

        self._check_target()
        with writing(self.path):
            self._fd = self._make()
        try:
            with writing(self.path):
                is_ours = try_lock(self._fd)
            if not is_ours:  # another job found our file before we locked it
                os.close(self._fd)
                self._fd = -1
                raise self._taken()
            claim_output(self.path)
        except BaseException:
            self.abandon()
            raise

    def files(self) -> dict[FileId, bytes]:
        """Returns the file that would be replaced."""
        return regular_file(self.path)

    def _check_target(self) -> None:
        from mrcore.storage.outputs.output_guard import check_output

        words = self.spelling
        check_output(self.path)
        if os.path.isdir(self.path):
            how = f"remove {words.single}, or choose a file" if words.single else "choose a file"
            raise OutputExistsError(f"output is a directory: {shown(self.path)}: {how}")
        if os.path.lexists(self.path) and not self._overwrite:
            if is_file_locked(self._temporary):
                raise self._taken()
            how = f"choose another file, or replace it with {words.overwrite}"
            raise OutputExistsError(f"output exists: {shown(self.path)}: {how}")
        if os.path.lexists(self.path) and not os.path.isfile(self.path):  # a rename would destroy the device
            raise OutputExistsError(f"output is not a regular file: {shown(self.path)}: choose a file")

    def _make(self) -> int:
        try:
            return os.open(self._temporary, _MADE, self._mode)
        except FileExistsError:
            self._remove_left()
        try:
            return os.open(self._temporary, _MADE, self._mode)
        except FileExistsError:
            raise self._taken() from None

    def _remove_left(self) -> None:
        """Removes the hidden file of a dead job."""
        try:
            left = open_own_file(self._temporary, os.O_WRONLY)
        except FileNotFoundError:
            return
        except OSError as error:
            how = "move it away, or choose another file"
            raise foreign(self._temporary, reason(error), how) from error
        try:
            lock_file(left)
            if _is_at(left, self._temporary):  # not renamed into place between our open and our lock
                os.unlink(self._temporary)
        except BlockingIOError:
            raise self._taken() from None
        finally:
            os.close(left)

    def _taken(self) -> OutputExistsError:
        from mrcore.storage.outputs.output_guard import job_is_running

        return job_is_running(self.path, self.spelling.output, self.spelling.overwrite)

    def take(self, part: TaskResult) -> None:
        """Appends the part."""
        with writing(self.path):
            copy_file(part.output, self._fd)

    def reserve(self, sizes: Sequence[int]) -> list[FileRange] | None:
        """Appends ranges of these sizes, which tasks on this machine fill; None if they cannot open the file."""
        with writing(self.path):
            return _reserve(self._fd, os.path.realpath(self._temporary), self.path, sizes, is_durable=True)

    def is_at_end_of_file(self) -> bool:
        """Returns True, because nobody else writes to the file; see :meth:`DescriptorSink.is_at_end_of_file`."""
        return True

    def write(self, blocks: Iterable[bytes], records: int) -> int:
        """Appends the text; returns its size in bytes."""
        size = 0
        for block in blocks:
            with writing(self.path):
                size += write_all(self._fd, block)
        return size

    def commit(
        self, job: Mapping[str, object], identity: bytes | None = None, skipped: Skipped | None = None
    ) -> tuple[bytes, ...]:
        """Syncs the file and renames it into place."""
        with writing(self.path):
            os.fsync(self._fd)
        if not _is_at(self._fd, self._temporary):
            raise foreign(self._temporary, "it was replaced while the job ran", "run the job again")
        is_new = not os.path.lexists(self.path)
        if not is_new:
            self._keep_old()
        publish(self._temporary, self.path)
        self._can_undo = is_new or self._has_old
        os.close(self._fd)
        self._fd = -1
        with writing(self.path):
            sync_directory(os.path.dirname(self.path) or b".")
        return (self.path,)

    def _keep_old(self) -> None:
        """Gives the file that will be replaced a second, hidden name, if the file system has links."""
        with contextlib.suppress(OSError):
            os.unlink(self._old)  # left by a job that was killed just here
        with contextlib.suppress(OSError):
            os.link(self.path, self._old)
            self._has_old = True

    def _forget_old(self) -> None:
        if self._has_old:
            self._has_old = False
            with contextlib.suppress(OSError):
                os.unlink(self._old)

    def settle(self) -> None:
        """Makes the commit final; see :class:`mrcore.runtime.sinks.base.Sink`."""
        self._can_undo = False
        self._forget_old()

    def undo(self) -> None:
        """Puts back the file that the result has replaced, or removes the result if there was none."""
        if self._can_undo:
            self._can_undo = False
            with contextlib.suppress(OSError):
                if self._has_old:
                    self._has_old = False
                    os.replace(self._old, self.path)
                else:
                    os.unlink(self.path)

    def abandon(self) -> None:
        """Removes the hidden files."""
        self._forget_old()
        if self._fd >= 0:
            if _is_at(self._fd, self._temporary):  # else it was renamed just before an interrupt
                with contextlib.suppress(OSError):
                    os.unlink(self._temporary)
            is_left = _is_at(self._fd, self._temporary)  # FUSE without rename cannot delete an open file
            os.close(self._fd)
            self._fd = -1
            if is_left:
                with contextlib.suppress(OSError):
                    os.unlink(self._temporary)


class DescriptorSink(Unresumed):
    """Writes to an open descriptor, such as standard output, sorted as a whole.

    Attributes:
        is_raw: a terminal gets control codes unescaped.
    """

    ordered = True
    durable = False
    path: bytes | None = None

    spelling = COMMAND
    is_raw = False
    compression = ""

    def __init__(self, fd: int, name: bytes = b"standard output") -> None:
        self.fd = fd
        self._name = name
        self._escaper = ControlEscaper()
        self._reserved_from: int | None = None  # offset of the first range that tasks fill
        self.announce: Callable[[], None] = _nothing
        """Called before each write, to remove a progress line from the same terminal."""

    def files(self) -> dict[FileId, bytes]:
        """Returns the file that the descriptor leads to, if that is a regular one."""
        return regular_file(self.fd, self._name)

    def open(self, tmp: bytes) -> WorkDir:
        """Makes a work directory, and nothing else; see :class:`mrcore.runtime.sinks.base.Sink`."""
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
        """Does what :meth:`FileSink.reserve` does, if the descriptor is at the end of a regular file; else None."""
        with self._writing():
            if not self.is_at_end_of_file():
                return None
            start = os.lseek(self.fd, 0, os.SEEK_CUR)
            ranges = _reserve(self.fd, b"/proc/%d/fd/%d" % (os.getpid(), self.fd), self._name, sizes, is_durable=False)
        if ranges is not None and self._reserved_from is None:
            self._reserved_from = start
        return ranges

    def is_at_end_of_file(self) -> bool:
        """Whether it extends a regular file that has no other known writer, as ``>>`` and ``2>&1`` suggest."""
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
        """Writes the text, with the errors of :meth:`take`; returns its size in bytes."""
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
        """Truncates the file before the reserved ranges, which may have gaps. Other bytes cannot be taken back."""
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
        """Returns none, because a device is no regular file."""
        return {}

    def open(self, tmp: bytes) -> WorkDir:
        """Opens the device, and makes a work directory."""
        work = temporary(tmp)
        try:
            self.create()
        except BaseException:
            self._close()
            work.remove()
            raise
        return work

    def create(self) -> None:
        """Opens the device. A named pipe waits for its reader, as with ``>``."""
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
        """Closes the device. What was written cannot be taken back."""
        self._close()

    def _close(self) -> None:
        if self.fd >= 0:
            fd = self.fd
            self.fd = -1
            os.close(fd)


def local_sink(
    path: bytes, *, overwrite: bool, stdout: int = 1, inherited: bool = False, spelling: Spelling = COMMAND
) -> FileSink | DescriptorSink:
    """Returns the sink for one output: a file, a device, or a descriptor by its name, as ``/dev/stdout``.

    Args:
        stdout: the descriptor that is standard output.
        inherited: accept only a descriptor that this process was started with, not one that it opened itself.

    Raises:
        OutputExistsError: the path is a disk or a socket, or a descriptor that is not open or not inherited.
    """
    fd = _descriptor_of(path)
    if fd is not None:
        with writing(path):
            if not os.get_inheritable(fd) and inherited and fd > max(_STANDARD.values()):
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
    """Moves a descriptor past ranges of these sizes, and returns them; None if ``path`` does not open its file."""
    status = os.fstat(fd)
    try:
        other = os.open(path, os.O_RDWR | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC)
    except OSError:  # a umask or an owner that forbids it, or no /proc
        return None
    try:
        if not os.path.samestat(status, os.fstat(other)):
            return None
    finally:
        os.close(other)
    offsets = itertools.accumulate(sizes, initial=os.lseek(fd, sum(sizes), os.SEEK_CUR) - sum(sizes))
    return [
        FileRange(path, name, status.st_dev, status.st_ino, offset, size, is_durable)
        for offset, size in zip(offsets, sizes, strict=False)
    ]


def _descriptor_of(path: bytes) -> int | None:
    found = re.fullmatch(_DESCRIPTOR, path)
    if found is None or (found[3] is not None and found[3].isdigit() and int(found[3]) != os.getpid()):
        return None
    return _STANDARD[found[2]] if found[2] else int(found[1] or found[4])


def _is_device(status: os.stat_result) -> bool:
    return stat.S_ISCHR(status.st_mode) or stat.S_ISFIFO(status.st_mode)


def _nothing() -> None:
    pass


def _is_at(fd: int, path: bytes) -> bool:
    """Whether the open file is the one of this name."""
    try:
        return os.path.samestat(os.fstat(fd), os.lstat(path))
    except FileNotFoundError:
        return False


def print_file(path: bytes, to: int, *, is_raw: bool = False) -> None:
    """Appends a file to a descriptor. For a terminal its control codes are escaped, unless ``is_raw``."""
    if is_raw or not needs_escapes(to):
        copy_file(path, to)
        return
    for piece in escape_pieces(pieces_of_part(path)):
        write_all(to, piece)


def copy_file(path: bytes, to: int) -> None:
    """Appends a file to a descriptor: inside the kernel if possible, otherwise through a buffer."""
    with open(path, "rb", buffering=0) as file:
        offset = 0
        try:
            while sent := os.sendfile(to, file.fileno(), offset, 1 << 30):
                offset += sent
            return
        except OSError as error:  # append mode and some devices do not take it
            if error.errno not in (errno.EINVAL, errno.ENOSYS, errno.EBADF) or offset:
                raise
        while data := file.read(_COPY_BYTES):
            write_all(to, data)


def write_all(to: int, data: bytes) -> int:
    """Writes all bytes of ``data`` to a descriptor; returns their number."""
    view = memoryview(data)
    while view:
        view = view[os.write(to, view) :]
    return len(data)
