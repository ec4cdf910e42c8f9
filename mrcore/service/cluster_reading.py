"""Builds the API's description of this machine, and of the cluster from a ``mrcore cluster watch`` snapshot."""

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
    """Returns the current resources and load of the service's machine."""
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


def cluster_of(snapshot: Look, machine: Machine, coordinator: str) -> Cluster:
    """Returns the API's description of a cluster snapshot, with the workers summed per host."""
    hosts: dict[str, list[ClusterWorker]] = {}
    for worker in workers_of(snapshot):
        if worker.state not in _GONE:
            hosts.setdefault(worker.host, []).append(worker)
    members = [
        ClusterMember(member.name, member.host, member.status, time_text(member.since), member.in_ring)
        for member in snapshot.members
    ]
    datasets = [
        ClusterDataset(
            dataset.name,
            time_text(dataset.written_ms / 1000),
            dataset.parts,
            dataset.size_bytes,
            dataset.replicas,
            dataset.least,
            dataset.holders,
        )
        for dataset in snapshot.datasets
    ]
    return Cluster(
        at=time_text(snapshot.at),
        machine=machine,
        coordinator=coordinator,
        jobs=snapshot.jobs,
        hosts=[_host_of(name, hosts[name]) for name in sorted(hosts)],
        coordinators=snapshot.coordinators,
        log=snapshot.log,
        members=members,
        ring=snapshot.ring and _with_shares(snapshot.ring),
        datasets=datasets,
        missing=snapshot.missing,
    )


def workers_of(snapshot: Look) -> list[ClusterWorker]:
    """Returns the workers of a cluster."""
    evidence = {eviction.worker: eviction.evidence for eviction in snapshot.evictions}
    return [
        ClusterWorker(
            name=worker.name,
            host=worker.host,
            state=worker.state,
            slots=worker.slots,
            busy=worker.busy,
            memory_bytes=worker.memory_bytes,
            build=worker.build,
            disk_used_bytes=worker.disk[0] if worker.disk else None,
            disk_free_bytes=worker.disk[1] if worker.disk else None,
            addresses=worker.addresses,
            clock_ahead_ms=worker.clock_ahead_ms,
            evidence=evidence.get(worker.name),
        )
        for worker in snapshot.workers
    ]


def _host_of(name: str, workers: list[ClusterWorker]) -> ClusterHost:
    used = [worker.disk_used_bytes for worker in workers if worker.disk_used_bytes is not None]
    free = [worker.disk_free_bytes for worker in workers if worker.disk_free_bytes is not None]
    return ClusterHost(
        name=name,
        workers=len(workers),
        slots=sum([worker.slots for worker in workers]),
        busy=sum([worker.busy for worker in workers]),
        memory_bytes=sum([worker.memory_bytes for worker in workers]),
        disk_used_bytes=sum(used) if used else None,
        disk_free_bytes=min(free, default=None),
        builds=sorted({worker.build for worker in workers}),
    )


def _with_shares(ring: Ring) -> Ring:
    """Returns the ring with each host's share of the keys: those after the previous position, up to its own."""
    positions = [int(seat.place, 16) for seat in ring.seats]
    shares = [
        ((position - positions[index - 1]) % _PLACES or _PLACES) / _PLACES for index, position in enumerate(positions)
    ]
    seats = [
        msgspec.structs.replace(seat, share=round(share, 6)) for seat, share in zip(ring.seats, shares, strict=True)
    ]
    return msgspec.structs.replace(ring, seats=seats)


def _disk_of(path: str) -> RootDisk:
    try:
        usage = shutil.disk_usage(path)
    except OSError:
        return RootDisk(path, None, None)
    return RootDisk(path, usage.total, usage.free)
