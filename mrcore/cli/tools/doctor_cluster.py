"""The checks of ``mrcore doctor --cluster``: the coordinator, the workers, and the speed of fetching outputs."""

from __future__ import annotations

import functools
import os
import time

from mrcore.errors import WorkerLostError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.options import ClusterPlace, Options

_FETCHED_BYTES = 8 << 20
_OUTPUTS = 4
_REPLY_TIMEOUT_S = 20.0
_RING_S = 20.0  # time allowed for the ring to form, or to detect dead members
_DIALS_AT_ONCE = 32
_FAULTS_SHOWN = 3
_CONNECTED = ("live", "avoided", "draining")


def checks_of(place: ClusterPlace, count_words: Callable[[Options], float]) -> dict[str, Callable[[], str]]:
    """Returns the cluster checks by name. Each returns a summary, or raises an error that describes the problem.

    Args:
        place: the cluster.
        count_words: runs a small job, and returns how many seconds that took.
    """
    return {
        "coordinator": functools.partial(_check_coordinator, place),
        "addresses": functools.partial(_check_worker_addresses, place),
        "members": functools.partial(_check_gossip_and_ring, place),
        "cluster count": functools.partial(_count, place, count_words),
        "outputs": functools.partial(_fetch, place),
    }


def _check_coordinator(place: ClusterPlace) -> str:
    """Opens a job to check that the coordinator responds, accepts the token and has workers of this build."""
    from mrcore.distributed.builds import own_build
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.executor import ClusterExecutor
    from mrcore.executors.local.executor import JobFiles
    from mrcore.plan.options import RetryPolicy
    from mrcore.storage.intermediate.workdir import default_tmp, temporary

    start = time.monotonic()
    with (
        temporary(default_tmp()) as work,
        ClusterExecutor(cluster_at(place), JobFiles(work.path, default_tmp()), RetryPolicy()) as executor,
    ):
        seconds = time.monotonic() - start
    if not executor.slots:
        raise WorkerLostError(
            f"the coordinator is reachable, but no worker has {own_build()}: start 'mrcore worker' with these versions"
        )
    return f"answers in {1000 * seconds:.0f} ms and accepts the token; {executor.slots} tasks can run at a time"


def _check_worker_addresses(place: ClusterPlace) -> str:
    """Checks that no worker was rejected, and that this machine and other workers can reach every data port."""
    from concurrent.futures import ThreadPoolExecutor

    from mrcore.distributed.coordinator.loopback_workers import are_loopback
    from mrcore.distributed.coordinator.port_checks import why_unreachable
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.net.port_tls import dialler_context
    from mrcore.wire.view_messages import AskView, SeenWorker, View

    view = ask(cluster_at(place), AskView(), View, _REPLY_TIMEOUT_S)
    workers = [worker for worker in view.workers if worker.addresses and worker.state in _CONNECTED]
    public_hosts = {worker.host for worker in workers if not are_loopback(worker.addresses)}
    tls = dialler_context()

    def fault_of(worker: SeenWorker) -> str:
        """Returns why the worker's data port is unreachable, or "" if it is reachable."""
        if are_loopback(worker.addresses) and public_hosts - {worker.host}:
            return f"{worker.name} has the loopback address {worker.addresses[0]}: name another with --advertise"
        reasons = []
        for address in worker.addresses:
            if not (reason := why_unreachable(address, tls)):
                return ""
            reasons.append(f"{address}: {reason}")
        remedy = "open that port, or name another address with --advertise"
        return f"this machine cannot fetch from {worker.name}: {', '.join(reasons)}: {remedy}"

    faults = [f"the coordinator refuses {refusal.worker}: {refusal.reason}" for refusal in view.refusals]
    with ThreadPoolExecutor(_DIALS_AT_ONCE) as threads:
        faults += filter(None, threads.map(fault_of, workers))
    if faults:
        omitted = f"; and {len(faults) - _FAULTS_SHOWN} more" if len(faults) > _FAULTS_SHOWN else ""
        raise WorkerLostError("; ".join(faults[:_FAULTS_SHOWN]) + omitted)
    return f"the data ports of {len(workers)} workers answer"


def _check_gossip_and_ring(place: ClusterPlace) -> str:
    """Checks that the coordinator gets gossip from all connected workers, and that the Chord ring is consistent."""
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.member_views import AskMembers, AskRing, MembersView, RingView
    from mrcore.wire.view_messages import AskView, View

    cluster = cluster_at(place)
    timeout_error = WorkerLostError("the coordinator does not answer: see its log")
    if cluster.proves:
        return "skipped: PBFT coordinators do not take part in gossip"
    members = ask(cluster, AskMembers(), MembersView, _REPLY_TIMEOUT_S, timeout_error).members
    live_names = [member.name for member in members if member.status != "dead"]
    data_port = next(
        (", ".join(member.addresses) for member in members if member.name.startswith("~")), "its data port"
    )
    workers = [
        worker for worker in ask(cluster, AskView(), View, _REPLY_TIMEOUT_S, timeout_error).workers if worker.addresses
    ]
    if silent := [worker.name for worker in workers if worker.name not in live_names]:
        raise WorkerLostError(
            f"the coordinator gets no gossip from {', '.join(silent[:5])}: let workers connect to {data_port}, or "
            "tasks cannot find outputs while the coordinator is down"
        )
    deadline = time.monotonic() + _RING_S
    while True:
        ring = ask(cluster, AskRing(), RingView, _REPLY_TIMEOUT_S, timeout_error)
        problem = ring.fault or ("" if ring.seats or ring.hosts < ring.hosts_min else "no ring has formed")
        if not problem:
            break
        if time.monotonic() >= deadline:
            raise WorkerLostError(f"the ring of workers is inconsistent: {problem}: see 'mrcore cluster ring'")
        time.sleep(1)
    no_ring = f"no ring, which needs {ring.hosts_min} hosts"
    return f"{len(workers)} workers know each other; {f'a ring of {len(ring.seats)}' if ring.seats else no_ring}"


def _count(place: ClusterPlace, count_words: Callable[[Options], float]) -> str:
    """Runs a test word count on the cluster, and returns a summary with its duration."""
    from mrcore.plan.options import Options

    return f"correct, {1000 * count_words(Options(workers=1, cluster=place)):.0f} ms"


def _fetch(place: ClusterPlace) -> str:
    """Times a job whose workers write random data, which this process then fetches from their data ports."""
    import mrcore as mr

    executor = mr.Cluster(place.coordinator, None if place.token_file is None else os.fsdecode(place.token_file))
    start = time.monotonic()
    outputs = mr.from_items(range(_OUTPUTS)).map(_noise).collect(executor)
    seconds = time.monotonic() - start
    size = sum(map(len, outputs))
    if size != _OUTPUTS * _FETCHED_BYTES:
        raise ValueError(f"wrong answer: fetched {size} bytes, expected {_OUTPUTS * _FETCHED_BYTES}")
    return f"{size >> 20} MiB written and fetched in {1000 * seconds:.0f} ms"


def _noise(number: int) -> bytes:
    return os.urandom(_FETCHED_BYTES)
