"""The actions that a PBFT replica returns, which the caller performs in order."""

from __future__ import annotations

import msgspec

from mrcore.cluster.pbft.messages import Message, Request


class Action(msgspec.Struct, frozen=True, gc=False):
    """Base of all actions."""


class Write(Action, frozen=True):
    """Update the persistent state, and call ``written`` with ``number`` once the update is durable.

    Other actions may proceed meanwhile, but writes must be applied in order and atomically. A crash may lose the latest
    writes, but never a write that was reported to ``written``.
    """

    number: int
    keep: tuple[tuple[str, bytes], ...] = ()  # the names and values to store, replacing older values
    drop: tuple[str, ...] = ()  # the names to delete


class Send(Action, frozen=True):
    """Send a message. It may be lost, late, or arrive twice."""

    to: int | str  # a replica's number or a client's name
    message: Message


class Execute(Action, frozen=True):
    """Run these requests in their order, and call ``executed`` with a result for each.

    All honest replicas get the same requests with the same timestamp, which never decreases.
    """

    sequence: int
    time_ns: int  # the only clock that the requests may see
    requests: tuple[Request, ...]


class TakeCheckpoint(Action, frozen=True):
    """Call ``checkpointed`` with the current state, which must be the same bytes on all honest replicas."""

    sequence: int


class Restore(Action, frozen=True):
    """Replace the state machine's state with this one. Requests that were executed before may be executed again."""

    sequence: int
    state: bytes


class ReportView(Action, frozen=True):
    """Reports that a view change has started or finished, and which replica is the view's primary."""

    view: int
    primary: int
    is_active: bool  # whether this replica already participates in the view
