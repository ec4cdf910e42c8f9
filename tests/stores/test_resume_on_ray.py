"""Jobs from MinIO to MinIO on two nodes of Ray outlive drivers that are killed and lose their disks."""

import contextlib
import json
import os
import random
import re
import shutil
import signal
import tempfile
from pathlib import Path

import pytest
from killed_driver import COPY_BYTES_MAX, run_driver, start_driver

from tests.distributed.dask_ray.test_dask_and_ray import DASK, Engine, _await, _command
from tests.stores.driver_keys import by_worker, temporary_keys
from tests.stores.executor_jobs import results
from tests.stores.store_jobs import local, stored, succeed, without_leases

pytestmark = [pytest.mark.engines, pytest.mark.timeout(900)]

TWO_NODES = """\
import sys
from ray.cluster_utils import Cluster

node = dict(node_ip_address="127.0.0.1", object_store_memory=80_000_000, num_cpus=1)
cluster = Cluster(True, head_node_args=dict(node, include_dashboard=False))
try:
    cluster.add_node(**node)
    print("\\n" + cluster.address, flush=True)
    sys.stdin.read()
finally:
    cluster.shutdown()
"""
JOBS = {
    "sort": ("sort", "{}docs/0.jsonl", "{}docs/1.jsonl", "--split", "300KB", "--reducers", "6"),
    "dedup": ("dedup", "{}docs", "--split", "300KB"),
    "near": ("dedup", "--near", "{}docs", "--split", "300KB"),
}


class Jobs:
    """Runs :data:`JOBS` on the inputs that it puts into a store."""

    def __init__(self, engine, server, shell):
        self.engine = engine
        self.server = server
        self.shell = shell
        self.place = {"cwd": shell.folder, "env": shell.env | {"HOME": engine.environment["HOME"]}}
        generator = random.Random(81)
        texts = [generator.randbytes(400).hex(" ", 4) for _ in range(2000)]
        (shell.folder / "docs").mkdir()
        for name in ("docs/0.jsonl", "docs/1.jsonl"):
            lines = "".join(json.dumps({"text": text}) + "\n" for text in generator.choices(texts, k=1000)).encode()
            server.put(name, lines)
            shell.write(name, lines)

    def arguments(self, job, output, option="--resume"):
        where = "--executor", self.engine.name, "--coordinator", self.engine.address, "--speculation", "off"
        prefix = f"{self.server.url}/"
        return *[word.format(prefix) for word in JOBS[job]], *where, "-o", f"{prefix}{output}/", option

    def run(self, *arguments, **kill):
        return run_driver(*self.arguments(*arguments), **self.place, **kill)

    def check(self, job, output):
        """The output has the bytes of a local run, and nothing is left on the nodes."""
        succeed(self.shell, *[word.format("") for word in JOBS[job]], "-j", "2", "-o", "here/", "--overwrite")
        wanted = local(self.shell.folder / "here")
        assert max(map(len, wanted.values())) > COPY_BYTES_MAX
        assert results(without_leases(stored(self.server, output))) == results(wanted)
        self.engine.await_nothing_left()


@pytest.fixture
def jobs(request, bucket, shell, tmp_path, monkeypatch):
    monkeypatch.setenv("RAY_raylet_start_wait_time_s", "200")  # on a busy machine
    monkeypatch.setenv("RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER", "0")  # which keeps Ray on loopback, on Linux too
    shell.env["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"
    name, program = getattr(request, "param", ("ray", TWO_NODES))
    (tmp_path / "engine").mkdir()
    tmp = Path(tempfile.mkdtemp(prefix="mr", dir="/tmp"))  # the path of a socket may have about a hundred bytes
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp)
        engine = stack.enter_context(contextlib.closing(Engine(name, tmp_path / "engine", tmp, program)))
        yield Jobs(engine, bucket, shell)


@pytest.mark.parametrize("job", JOBS)
def test_no_finished_task_runs_again(jobs, job, minio, proxy):
    """The driver is killed after half of the tasks, and the next one after half of the others."""
    tasks = jobs.run(job, "whole").committed
    jobs.place["env"] |= temporary_keys(minio)
    first = jobs.run(job, "out", kill_after=len(tasks) // 2)
    actors = [actor for _, actor in jobs.engine.workers()]
    assert len(actors) == 2
    second = jobs.run(job, "out", kill_after=len(tasks) // 4)
    last = jobs.run(job, "out")
    assert second.began <= tasks - first.committed
    assert last.began <= tasks - first.committed - second.committed
    jobs.check(job, "out")
    of_driver = [request for request in proxy.requests if not by_worker(request)]
    assert any(request.copy_source and "partNumber" in request.query for request in of_driver)
    of_parts = [request for request in of_driver if re.search(r"/out/(part-|.*/[0-9a-f]{32}\.tmp)", request.path)]
    moved_bytes = sum(request.bytes_up + request.bytes_down for request in of_parts)
    assert moved_bytes <= sum(map(len, stored(jobs.server, "out").values())) / 100
    _await(lambda: not any(map(_command, actors)))


@pytest.mark.parametrize("jobs", [("dask", DASK)], ids=["dask"], indirect=True)
def test_a_driver_that_wakes_up_is_fenced(jobs, tmp_path):
    """Ray leaves a frozen driver the processors that it has leased, which here are all."""
    (tmp_path / "first").mkdir()
    with start_driver(jobs.arguments("sort", "out"), tmp_path / "first", 3, signal.SIGSTOP, **jobs.place) as first:
        try:
            os.waitid(os.P_PID, first.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            second = jobs.run("sort", "out", kill_after=6)
            first.send_signal(signal.SIGCONT)
            _, said = first.communicate(timeout=120)
        finally:
            first.kill()
    assert first.returncode > 0 and "another" in said, said
    assert not jobs.run("sort", "out").began & second.committed
    jobs.check("sort", "out")


def test_overwrite_on_another_machine_frees_the_nodes(jobs):
    first = jobs.run("sort", "out", kill_after=3, how=signal.SIGTERM)
    assert jobs.engine.workers()
    assert jobs.run("sort", "out", "--overwrite").began > first.committed
    jobs.check("sort", "out")
