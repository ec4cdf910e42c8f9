"""Builds the connection settings for the cluster that the user named."""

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
    """Returns the connection settings for a cluster. Its token file determines whether the coordinators use PBFT.

    Raises:
        UsageError: an address, the certificate pin or the token is invalid.
    """
    addresses = parse_addresses(place.coordinator, COORDINATOR_PORT)
    pin = parse_pin(place.pin) if place.pin else None
    tokens = TokenSource(place.token_file)
    is_pbft = bool(tokens.secret(GROUP))
    if is_pbft:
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
        proves=is_pbft,
    )
