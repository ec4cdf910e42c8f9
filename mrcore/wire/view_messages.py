"""Messages with which a driver queries the workers and jobs of a cluster: ``mrcore cluster show``."""

from __future__ import annotations

from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import Addresses, Bytes, Count, HostName, Name, Text

_ENTRIES_MAX = 1 << 20


class AskView(msgspec.Struct, frozen=True, array_like=True, tag="ask_view"):
    """Asks for a :class:`View`, or serves as a driver's heartbeat.

    The heartbeat has no message type of its own, because the coordinators of earlier releases would close the
    connection. They ignore the last field and send a view, which shows just as well that they are alive.
    """

    wants_metrics: bool = False
    is_heartbeat: bool = False  # the reply is :class:`mrcore.wire.driver_messages.DriverHeard`


class SeenWorker(msgspec.Struct, frozen=True, array_like=True):
    """A registered worker that the coordinator still tracks."""

    name: Name
    host: HostName
    state: Text  # a scheduler state (docs/internals/states/worker.md), or "evicted"
    slots: Count
    busy: Count  # slots in use
    memory_bytes: Bytes
    build: Text
    addresses: Addresses = ()  # its data port; empty if it is not connected
    clock_ahead_ms: int | None = None  # relative to the coordinator's clock; None if unknown
    disk: tuple[Bytes, Bytes] | None = None  # from its last heartbeat; None if not reported, or before 2.2


class SeenJob(msgspec.Struct, frozen=True, array_like=True):
    """An unfinished job."""

    name: Name
    driver: Text  # "here", "away", or "detached": the job waits for a driver
    tasks: Count  # in all submitted steps
    done: Count
    running: Count  # attempts
    clock_ahead_ms: int | None = None  # the driver's clock, relative to the coordinator's
    waits: Text = ""  # why no worker can run its tasks; empty if a worker can, or before 2.2


class SeenCoordinator(msgspec.Struct, frozen=True, array_like=True):
    """A coordinator replica."""

    address: Text
    leads: bool
    behind: Count | None  # log entries that it lacks; None if it does not respond
    refusal: Text = ""  # why the leader refuses it, and what to do


class SeenLog(msgspec.Struct, frozen=True, array_like=True):
    """The coordinators' replicated log."""

    term: Count
    final: Count  # committed entries
    coordinators: Annotated[tuple[SeenCoordinator, ...], msgspec.Meta(max_length=64)]
    has_views: bool = False  # the term is what PBFT calls a view


class SeenEviction(msgspec.Struct, frozen=True, array_like=True):
    """A worker that gets no more attempts, because its result differed from that of other workers."""

    worker: Name
    evidence: Text  # both results


class SeenRefusal(msgspec.Struct, frozen=True, array_like=True):
    """A worker whose registration was recently refused."""

    worker: Name
    reason: Text


class View(msgspec.Struct, frozen=True, array_like=True, tag="view"):
    """Answers AskView."""

    workers: Annotated[tuple[SeenWorker, ...], msgspec.Meta(max_length=_ENTRIES_MAX)]
    jobs: Annotated[tuple[SeenJob, ...], msgspec.Meta(max_length=_ENTRIES_MAX)]
    log: SeenLog | None = None  # None with a single coordinator
    evictions: Annotated[tuple[SeenEviction, ...], msgspec.Meta(max_length=_ENTRIES_MAX)] = ()
    # For Prometheus; empty: not wanted, or before 2.2.
    metrics: Annotated[str, msgspec.Meta(max_length=_ENTRIES_MAX)] = ""
    refusals: Annotated[tuple[SeenRefusal, ...], msgspec.Meta(max_length=_ENTRIES_MAX)] = ()
