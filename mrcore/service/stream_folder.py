"""What the service keeps of a stream that it has started; ``docs/reference/formats/history.md`` lists the files.

The service locks a new file and hands it to the stream's process. So from before that process exists until its end, the
lock says that it lives, also to a later service.
"""

from __future__ import annotations

import contextlib
import os
import re
from typing import TypeVar

import msgspec

from mrcore.kernels.system.process import signal_if
from mrcore.service.stream_messages import NewStream
from mrcore.storage.filesystem.files import PRIVATE, write_atomically
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.job_history.history_files import LOCK, is_locked, make_folders, service_folder

T = TypeVar("T")
ID = re.compile(r"[0-9a-f]{16}")
LOG_BYTES_MAX = 16 << 20
LOG_KEPT_BYTES = 1 << 20
_ORDER = "order.json"
_END = "end.json"
_LOG = "log"
_WANTED = "wanted"


class StreamOrder(msgspec.Struct, frozen=True):
    """The last start of a stream.

    Attributes:
        state: its path, without links.
        words: the command line, without ``mrcore``.
        roots: where it may read.
        previous: process and start of the record that the state had before.
        is_admin: whether an admin has started it.
        max_restarts: in a row; None: release 0.9.0 has written this.
        restarts, restarts_total: how many led to this start: in a row, and since somebody has started it.
        last_error: why the run before has ended, if this is a restart.
    """

    owner: str
    started: str
    submission: NewStream
    state: str
    words: list[str]
    roots: tuple[str, ...]
    previous: str = ""
    is_admin: bool = False
    max_restarts: int | None = None
    restarts: int = 0
    restarts_total: int = 0
    last_error: str = ""


class StreamEnd(msgspec.Struct, frozen=True):
    """How the process of a stream has ended. Unlike its record, this also says why it could not begin.

    Attributes:
        is_permanent: a restart would fail in the same way.
        is_signalled: a signal has stopped it, as when the machine shuts down.
    """

    outcome: str
    error: str = ""
    traceback: str = ""
    is_permanent: bool = False
    is_signalled: bool = False


def served_ids() -> list[str]:
    """Returns the IDs of the streams that have a folder."""
    try:
        return [name for name in os.listdir(_root()) if ID.fullmatch(name)]
    except FileNotFoundError:
        return []


class StreamFolder:
    """The folder of one stream, which need not exist. Methods that write raise OSError."""

    def __init__(self, identity: str) -> None:
        self.id = identity
        self._path = os.path.join(_root(), identity)

    @property
    def is_alive(self) -> bool:
        """Whether the process that the service has started lives."""
        return is_locked(os.fsencode(self._path))

    @property
    def pid(self) -> int | None:
        """The number of that process; None: it is not written yet."""
        return self._read(LOCK, int)

    @property
    def is_wanted(self) -> bool:
        """Whether the stream is to be restarted if it crashes."""
        return os.path.exists(self._in(_WANTED))

    def order(self) -> StreamOrder | None:
        """Returns the last start; None if there is none, or it is damaged."""
        return self._read(_ORDER, StreamOrder)

    def end(self) -> StreamEnd | None:
        """Returns what the process has said of its end."""
        return self._read(_END, StreamEnd)

    def begin(self, order: StreamOrder) -> tuple[int, int]:
        """Makes a start durable. Returns the descriptors of the lock and of the log, for the process."""
        make_folders(os.fsencode(self._path))
        with contextlib.ExitStack() as undo:
            undo.callback(os.close, log := self._open(_LOG, os.O_APPEND))
            undo.callback(os.close, lock := self._open(f"{LOCK}.new", os.O_TRUNC))
            lock_file(lock)  # nobody tests the lock of a file with this name
            os.rename(self._in(f"{LOCK}.new"), self._in(LOCK))
            self.shorten_log()  # a process that dies at once never does
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self._in(_END))
            self.write_order(order)
            undo.pop_all()
        return lock, log

    def write_order(self, order: StreamOrder) -> None:
        """Replaces the order, and marks the stream as wanted if the order allows restarts."""
        self._replace(_ORDER, order)
        if order.max_restarts:
            os.close(self._open(_WANTED, 0))
            self._sync()
        else:
            self.keep_down()

    def keep_down(self) -> None:
        """Prevents restarts. It needs no space on the disk."""
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._in(_WANTED))
            self._sync()

    def write_end(self, end: StreamEnd) -> None:
        """Notes how the process ends."""
        self._replace(_END, end)

    def send(self, number: int) -> None:
        """Sends a signal to the process. The lock shows that its number has not gone to another one."""
        if (pid := self.pid) is not None and pid > 1:
            signal_if(pid, number, lambda: self.is_alive)

    def log_end(self, size: int) -> bytes:
        """Returns the last bytes that the stream has printed, in all its runs."""
        try:
            with open(self._in(_LOG), "rb") as file:
                file.seek(max(0, os.fstat(file.fileno()).st_size - size))
                return file.read(size)
        except FileNotFoundError:
            return b""

    def shorten_log(self) -> None:
        """Keeps only the end of a log that has grown too large. What is printed at this moment may be lost."""
        if os.path.getsize(self._in(_LOG)) > LOG_BYTES_MAX:
            kept = self.log_end(LOG_KEPT_BYTES)
            with open(self._open(_LOG, os.O_APPEND | os.O_TRUNC), "ab") as file:
                file.write(kept)

    def remove(self) -> None:
        """Removes the folder."""
        with contextlib.suppress(FileNotFoundError):
            remove_tree(self._path)

    def _sync(self) -> None:
        fd = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC)
        with contextlib.suppress(OSError):  # some file systems cannot sync a folder
            os.fsync(fd)
        os.close(fd)

    def _in(self, name: str) -> str:
        return os.path.join(self._path, name)

    def _open(self, name: str, flags: int) -> int:
        return os.open(self._in(name), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | flags, 0o600)

    def _read(self, name: str, kind: type[T]) -> T | None:
        try:
            with open(self._in(name), "rb") as file:
                return msgspec.json.decode(file.read(), type=kind)
        except (OSError, ValueError, msgspec.MsgspecError):
            return None

    def _replace(self, name: str, content: object) -> None:
        write_atomically(os.fsencode(self._in(name)), msgspec.json.encode(content), mode=PRIVATE, concurrent=True)


def write_pid(lock: int, pid: int) -> None:
    """Notes who holds a lock. Both the service and the process do so, because either may die first."""
    with contextlib.suppress(OSError):  # on a full disk the stream ends soon, and says why
        os.pwrite(lock, b"%d" % pid, 0)


def _root() -> str:
    return os.path.join(os.fsdecode(service_folder()), "streams")
