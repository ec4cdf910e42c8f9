"""Checks that files and directories belong to the current user before mrcore trusts their content.

A work directory may be in a location that other users can write to, under a predictable name. So before mrcore
unpickles, removes or writes anything there, it opens the file without following symlinks and without blocking on a
named pipe. It then checks the open descriptor, never the path, which could have been replaced meanwhile. No user can
create a file owned by another user, so a file that we own, in a directory that only we may write to, was written by us.

Some file systems report the same owner for all files (vfat, NFS with user mapping). There, mrcore compares a file's
owner with the owner reported for a file that it has just created.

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
    """Opens a regular file owned by the current user and returns its descriptor.

    A newly created file gets ``mode``, which by default gives access to its owner only. A file opened for writing must
    have no other hard links. Otherwise another user could plant a link to one of our files, and we would overwrite that
    file.

    Raises:
        PermissionError: the file is not trusted; the message gives the reason.
        OSError: as for ``os.open``.
    """
    fd = _open_no_follow(path, flags, dir_fd, mode)
    try:
        status = os.fstat(fd)
        if stat.S_ISDIR(status.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR))
        problem = "" if stat.S_ISREG(status.st_mode) else "it is not a regular file"
        if not problem and status.st_nlink > 1 and flags & os.O_ACCMODE != os.O_RDONLY:
            problem = f"it has {status.st_nlink} hard links"
        _raise_if_untrusted(problem or why_not_own(status, os.path.dirname(path) or b".", dir_fd))
    except BaseException:
        os.close(fd)
        raise
    return fd


def open_plain_file(path: str | bytes, flags: int = os.O_RDONLY) -> int:
    """Opens a regular file of any owner and returns its descriptor, without following symlinks or blocking on pipes.

    Raises:
        PermissionError: the path is not a regular file.
        OSError: as for ``os.open``.
    """
    fd = _open_no_follow(os.fsencode(path), flags, None)
    if stat.S_ISREG(os.fstat(fd).st_mode):
        return fd
    os.close(fd)
    raise PermissionError(errno.EPERM, "it is not a regular file")


def open_own_folder(path: bytes, *, dir_fd: int | None = None) -> int:
    """Opens a directory owned by the current user and returns its descriptor.

    Other users may still have write access: see :func:`others_may_write`.

    Raises:
        PermissionError: the directory is not trusted; the message gives the reason.
        OSError: as for ``os.open``.
    """
    fd = _open_no_follow(path, os.O_RDONLY | os.O_DIRECTORY, dir_fd)
    try:
        _raise_if_untrusted(why_not_own(os.fstat(fd), b".", fd))
    except BaseException:
        os.close(fd)
        raise
    return fd


def own_opener(path: str, flags: int) -> int:
    """Adapts :func:`open_own_file` for use as the ``opener`` of ``open``."""
    return open_own_file(os.fsencode(path), flags)


def why_not_own(status: os.stat_result, folder: bytes, dir_fd: int | None = None) -> str:
    """Returns a message that names a file's owner if that is not the current user, or else an empty string.

    Args:
        folder: the file's directory, relative to ``dir_fd`` if that is given. It is used only if the user IDs differ.
    """
    if status.st_uid == os.geteuid() or status.st_uid == _owner_of_new_file(folder, dir_fd):
        return ""
    return f"it belongs to user {status.st_uid}"


def others_may_write(status: os.stat_result, fd: int) -> bool:
    """Returns whether another user may write to an open file or directory.

    Write access for a group whose only member is the current user, as umask 002 assumes, does not count. The group is
    looked up only if it has write access.
    """
    if status.st_mode & stat.S_IWOTH:
        return True
    return bool(status.st_mode & stat.S_IWGRP) and not _is_private_group(status.st_gid, fd)


def _open_no_follow(path: bytes, flags: int, dir_fd: int | None, mode: int = 0o600) -> int:
    """Opens a path without blocking and returns its descriptor. Raises PermissionError for a symlink."""
    try:
        return os.open(path, flags | _SAFE, mode, dir_fd=dir_fd)
    except OSError as error:
        if error.errno in _LINK_ERRORS:
            _raise_if_untrusted("it is a link" if stat.S_ISLNK(os.lstat(path, dir_fd=dir_fd).st_mode) else "")
        raise


def _raise_if_untrusted(problem: str) -> None:
    if problem:
        raise PermissionError(errno.EPERM, f"untrusted file: {problem}")


def _owner_of_new_file(folder: bytes, dir_fd: int | None) -> int:
    """Creates a probe file in a directory and returns its reported owner, or -1 if it cannot be created."""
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


def _is_private_group(gid: int, fd: int) -> bool:
    """Returns whether the current user is the only member of a group, and the file has no access control list."""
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
    except OSError:  # the file system has no access control lists
        return True
