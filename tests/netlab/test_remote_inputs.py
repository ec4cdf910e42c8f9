"""Input on the disks of workers: HOST:PATH."""

import json

import pytest
from lab_cluster import PATIENCE_S, until
from lab_room import MRCORE

LINES = b"".join(b"%d the same few words again\n" % number for number in range(100)) * 15_000  # 43 MB
COMMAND = (*MRCORE, "run", "slow.py:job", "--split", "500", "--quiet")
JOB = """
import time
import mrcore as mr
def last(line):
    time.sleep(0.1)
    return line[-1:], 1
def job(paths):
    return mr.read_text(paths).map(last).reduce_by_key(mr.Sum())
"""


def received(machine):
    """The bytes that came to a machine over the switch."""
    (card,) = json.loads(machine.run("ip", "-s", "-j", "link", "show", "eth0"))
    return card["stats64"]["rx"]["bytes"]


@pytest.mark.slow
def test_input_that_is_spread_over_the_workers_stays_there(cluster):
    machines = (cluster.centre, *cluster.workers)
    paths = []
    for number, machine in enumerate(cluster.workers):
        for disk in (machine.disk, cluster.centre.disk):
            (disk / f"part{number}").write_bytes(LINES[number:])
        paths.append(f"{machine.name}:/srv/part{number}")
    before = sum(map(received, machines))
    where = ("--executor", "cluster", "--coordinator", cluster.centre.address)
    cluster.centre.run(*MRCORE, "wordcount", *paths, "-R", "3", "--split", "2M", "-o", "there", "--quiet", *where)
    share = (sum(map(received, machines)) - before) / (3 * len(LINES))
    assert share <= 0.05, "with all else that crossed the switch"
    local = [path.rpartition("/")[2] for path in paths]
    cluster.centre.run(*MRCORE, "wordcount", *local, "-R", "3", "-o", "here", "--quiet", "-j", "2")
    cluster.centre.run("diff", "-r", "--exclude=_identity", "here", "there")


@pytest.fixture
def slow_job(cluster):
    """Starts a job whose input is on the disk of the first worker, and waits until another one helps."""

    def start(lines):
        owner, other, _ = cluster.workers
        for disk in (owner.disk, cluster.centre.disk):
            (disk / "lines").write_bytes(b"".join(b"%99d\n" % number for number in range(lines)))
        (cluster.centre.disk / "slow.py").write_text(JOB)
        where = ("--executor", "cluster", "--coordinator", cluster.centre.address)
        job = cluster.centre.start(*COMMAND, f"{owner.name}:/srv/lines", *where)
        until(lambda: cluster.outputs(other) or job.poll() is not None)
        assert job.poll() is None, "nobody has helped"
        return job

    return start


@pytest.mark.slow
def test_other_workers_help_a_worker_that_has_all_of_the_input(cluster, slow_job):
    job = slow_job(60)
    out, err = job.communicate(timeout=PATIENCE_S)
    assert job.returncode == 0 and out == cluster.centre.run(*COMMAND, "lines", "-j", "2"), err


@pytest.mark.soak
def test_input_on_a_lost_machine_gives_a_clear_error(cluster, slow_job):
    job = slow_job(600)
    owner = cluster.workers[0]
    owner.die()
    _, err = job.communicate(timeout=PATIENCE_S)
    assert f"{owner.name}:/srv/lines: the worker on {owner.name} does not answer" in err.decode()
    owner.boot()
    cluster.start_worker(owner)
    until(lambda: cluster.connections(owner) == 2)
