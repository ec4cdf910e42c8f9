"""Parses and resolves network addresses: comma-separated lists of ``HOST[:PORT]``.

A host is a name, an IPv4 address, or an IPv6 address, which needs brackets if a port follows: ``[::1]:7461``.
"""

from __future__ import annotations

import ipaddress
import re
import socket

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError

COORDINATOR_PORT = 7461
DATA_PORT = 7462
"""The port where a worker serves its outputs. A second worker on the same machine takes the next free one."""

LISTEN_BACKLOG = 1024
"""The listen backlog. A client that finds it full has to retry after a second."""

_HOST = r"[A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+(?:%[\w.-]+)?\]"
_ADDRESS = re.compile(rf"({_HOST})(?::([0-9]{{1,5}}))?")


class Address(NamedTuple):
    """An unresolved host and a port. Port 0 means any free port."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Endpoint(NamedTuple):
    """A resolved address: an address family, and the socket address (``place``)."""

    family: int
    place: tuple[str, int] | tuple[str, int, int, int]

    def __str__(self) -> str:
        return str(Address(*self.place[:2]))

    @property
    def is_loopback(self) -> bool:
        """Whether only this machine can reach it."""
        return ipaddress.ip_address(self.place[0].partition("%")[0]).is_loopback


def parse_addresses(text: str, port: int) -> tuple[Address, ...]:
    """Parses a comma-separated list of addresses.

    Args:
        port: the default port.

    Raises:
        UsageError: an entry is not a valid address.
    """
    return tuple([_parse(word.strip(), port) for word in text.split(",")])


def is_loopback_host(host: str) -> bool:
    """Returns whether a host is ``localhost``, or a loopback or unspecified address. Does not resolve names."""
    try:
        ip = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        return host.lower().rstrip(".") == "localhost"
    ip = getattr(ip, "ipv4_mapped", None) or ip
    return ip.is_loopback or ip.is_unspecified


def _parse(word: str, port: int) -> Address:
    """Parses one ``HOST[:PORT]`` or bare IPv6 address. ``port`` is the default port."""
    if _is_bare_ipv6(word):
        return Address(word, port)
    match = _ADDRESS.fullmatch(word)
    if match is None or int(match[2] or 0) >= 1 << 16:
        raise UsageError(f"not an address: {word!r}: write HOST, HOST:{port} or [::1]:{port}, separated by commas")
    return Address(match[1].strip("[]"), int(match[2] or port))


def _is_bare_ipv6(word: str) -> bool:
    try:
        return ipaddress.ip_address(word).version == 6
    except ValueError:
        return False


def resolve(address: Address) -> tuple[Endpoint, ...]:
    """Returns the endpoints of an address in order of preference. The DNS lookup may block for seconds.

    Raises:
        UsageError: the host name does not resolve.
    """
    try:
        results = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as error:  # the latter if a part of the name is too long
        cause = getattr(error, "strerror", None) or error
        raise UsageError(f"no such host: {address.host}: {cause}: check the name") from error
    return tuple(dict.fromkeys([Endpoint(family, sockaddr) for family, _, _, _, sockaddr in results]))  # type: ignore[arg-type]


def listen_at(endpoint: Endpoint) -> socket.socket:
    """Returns a listening socket bound to the endpoint.

    Raises:
        OSError: the port is in use, or the system refuses.
    """
    listening = socket.socket(endpoint.family, socket.SOCK_STREAM)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(endpoint.place)
        listening.listen(LISTEN_BACKLOG)
    except BaseException:
        listening.close()
        raise
    return listening
