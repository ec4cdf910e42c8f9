"""Messages by which a driver sees the members of a cluster and its ring: ``mrcore cluster members|ring|lookup``."""

from __future__ import annotations

from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import COUNTER_NAME_MAX, Addresses, Count, HostName, Text

_ENTRIES_MAX = 1 << 13
_Name = Annotated[str, msgspec.Meta(max_length=64)]
_Hosts = Annotated[tuple[HostName, ...], msgspec.Meta(max_length=64)]


class AskMembers(msgspec.Struct, frozen=True, array_like=True, tag="ask_members"):
    """Asks for a :class:`MembersView`."""


class AskRing(msgspec.Struct, frozen=True, array_like=True, tag="ask_ring"):
    """Asks for a :class:`RingView`."""


class AskHolders(msgspec.Struct, frozen=True, array_like=True, tag="ask_holders"):
    """Asks which hosts hold a key. The answer is a :class:`HoldersView`."""

    key: Annotated[str, msgspec.Meta(min_length=1, max_length=COUNTER_NAME_MAX)]


class SeenMember(msgspec.Struct, frozen=True, array_like=True):
    """A process of the cluster, according to the gossip protocol."""

    name: _Name
    host: HostName
    status: Text  # "alive", "suspect" or "dead"
    since: float  # the Unix time at which this status was learned
    in_ring: bool
    addresses: Addresses = ()  # empty if it accepts no connections


class MembersView(msgspec.Struct, frozen=True, array_like=True, tag="members_view"):
    """Answers AskMembers."""

    members: Annotated[tuple[SeenMember, ...], msgspec.Meta(max_length=_ENTRIES_MAX)]


class SeenSeat(msgspec.Struct, frozen=True, array_like=True):
    """A member of the ring. Members are listed in the order of their positions (``place``)."""

    place: Annotated[int, msgspec.Meta(ge=0)]
    host: HostName
    predecessor: str  # a host name, or empty if this member has not answered
    successors: _Hosts


class RingView(msgspec.Struct, frozen=True, array_like=True, tag="ring_view"):
    """Answers AskRing."""

    hosts: Count  # hosts that are eligible for the ring
    hosts_min: Count  # hosts needed to form a ring
    seats: Annotated[tuple[SeenSeat, ...], msgspec.Meta(max_length=_ENTRIES_MAX)]  # empty: there is no ring
    fault: Text = ""  # what is wrong with it


class HoldersView(msgspec.Struct, frozen=True, array_like=True, tag="holders_view"):
    """Answers AskHolders."""

    place: Annotated[int, msgspec.Meta(ge=0)]
    owner: str  # a host name, or empty if the lookup got no answer
    replicas: _Hosts
    hops: Count
    timeouts: Count
    holders: Annotated[dict[str, tuple[str, ...]], msgspec.Meta(max_length=_ENTRIES_MAX)]  # keyed by the item held
