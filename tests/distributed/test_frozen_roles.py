"""Each role in turn is frozen, and then its disk stalls. Every job still ends with the right bytes."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import failover_streams
import pytest
from failover_streams import Chain, Log, expected_counts, found_counts

from tests.distributed.process_cluster import WORKERS, ProcessCluster
from tests.distributed.small_cluster import wait_for
from tests.stores import folder_store

FAULTS = ("frozen", "stalled disk")
TASKS = 6
JOB = """
import os, time
import mrcore as mr

folder = {folder!r}

def work(line):
    open(os.path.join(folder, "begun", line), "w").close()
    while not os.path.exists(os.path.join(folder, "gate")):
        time.sleep(0.02)
    return [line, "all"]

def job(paths):
    return mr.read_text(paths, encoding="utf-8").flat_map(work).count()
"""
STREAM = """
import os, sys
import mrcore as mr
from failover_streams import submit
from folder_store import FolderStore
from mrcore.streaming.failover import disk_probe, holder

disk_probe.PROBE_EVERY_S = 0.1
holder.OFFER_AFTER_S = float(sys.argv[1])
mr.register_store("mine", FolderStore)
mr.configure_store("mine://", options={"top": os.path.abspath("store")})
stream = submit(".", state="mine://bucket/clicks/", standby=True)
sys.stdin.read()
stream.drain()
"""


class Faults:
    """Freezes processes, and stalls the disks of those that were started after this object was made."""

    def __init__(self, folder, monkeypatch):
        library = folder / "stalled_disk.so"
        source = Path(failover_streams.__file__).with_name("stalled_disk.c")
        subprocess.run(["gcc", "-std=c23", "-shared", "-fPIC", "-O2", source, "-o", library], check=True)
        self._link = folder / "stalled"
        monkeypatch.setenv("STALLED_DISK", str(self._link))
        monkeypatch.setenv("LD_PRELOAD", f"{os.environ.get('LD_PRELOAD', '')} {library}".strip())

    @contextlib.contextmanager
    def during(self, fault, process, disk):
        """Keeps up a fault during a block. Yields a function that waits until the fault holds up its process."""
        with contextlib.ExitStack() as stack:
            if fault == "frozen":
                process.send_signal(signal.SIGSTOP)
                stack.callback(process.send_signal, signal.SIGCONT)
                yield lambda: None
            else:
                blocked = self._link.with_suffix(".blocked")
                with contextlib.suppress(FileNotFoundError):
                    blocked.rmdir()
                self._link.symlink_to(disk.resolve())
                stack.callback(self._link.unlink)
                yield lambda: wait_for(blocked.exists)


@pytest.fixture
def faults(tmp_path, monkeypatch):
    return Faults(tmp_path, monkeypatch)


@contextlib.contextmanager
def started(command, folder, **options):
    with subprocess.Popen(command, cwd=folder, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def run_job_with_fault(cluster, faults, folder, role, fault):
    """Starts a job, and lets its first tasks end only once the fault has begun."""
    for name in ("in", "begun", "disk"):
        (folder / name).mkdir(parents=True)
    for number in range(TASKS):
        (folder / "in" / str(number)).write_text(f"{number}\n")
    (folder / "job.py").write_text(JOB.format(folder=str(folder)))
    cluster.wait_until_healthy()
    command = [*cluster.mrcore, "run", "job.py:job", "in", "--split", "file", "-o", "disk/out", "-q"]
    with started([*command, *cluster.job_options], folder) as driver:
        wait_for(lambda: len(os.listdir(folder / "begun")) >= WORKERS or driver.poll() is not None)
        leader = cluster.leader()
        follower = next(name for name in cluster.coordinators if name != leader)
        name = {"leader": leader, "follower": follower, "worker": "worker-0", "driver": None}[role]
        victim = (driver, folder / "disk") if name is None else (cluster.processes[name], cluster.folder / name)
        with faults.during(fault, *victim) as wait_for_effect:
            if role != "driver":
                wait_for_effect()
            (folder / "gate").touch()
            if role == "driver":  # no other process can replace it, so its job ends only after the fault
                wait_for(lambda: len(os.listdir(folder / "begun")) == TASKS)
                wait_for_effect()
            else:
                driver.wait()
        assert driver.wait() == 0
    lines = [line for part in folder.glob("disk/out/part-*") for line in part.read_text().splitlines()]
    assert sorted(lines) == [*[f"{number}\t1" for number in range(TASKS)], f"all\t{TASKS}"]


@pytest.mark.sampled(2)
@pytest.mark.timeout(900)
@pytest.mark.parametrize("log", ["raft", "pbft"])
def test_a_job_survives_each_frozen_role_and_each_stalled_disk(tmp_path, faults, log):
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        cluster = ProcessCluster(tmp_path / "cluster", stack, log)
        stack.callback(lambda: print(*map(cluster.notes_of, cluster.processes), sep="\n"))  # shown on a failure
        for role in ("leader", "follower", "worker", "driver"):
            for fault in FAULTS:
                print(f"{time.strftime('%X')} {role}: {fault}", file=sys.stderr)
                run_job_with_fault(cluster, faults, tmp_path / f"{role} {fault}", role, fault)


@pytest.mark.parametrize("fault", FAULTS)
def test_a_standby_takes_over_from_a_frozen_holder_and_from_one_whose_disk_stalls(tmp_path, faults, fault):
    def stream(name, offer_after_s):
        (tmp_path / name).mkdir()
        path = os.pathsep.join([*filter(None, sys.path), os.path.dirname(folder_store.__file__)])
        env = os.environ | {"PYTHONPATH": path, "TMPDIR": str(tmp_path / name)}
        return started([sys.executable, "-P", "-c", STREAM, offer_after_s], tmp_path, env=env, stdin=subprocess.PIPE)

    Log(tmp_path).send_clicks(250)
    with stream("first", "1") as first:
        wait_for(Chain(tmp_path).rows)
        with faults.during(fault, first, tmp_path / "first") as wait_for_effect:
            wait_for_effect()
            Log(tmp_path).send_clicks(300)
            with stream("second", "inf") as second:
                second.stdin.close()
                assert second.wait() == 0
        first.stdin.close()
        assert first.wait() == 0, "it becomes a standby, and finds the stream drained"
    assert found_counts(tmp_path) == expected_counts(tmp_path)
    assert Chain(tmp_path).epochs()[-1]["pid"] == second.pid
