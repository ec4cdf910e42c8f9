"""Copies pipes to files, so that a sort can sample its input, divide it among workers and retry a task.

A copy is an anonymous file, which other processes open through ``/proc``. The kernel frees it when this process ends,
however it ends.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re

from mrcore.base.config import MIB, show_size
from mrcore.errors import BudgetError, MrcoreError, shown
from mrcore.formats.discovery.paths import Paths
from mrcore.storage.filesystem.files import reading, write_fully, writing
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN, open_input
from mrcore.storage.inputs.streams import memory_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    import io
    from collections.abc import Collection

    from mrcore.storage.inputs.streams import Stream

_PIECE_BYTES = MIB
_FREE_SPACE_SHARE = 0.25  # the job's intermediate files and its output may need the same disk


class Spool:
    """A context manager that owns the temporary copies of one job's pipes.

    Args:
        tmp: the directory for the copies, or None for the default. It need not exist while they fit in memory.
        option: the name of the option that sets this directory, for error messages.
        memory_bytes_max: the total size of the copies that may stay in memory.
        disk_bytes_max: the total size that may be written to the directory, or None for no limit.

    Attributes:
        memory_bytes, disk_bytes: the total size of the copies in memory and on disk.
    """

    def __init__(self, tmp: bytes | None, option: str, memory_bytes_max: int, disk_bytes_max: int | None) -> None:
        self._tmp = tmp
        self._option = option
        self._memory_bytes_max = memory_bytes_max
        self._disk_bytes_max = disk_bytes_max
        self._files = contextlib.ExitStack()
        self._copies: dict[bytes, bytes] = {}  # maps the path of a pipe to the path of its copy
        self.memory_bytes = 0
        self.disk_bytes = 0

    def __enter__(self) -> Spool:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: object) -> None:
        """Removes the copies. In an error message, replaces the path of a copy with the name of its pipe."""
        self._files.close()
        if isinstance(error, MrcoreError) and len(error.args) == 1:
            names = {copy.decode(): shown(_shown_name(pipe)) for pipe, copy in self._copies.items()}
            error.args = (re.sub(r"/proc/\d+/fd/\d+", lambda match: names.get(match[0], match[0]), error._problem()),)

    def replace(self, paths: tuple[str | bytes, ...], pipes: Collection[bytes]) -> tuple[str | bytes, ...]:
        """Returns the paths with each pipe replaced by a copy. Repeated mentions of a pipe are dropped.

        Args:
            pipes: the paths of those inputs that are streams.

        Raises:
            InputError: a pipe cannot be read.
            OutputExistsError, BudgetError: its copy cannot be written.
        """
        if not pipes:
            return paths
        new_paths = list[str | bytes]()
        for path in paths:
            if (name := name_of(path)) not in pipes:
                new_paths.append(path)
                continue
            if name not in self._copies:
                self._copies[name] = b"/proc/%d/fd/%d" % (os.getpid(), self._copy(name).fileno())
            if self._copies[name] not in new_paths:
                new_paths.append(self._copies[name])
        result = type(paths)(new_paths)
        if isinstance(paths, Paths):
            vars(result).update(vars(paths))
        return result

    def _copy(self, path: bytes) -> io.FileIO:
        """Copies a pipe to an in-memory file, moving it to disk if it exceeds the memory limit. Returns the file."""
        name = _shown_name(path)
        with open_input(path) as pipe:
            _enlarge(pipe)
            head = self._files.enter_context(memory_file())
            size = 0
            while self.memory_bytes + size <= self._memory_bytes_max:
                with reading(name):
                    if not (count := _transfer(pipe, head.fileno())):
                        self.memory_bytes += size
                        return head
                size += count
            from mrcore.storage.intermediate.workdir import choose_tmp

            tmp, _ = choose_tmp(self._tmp, small=False, option=self._option)
            with writing(tmp):
                file = self._files.enter_context(_anonymous_file(tmp))
            head.seek(0)
            self._append(head.fileno(), name, file, tmp)
            head.close()
            self._append(pipe, name, file, tmp)
        return file

    def _append(self, source: int, name: bytes, file: io.FileIO, tmp: bytes) -> None:
        """Copies the rest of ``source`` to a file on disk. Raises ``BudgetError`` if that exceeds the disk budget."""
        while True:
            try:
                count = _transfer(source, file.fileno())
            except OSError as error:
                with writing(tmp) if error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG) else reading(name):
                    raise
            if not count:
                return
            self.disk_bytes += count
            if self._disk_bytes_max is not None and self.disk_bytes > self._disk_bytes_max:
                problem = f"the copy of a pipe exceeds the disk budget of {show_size(self._disk_bytes_max)}"
                raise BudgetError(f"{problem}: {shown(name)}: raise --tmp-limit")


def copy_in_place(stream: Stream) -> None:
    """Copies a pipe to a temporary file, from which the stream then continues.

    The copy is incomplete if the pipe exceeds a share of the free space, and missing if there is no writable directory.

    Raises:
        InputError, DiskFullError: the pipe cannot be read, or the copy cannot be written.
    """
    from mrcore.storage.intermediate.workdir import default_tmp

    tmp = default_tmp()
    if stream.copy is not None or not os.access(tmp, os.W_OK | os.X_OK):
        return
    with writing(tmp):
        space = os.statvfs(tmp)
        copy = _anonymous_file(tmp)
    head = stream.head
    bytes_max = len(head) + int(space.f_bavail * space.f_frsize * _FREE_SPACE_SHARE)
    block = memoryview(bytearray(_PIECE_BYTES))
    count = 1
    while count and copy.tell() <= bytes_max:
        with reading(stream.path):
            count = stream.readinto(block)
        with writing(tmp):
            write_fully(copy.fileno(), block[:count])
    stream.continue_from(copy, head, is_complete=not count)


def name_of(path: str | bytes) -> bytes:
    """Returns the canonical path of a pipe, which is ``STDIN`` for every name of standard input."""
    return STDIN if standard_input.is_named(os.fsencode(path)) else os.fsencode(path)


def _shown_name(path: bytes) -> bytes:
    return b"standard input" if path == STDIN else path


def _anonymous_file(folder: bytes) -> io.FileIO:
    import tempfile

    return tempfile.TemporaryFile(buffering=0, dir=os.fsdecode(folder))


def _enlarge(pipe: int) -> None:
    """Enlarges a pipe's buffer if possible, so that copying takes fewer system calls."""
    import fcntl

    with contextlib.suppress(OSError):  # not a pipe, or the user's pipe memory limit is reached
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIECE_BYTES)


def _transfer(source: int, target: int) -> int:
    """Copies up to 1 MiB between descriptors, with ``splice`` if possible. Returns the count, or 0 at the end."""
    while True:
        try:
            try:
                return os.splice(source, target, _PIECE_BYTES)
            except OSError as error:
                if error.errno not in (errno.EINVAL, errno.ENOSYS, errno.EPERM):
                    raise
            data = os.read(source, _PIECE_BYTES)
        except BlockingIOError:  # the process that shares the descriptor has made it non-blocking
            import select

            select.select([source], [], [])
            continue
        write_fully(target, data)
        return len(data)
