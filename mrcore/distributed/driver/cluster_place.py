"""Finds out how to reach the cluster that a user names."""

from __future__ import annotations

from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses
from mrcore.net.port_tls import dialler_context
from mrcore.net.tls import parse_pin
from mrcore.net.tokens import GROUP, TokenSource

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.options import ClusterPlace


def cluster_at(place: ClusterPlace) -> Cluster:
    """Returns how to reach a cluster. Its token file says whether the coordinators check each other.

    Raises:
        UsageError: an address, the pin or the token cannot be one.
    """
    addresses = parse_addresses(place.coordinator, COORDINATOR_PORT)
    pin = parse_pin(place.pin) if place.pin else None
    tokens = TokenSource(place.token_file)
    proves = bool(tokens.secret(GROUP))
    if proves:
        from mrcore.distributed.pbft.driver_link import link_to_group

        link = link_to_group(addresses, tokens)
    else:
        link = link_to_leader(addresses, tokens, pin)
    return Cluster(
        link,
        dialler_context(),
        replicas=place.replicas,
        hedge=place.hedge,
        verify_tasks=place.verify_tasks,
        proves=proves,
    )
