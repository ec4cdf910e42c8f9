"""Checks that files and folders are ours before mrcore trusts what an earlier job left there.

A work folder may be in a place where others write, under a name that anybody can guess. So before mrcore unpickles,
removes or writes anything there, it opens it without following a link and without waiting for the other end of a pipe.
Then it judges what it has opened, and never what the name meant a moment before. Nobody can make a file that belongs to
somebody else, so a file of ours in a folder that only we may write holds what we wrote.

Some file systems show all files as those of one user (vfat, NFS that maps users). There the owner of a file says
nothing, so mrcore compares it with the owner that the system shows for a new file of ours.

Root and the same user are not kept out. Parent directories are not checked, because group-writable ones are normal on
shared disks. Keyed checksums would not help, since the key would need the same protection. Random names for temporary
outputs would keep concurrent jobs from detecting each other, and would let leftovers accumulate.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat

_SAFE = os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_LINK_ERRORS = (errno.ELOOP, errno.ENOTDIR)


def open_own_file(path: bytes, flags: int = os.O_RDONLY, *, dir_fd: int | None = None, mode: int = 0o600) -> int:
    """Opens a regular file of ours and returns its descriptor. If the call makes the file, only its owner may use it,
    unless ``mode`` says something else.

    A file that is opened for writing must have no second name. Otherwise somebody could make a link to another file of
    ours, and we would change that file.

    Raises:
        PermissionError: the file is not ours; the text says why.
        OSError: as of ``os.open``.
    """
    fd = _opened(path, flags, dir_fd, mode)
    try:
        status = os.fstat(fd)
        if stat.S_ISDIR(status.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR))
        why = "" if stat.S_ISREG(status.st_mode) else "it is not a regular file"
        if not why and status.st_nlink > 1 and flags & os.O_ACCMODE != os.O_RDONLY:
            why = f"it has {status.st_nlink} hard links"
        _refuse(why or why_not_own(status, os.path.dirname(path) or b".", dir_fd))
    except BaseException:
        os.close(fd)
        raise
    return fd


def open_plain_file(path: str | bytes, flags: int = os.O_RDONLY) -> int:
    """Opens a regular file of any owner and returns its descriptor. It follows no link and waits for no pipe.

    Raises:
        PermissionError: it is no regular file.
        OSError: as of ``os.open``.
    """
    fd = _opened(os.fsencode(path), flags, None)
    if stat.S_ISREG(os.fstat(fd).st_mode):
        return fd
    os.close(fd)
    raise PermissionError(errno.EPERM, "it is not a regular file")


def open_own_folder(path: bytes, *, dir_fd: int | None = None) -> int:
    """Opens a folder of ours and returns its descriptor. Others may be able to write it: see :func:`others_may_write`.

    Raises:
        PermissionError: the folder is not ours; the text says why.
        OSError: as of ``os.open``.
    """
    fd = _opened(path, os.O_RDONLY | os.O_DIRECTORY, dir_fd)
    try:
        _refuse(why_not_own(os.fstat(fd), b".", fd))
    except BaseException:
        os.close(fd)
        raise
    return fd


def own_opener(path: str, flags: int) -> int:
    """:func:`open_own_file` as the ``opener`` of ``open``."""
    return open_own_file(os.fsencode(path), flags)


def why_not_own(status: os.stat_result, folder: bytes, dir_fd: int | None = None) -> str:
    """Returns why a file is not ours, in words; empty if it is ours.

    Args:
        folder: the folder of the file, below ``dir_fd`` if that is given. It is used only if the owner is another user.
    """
    if status.st_uid == os.geteuid() or status.st_uid == _shown_owner(folder, dir_fd):
        return ""
    return f"it belongs to user {status.st_uid}"


def others_may_write(status: os.stat_result, fd: int) -> bool:
    """Whether somebody else may write to an open file or folder.

    A group whose only member is this user, as umask 002 supposes, counts as nobody else. Cost: nothing, unless the
    group may write.
    """
    if status.st_mode & stat.S_IWOTH:
        return True
    return bool(status.st_mode & stat.S_IWGRP) and not _is_alone(status.st_gid, fd)


def _opened(path: bytes, flags: int, dir_fd: int | None, mode: int = 0o600) -> int:
    try:
        return os.open(path, flags | _SAFE, mode, dir_fd=dir_fd)
    except OSError as error:
        if error.errno in _LINK_ERRORS:
            _refuse("it is a link" if stat.S_ISLNK(os.lstat(path, dir_fd=dir_fd).st_mode) else "")
        raise


def _refuse(why: str) -> None:
    if why:
        raise PermissionError(errno.EPERM, f"untrusted file: {why}")


def _shown_owner(folder: bytes, dir_fd: int | None) -> int:
    """Returns the owner that the system shows for a new file of ours in a folder; -1 if we may make none there."""
    name = os.path.join(folder, b".mrcore-owner-" + os.urandom(8).hex().encode())
    try:
        fd = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | _SAFE, 0o600, dir_fd=dir_fd)
    except OSError:
        return -1
    try:
        return os.fstat(fd).st_uid
    finally:
        os.close(fd)
        with contextlib.suppress(OSError):
            os.unlink(name, dir_fd=dir_fd)


def _is_alone(gid: int, fd: int) -> bool:
    """Whether we are the only member of a group, and the file has no list of further users and groups."""
    import grp
    import pwd

    try:
        user = pwd.getpwuid(os.geteuid())
        group = grp.getgrgid(gid)
    except KeyError:
        return False
    if gid != user.pw_gid or group.gr_name != user.pw_name or set(group.gr_mem) - {user.pw_name}:
        return False
    try:
        return "system.posix_acl_access" not in os.listxattr(fd)
    except OSError:  # the file system has no such lists
        return True
