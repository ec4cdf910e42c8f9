"""What ``mrcore doctor --cluster`` checks: the coordinator, its workers, and how fast outputs come from them."""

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
_ANSWER_S = 20.0
_RING_S = 20.0  # to begin, or to find out who has died
_DIALS_AT_ONCE = 32
_FAULTS_SHOWN = 3
_CONNECTED = ("live", "avoided", "draining")


def checks_of(place: ClusterPlace, count_words: Callable[[Options], float]) -> dict[str, Callable[[], str]]:
    """Returns the checks by name. Each returns what it has found, or raises what is wrong.

    Args:
        place: the cluster.
        count_words: runs a small job, and returns how many seconds that took.
    """
    return {
        "coordinator": functools.partial(_reach, place),
        "addresses": functools.partial(_dial_workers, place),
        "members": functools.partial(_meet, place),
        "cluster count": functools.partial(_count, place, count_words),
        "outputs": functools.partial(_fetch, place),
    }


def _reach(place: ClusterPlace) -> str:
    """Opens a job, for which the coordinator must answer, take the token and have workers of this build."""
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
        took = time.monotonic() - start
    if not executor.slots:
        raise WorkerLostError(f"reachable, but no worker has {own_build()}: start 'mrcore worker' with these versions")
    return f"answers in {1000 * took:.0f} ms and accepts the token; {executor.slots} tasks can run at a time"


def _dial_workers(place: ClusterPlace) -> str:
    """Looks for workers that are refused, and for those that this machine or other workers cannot fetch from."""
    from concurrent.futures import ThreadPoolExecutor

    from mrcore.distributed.coordinator.loopback_workers import are_loopback
    from mrcore.distributed.coordinator.port_checks import why_unreachable
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.net.port_tls import dialler_context
    from mrcore.wire.view_messages import AskView, SeenWorker, View

    view = ask(cluster_at(place), AskView(), View, _ANSWER_S)
    workers = [worker for worker in view.workers if worker.addresses and worker.state in _CONNECTED]
    public_hosts = {worker.host for worker in workers if not are_loopback(worker.addresses)}
    tls = dialler_context()

    def fault_of(worker: SeenWorker) -> str:
        if are_loopback(worker.addresses) and public_hosts - {worker.host}:
            return f"{worker.name} has the loopback address {worker.addresses[0]}: name another with --advertise"
        reasons = []
        for address in worker.addresses:
            if not (reason := why_unreachable(address, tls)):
                return ""
            reasons.append(f"{address}: {reason}")
        how = "open that port, or name another address with --advertise"
        return f"this machine cannot fetch from {worker.name}: {', '.join(reasons)}: {how}"

    faults = [f"the coordinator refuses {refusal.worker}: {refusal.reason}" for refusal in view.refusals]
    with ThreadPoolExecutor(_DIALS_AT_ONCE) as threads:
        faults += filter(None, threads.map(fault_of, workers))
    if faults:
        more = f"; and {len(faults) - _FAULTS_SHOWN} more" if len(faults) > _FAULTS_SHOWN else ""
        raise WorkerLostError("; ".join(faults[:_FAULTS_SHOWN]) + more)
    return f"the data ports of {len(workers)} workers answer"


def _meet(place: ClusterPlace) -> str:
    """Compares the workers that are connected with those that the coordinator hears on its data port."""
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.member_views import AskMembers, AskRing, MembersView, RingView
    from mrcore.wire.view_messages import AskView, View

    cluster = cluster_at(place)
    silence = WorkerLostError("the coordinator does not answer: see its log")
    if cluster.proves:
        return "skipped: PBFT coordinators do not take part in gossip"
    members = ask(cluster, AskMembers(), MembersView, _ANSWER_S, silence).members
    heard = [one.name for one in members if one.status != "dead"]
    own = next((", ".join(one.addresses) for one in members if one.name.startswith("~")), "its data port")
    workers = [one for one in ask(cluster, AskView(), View, _ANSWER_S, silence).workers if one.addresses]
    if lost := [one.name for one in workers if one.name not in heard]:
        raise WorkerLostError(
            f"the coordinator gets no gossip from {', '.join(lost[:5])}: let workers connect to {own}, or "
            "tasks cannot find outputs while it is down"
        )
    give_up = time.monotonic() + _RING_S
    while True:
        ring = ask(cluster, AskRing(), RingView, _ANSWER_S, silence)
        wrong = ring.fault or ("" if ring.seats or ring.hosts < ring.hosts_min else "there is none")
        if not wrong:
            break
        if time.monotonic() >= give_up:
            raise WorkerLostError(f"the ring of workers is inconsistent: {wrong}: see 'mrcore cluster ring'")
        time.sleep(1)
    few = f"no ring, which needs {ring.hosts_min} hosts"
    return f"{len(workers)} workers know each other; {f'a ring of {len(ring.seats)}' if ring.seats else few}"


def _count(place: ClusterPlace, count_words: Callable[[Options], float]) -> str:
    from mrcore.plan.options import Options

    return f"correct, {1000 * count_words(Options(workers=1, cluster=place)):.0f} ms"


def _fetch(place: ClusterPlace) -> str:
    """Has workers write some outputs, which this process then fetches from their data ports."""
    import mrcore as mr

    executor = mr.Cluster(place.coordinator, None if place.token_file is None else os.fsdecode(place.token_file))
    start = time.monotonic()
    found = mr.from_items(range(_OUTPUTS)).map(_noise).collect(executor)
    took = time.monotonic() - start
    size = sum(map(len, found))
    if size != _OUTPUTS * _FETCHED_BYTES:
        raise ValueError(f"wrong answer: {size} bytes")
    return f"{size >> 20} MiB written and fetched in {1000 * took:.0f} ms"


def _noise(number: int) -> bytes:
    return os.urandom(_FETCHED_BYTES)
