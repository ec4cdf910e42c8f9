"""An adaptive Dask cluster and an autoscaling Ray cluster grow for a job, keep its outputs, and shrink afterwards."""

import contextlib
import importlib.util
import json
import os
import signal
import subprocess
import sys
import tempfile

import pytest

from tests.distributed.dask_ray.test_dask_and_ray import keep_ray_at_home

pytestmark = pytest.mark.slow

# Maps go on until two nodes have run one. The last one then outlasts the engine's patience with idle nodes.
JOB = """\
import json, os, pathlib, sys, time
import mrcore as mr

def wait_for(is_so):
    while not is_so():
        time.sleep(0.1)

def run_job(executor, count_nodes, least):
    folder = pathlib.Path.cwd()
    (folder / "nodes").mkdir()
    for number in range(40):
        (folder / f"in-{number:02}.txt").write_text(f"{number}\\n")

    # Each node has a worker of ours, which leads a session.
    class Total(mr.MapReduce):
        def map(self, record, ctx):
            (folder / "nodes" / str(os.getsid(0))).touch()
            with open(folder / "mapped", "ab") as file:
                file.write(record + b"\\n")
            for _ in range(100):
                if len(os.listdir(folder / "nodes")) < 2:
                    time.sleep(0.1)
            if record == b"39":
                time.sleep(12)
            yield "all", int(record)

        def reduce(self, key, values, ctx):
            yield key, sum(values)

    wait_for(lambda: count_nodes() == least)
    total = mr.run(Total(), sorted(folder.glob("in-*")), split="file", executor=executor).read()
    wait_for(lambda: count_nodes() == least)
    mapped = len((folder / "mapped").read_bytes().split())
    result = {"total": list(total), "nodes": len(os.listdir(folder / "nodes")), "maps": mapped}
    (folder / "result.json").write_text(json.dumps(result))
"""
DASK = """
from distributed import LocalCluster

if __name__ == "__main__":
    least = int(sys.argv[2])
    place = dict(dashboard_address=None, local_directory=sys.argv[1])
    with LocalCluster(n_workers=least, threads_per_worker=1, **place) as cluster:
        cluster.adapt(minimum=least, maximum=2, interval="300ms")
        run_job(mr.Dask(cluster.scheduler_address, speculation="off"), lambda: len(cluster.scheduler.workers), least)
"""
# Ray's own AutoscalingCluster would stop all Ray processes of the machine, so this starts its simulated nodes itself.
RAY = """
import socket, subprocess
import ray

least = int(sys.argv[2])
with socket.create_server(("127.0.0.1", 0)) as probe:
    port = probe.getsockname()[1]
address = f"127.0.0.1:{port}"
head = "fffffffffffffffffffffffffffffffffffffffffffffffffff00000"
simulated = "ray.autoscaler._private.fake_multi_node.node_provider.FakeMultiNodeProvider"
provider = dict(type="external", module=simulated, gcs_address=address, launch_multiple=True, head_node_id=head)
provider |= dict(use_node_id_as_ip=True, disable_node_updaters=True, disable_launch_config_check=True)
config = dict(cluster_name="test", max_workers=2, idle_timeout_minutes=0.05, upscaling_speed=1.0, provider=provider)
config |= dict(head_node_type="ray.head.default", auth={}, docker={}, file_mounts={}, cluster_synced_files=[])
for name in ("initialization", "setup", "head_setup", "worker_setup", "head_start_ray", "worker_start_ray"):
    config[f"{name}_commands"] = []
config["available_node_types"] = {
    "ray.head.default": dict(resources={"CPU": 0}, node_config={}, max_workers=0),
    "small": dict(
        resources={"CPU": 1, "object_store_memory": 80_000_000}, node_config={}, min_workers=least, max_workers=2
    ),
}
pathlib.Path("ray.json").write_text(json.dumps(config))
settings = {"AUTOSCALER_UPDATE_INTERVAL_S": "1", "RAY_FAKE_CLUSTER": "1", "RAY_enable_autoscaler_v2": sys.argv[3]}
settings |= {"RAY_CLOUD_INSTANCE_ID": head, "RAY_OVERRIDE_NODE_ID_FOR_TESTING": head}
start = ["start", "--head", "--block", "--num-cpus=0", "--object-store-memory=80000000", "--include-dashboard=false"]
start += ["--autoscaling-config=ray.json", "--node-ip-address=127.0.0.1", f"--port={port}", f"--temp-dir={sys.argv[1]}"]
command = [sys.executable, "-P", "-m", "ray.scripts.scripts", *start]
cluster = subprocess.Popen(command, env=os.environ | settings, stdout=sys.stderr)
try:
    ray.init(address, log_to_driver=False)
    run_job(mr.Ray(speculation="off"), lambda: sum(node["Alive"] for node in ray.nodes()) - 1, least)
finally:
    ray.shutdown()
    cluster.terminate()
    cluster.wait()
"""


@pytest.mark.timeout(240)
@pytest.mark.parametrize(
    ("package", "arguments"),
    [("distributed", ["0"]), ("distributed", ["1"]), ("ray", ["0", "1"]), ("ray", ["1", "0"])],
    ids=["dask at zero", "dask at one", "ray's second autoscaler at zero", "ray's first autoscaler at one"],
)
def test_an_engine_grows_for_a_job_and_shrinks_afterwards(tmp_path, package, arguments):
    if importlib.util.find_spec(package) is None:
        pytest.skip(f"{package} is not installed")
    (tmp_path / "program.py").write_text(JOB + {"distributed": DASK, "ray": RAY}[package])
    with tempfile.TemporaryDirectory(prefix="mr", dir="/tmp") as tmp, (tmp_path / "log").open("w") as log:
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "TMPDIR": tmp, **keep_ray_at_home(tmp)}
        environment["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"  # which keeps Ray on loopback, on Linux too
        environment |= {"RAY_AUTH_MODE": "token", "RAY_AUTH_TOKEN": os.urandom(16).hex()}
        command = [sys.executable, "-P", "program.py", f"{tmp}/engine", *arguments]
        program = subprocess.Popen(command, cwd=tmp_path, env=environment, stdout=log, stderr=log, process_group=0)
        try:
            assert program.wait(timeout=200) == 0, (tmp_path / "log").read_text()
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)
            program.wait()
    assert json.loads((tmp_path / "result.json").read_text()) == {"total": [["all", 780]], "nodes": 2, "maps": 40}
