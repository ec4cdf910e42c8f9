"""Makes what the API says of the cluster out of a line of the command, and what it says of this machine."""

from __future__ import annotations

import asyncio
import os
import platform
import shutil

import msgspec

from mrcore.resources import available_memory, cores
from mrcore.service.cluster_messages import (
    Cluster,
    ClusterDataset,
    ClusterHost,
    ClusterMember,
    ClusterWorker,
    Machine,
    Ring,
    RootDisk,
)
from mrcore.service.times import time_text
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.service.cluster_watch import Look
    from mrcore.service.parts import Service

_GONE = ("absent", "lost", "evicted")
_PLACES = 1 << 64


async def machine_of(service: Service) -> Machine:
    """Returns the machine of the service as it is now."""
    settings = service.settings
    paths = [*service.lines.allowed.folders, service.folder]
    disks, free = await asyncio.to_thread(lambda: (list(map(_disk_of, paths)), available_memory()))
    reserved = service.watch.reserved()
    python = ".".join(platform.python_version_tuple()[:2])
    return Machine(
        host=platform.node(),
        build=f"mrcore {__version__}, Python {python}, {platform.machine()}",
        cores=cores(),
        load=round(os.getloadavg()[0], 2),
        memory_bytes=settings.memory,
        memory_reserved_bytes=sum(reserved),
        memory_free_bytes=free,
        running=len(reserved),
        running_max=settings.running_max,
        queued=len(service.watch.queue),
        disks=disks,
    )


def cluster_of(look: Look, machine: Machine, coordinator: str) -> Cluster:
    """Returns all about a cluster but its single workers."""
    hosts: dict[str, list[ClusterWorker]] = {}
    for worker in workers_of(look):
        if worker.state not in _GONE:
            hosts.setdefault(worker.host, []).append(worker)
    members = [ClusterMember(one.name, one.host, one.status, time_text(one.since), one.in_ring) for one in look.members]
    datasets = [
        ClusterDataset(
            one.name, time_text(one.written_ms / 1000), one.parts, one.size_bytes, one.replicas, one.least, one.holders
        )
        for one in look.datasets
    ]
    return Cluster(
        at=time_text(look.at),
        machine=machine,
        coordinator=coordinator,
        jobs=look.jobs,
        hosts=[_host_of(name, hosts[name]) for name in sorted(hosts)],
        coordinators=look.coordinators,
        log=look.log,
        members=members,
        ring=look.ring and _with_shares(look.ring),
        datasets=datasets,
        missing=look.missing,
    )


def workers_of(look: Look) -> list[ClusterWorker]:
    """Returns the workers of a cluster."""
    evidence = {one.worker: one.evidence for one in look.evictions}
    return [
        ClusterWorker(
            name=one.name,
            host=one.host,
            state=one.state,
            slots=one.slots,
            busy=one.busy,
            memory_bytes=one.memory_bytes,
            build=one.build,
            disk_used_bytes=one.disk[0] if one.disk else None,
            disk_free_bytes=one.disk[1] if one.disk else None,
            addresses=one.addresses,
            clock_ahead_ms=one.clock_ahead_ms,
            evidence=evidence.get(one.name),
        )
        for one in look.workers
    ]


def _host_of(name: str, workers: list[ClusterWorker]) -> ClusterHost:
    used = [one.disk_used_bytes for one in workers if one.disk_used_bytes is not None]
    free = [one.disk_free_bytes for one in workers if one.disk_free_bytes is not None]
    return ClusterHost(
        name=name,
        workers=len(workers),
        slots=sum([one.slots for one in workers]),
        busy=sum([one.busy for one in workers]),
        memory_bytes=sum([one.memory_bytes for one in workers]),
        disk_used_bytes=sum(used) if used else None,
        disk_free_bytes=min(free, default=None),
        builds=sorted({one.build for one in workers}),
    )


def _with_shares(ring: Ring) -> Ring:
    """A seat owns the keys behind the place before it, up to its own."""
    places = [int(one.place, 16) for one in ring.seats]
    shares = [((place - places[at - 1]) % _PLACES or _PLACES) / _PLACES for at, place in enumerate(places)]
    seats = [msgspec.structs.replace(one, share=round(share, 6)) for one, share in zip(ring.seats, shares, strict=True)]
    return msgspec.structs.replace(ring, seats=seats)


def _disk_of(path: str) -> RootDisk:
    try:
        usage = shutil.disk_usage(path)
    except OSError:
        return RootDisk(path, None, None)
    return RootDisk(path, usage.total, usage.free)
