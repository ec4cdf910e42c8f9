"""Jobs on real workers of Dask and Ray, on this machine. Each engine is left out where it is not installed."""

import contextlib
import importlib.util
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
from compared_jobs import JOBS, PIPELINE, write_jobs

from mrcore import resources

DASK = """\
import sys
from distributed import LocalCluster
if __name__ == "__main__":
    place = dict(dashboard_address=None, local_directory=sys.argv[1])
    with LocalCluster(n_workers=2, threads_per_worker=1, **place) as cluster:
        print(cluster.scheduler_address, flush=True)
        sys.stdin.read()
"""
DASK_COMMANDS = """\
import os, subprocess, sys
from distributed import Client
os.makedirs(sys.argv[1])
found = os.path.join(sys.argv[1], "scheduler.json")
dask, how = [sys.executable, "-P", "-m", "dask"], ["--scheduler-file", found, "--host", "127.0.0.1", "--no-dashboard"]
worker = ["worker", "--nthreads", "1", "--local-directory", sys.argv[1]]
commands = [["scheduler", "--port", "0"], worker, worker]
running = [subprocess.Popen([*dask, *words, *how, "--dashboard-address", "127.0.0.1:0"], stdin=subprocess.DEVNULL,
                            stdout=sys.stderr) for words in commands]
try:
    with Client(scheduler_file=found, timeout=120) as client:
        client.wait_for_workers(2, timeout=120)
        print(client.scheduler.address, flush=True)
    sys.stdin.read()
finally:
    for process in reversed(running):
        process.terminate()
        process.wait()
"""
RAY = """\
import sys, ray
ray.init(num_cpus=2, object_store_memory=80_000_000, include_dashboard=False, _temp_dir=sys.argv[1])
print("\\n" + ray.get_runtime_context().gcs_address, flush=True)
sys.stdin.read()
"""
ENGINES = {"dask": ("distributed", DASK), "ray": ("ray", RAY)}


def keep_ray_at_home(home):
    """Prepares a home folder, and returns the variables with which Ray contacts no other machine."""
    # Without this file, Ray asks the metadata services of clouds which one it is in.
    with open(os.path.join(home, "ray_bootstrap_config.yaml"), "w") as file:
        file.write("provider: {type: local}\n")
    # Ray also reports that its statistics are off. An invalid URL makes that fail before it connects.
    return {"HOME": str(home), "RAY_USAGE_STATS_ENABLED": "0", "RAY_USAGE_STATS_REPORT_URL": "off"}


