"""Translates stored positions after a file system was remounted.

NFS, FUSE and overlay mounts get their device number when they are mounted, and some also assign new inode numbers.
Without birth times, the device is part of a file's key, so every file would appear to be new.
"""

from __future__ import annotations

import contextlib
import os

import msgspec

from mrcore.connectors.files.identity import FileStatus, Key, Position, status_of
from mrcore.connectors.files.open_file import opened


def remounted(position: Position) -> Position:
    """Returns a position with its file's current device and inode numbers, which a remount may have changed.

    It takes one system call, unless the file has moved.
    """
    file = position.file
    status = status_of(position.path)
    if status is None and not file.born_ns:
        status = _status_after_rename(position)
    if status is None or status.device == file.device or not file.inode:
        return position
    file = msgspec.structs.replace(file, device=status.device)
    if status.inode != file.inode and status.is_regular and _is_same(position, status):
        file = msgspec.structs.replace(file, inode=status.inode, born_ns=status.born_ns)
    return msgspec.structs.replace(position, file=file)


def remounted_key(key: Key, path: bytes) -> Key:
    """Returns a file or directory key with the current device number of ``path``, or of its parent directory.

    A key with a birth time contains no device number, and is returned unchanged.
    """
    status = None if key[1] > 0 else status_of(path) or status_of(os.path.dirname(path) or b".")
    return key if status is None else (key[0], -status.device)


def _status_after_rename(position: Position) -> FileStatus | None:
    """Returns the status of a position's renamed file, or else of its directory, whose device number may differ."""
    folder = os.path.dirname(position.path) or b"."
    status = status_of(folder)
    if status is not None and status.device != position.file.device:
        with contextlib.suppress(OSError), os.scandir(folder) as entries:
            return next((status_of(entry.path) for entry in entries if entry.inode() == position.file.inode), status)
    return status


def _is_same(position: Position, status: FileStatus) -> bool:
    """Whether the file at a position's path has the same size and mtime, or matches the position's checksums."""
    if (status.size, status.written_ns) == (position.offset, position.written_ns):
        return True
    with opened(position.path) as file:
        return file is not None and position.file.head_bytes > 0 and file.matches_position(position)
