"""Opens a stream's listening socket. By default, only this machine (TCP) or this user (Unix) can reach it."""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import stat
from typing import NamedTuple

from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.net.addresses import LISTEN_BACKLOG, Address, Endpoint, listen_at, resolve


class ListeningSocket(NamedTuple):
    """A listening socket.

    Attributes:
        address: the address as the user would write it, with the port that the system chose for port 0.
        is_open: whether other machines or users can reach it.
        made: the device and inode of the socket's file, or None for TCP.
    """

    socket: socket.socket
    address: str
    is_open: bool
    made: tuple[int, int] | None = None

    def close(self) -> None:
        """Closes the socket, and removes its file unless another process has replaced it."""
        self.socket.close()
        path = self.address.removeprefix("unix:")
        if self.made is not None:
            with contextlib.suppress(OSError):
                status = os.lstat(path)
                if (status.st_dev, status.st_ino) == self.made:
                    os.unlink(path)


def open_socket(address: str, *, anyone: bool) -> ListeningSocket:
    """Returns a socket that listens at a ``tcp:`` or ``unix:`` address.

    Args:
        anyone: whether other machines or users may reach it.

    Raises:
        UsageError: the address is invalid, or other machines could reach it although ``anyone`` is False.
        MrcoreError: the address is in use, or the system refuses it.
    """
    kind, _, location = address.partition(":")
    try:
        if kind == "unix" and location:
            return _open_unix(location, anyone=anyone)
        host, _, port = location.rpartition(":")
        if kind == "tcp" and host and port.isdecimal() and int(port) < 1 << 16:
            return _open_tcp(host.strip("[]"), int(port), anyone=anyone)
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            raise MrcoreError(
                f"address in use: {address}: stop the program that listens there, or choose another address"
            ) from error
        raise MrcoreError(f"cannot listen: {address}: {error.strerror or error}: choose another address") from error
    raise UsageError(f"invalid address: {address!r}: write 'tcp:127.0.0.1:7000', 'unix:events.sock' or '-'")


def _open_tcp(host: str, port: int, *, anyone: bool) -> ListeningSocket:
    endpoint = resolve(Address(host, port))[0]
    is_open = not endpoint.is_loopback
    if is_open and not anyone:
        raise UsageError(f"other machines can reach tcp:{host}:{port}: use 127.0.0.1, or allow any sender: anyone=True")
    listening = listen_at(endpoint)
    return ListeningSocket(listening, f"tcp:{Endpoint(endpoint.family, listening.getsockname())}", is_open)


def _open_unix(path: str, *, anyone: bool) -> ListeningSocket:
    _remove_stale_socket(path)
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        os.fchmod(listening.fileno(), 0o600)  # Linux creates the file with this mode, so it is never more permissive
        listening.bind(path)
        if anyone:
            os.chmod(path, 0o666)
        listening.listen(LISTEN_BACKLOG)
        status = os.lstat(path)
    except BaseException:
        listening.close()
        raise
    return ListeningSocket(listening, f"unix:{path}", anyone, (status.st_dev, status.st_ino))


def _remove_stale_socket(path: str) -> None:
    """Removes a socket file left by a dead process. Raises if it is still in use, or is not a socket."""
    try:
        if not stat.S_ISSOCK(os.lstat(path).st_mode):
            raise UsageError(f"not a socket: {shown(path)}: choose a path that does not exist yet")
    except FileNotFoundError:
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)  # a live but busy listener would block the call
        with contextlib.suppress(ConnectionRefusedError):
            with contextlib.suppress(BlockingIOError):
                probe.connect(path)
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
    os.unlink(path)
