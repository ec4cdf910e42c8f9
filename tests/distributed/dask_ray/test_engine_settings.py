"""What a job takes from a real Dask or Ray, and what it leaves there: clients, folders and task states."""

import importlib.util
import os
import subprocess
import sys
import tempfile

import pytest

from tests.distributed.dask_ray.test_dask_and_ray import keep_ray_at_home

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

COMMON = """\
import glob, os, pathlib, sys, time
import mrcore as mr, pytest

for number in range(8):
    pathlib.Path(f"in-{number}.txt").write_text("b a b\\n")
lines = mr.read_text(os.path.abspath("in-*.txt"))

def count_words(executor):
    assert lines.words().count().collect(executor) == [(b"a", 8), (b"b", 16)]
"""
DASK_WITH_TLS = """
import distributed
place = dict(host="127.0.0.1", dashboard_address=None, processes=False, protocol="tls")
with distributed.LocalCluster(n_workers=1, threads_per_worker=1, security=True, **place) as cluster:
    with pytest.raises(mr.UsageError, match="no TLS keys for Dask at tls://"):
        count_words(mr.Dask(cluster.scheduler_address))
    with distributed.Client(cluster, set_as_default=False) as client:
        count_words(mr.Dask(client))
    with pytest.raises(mr.UsageError, match="not connected"):
        count_words(mr.Dask(client))
    with distributed.Client(cluster) as client:
        earlier = client.submit(abs, -1)
        count_words(mr.Dask(cluster.scheduler_address.replace("127.0.0.1", "localhost")))
        assert distributed.Client.current() is client and earlier.result() == 1
    key = cluster.security.tls_client_key.splitlines()[1].encode()
history = [path.read_bytes() for path in pathlib.Path("state").rglob("*") if path.is_file()]
assert history and not any(key in content for content in history)
"""
DASK_WITHOUT_MRCORE = """
import distributed

def hide_mrcore():
    for name in [name for name in sys.modules if name.startswith("mrcore")]:
        sys.modules[name] = None

if __name__ == "__main__":
    with distributed.Client(n_workers=1, threads_per_worker=1, dashboard_address=None) as client:
        client.run(hide_mrcore)
        with pytest.raises(mr.MrcoreError, match=r"cannot import mrcore on 127.0.0.1 .node tcp:.*: install it"):
            count_words(mr.Dask(client))
"""
RAY = """
import ray
from ray.core.generated import common_pb2, gcs_pb2
tmp = os.environ["TMPDIR"]
place = dict(num_cpus=1, object_store_memory=80_000_000, include_dashboard=False, _temp_dir=f"{tmp}/engine")
"""
RAY_DASHBOARD = """
ray.init(**place)

def count_scratch(folder):
    def look(line):
        time.sleep(0.3)  # so that tasks wait, and get placeholders
        return len(glob.glob(f"{folder}/mrcore-*/worker")), 1
    lines.map(look).reduce_by_key(mr.Sum()).write_tsv("out.tsv", executor=mr.Ray(), split="file", overwrite=True)
    return [tuple(map(int, line.split())) for line in open("out.tsv")]

def last_states():
    # The state API needs the dashboard, which shows these events.
    events = map(gcs_pb2.TaskEvents.FromString, ray._private.state.state._connect_and_get_accessor().get_task_events())
    return {
        (event.task_info.name, common_pb2.TaskStatus.Name(max(event.state_updates.state_ts_ns, default=0)))
        for event in events if event.task_info.name
    }

assert count_scratch(f"{tmp}/engine") == [(1, 8)]
os.environ["MRCORE_RAY_TMP"] = f"{tmp}/named"
assert count_scratch(f"{tmp}/named") == [(1, 8)]
assert os.listdir(f"{tmp}/named") == []
time.sleep(2)  # events are sent each second
while not {state for _, state in last_states()} <= {"FINISHED", "FAILED"}:
    time.sleep(1)
assert last_states() - {("mrcore-p0m", "FINISHED")} == {("mrcore-p0", "FINISHED")}, last_states()
"""
RAY_WITHOUT_MRCORE = """
pathlib.Path("sitecustomize.py").write_text("import sys; sys.modules['mrcore'] = None")
os.environ["PYTHONPATH"] = os.getcwd()
ray.init(**place)
with pytest.raises(mr.MrcoreError, match=r"Ray cannot import mrcore on .* .node [0-9a-f]+.: .*: install it"):
    count_words(mr.Ray())
"""


def run_program(package, program, folder):
    if importlib.util.find_spec(package) is None:
        pytest.skip(f"{package} is not installed")
    (folder / "program.py").write_text(COMMON + program)
    with tempfile.TemporaryDirectory(prefix="mr", dir="/tmp") as tmp:  # the path of a socket must be short
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "TMPDIR": tmp, **keep_ray_at_home(tmp)}
        environment["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"
        environment["XDG_STATE_HOME"] = str(folder / "state")
        subprocess.run([sys.executable, "-P", "program.py"], cwd=folder, env=environment, check=True)


def test_dask_with_tls_takes_the_keys_of_the_programs_client(tmp_path):
    run_program("distributed", DASK_WITH_TLS, tmp_path)


def test_a_dask_worker_without_mrcore_is_named(tmp_path):
    run_program("distributed", DASK_WITHOUT_MRCORE, tmp_path)


def test_ray_has_the_scratch_files_and_shows_only_finished_phases(tmp_path):
    run_program("ray", RAY + RAY_DASHBOARD, tmp_path)


def test_a_ray_node_without_mrcore_is_named(tmp_path):
    run_program("ray", RAY + RAY_WITHOUT_MRCORE, tmp_path)
