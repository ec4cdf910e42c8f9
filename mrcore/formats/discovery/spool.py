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
from mrcore.storage.filesystem.files import reading, write_fully, writing
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN, open_input
from mrcore.storage.inputs.streams import memory_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    import io
    from collections.abc import Collection

_PIECE_BYTES = MIB


class Spool:
    """Holds the copies of the pipes of one job; a context manager.

    Args:
        tmp: the directory for copies; None: the default. It need not exist while they fit into memory.
        option: how the user names that directory.
        memory_bytes_max: how much of all copies may stay in memory.
        disk_bytes_max: how much may go to the directory; None: no limit.

    Attributes:
        memory_bytes, disk_bytes: the size of the copies in each place.
    """

    def __init__(self, tmp: bytes | None, option: str, memory_bytes_max: int, disk_bytes_max: int | None) -> None:
        self._tmp = tmp
        self._option = option
        self._memory_bytes_max = memory_bytes_max
        self._disk_bytes_max = disk_bytes_max
        self._files = contextlib.ExitStack()
        self._copies: dict[bytes, bytes] = {}  # their paths, by that of the pipe
        self.memory_bytes = 0
        self.disk_bytes = 0

    def __enter__(self) -> Spool:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: object) -> None:
        """Removes the copies. An error that names one gets the name of its pipe instead."""
        self._files.close()
        if isinstance(error, MrcoreError) and len(error.args) == 1:
            names = {copy.decode(): shown(_shown_name(pipe)) for pipe, copy in self._copies.items()}
            error.args = (re.sub(r"/proc/\d+/fd/\d+", lambda found: names.get(found[0], found[0]), str(error)),)

    def replace(self, paths: tuple[str | bytes, ...], pipes: Collection[bytes]) -> tuple[str | bytes, ...]:
        """Returns the paths with a copy in the place of each pipe's first mention. A pipe is read only once.

        Args:
            pipes: the paths of those inputs that are streams.

        Raises:
            InputError: a pipe cannot be read.
            OutputExistsError, BudgetError: its copy cannot be written.
        """
        if not pipes:
            return paths
        found = list[str | bytes]()
        for path in paths:
            if (name := name_of(path)) not in pipes:
                found.append(path)
                continue
            if name not in self._copies:
                self._copies[name] = b"/proc/%d/fd/%d" % (os.getpid(), self._copy(name).fileno())
            if self._copies[name] not in found:
                found.append(self._copies[name])
        made = type(paths)(found)
        getattr(made, "__dict__", {}).update(getattr(paths, "__dict__", {}))
        return made

    def _copy(self, path: bytes) -> io.FileIO:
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
                what = f"the copy of a pipe exceeds the disk budget of {show_size(self._disk_bytes_max)}"
                raise BudgetError(f"{what}: {shown(name)}: raise --tmp-limit")


def name_of(path: str | bytes) -> bytes:
    """Returns the path of the input that a user's path names, if that is a pipe."""
    return STDIN if standard_input.is_named(os.fsencode(path)) else os.fsencode(path)


def _shown_name(path: bytes) -> bytes:
    return b"standard input" if path == STDIN else path


def _anonymous_file(folder: bytes) -> io.FileIO:
    import tempfile

    return tempfile.TemporaryFile(buffering=0, dir=os.fsdecode(folder))


def _enlarge(pipe: int) -> None:
    """Lets the writer of a pipe get further ahead, so that fewer system calls move its bytes."""
    import fcntl

    with contextlib.suppress(OSError):  # it is no pipe, or the user's pipes have reached their limit
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIECE_BYTES)


def _transfer(source: int, target: int) -> int:
    """Moves some bytes, inside the kernel if the source is a pipe; returns how many, 0 at the end."""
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
