"""Keeps workers with a loopback address out of a cluster that spans several machines.

A worker that reaches its coordinator over loopback listens on loopback only. That is right for a cluster on one
machine. But ``--coordinator $(hostname)`` is loopback, too, where the host name resolves to 127.0.1.1, and the
coordinator's own check of the data port passes. Readers on other machines would dial themselves.

The first connection from another machine reveals this machine's external address. From then on, loopback workers are
refused with a message that names that address.

Guessing an interface at startup would open a port that a single-machine cluster never needs.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.base.shell import quote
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
        public_host: the address that the worker should advertise, or empty if it is unknown.
    """

    reason: str
    public_host: str = ""


def public_host_of(connection: PeerConnection) -> str:
    """Returns the address that another machine has dialled; empty if the connection comes from this machine."""
    hosts = connection.hosts() if isinstance(connection, TcpConnection) else None
    if hosts is None:
        return ""
    local_host, peer_host = hosts
    return "" if local_host == peer_host or is_loopback_host(local_host) or is_loopback_host(peer_host) else local_host


def are_loopback(addresses: tuple[str, ...]) -> bool:
    """Returns whether there is at least one data port address, and all of them are loopback addresses."""
    try:
        hosts = [parse_addresses(address.removeprefix(PLAIN), 0)[0].host for address in addresses]
    except UsageError:  # the port check reports the invalid address
        return False
    return bool(hosts) and all(map(is_loopback_host, hosts))


def loopback_refusal(connection: PeerConnection, addresses: tuple[str, ...], public_host: str) -> Refusal | None:
    """Returns a refusal if a worker has only loopback addresses in a multi-machine cluster, otherwise None.

    Args:
        public_host: the address at which other machines reach the coordinator, or empty if none has connected.
    """
    if not public_host or not are_loopback(addresses):
        return None
    problem = f"other machines cannot fetch from the loopback address {addresses[0]}"
    if public_host_of(connection):
        return Refusal(f"{problem}: name an address of this worker's machine with --advertise")
    remedy = f"start this worker with --coordinator {quote(public_host)}, without --advertise"
    return Refusal(f"{problem}: {remedy}", public_host)
