"""Translates stored positions after a file system was mounted again.

NFS, FUSE and overlay mounts get their device number when they are mounted, and some give new inode numbers, too.
Without birth times, the device is a part of a file's key, so every file would look new.
"""

from __future__ import annotations

import contextlib
import os

import msgspec

from mrcore.connectors.files.identity import FileStatus, Key, Position, status_of
from mrcore.connectors.files.open_file import opened


def remounted(position: Position) -> Position:
    """Returns a position with the numbers that its file has now. Cost: one system call, unless the file has moved."""
    file = position.file
    status = status_of(position.path)
    if status is None and not file.born_ns:
        status = _status_beside(position)
    if status is None or status.device == file.device or not file.inode:
        return position
    file = msgspec.structs.replace(file, device=status.device)
    if status.inode != file.inode and status.is_regular and _is_same(position, status):
        file = msgspec.structs.replace(file, inode=status.inode, born_ns=status.born_ns)
    return msgspec.structs.replace(position, file=file)


def remounted_key(key: Key, path: bytes) -> Key:
    """Returns what a file or folder is known by now, which is on the same device as a path or its folder."""
    status = None if key[1] > 0 else status_of(path) or status_of(os.path.dirname(path) or b".")
    return key if status is None else (key[0], -status.device)


def _status_beside(position: Position) -> FileStatus | None:
    """Returns the status of the file under another name, or else that of its folder, whose device may differ."""
    folder = os.path.dirname(position.path) or b"."
    status = status_of(folder)
    if status is not None and status.device != position.file.device:
        with contextlib.suppress(OSError), os.scandir(folder) as entries:
            return next((status_of(one.path) for one in entries if one.inode() == position.file.inode), status)
    return status


def _is_same(position: Position, status: FileStatus) -> bool:
    """Whether the file at the path of a position is unchanged, or holds what was read."""
    if (status.size, status.written_ns) == (position.offset, position.written_ns):
        return True
    with opened(position.path) as file:
        return file is not None and position.file.head_bytes > 0 and file.has(position)
