"""Routes about the service itself: health, version, metrics, and its OpenAPI document."""

from __future__ import annotations

import asyncio
import contextlib
import platform
from typing import get_args

import msgspec
from starlette.responses import Response

from mrcore.service.job_index import count_jobs
from mrcore.service.messages import State
from mrcore.service.operations import API, JSON, TEXT, Call, Operation
from mrcore.service.refusal import Refusal
from mrcore.service.stream_reading import metrics_of
from mrcore.telemetry.metrics import CONTENT_TYPE, Metric, exposition
from mrcore.version import __version__

CLUSTER_S = 5.0  # Prometheus times out after 10 s


class Health(msgspec.Struct):
    """The status of a healthy service, always ``ok``. An unhealthy service responds with an error."""

    status: str = "ok"


class Version(msgspec.Struct):
    """The versions that run the jobs."""

    mrcore: str
    python: str


async def check_health(call: Call) -> Health:
    """Liveness probe: the service responds."""
    return Health()


async def check_readiness(call: Call) -> Health:
    """Readiness probe: the database is available, and the job history is loaded."""
    call.service.database.check()
    if not call.service.upkeep.is_indexed:
        raise Refusal(503, "unavailable", "the service is still loading its history: try again", {"Retry-After": "1"})
    return Health()


async def show_version(call: Call) -> Version:
    """Shows the versions of mrcore and Python."""
    return Version(__version__, platform.python_version())


async def show_metrics(call: Call) -> Response:
    """Sends metrics for Prometheus: those of the service, followed by those of its cluster."""
    service = call.service
    jobs = Metric("mrcore_jobs", "Jobs in the history.", "state")
    with_outside = call.who.sees_outside
    counts = await service.database.read(lambda db: count_jobs(db, with_outside=with_outside))
    for state in get_args(State):
        jobs.set(counts.get(state, 0), state)
    streams = await asyncio.to_thread(metrics_of, await service.streams.all(call.who))
    metrics = [jobs, *service.meters.metrics(with_outside=with_outside), *streams, service.requests]
    cluster = b""
    if service.settings.cluster:
        with contextlib.suppress(Refusal):  # the service's own metrics matter most when the cluster is down
            cluster = await service.commands.text("cluster", "metrics", *service.settings.cluster, seconds=CLUSTER_S)
        metrics.append(Metric("mrcore_cluster_up", "1 if the coordinator has answered.").set(int(bool(cluster))))
    return Response(exposition(metrics) + cluster, media_type=CONTENT_TYPE)


async def show_document(call: Call) -> Response:
    """Sends the OpenAPI document."""
    return Response(call.service.document, media_type=JSON)


OPERATIONS = (
    Operation("GET", "/healthz", None, check_health),
    Operation("GET", "/readyz", None, check_readiness),
    Operation("GET", f"{API}/version", "viewer", show_version),
    Operation("GET", "/metrics", "viewer", show_metrics, gives=(TEXT,)),
    Operation("GET", "/openapi.json", "viewer", show_document, gives=(JSON,)),
)
