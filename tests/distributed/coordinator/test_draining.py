"""A worker that gets SIGTERM takes no new tasks, and stays as long as a job needs it."""

import contextlib
import json
import os
import signal
import time

import pytest

import mrcore as mr
from mrcore.distributed.pbft.key_files import DRIVER, WORKER
from tests.distributed.pbft.small_pbft import SmallPbft
from tests.distributed.raft.small_group import SmallGroup
from tests.distributed.small_cluster import SmallCluster, wait_for

LOGS = {
    "file": (SmallCluster, "token", "token"),
    "raft": (SmallGroup, "token", "token"),
    "pbft": (SmallPbft, f"keys/{WORKER}", f"keys/{DRIVER}"),
}
FILES = 3


def job_of(go, begun):
    """Counts lines. Each map task writes down where it runs, and waits for the file ``go``."""

    class Count(mr.MapReduce):  # in a function, so that workers need not import this file
        def map(self, record, ctx):
            with open(begun, "a") as file:
                file.write(os.environ.get("PLACE", "other") + "\n")
            while not go.exists():
                time.sleep(0.01)
            yield "lines", 1

        def reduce(self, key, values, ctx):
            yield key, sum(values)

    return Count


class Scene:
    """A cluster in this process, and its only worker so far, which is a command of its own."""

    def __init__(self, stack, shell, folder, log, patience_s):
        kind, worker_token, driver_token = LOGS[log]
        self.shell = shell
        self.folder = folder
        self.go = folder / "go"
        self.begun = folder / "begun"
        (folder / "cluster").mkdir()
        self.cluster = stack.enter_context(contextlib.closing(kind(folder / "cluster", workers=0)))
        self.address = ",".join(map(str, self.cluster.addresses))
        self.token = str(folder / "cluster" / driver_token)
        where = ("--coordinator", self.address, "--token-file", str(folder / "cluster" / worker_token))
        how = ("--dir", str(folder / "leaver"), "--host", "leaver", "-j", "1", "--patience", str(patience_s))
        with (folder / "log").open("wb") as file:
            self.worker = stack.enter_context(
                shell.start("worker", *where, *how, prefix=("env", "PLACE=leaver"), stderr=file)
            )
        stack.callback(self.worker.kill)
        stack.callback(self.go.touch)
        self.await_line("connected to")

    def await_line(self, text):
        wait_for(lambda: self.worker.poll() is not None or text in self.log())
        assert text in self.log()

    def log(self):
        return (self.folder / "log").read_text()

    def await_state(self, state):
        """Waits until the coordinator says so of the worker."""
        show = ("cluster", "show", "--json", "--coordinator", self.address, "--token-file", self.token)
        wait_for(lambda: [one["state"] for one in json.loads(self.shell.run(*show).out)["workers"]] == [state])

    def submit(self):
        """Starts a job, and waits until the worker runs its first task."""
        inputs = [self.folder / f"in-{number}" for number in range(FILES)]
        for path in inputs:
            path.write_text("a\n")
        where = mr.Cluster(self.address, token_file=self.token, speculation="off", verify_tasks=0)
        self.job = mr.submit(job_of(self.go, self.begun), inputs, executor=where, split="file", reducers=1)
        wait_for(lambda: self.begun.exists() and self.begun.read_text())

    def finish(self):
        """Lets the job end, with another worker; returns where map tasks have begun."""
        self.cluster.workers.append(self.cluster.start_worker(0))
        self.go.touch()
        assert list(self.job.wait().read()) == [("lines", FILES)]
        return sorted(self.begun.read_text().split())


@pytest.fixture
def scene(shell, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda log="file", patience_s=3600: Scene(stack, shell, tmp_path, log, patience_s)


@pytest.mark.slow
@pytest.mark.parametrize("log", ["file", *(pytest.param(log, marks=pytest.mark.slow) for log in ("raft", "pbft"))])
def test_a_draining_worker_finishes_its_task_and_gets_no_more(scene, log):
    here = scene(log)
    here.submit()
    here.worker.terminate()
    here.await_state("draining")
    assert here.finish() == ["leaver", *["other"] * (FILES - 1)]
    assert here.worker.wait() == 0


@pytest.mark.slow
def test_a_restarted_coordinator_learns_that_a_worker_is_draining(scene):
    here = scene()
    here.submit()
    here.worker.terminate()
    here.await_state("draining")
    here.cluster.server.close()
    here.cluster.start_server()
    here.await_state("draining")
    here.finish()
    assert here.worker.wait() == 0


def test_an_idle_worker_does_not_drain(scene):
    here = scene()
    here.await_state("live")
    here.worker.terminate()
    assert here.worker.wait() == 0 and "draining:" not in here.log()


@pytest.mark.slow
@pytest.mark.parametrize("end", ["patience", "second signal", "Ctrl-C"])
def test_an_aborted_drain_leaves_the_task_to_other_workers(scene, end):
    here = scene(patience_s=1 if end == "patience" else 3600)
    here.submit()
    here.worker.send_signal(signal.SIGINT if end == "Ctrl-C" else signal.SIGTERM)
    if end == "second signal":
        here.await_line("draining:")
        here.worker.terminate()
    assert here.worker.wait() == 0
    assert ("drain timed out" in here.log()) == (end == "patience")
    assert here.finish() == ["leaver", *["other"] * FILES]
