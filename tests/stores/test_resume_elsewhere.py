"""A job to a store is resumed on a machine that has nothing of the first driver."""

import contextlib
import os
import signal
import time

import msgspec
import pytest

from mrcore.runtime.sinks.store_journal import Batch
from mrcore.storage.filesystem.sealed import HEAD_SIZE
from tests.stores.servers import SECRET
from tests.stores.store_jobs import QUICK_LEASE, Running, is_copy, is_upload, local, stored, succeed, without_leases
from tests.stores.test_executors import Cluster

PATIENCE_S = 120
JOBS = f"""{QUICK_LEASE}
def parse(line):
    return int(line) + 0

def mapped(inputs):
    return mr.read_text(inputs).map(lambda line: (parse(line), 1))

def summed(inputs):
    return mr.read_text(inputs).map(lambda line: (parse(line) % 50, 1)).reduce_by_key(lambda a, b: a + b)
"""


class Machines:
    """Runs a job with four parts, each time with the temporary directory and the home of some machine."""

    def __init__(self, shell, bucket, proxy):
        self.shell = shell
        self.bucket = bucket
        self.proxy = proxy
        self.job = "mapped"
        self.where = "-j", "1"
        shell.write("jobs.py", JOBS.encode())
        for number in range(4):
            bucket.put(f"in/{number}.txt", b"".join(b"%d\n" % (100 * number + line) for line in range(100)))

    def words(self, output):
        parts = ("-R", "4") if self.job == "summed" else ()
        how = "--split", "file", "--skip-bad", "1", "--speculation", "off", *parts
        return "run", f"jobs.py:{self.job}", f"{self.bucket.url}/in/", *how, "-o", output

    def start(self, machine):
        (disk := self.shell.folder / machine).mkdir(exist_ok=True)
        words = *self.words(f"{self.bucket.url}/out"), *self.where, "--resume"
        return Running(self.shell, *words, TMPDIR=str(disk), HOME=str(disk))

    def run(self, machine):
        self.proxy.reset()
        with self.start(machine) as running:
            return running.wait()

    def batches(self):
        return [key for key in self.bucket.keys("out/_work/") if "/journal-" in key]

    def receipts(self):
        batches = [msgspec.msgpack.decode(self.bucket.get(key)[HEAD_SIZE:], type=Batch) for key in self.batches()]
        return len({task.receipt for batch in batches for task in batch.tasks if task.receipt})

    @contextlib.contextmanager
    def stalled(self, machine, uploads):
        """Runs until the journal has so many further parts. The end of the context kills the driver."""
        wanted = self.receipts() + uploads
        held = self.proxy.stall(when=is_upload, skip=uploads)
        with self.start(machine) as running:
            while not held.fired.is_set() or self.receipts() < wanted:
                assert os.path.exists(f"/proc/{running.pid}"), running.wait()
                time.sleep(0.05)
            yield running, held
        held.release()

    def kill(self, machine, uploads):
        with self.stalled(machine, uploads):
            pass

    def finish(self, machine):
        """Returns the requests of the last run, whose output must be that of a job without a kill."""
        done = self.run(machine)
        assert done.status == 0, done
        requests = [*self.proxy.requests]
        succeed(self.shell, *self.words("here"), "-j", "1")
        assert without_leases(stored(self.bucket, "out")) == local(self.shell.folder / "here")
        identities = self.bucket.get("out/_identity"), (self.shell.folder / "here/_identity").read_bytes()
        resumed, whole = [msgspec.msgpack.decode(identity[HEAD_SIZE:])["counters"] for identity in identities]
        assert resumed == whole
        return requests


@pytest.fixture
def machines(shell, bucket, proxy):
    return Machines(shell, bucket, proxy)


