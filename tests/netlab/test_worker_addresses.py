"""Workers whose addresses others cannot reach are moved or refused, and each shuffled byte crosses the network once."""

import json
import random
import shutil

import pytest
from lab_cluster import SHUFFLE_TWICE, LabCluster, until
from lab_room import MRCORE

pytestmark = pytest.mark.slow


class OpenCluster(LabCluster):
    """Its coordinator listens on loopback, too."""

    def start_coordinator(self):
        self.coordinator = self._start(self.centre, "coordinator", "--listen", "0.0.0.0", "--state", "state")
        self.before_workers()

    def before_workers(self):
        """Starts a worker beside the coordinator, as ``--coordinator $(hostname)`` does on Debian."""
        self._start(self.centre, "worker", "--coordinator", "127.0.1.1", "--dir", "work", "-j", "1")
        self.ask("cluster", "wait", coordinator="127.0.1.1")
        until(lambda: len(json.loads(self.ask("cluster", "members", "--json", coordinator="127.0.1.1"))["members"]) > 1)

    def ask(self, *words, coordinator="", status=0):
        return self.centre.run(*MRCORE, *words, "--coordinator", coordinator or self.address, status=status).decode()


def test_a_worker_on_loopback_moves_when_other_machines_join(lab):
    cluster = OpenCluster(lab, workers=2)
    cluster.ask("cluster", "wait", "--workers", "3")
    workers = json.loads(cluster.ask("cluster", "show", "--json"))["workers"]
    assert [worker["addresses"] for worker in workers if worker["host"] == "c"] == [[f"{cluster.address}:7462"]]
    assert cluster.check(cluster.start(*SHUFFLE_TWICE)) == (0, 0, 0)
    assert "the data ports of 3 workers answer" in cluster.ask("doctor", "--cluster")


@pytest.mark.parametrize("beside", [True, False], ids=["beside the coordinator", "on another machine"])
def test_a_worker_that_advertises_loopback_is_refused_and_the_doctor_says_so(lab, beside):
    cluster = OpenCluster(lab, workers=1)
    machine = cluster.centre if beside else cluster.workers[0]
    token = () if beside else ("--token-file", "token")
    place = "--coordinator", cluster.address, *token, "--dir", "other", "--advertise", "localhost"
    cluster._start(machine, "worker", *place)
    until(lambda: "is refused: other machines cannot fetch from the loopback" in cluster.ask("cluster", "show"))
    until(lambda: "cannot fetch from the loopback address localhost" in cluster.log(machine))
    assert "FAIL  addresses: WorkerLostError: the coordinator refuses" in cluster.ask("doctor", "--cluster", status=1)


@pytest.mark.parametrize("reducers", [1, 2])
def test_key_ranges_fetch_only_their_part_of_a_partition(lab, reducers):
    cluster = LabCluster(lab)
    generator = random.Random(1)
    rows = "".join(f"{generator.getrandbits(64):016x},1\n" for _ in range(1_000_000))
    (cluster.centre.disk / "rows.csv").write_text("id,n\n" + rows)
    for machine in cluster.workers:
        shutil.copy2(cluster.centre.disk / "rows.csv", machine.disk / "rows.csv")
    cluster.centre.run(*MRCORE, "cluster", "wait", "--workers", "3", "--coordinator", cluster.address)
    words = "aggregate", "rows.csv", "--by", "id", "--agg", "sum:n", "-R", str(reducers), "--json", "--speculation=off"
    before = sum(machine.received() for machine in cluster.workers)
    # Without -q, a job that takes long ends with a line on standard error.
    there = "-q", "-o", "there", "--executor", "cluster", "--coordinator", cluster.address
    report = json.loads(cluster.centre.run(*MRCORE, *words, *there))
    received = sum(machine.received() for machine in cluster.workers) - before
    assert report["counters"]["reduce_tasks"] > reducers
    assert received <= 1.2 * report["counters"]["map_bytes"]
    assert 0.8 * received <= report["network"]["between_workers"] <= received
    cluster.centre.run(*MRCORE, *words, "-o", "here")
    cluster.centre.run("diff", "-r", "--exclude=_identity", "here", "there")
