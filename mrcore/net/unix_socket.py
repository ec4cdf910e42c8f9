"""Unix sockets of jobs: each is in a directory of its job, and open only to processes of the same user.

A socket's path is limited to about a hundred bytes, and a job's directory may have a much longer one. So both sides
name the socket through an open descriptor of the directory. If the file system does not support sockets, the socket is
in Linux's abstract namespace, under a name derived from the directory. Any user can reach that namespace, so both sides
check the peer's user ID.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import struct

from mrcore.errors import MrcoreError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

SOCKET = b"socket"
_BACKLOG = 128
_NO_SOCKETS = (errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL, errno.EIO)
_DESCRIPTORS = "/proc/self/fd"
_CREDENTIALS = struct.Struct("3i")  # of SO_PEERCRED: process, user, group


def listen(folder: bytes) -> socket.socket:
    """Returns a listening socket in a directory, and replaces one that a dead process left there.

    Raises:
        OSError: the directory cannot be written.
        MrcoreError: ``/proc`` is not mounted.
    """
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK)
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(folder, SOCKET))
        with _address(folder) as address:
            try:
                listener.bind(address)
            except OSError as error:
                if error.errno not in _NO_SOCKETS:
                    raise
                listener.bind(_abstract_address(folder))
            else:
                with contextlib.suppress(OSError):  # a file system with fixed permissions; peers are checked anyway
                    os.chmod(address, 0o600)
        listener.listen(_BACKLOG)
    except BaseException as error:
        listener.close()
        if isinstance(error, OSError) and not os.path.isdir(_DESCRIPTORS):
            raise MrcoreError("no worker processes: /proc is not mounted: mount it, or run without workers") from error
        raise
    return listener


def connect(folder: bytes) -> socket.socket:
    """Returns a connection to the socket in a directory.

    Raises:
        OSError: no process is listening there.
    """
    peer = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    try:
        with _address(folder) as address:
            try:
                peer.connect(address)
            except FileNotFoundError:
                if peer.connect_ex(_abstract_address(folder)) or not is_ours(peer):
                    raise
    except BaseException:
        peer.close()
        raise
    return peer


def inodes_of(folder: bytes) -> list[int]:
    """Returns the inodes of a directory and its socket, where they exist, to detect that either was replaced."""
    inodes = []
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        inodes.append(os.stat(folder).st_ino)
        inodes.append(os.stat(os.path.join(folder, SOCKET)).st_ino)
    return inodes


def is_ours(peer: socket.socket) -> bool:
    """Returns whether the peer process runs as the same user as this one."""
    data = peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    _, user, _ = _CREDENTIALS.unpack(data)
    return bool(user == os.geteuid())


def receive_with_descriptors(peer: socket.socket, size: int, count: int) -> tuple[bytes, list[int]]:
    """Receives up to ``size`` bytes and up to ``count`` descriptors, which are made non-inheritable."""
    data, fds, _, _ = socket.recv_fds(peer, size, count)  # recv_fds would ignore MSG_CMSG_CLOEXEC
    for fd in fds:
        os.set_inheritable(fd, False)
    return data, fds


def _abstract_address(folder: bytes) -> bytes:
    """Returns a socket name in Linux's abstract namespace, derived from the user ID and the directory's path."""
    import hashlib

    return b"\0mrcore-%d-%s" % (os.geteuid(), hashlib.sha256(os.path.realpath(folder)).hexdigest().encode())


@contextlib.contextmanager
def _address(folder: bytes) -> Iterator[bytes]:
    """Yields a short path to the directory's socket through ``/proc/self/fd``, avoiding the path length limit."""
    fd = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield b"/proc/self/fd/%d/%s" % (fd, SOCKET)
    finally:
        os.close(fd)
