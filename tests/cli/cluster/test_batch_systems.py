"""What a cluster needs under other people's schedulers: waiting, leaving, shared home folders and limits."""

import os
import resource
import socket

import pytest

import mrcore as mr
from mrcore.distributed.worker import start
from mrcore.distributed.worker.claim import claim, default_folder
from mrcore.errors import UsageError
from mrcore.net.addresses import Address, Endpoint
from tests.distributed.small_cluster import SmallCluster
from tests.net.ports import reserved_port


@pytest.fixture
def cluster(tmp_path):
    (tmp_path / "cluster").mkdir()
    cluster = SmallCluster(tmp_path / "cluster", workers=0)
    cluster.place = "--coordinator", cluster.server.addresses[0], "--token-file", str(tmp_path / "cluster/token")
    yield cluster
    cluster.close()


def test_a_command_waits_for_workers(cluster, shell):
    with shell.start("cluster", "wait", "--workers", "2", *cluster.place) as waiting:
        cluster.workers.append(cluster.start_worker(0))
        assert shell.run("cluster", "wait", *cluster.place).out == b"1 worker is ready\n"
        late = shell.run("cluster", "wait", "--workers", "2", "--timeout", "0", *cluster.place)
        assert late.failed(1, "gave up waiting for 2 workers after 0 s: 1 ready")
        cluster.workers.append(cluster.start_worker(1))
        assert waiting.communicate()[0] == b"2 workers are ready\n"


def test_a_program_waits_for_workers_and_is_notified_of_refused_ones(cluster):
    executor = mr.Cluster(cluster.place[1], cluster.place[3])
    cluster.workers.append(cluster.start_worker(0))
    cluster.workers.append(cluster.start_worker(1, f"127.0.0.1:{reserved_port()}"))
    assert executor.wait_for_workers(1) == 1
    while not cluster.server.refusals:
        executor.wait_for_workers(1)
    with pytest.raises(mr.WorkerLostError, match=r"1 ready: the coordinator refuses .* data port is unreachable"):
        executor.wait_for_workers(2, timeout=0)
    with pytest.raises(UsageError, match="invalid timeout: '5s'"):
        executor.wait_for_workers(1, timeout="5s")


@pytest.mark.slow
def test_a_worker_stays_for_a_long_task_and_leaves_when_it_is_idle(cluster, shell):
    shell.write("in.txt", b"a\n")
    shell.write(
        "job.py",
        b"""\
import time, mrcore as mr
def job(paths):
    return mr.read_text(paths).map(lambda line: (time.sleep(4) or line, 1))
""",
    )
    options = "--dir", "work", "-j", "1", "--data-port", str(reserved_port()), "--idle-timeout", "2s"
    with shell.start("run", "job.py:job", "in.txt", "--executor", "cluster", *cluster.place) as job:
        assert b"the job waits" in job.stderr.readline()
        worker = shell.run("worker", *cluster.place, *options)
        assert job.communicate()[0] == b"a\t1\n"
    assert worker.status == 0 and b"stopping: no job has needed this worker for 2 s" in worker.err


def plan_for(*hosts, idle_s=None):
    addresses = tuple([Address(host, 7461) for host in hosts])
    return start.WorkerPlan(b"", addresses, None, 1, 1, None, "", None, idle_s=idle_s)


@pytest.fixture
def names(monkeypatch):
    """By host name, what its lookups give in turn: an IP address, or None."""
    answers = {}

    def resolve(address):
        if (number := answers[address.host].pop(0)) is None:
            raise UsageError(f"no such host: {address.host}")
        return (Endpoint(socket.AF_INET, (number, address.port)),)

    monkeypatch.setattr(start, "resolve", resolve)
    monkeypatch.setattr(start, "_NAME_PAUSE_S", 0)
    return answers


def test_a_worker_waits_for_the_name_of_its_coordinator(names):
    names["head"] = [None, None, None, "10.0.0.1"]
    notes = []
    assert str(start._await_coordinator(plan_for("head"), notes.append)) == "10.0.0.1:7461"
    (note,) = notes
    assert "no such host: head" in note and "retrying" in note
    names["head"] = [None]
    with pytest.raises(UsageError, match="no such host: head"):
        start._await_coordinator(plan_for("head", idle_s=0), notes.append)


def test_of_several_coordinators_one_on_another_machine_gives_the_route(names):
    names.update(here=["127.0.1.1"], gone=[None], there=["10.0.0.2"])
    assert str(start._await_coordinator(plan_for("here", "gone", "there"), print)) == "10.0.0.2:7461"


def test_hosts_that_share_a_home_have_their_own_folders_and_the_old_one_keeps_its_host(tmp_path, monkeypatch):
    notes = []

    def folder_on(host):
        monkeypatch.setattr(socket, "gethostname", lambda: host)
        return os.path.basename(default_folder(notes.append))

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    assert [folder_on(host) for host in ("node-1.a", "node-1.b")] == [b"worker-node-1.a", b"worker-node-1.b"]
    assert notes == []
    folder_on("node-1")
    claim(os.fsencode(tmp_path / "mrcore/worker"), notes.append).leave()
    assert [folder_on(host) for host in ("node-1", "node", "node-10")] == [b"worker", b"worker-node", b"worker-node-10"]
    assert "which a worker on node-1 created" in notes[0]


@pytest.mark.slow
def test_the_default_budget_and_a_file_beyond_it_fit_a_limit_of_the_address_space(shell):
    def run(*words):
        limit = 900 << 20
        return shell.run(*words, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (limit, limit)))

    shell.write("a.csv", b"a,s\n1,x\n2,x\n")
    assert run("aggregate", "--by", "s", "--agg", "count", "a.csv").out == b"s,count\nx,2\n"
    with open(shell.folder / "large.txt", "wb") as file:
        file.writelines([(b"a" * 1023 + b"\n") * 1024] * 900)
    counted = run("wordcount", "large.txt")
    (shell.folder / "large.txt").unlink()
    assert counted.out.split()[1:] == [b"921600"], counted
