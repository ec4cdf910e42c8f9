"""Addresses of processes on other machines: ``HOST[:PORT]``, several with commas between them.

A host is a name, an IPv4 address, or an IPv6 address, which stands in brackets if a port follows: ``[::1]:7461``.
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

WAITING = 1024
"""Connections that the system holds until they are accepted. One more would have to try again after a second."""

_HOST = r"[A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+(?:%[\w.-]+)?\]"
_ADDRESS = re.compile(rf"({_HOST})(?::([0-9]{{1,5}}))?")


class Address(NamedTuple):
    """A host as the user named it, and a port; 0: any that is free."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Endpoint(NamedTuple):
    """What an address means to the system: a family of addresses, and a place in it."""

    family: int
    place: tuple[str, int] | tuple[str, int, int, int]

    def __str__(self) -> str:
        return str(Address(*self.place[:2]))

    @property
    def is_loopback(self) -> bool:
        """Whether only this machine can reach it."""
        return ipaddress.ip_address(self.place[0].partition("%")[0]).is_loopback


def parse_addresses(text: str, port: int) -> tuple[Address, ...]:
    """Returns the addresses in a list with commas.

    Args:
        port: of those that name none.

    Raises:
        UsageError: one of them is no address.
    """
    return tuple([_parse(word.strip(), port) for word in text.split(",")])


def is_loopback_host(host: str) -> bool:
    """Whether a host means the asker's own machine, wherever it is looked up. Other names are not resolved."""
    try:
        number = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        return host.lower().rstrip(".") == "localhost"
    number = getattr(number, "ipv4_mapped", None) or number
    return number.is_loopback or number.is_unspecified


def _parse(word: str, port: int) -> Address:
    if _is_bare_ipv6(word):
        return Address(word, port)
    found = _ADDRESS.fullmatch(word)
    if found is None or int(found[2] or 0) >= 1 << 16:
        raise UsageError(f"not an address: {word!r}: write HOST, HOST:{port} or [::1]:{port}, separated by commas")
    return Address(found[1].strip("[]"), int(found[2] or port))


def _is_bare_ipv6(word: str) -> bool:
    try:
        return ipaddress.ip_address(word).version == 6
    except ValueError:
        return False


def resolve(address: Address) -> tuple[Endpoint, ...]:
    """Returns where an address leads, the best first. This asks the network for names, which may take seconds.

    Raises:
        UsageError: the name leads nowhere.
    """
    try:
        found = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as error:  # the latter if a part of the name is too long
        why = getattr(error, "strerror", None) or error
        raise UsageError(f"no such host: {address.host}: {why}: check the name") from error
    return tuple(dict.fromkeys([Endpoint(family, place) for family, _, _, _, place in found]))  # type: ignore[arg-type]


def listen_at(endpoint: Endpoint) -> socket.socket:
    """Returns a socket that listens.

    Raises:
        OSError: another program has the port, or the system refuses.
    """
    listening = socket.socket(endpoint.family, socket.SOCK_STREAM)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(endpoint.place)
        listening.listen(WAITING)
    except BaseException:
        listening.close()
        raise
    return listening
