"""A service in front of a cluster, and what it says of its own machine."""

import contextlib
import signal

import msgspec
import pytest
from prometheus_client.parser import text_string_to_metric_families

from mrcore.cli.cluster.cluster_members import json_of_view
from mrcore.resources import processes_with
from mrcore.service.cluster_messages import ClusterCoordinator, ClusterLog, Ring, RingSeat
from mrcore.service.cluster_reading import _with_shares, cluster_of
from mrcore.service.cluster_watch import Look
from mrcore.wire.view_messages import SeenCoordinator, SeenLog, View
from tests.distributed.pbft.small_pbft import SmallPbft
from tests.distributed.raft.small_group import SmallGroup
from tests.distributed.small_cluster import SmallCluster
from tests.service.running_service import COUNTS, wait_for

KEYS = "keys/driver.keys"
QUICK = "from mrcore.service import cluster_watch\ncluster_watch.EVERY_S = 0.2"


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.distributed.coordinator.step_waits.STALL_REPORT_DELAY_S", 0.0)
    (tmp_path / "cluster").mkdir()
    with contextlib.closing(SmallCluster(tmp_path / "cluster", 0, has_hosts=True)) as made:
        made.options = "--coordinator", made.server.addresses[0], "--token-file", str(tmp_path / "cluster/token")
        yield made


def seen(service, find, path="cluster"):
    """On a busy machine, a cluster may be too slow for one look."""
    return wait_for(lambda: (answer := service.ask("GET", path)).status == 200 and find(answer.json))


def watchers(service):
    return [
        pid for pid in processes_with(f"SERVICE_OF_TEST={service.env['SERVICE_OF_TEST']}") if pid != service.process.pid
    ]


def test_without_a_coordinator_the_cluster_is_the_local_machine(start):
    service = start("--memory", "1GiB", "--running", "1")
    service.hold("held")
    service.submit()
    found = service.get("cluster")
    machine = found["machine"]
    assert (machine["running"], machine["queued"], machine["memory_reserved_bytes"]) == (1, 1, 1 << 30)
    assert machine["disks"][0]["path"] == str(service.data) and machine["disks"][0]["total_bytes"]
    assert (found["coordinator"], service.get("cluster/workers")["workers"]) == (None, [])


def test_the_metrics_of_the_cluster_follow_those_of_the_service(cluster, start):
    service = start(*cluster.options)
    text = wait_for(lambda: "mrcore_cluster_up 1" in (text := service.ask("GET", "/metrics").body.decode()) and text)
    names = [family.name for family in text_string_to_metric_families(text)]
    assert {"mrcore_jobs", "mrcore_workers"} <= set(names) and len(set(names)) == len(names)


@pytest.mark.slow
def test_jobs_wait_for_a_worker_are_cancelled_and_give_the_same_bytes(cluster, start):
    service = start(*cluster.options, code=QUICK)
    doomed = service.submit()
    wait_for(lambda: "no worker" in (service.get(f"jobs/{doomed}")["pending_reason"] or ""))
    seen(service, lambda found: found["jobs"] and "no worker" in found["jobs"][0]["waits"])
    viewer = service.new_token("viewer", "viewer")
    assert service.get("cluster", token=viewer)["jobs"] == []
    assert service.ask("POST", f"jobs/{doomed}/cancel").status == 202
    assert service.ended(doomed)["state"] == "cancelled"
    seen(service, lambda found: not found["jobs"])

    kept = service.submit(output="cluster:counts", reducers=1)
    cluster.workers.append(cluster.start_worker(0))
    job = service.ended(kept)
    assert (job["state"], job["error"], job["pending_reason"]) == ("succeeded", None, None)
    replace = {"verb": "wordcount", "inputs": ["text"], "output": "cluster:counts", "options": {"overwrite": True}}
    bob = service.new_token("bob", "submitter")
    assert service.ask("POST", "jobs", replace, token=bob).is_problem(403, "not_owner")
    plain = service.submit()
    again = service.submit(inputs=["cluster:counts"], output="again", reducers=1)
    assert [service.ended(one)["error"] for one in (plain, again)] == [None, None]
    assert service.ask("GET", f"jobs/{plain}/output/result").body == COUNTS
    assert [path.read_bytes() for path in service.data.glob("again/part-*")] == [
        b"1\t2\n2\t2\nbe\t1\nnot\t1\nor\t1\nto\t1\n"
    ]

    found = seen(service, lambda found: found["datasets"] and found["members"] and found["ring"] and found)
    assert found["datasets"][0]["holders"] == [{"host": "host-0", "parts": 1, "bytes": len(COUNTS)}]
    assert [(one["name"], one["slots"]) for one in found["hosts"]] == [("host-0", 1)]
    seen(service, lambda found: found["workers"][0]["disk_free_bytes"] is not None, "cluster/workers")
    service.stop(signal.SIGKILL)
    wait_for(lambda: not watchers(service))


@pytest.mark.slow
def test_an_unreachable_cluster_is_an_error_and_is_polled_only_on_demand(cluster, start):
    service = start(*cluster.options, code=f"{QUICK}\ncluster_watch.IDLE_S = cluster_watch.COORDINATOR_TIMEOUT_S = 1")
    assert not watchers(service)
    cluster.server.close()
    try:
        assert service.ask("GET", "cluster").is_problem(502, "cluster_unreachable", "cannot see the cluster")
        wait_for(lambda: not watchers(service))
    finally:
        cluster.start_server()


@pytest.mark.parametrize(("has_views", "log"), [(False, ClusterLog(9, term=3)), (True, ClusterLog(9, view=3))])
def test_several_coordinators_have_a_leader_and_some_that_lag(has_views, log):
    rows = [("a", True, 0), ("b", False, 2), ("c", False, None)]
    view = View((), (), SeenLog(3, 9, tuple(SeenCoordinator(*one) for one in rows), has_views))
    found = cluster_of(msgspec.convert(json_of_view(view), Look), None, "a,b,c")
    assert (found.log, found.coordinators) == (log, [ClusterCoordinator(*one) for one in rows])


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "token", "counts"), [(SmallGroup, "token", "term"), (SmallPbft, KEYS, "view")])
def test_real_coordinators_run_a_job_and_show_who_leads(start, tmp_path, kind, token, counts):
    (tmp_path / "group").mkdir()
    with contextlib.closing(kind(tmp_path / "group")) as group:
        addresses = ",".join(map(str, group.addresses))
        service = start("--coordinator", addresses, "--token-file", tmp_path / "group" / token)
        assert service.ask("GET", f"jobs/{service.ended(service.submit())['id']}/output/result").body == COUNTS
        found = seen(service, lambda found: sum([one["leads"] for one in found["coordinators"]]) == 1 and found)
        assert len(found["coordinators"]) == len(group.addresses) and found["log"][counts] is not None


def test_a_ring_seat_owns_the_keys_up_to_its_position():
    seats = [RingSeat(place.ljust(16, "0"), "host", "", []) for place in ("2", "6")]
    assert [one.share for one in _with_shares(Ring(2, 2, seats)).seats] == [0.75, 0.25]
