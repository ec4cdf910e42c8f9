"""Starts one of several coordinators that check each other, with what is in its token file."""

from __future__ import annotations

from mrcore.distributed.pbft.membership import decode_membership
from mrcore.distributed.pbft.pbft_coordinator import PbftCoordinator
from mrcore.errors import UsageError
from mrcore.net.addresses import parse_addresses
from mrcore.net.signatures import SigningKey
from mrcore.net.tokens import GROUP, SIGN, STATE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.config import PbftConfig
    from mrcore.distributed.coordinator.server import ServerOptions
    from mrcore.net.addresses import Address


def start_coordinator(
    options: ServerOptions, config: PbftConfig | None = None, *, peers: Sequence[Address] = (),
    number: int | None = None,
) -> PbftCoordinator:  # fmt: skip
    """Starts a coordinator. It listens at its address in the list of coordinators, if the options name none.

    Args:
        peers: all coordinators, if the user has named them, too.
        number: the same for the number of this one, from 1.

    Raises:
        UsageError: the token file is not that of a coordinator.
        MrcoreError: see :class:`mrcore.distributed.pbft.pbft_coordinator.PbftCoordinator`.
    """
    tokens = options.tokens
    group, seed, state = tokens.secret(GROUP), tokens.secret(SIGN), tokens.secret(STATE)
    members = decode_membership(group, tokens.where) if group else None
    key = SigningKey(seed) if seed else None
    if members is None or key is None or not state or key.public not in members.coordinators:
        how = "create the files with 'mrcore coordinator keys', and give each coordinator its own"
        raise UsageError(f"no coordinator keys: {tokens.where}: {how}")
    place = members.coordinators.index(key.public)
    if (peers and tuple(map(str, peers)) != members.addresses) or number not in (None, place + 1):
        known = ",".join(members.addresses)
        raise UsageError(f"{tokens.where} is for --id {place + 1} of --peers {known}: remove these options")
    own = members.addresses[place]
    options = options._replace(addresses=options.addresses or parse_addresses(own, 0))
    return PbftCoordinator(options, members, key, state, config)
