"""Routes that describe the cluster and the service's machine."""

from __future__ import annotations

from mrcore.service.cluster_messages import Cluster, WorkerList
from mrcore.service.cluster_reading import cluster_of, machine_of, workers_of
from mrcore.service.operations import API, Call, Operation
from mrcore.service.times import time_text


async def show_cluster(call: Call) -> Cluster:
    """Shows the machine of the service, and its cluster if it has one.

    If the coordinator does not respond, the request fails within seconds with the problem ``cluster_unreachable``.
    """
    service = call.service
    machine = await machine_of(service)
    if not service.settings.cluster:
        return Cluster(at=time_text(), machine=machine)
    cluster = cluster_of(await service.cluster.snapshot(), machine, service.settings.cluster[0].partition("=")[2])
    if not call.who.sees_outside:  # the coordinator does not know which of its jobs came from this service
        cluster.jobs = []
    return cluster


async def list_workers(call: Call) -> WorkerList:
    """Lists the workers of the cluster."""
    if not call.service.settings.cluster:
        return WorkerList(time_text(), [])
    snapshot = await call.service.cluster.snapshot()
    return WorkerList(time_text(snapshot.at), workers_of(snapshot))


OPERATIONS = (
    Operation("GET", f"{API}/cluster", "viewer", show_cluster),
    Operation("GET", f"{API}/cluster/workers", "viewer", list_workers),
)
