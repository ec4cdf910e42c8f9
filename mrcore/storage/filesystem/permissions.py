"""Gives a new file or directory the permissions of the one that it replaces: mode, ACLs, owner and group."""

from __future__ import annotations

import contextlib
import os
import stat

from mrcore.base.tuples import NamedTuple

_ACL_ATTRIBUTES = ("system.posix_acl_access", "system.posix_acl_default")


class Permissions(NamedTuple):
    """Who may use a file or a directory.

    Attributes:
        mode: includes the type of the file.
        acls: the ACLs, by the name of the extended attribute that holds each.
    """

    mode: int
    owner: int
    group: int
    acls: dict[str, bytes]


def permissions_of(file: bytes | int) -> Permissions | None:
    """Returns the permissions of a path or a descriptor, or None if the path does not exist."""
    try:
        status = os.stat(file)
    except FileNotFoundError, NotADirectoryError:
        return None
    acls = {}
    with contextlib.suppress(OSError):  # the file system has no extended attributes
        acls = {name: os.getxattr(file, name) for name in os.listxattr(file) if name in _ACL_ATTRIBUTES}
    return Permissions(status.st_mode, status.st_uid, status.st_gid, acls)


def openness(mode: int) -> int:
    """Returns a number by which the most private of several modes is the smallest."""
    return (mode & stat.S_IRWXO) << 3 | (mode & stat.S_IRWXG) >> 3


def set_permissions(file: bytes | int, permissions: Permissions | None) -> None:
    """Gives a path or a descriptor a mode and ACLs, and also the owner and the group if this user may set them."""
    if permissions is None or permissions == permissions_of(file):
        return
    for owner in (permissions.owner, -1):
        with contextlib.suppress(OSError):
            os.chown(file, owner, permissions.group)
            break
    for name in _ACL_ATTRIBUTES:
        with contextlib.suppress(OSError):
            if name in permissions.acls:
                os.setxattr(file, name, permissions.acls[name])
            else:  # an ACL inherited from the directory may grant more than the old file did
                os.removexattr(file, name)
    mode = stat.S_IMODE(permissions.mode)
    if not stat.S_ISDIR(permissions.mode):
        mode &= ~(stat.S_ISUID | stat.S_ISGID)
    if os.stat(file).st_gid != permissions.group:  # a different group must not get more access than other users had
        mode &= ~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3
    with contextlib.suppress(PermissionError):  # file systems such as FAT have no modes
        os.chmod(file, mode)
