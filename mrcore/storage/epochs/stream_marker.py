"""The file ``_stream`` in the output of a stream. It has the stream's ID, and is locked while the stream runs."""

from __future__ import annotations

import contextlib
import os

from mrcore.errors import InputError, OutputExistsError, shown
from mrcore.storage.filesystem.files import NEW, writing
from mrcore.storage.filesystem.locks import try_lock, unlock_file
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.filesystem.removal import list_names
from mrcore.storage.filesystem.small_files import read_own_file, replace_file
from mrcore.storage.outputs.output_guard import is_job_running

_NAME = b"_stream"
_ID_BYTES_MAX = 256


class StreamMarker:
    """Makes a folder the output of a stream if it is empty or that stream's, until :meth:`close`.

    Attributes:
        names: what else is in the folder.

    Raises:
        OutputExistsError: the folder has other files, another stream writes there, or it cannot be written.
    """

    def __init__(self, folder: bytes, stream: str, *, sync: bool) -> None:
        with writing(folder), contextlib.ExitStack() as undo:
            os.makedirs(folder, exist_ok=True)
            flags = os.O_RDWR | (0 if _other_names(folder) else os.O_CREAT)
            try:
                self._fd = _open(os.path.join(folder, _NAME), flags)
            except (FileNotFoundError, PermissionError, IsADirectoryError, InputError):
                if flags & os.O_CREAT:
                    raise
                raise _exists(folder) from None
            undo.callback(self.close)
            if not try_lock(self._fd):
                raise OutputExistsError(f"another stream is writing there: {shown(folder)}: choose another directory")
            self.names = _other_names(folder)
            found = os.pread(self._fd, _ID_BYTES_MAX, 0)
            if found != stream.encode():
                if found or self.names:
                    raise _exists(folder)
                os.pwrite(self._fd, stream.encode(), 0)
                if sync:
                    os.fsync(self._fd)
            undo.pop_all()

    def close(self) -> None:
        """Releases the lock. A second call does nothing."""
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                unlock_file(self._fd)
            os.close(self._fd)
            self._fd = -1


def remove_marker(folder: bytes, stream: str) -> None:
    """Frees a folder if it is the output of this stream, which has written nothing. Raises OSError or InputError."""
    if read_own_file(path := os.path.join(folder, _NAME)) == stream.encode():
        os.unlink(path)


def _open(path: bytes, flags: int) -> int:
    """Opens the marker for writing. One that a backup has given a second name is replaced by a copy."""
    if os.path.lexists(path) and os.lstat(path).st_nlink > 1:
        replace_file(path, read_own_file(path) or b"")
    return open_own_file(path, flags, mode=0o666)


def _other_names(folder: bytes) -> list[bytes]:
    return [name for name in list_names(folder) if name not in (_NAME, _NAME + NEW)]


def _exists(folder: bytes) -> OutputExistsError:
    if is_job_running(folder):
        return OutputExistsError(f"a job is writing there: {shown(folder)}: choose another directory")
    return OutputExistsError(
        f"output exists: {shown(folder)}: choose another directory, or use the state of the stream that wrote it"
    )