class Engine:
    """An engine with two slots, and a folder for jobs.

    Attributes:
        folder: where commands run.
        tmp: where the engine and our workers there have their files.
    """

    def __init__(self, name, folder, tmp, program):
        self.name = name
        self.folder = folder
        self.tmp = tmp
        self.environment = {
            **os.environ,
            "PYTHONPATH": os.pathsep.join(sys.path),
            "TMPDIR": str(tmp),
            **keep_ray_at_home(tmp),
        }
        (folder / "engine.py").write_text(program)
        write_jobs(folder)
        self.log = (folder / "engine.log").open("w")
        self.process = subprocess.Popen(
            [sys.executable, "-P", "engine.py", str(tmp / "engine")],
            cwd=folder,
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self.log,
            text=True,
            start_new_session=True,
        )
        self.address = ""
        while not self.address:
            assert self.process.poll() is None, (folder / "engine.log").read_text()
            self.address = self.process.stdout.readline().strip()

    def start(self, output, *arguments):
        """Starts a job here."""
        where = ["--executor", self.name, "--coordinator", self.address]
        return self._start(*arguments, "-o", output, *where)

    def _start(self, *arguments):
        return subprocess.Popen(
            [sys.executable, "-P", "-m", "mrcore", *arguments],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def finish(self, job):
        """Waits for the end of a job that must succeed."""
        said, _ = job.communicate(timeout=60)
        assert job.returncode == 0, said

    def answer(self, *arguments):
        """The parts of the same job on this machine alone."""
        output = f"local-{arguments[0]}"
        if not (self.folder / output).exists():
            self.finish(self._start(*arguments, "-o", output, "-j", "2"))
        return self.parts(output)

    def parts(self, output):
        return {path.name: path.read_bytes() for path in (self.folder / output).glob("part-*")}

    def workers(self):
        """Our own workers on the engine's nodes, each with the process of the engine that has started it."""
        found = []
        left = [self.process.pid]
        while left:
            parent = left.pop()
            for child in resources.children(parent):
                left.append(child)
                if "mrcore.distributed.dask_ray.node_agent" in _command(child):
                    found.append((child, parent))
        return found

    def await_function(self):
        """Waits until a function of the job runs."""
        _await(lambda: (self.folder / "ran").exists())

    def await_nothing_left(self):
        """Waits until our workers are gone with their files."""
        _await(lambda: not self.workers())
        assert not list(self.tmp.glob("*/**/mrcore-*"))  # a killed driver leaves its own folder at the top

    def close(self):
        self.process.stdin.close()
        try:
            self.process.wait(timeout=30)
        finally:
            self.process.stdout.close()
            self.log.close()


def _command(pid):
    try:
        return Path(f"/proc/{pid}/cmdline").read_text()
    except OSError:
        return ""


def _await(is_so):
    until = time.monotonic() + 120
    while not is_so():
        assert time.monotonic() < until
        time.sleep(0.02)


@contextlib.contextmanager
def _running(name, folder, program):
    if importlib.util.find_spec(ENGINES[name][0]) is None:
        pytest.skip(f"{name} is not installed")
    tmp = Path(tempfile.mkdtemp(prefix="mr", dir="/tmp"))  # the path of a socket may have about a hundred bytes
    with contextlib.closing(Engine(name, folder, tmp, program)) as engine:
        yield engine
    shutil.rmtree(tmp)


@pytest.fixture(scope="module", params=ENGINES)
def engine(request, tmp_path_factory):
    with _running(request.param, tmp_path_factory.mktemp(request.param), ENGINES[request.param][1]) as engine:
        yield engine


def test_a_job_runs_on_a_cluster_started_with_the_dask_commands(tmp_path):
    with _running("dask", tmp_path, DASK_COMMANDS) as engine:
        engine.finish(engine.start("there", *PIPELINE))
        assert engine.parts("there") == engine.answer(*PIPELINE) != {}
        assert engine.workers() == []


def test_variables_and_data_files_reach_the_functions(engine, monkeypatch):
    monkeypatch.setitem(engine.environment, "MODE", "fast")  # the engine has started without it
    (engine.folder / "rates.txt").write_text("low")
    (engine.folder / "sent.py").write_text(
        "import os, pathlib, mrcore as mr\n"
        "def job(inputs):\n"
        "    lines = mr.read_text(inputs)\n"
        "    rates = lambda: pathlib.Path(mr.data_file('rates.txt')).read_text()\n"
        "    return lines.map(lambda _: (os.environ['MODE'], rates()))\n"
    )
    engine.finish(engine.start("sent", "run", "sent.py:job", "rates.txt", "--env", "MODE", "--file", "rates.txt"))
    assert b"".join(engine.parts("sent").values()) == b"fast\tlow\n"


@pytest.mark.parametrize("job", JOBS)
def test_the_output_is_that_of_one_machine(engine, job):
    output = job.replace(" ", "-")
    engine.finish(engine.start(output, *JOBS[job]))
    assert engine.parts(output) == engine.answer(*JOBS[job]) != {}
    assert engine.workers() == []


def test_a_sort_has_the_parts_that_one_machine_writes(engine):
    sort = "sort", "-sk2,2n", "--split", "60KB", "--reducers", "3", "in"
    engine.finish(engine.start("sorted/", *sort))
    engine.finish(engine._start(*sort, "-o", "sorted-here/"))
    assert engine.parts("sorted") == engine.parts("sorted-here") and len(engine.parts("sorted")) == 3


@pytest.fixture
def held(engine):
    """A job whose functions wait until ``hold`` is removed."""
    (engine.folder / "ran").unlink(missing_ok=True)
    (engine.folder / "hold").touch()
    job = engine.start("held", *PIPELINE, "--overwrite")
    engine.await_function()
    yield job
    (engine.folder / "hold").unlink(missing_ok=True)
    job.kill()
    job.communicate()


def test_a_job_survives_a_killed_engine_worker(engine, held):
    os.kill(engine.workers()[0][1], signal.SIGKILL)
    (engine.folder / "hold").unlink()
    engine.finish(held)
    assert engine.parts("held") == engine.answer(*PIPELINE)


def test_an_interrupted_job_leaves_nothing_in_the_engine_once_it_is_resumed(engine, held):
    held.send_signal(signal.SIGINT)
    said, _ = held.communicate(timeout=10)
    assert held.returncode == 130, said
    assert engine.workers() != []
    (engine.folder / "hold").unlink()
    engine.finish(engine.start("held", *PIPELINE, "--resume"))
    engine.await_nothing_left()
    assert engine.parts("held") == engine.answer(*PIPELINE)
