"""Keeps workers with a loopback address out of a cluster that spans several machines.

A worker that reaches its coordinator over loopback listens on loopback only. That is right for a cluster on one
machine. But ``--coordinator $(hostname)`` is loopback, too, where the host name resolves to 127.0.1.1, and the
coordinator's own check of the data port passes. Readers on other machines would dial themselves.

The first connection from another machine shows by which address this machine is reached. From then on, such workers
are refused, and told that address.

Guessing an interface at the start would open a port that a cluster on one machine never needs.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.errors import UsageError
from mrcore.net.addresses import is_loopback_host, parse_addresses
from mrcore.net.tcp import TcpConnection
from mrcore.wire.cluster_fields import PLAIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.net.greeting import PeerConnection


class Refusal(NamedTuple):
    """Why a worker is not admitted.

    Attributes:
        public_host: the address that it should advertise; empty: not known.
    """

    reason: str
    public_host: str = ""


def public_host_of(connection: PeerConnection) -> str:
    """Returns the address that another machine has dialled; empty if the connection comes from this machine."""
    hosts = connection.hosts() if isinstance(connection, TcpConnection) else None
    if hosts is None:
        return ""
    here, there = hosts
    return "" if here == there or is_loopback_host(here) or is_loopback_host(there) else here


def are_loopback(addresses: tuple[str, ...]) -> bool:
    """Whether there are addresses of data ports, and none of them leads to another machine."""
    try:
        hosts = [parse_addresses(address.removeprefix(PLAIN), 0)[0].host for address in addresses]
    except UsageError:  # the check of the port says so
        return False
    return bool(hosts) and all(map(is_loopback_host, hosts))


def loopback_refusal(connection: PeerConnection, addresses: tuple[str, ...], public_host: str) -> Refusal | None:
    """Returns why a worker cannot stay with its addresses; None if it can.

    Args:
        public_host: by which other machines reach the coordinator's; empty: none has connected.
    """
    if not public_host or not are_loopback(addresses):
        return None
    problem = f"other machines cannot fetch from the loopback address {addresses[0]}"
    if public_host_of(connection):
        return Refusal(f"{problem}: name an address of this worker's machine with --advertise")
    return Refusal(f"{problem}: start this worker with --coordinator {public_host}, without --advertise", public_host)