@pytest.mark.parametrize("job", ["mapped", "summed"])
def test_uploaded_parts_are_kept_with_their_counters_and_skipped_records(machines, job):
    machines.job = job
    machines.bucket.put("in/0.txt", b"1\nbad\n2\n")
    machines.kill("a", uploads=3)
    assert not any(SECRET.encode() in machines.bucket.get(key) for key in machines.batches())
    machines.where = "-j", "2"
    assert sum(map(is_upload, machines.finish("b"))) == 1


def test_an_interrupted_commit_needs_no_task(machines):
    machines.job = "summed"
    held = machines.proxy.stall(when=lambda request: is_copy(request) and "/part-" in request.path)
    with machines.start("a"):
        assert held.fired.wait(PATIENCE_S)
    held.release()
    assert not any(map(is_upload, machines.finish("b")))


def test_the_store_outranks_a_stale_directory_also_after_a_change_of_code(machines):
    machines.kill("a", uploads=1)
    machines.shell.write("jobs.py", JOBS.replace("+ 0", "+ 1000").encode())
    machines.kill("b", uploads=3)
    assert sum(map(is_upload, machines.finish("a"))) == 1


def test_a_changed_input_and_a_damaged_journal_are_refused_and_cost_no_part(machines):
    machines.kill("a", uploads=2)
    machines.bucket.put("in/4.txt", b"1\n")
    assert machines.run("b").failed(4, "cannot resume", "input was added", "--overwrite")
    machines.bucket.delete("in/4.txt")
    key = machines.batches()[1]
    batch = machines.bucket.get(key)
    for damaged in b"", batch[:-1], batch[:40] + b"\xff" + batch[41:]:
        machines.bucket.put(key, damaged)
        done = machines.run("c")
        assert done.status and b"corrupt journal" in done.err and key.encode() in done.err, done
    machines.bucket.put(key, batch)
    assert sum(map(is_upload, machines.finish("c"))) == 2


def test_a_driver_that_wakes_after_a_takeover_leaves_the_parts_to_its_successor(machines):
    with machines.stalled("a", uploads=2) as (first, held):
        first.signal(signal.SIGSTOP)
        machines.kill("b", uploads=1)
        held.release()
        first.signal(signal.SIGCONT)
        assert first.wait().failed(4, "another job has taken over")
    assert sum(map(is_upload, machines.finish("c"))) == 1


@pytest.mark.parametrize("is_same_cluster", [True, False])
def test_a_cluster_job_resumes_from_another_machine(machines, tmp_path, is_same_cluster):
    def start_cluster(name):
        (tmp_path / name).mkdir()
        cluster = Cluster(machines.shell, tmp_path / name, stack)
        cluster.add_worker(machines.bucket.env)
        machines.where = cluster.words

    machines.job = "summed"
    with contextlib.ExitStack() as stack:
        start_cluster("first")
        with machines.stalled("a", uploads=2):
            kept = {request.path[-36:] for request in [*filter(is_upload, machines.proxy.requests)][:2]}
            if not is_same_cluster:
                stack.close()
        if not is_same_cluster:
            start_cluster("second")
        requests = machines.finish("b")
    assert kept <= {request.copy_source[-36:] for request in requests if is_copy(request)}
    assert sum(map(is_upload, requests)) <= 2
    assert machines.shell.gone(PATIENCE_S)


def test_the_map_tasks_of_a_finished_shuffle_on_a_cluster_still_count(machines, tmp_path):
    """The driver has ended the map tasks there, and is killed before its commit is recorded."""
    dying = "import os, mrcore.runtime.pending_commit as p\np.record_commit = lambda *_: os.kill(os.getpid(), 9)\n"
    machines.job = "summed"
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(machines.shell, tmp_path / "cluster", stack)
        cluster.add_worker(machines.bucket.env)
        machines.where = cluster.words
        machines.shell.write("jobs.py", (JOBS + dying).encode())
        assert machines.run("a").status == -signal.SIGKILL
        machines.shell.write("jobs.py", JOBS.encode())
        assert not any(map(is_upload, machines.finish("b")))
    assert machines.shell.gone(PATIENCE_S)
