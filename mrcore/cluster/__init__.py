"""Distributed protocols as state machines without I/O, on which :mod:`mrcore.distributed` builds the cluster.

The protocols let machines agree on causality, shared state and key placement without a central node. Nothing here reads
a clock, a socket or a file. Each one can be used alone:

>>> from mrcore.cluster import HybridClock
>>> clock = HybridClock()
>>> before = clock.stamp(now_ms=1_000)
>>> before < clock.stamp(now_ms=900)                  # this machine's clock was set back
True

The subpackages:

- ``clocks``: timestamps that order causes before their effects.
- ``crdt``: replicated data types that many replicas update concurrently.
- ``membership``: SWIM gossip membership and failure detection.
- ``chord``: a distributed hash table that finds the owner of a key.
- ``raft``: a replicated log that tolerates crashes.
- ``pbft``: a replicated log that also tolerates Byzantine (arbitrarily faulty) nodes.
"""

from __future__ import annotations

_DEFINED_IN = {
    "GCounter": "mrcore.cluster.crdt.g_counter",
    "GSet": "mrcore.cluster.crdt.g_set",
    "ChordConfig": "mrcore.cluster.chord.config",
    "ChordNode": "mrcore.cluster.chord.node",
    "ValueNode": "mrcore.cluster.chord.values",
    **dict.fromkeys(("make_member", "place_of"), "mrcore.cluster.chord.identifiers"),
    "HybridClock": "mrcore.cluster.clocks.hybrid",
    **dict.fromkeys(("Interval", "IntervalClock"), "mrcore.cluster.clocks.interval"),
    "HyperLogLog": "mrcore.cluster.crdt.hyperloglog",
    "LWWRegister": "mrcore.cluster.crdt.lww_register",
    "LamportClock": "mrcore.cluster.clocks.lamport",
    "MVRegister": "mrcore.cluster.crdt.mv_register",
    "ORMap": "mrcore.cluster.crdt.or_map",
    "ORSet": "mrcore.cluster.crdt.or_set",
    **dict.fromkeys(("Member", "MemberStatus"), "mrcore.cluster.membership.member"),
    **dict.fromkeys(("Membership", "ReportMember", "SendMessage"), "mrcore.cluster.membership.membership"),
    "MembershipConfig": "mrcore.cluster.membership.config",
    **dict.fromkeys(("Order", "VectorClock"), "mrcore.cluster.clocks.vector"),
    "PNCounter": "mrcore.cluster.crdt.pn_counter",
    **dict.fromkeys(("Replica", "check_resendable"), "mrcore.cluster.crdt.lattice"),
    **dict.fromkeys(("Durable", "RaftNode"), "mrcore.cluster.raft.node"),
    "Group": "mrcore.cluster.raft.entries",
    "RaftConfig": "mrcore.cluster.raft.config",
    "Snapshot": "mrcore.cluster.raft.log",
    "PbftClient": "mrcore.cluster.pbft.client",
    "PbftConfig": "mrcore.cluster.pbft.config",
    "PbftReplica": "mrcore.cluster.pbft.replica",
}

__all__ = sorted(_DEFINED_IN)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.chord.config import ChordConfig as ChordConfig
    from mrcore.cluster.chord.identifiers import make_member as make_member
    from mrcore.cluster.chord.identifiers import place_of as place_of
    from mrcore.cluster.chord.node import ChordNode as ChordNode
    from mrcore.cluster.chord.values import ValueNode as ValueNode
    from mrcore.cluster.clocks.hybrid import HybridClock as HybridClock
    from mrcore.cluster.clocks.interval import Interval as Interval
    from mrcore.cluster.clocks.interval import IntervalClock as IntervalClock
    from mrcore.cluster.clocks.lamport import LamportClock as LamportClock
    from mrcore.cluster.clocks.vector import Order as Order
    from mrcore.cluster.clocks.vector import VectorClock as VectorClock
    from mrcore.cluster.crdt.g_counter import GCounter as GCounter
    from mrcore.cluster.crdt.g_set import GSet as GSet
    from mrcore.cluster.crdt.hyperloglog import HyperLogLog as HyperLogLog
    from mrcore.cluster.crdt.lattice import Replica as Replica
    from mrcore.cluster.crdt.lattice import check_resendable as check_resendable
    from mrcore.cluster.crdt.lww_register import LWWRegister as LWWRegister
    from mrcore.cluster.crdt.mv_register import MVRegister as MVRegister
    from mrcore.cluster.crdt.or_map import ORMap as ORMap
    from mrcore.cluster.crdt.or_set import ORSet as ORSet
    from mrcore.cluster.crdt.pn_counter import PNCounter as PNCounter
    from mrcore.cluster.membership.config import MembershipConfig as MembershipConfig
    from mrcore.cluster.membership.member import Member as Member
    from mrcore.cluster.membership.member import MemberStatus as MemberStatus
    from mrcore.cluster.membership.membership import Membership as Membership
    from mrcore.cluster.membership.membership import ReportMember as ReportMember
    from mrcore.cluster.membership.membership import SendMessage as SendMessage
    from mrcore.cluster.pbft.client import PbftClient as PbftClient
    from mrcore.cluster.pbft.config import PbftConfig as PbftConfig
    from mrcore.cluster.pbft.replica import PbftReplica as PbftReplica
    from mrcore.cluster.raft.config import RaftConfig as RaftConfig
    from mrcore.cluster.raft.entries import Group as Group
    from mrcore.cluster.raft.log import Snapshot as Snapshot
    from mrcore.cluster.raft.node import Durable as Durable
    from mrcore.cluster.raft.node import RaftNode as RaftNode


def __getattr__(name: str) -> object:
    """Loads a name when it is first used."""
    if name not in _DEFINED_IN:
        raise AttributeError(f"module 'mrcore.cluster' has no attribute {name!r}")
    import importlib

    module = importlib.import_module(_DEFINED_IN[name])
    value = getattr(module, name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    return [*__all__, *globals()]
