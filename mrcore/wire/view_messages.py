"""Messages by which a driver sees who is in a cluster and what is done there: ``mrcore cluster show``."""

from __future__ import annotations

from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import Addresses, Bytes, Count, HostName, Name, Text

_MANY = 1 << 20


class AskView(msgspec.Struct, frozen=True, array_like=True, tag="ask_view"):
    """Asks for a :class:`View`."""

    wants_metrics: bool = False


class SeenWorker(msgspec.Struct, frozen=True, array_like=True):
    """A worker that has registered, and is not forgotten yet."""

    name: Name
    host: HostName
    state: Text  # one of the scheduler's: docs/internals/states/worker.md; or "evicted"
    slots: Count
    busy: Count  # slots that attempts hold
    memory_bytes: Bytes
    build: Text
    addresses: Addresses = ()  # of its data port; empty: it has no connection
    clock_ahead_ms: int | None = None  # of the coordinator's; below zero: behind; None: not known
    disk: tuple[Bytes, Bytes] | None = None  # as in its last heartbeat; None: it has not said, or before 2.2


class SeenJob(msgspec.Struct, frozen=True, array_like=True):
    """A job of a driver that has not ended."""

    name: Name
    driver: Text  # "here", "away", or "detached": the job waits for one
    tasks: Count  # of the steps that were submitted
    done: Count
    running: Count  # attempts
    clock_ahead_ms: int | None = None  # the driver's, as of a worker
    waits: Text = ""  # why no worker can run its tasks; empty: one can, or before 2.2


class SeenCoordinator(msgspec.Struct, frozen=True, array_like=True):
    """One of several coordinators."""

    address: Text
    leads: bool
    behind: Count | None  # entries of the log that it does not have yet; None: it does not answer


class SeenLog(msgspec.Struct, frozen=True, array_like=True):
    """The log that several coordinators have."""

    term: Count
    final: Count  # entries
    coordinators: Annotated[tuple[SeenCoordinator, ...], msgspec.Meta(max_length=64)]
    has_views: bool = False  # the term is what PBFT calls a view


class SeenEviction(msgspec.Struct, frozen=True, array_like=True):
    """A worker that gets no attempts any more, because it gave another result than others."""

    worker: Name
    evidence: Text  # both results


class SeenRefusal(msgspec.Struct, frozen=True, array_like=True):
    """A worker that has lately tried to register, and was refused."""

    worker: Name
    reason: Text


class View(msgspec.Struct, frozen=True, array_like=True, tag="view"):
    """Answers AskView."""

    workers: Annotated[tuple[SeenWorker, ...], msgspec.Meta(max_length=_MANY)]
    jobs: Annotated[tuple[SeenJob, ...], msgspec.Meta(max_length=_MANY)]
    log: SeenLog | None = None  # None: the coordinator is alone
    evictions: Annotated[tuple[SeenEviction, ...], msgspec.Meta(max_length=_MANY)] = ()
    metrics: Annotated[str, msgspec.Meta(max_length=_MANY)] = ""  # for Prometheus; empty: not wanted, or before 2.2
    refusals: Annotated[tuple[SeenRefusal, ...], msgspec.Meta(max_length=_MANY)] = ()
