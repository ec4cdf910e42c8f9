"""The example ``kafka_on_ray.py``, on a cluster of Ray whose nodes are on loopback."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import pytest

from mrcore.streaming.failover.read_only import read_contents
from tests.distributed.dask_ray.test_dask_and_ray import keep_ray_at_home

pytestmark = pytest.mark.engines

EXAMPLE = Path(__file__).parents[3] / "docs" / "examples" / "kafka_on_ray.py"
PARTITIONS = 4
CLUSTER = """\
import sys
from ray.cluster_utils import Cluster

node = dict(node_ip_address="127.0.0.1", object_store_memory=80_000_000)
cluster = Cluster(True, head_node_args=dict(node, num_cpus=0, include_dashboard=False))
try:
    first = cluster.add_node(num_cpus=2, **node)
    print("address", cluster.address, flush=True)
    if sys.stdin.readline():
        cluster.add_node(num_cpus=2, **node)
        cluster.remove_node(first, allow_graceful=False)
        sys.stdin.read()
finally:
    cluster.shutdown()
"""


@pytest.mark.timeout(900)
def test_each_count_comes_once_although_a_node_is_lost(kafka, bucket, shell):
    topic = kafka.new_topic(PARTITIONS)
    output = kafka.new_topic()
    expected = Counter()

    def send(minute):
        """Sends clicks in the middle of a minute, which close the minute before."""
        for partition in range(PARTITIONS):
            clicks = [{"ts": 60_000 * minute + 30_000 + n, "user": f"{partition}-{n % 3}"} for n in range(10 + minute)]
            expected.update([(minute, click["user"]) for click in clicks])
            kafka.send(topic, [json.dumps(click).encode() for click in clicks], partition)

    def wait_for(is_so):
        while not is_so():
            assert example.poll() is None
            time.sleep(0.5)

    with contextlib.ExitStack() as stack:
        tmp = tempfile.mkdtemp(prefix="mr", dir="/tmp")  # the path of a socket may have about a hundred bytes
        stack.callback(shutil.rmtree, tmp)
        env = os.environ | {
            "PYTHONPATH": shell.env["PYTHONPATH"],
            "TMPDIR": tmp,
            **keep_ray_at_home(tmp),
            "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",
            "RAY_raylet_start_wait_time_s": "200",
            "RAY_health_check_period_ms": "500",
        }
        # Ray's workers import from the working directory, and a checkout has no kernels.
        how = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "cwd": tmp}
        cluster = stack.enter_context(subprocess.Popen([sys.executable, "-P", "-c", CLUSTER], env=env, **how))
        env["RAY_ADDRESS"] = next(line.split()[1] for line in cluster.stdout if line.startswith("address"))
        words = [kafka.brokers, topic, output, bucket.url, "--partitions", str(PARTITIONS)]
        example = stack.enter_context(subprocess.Popen([sys.executable, "-P", EXAMPLE, *words], cwd=tmp, env=env))
        stack.callback(example.kill)

        send(0)
        send(1)
        wait_for(lambda: len(kafka.rows(output)) >= 3 * PARTITIONS)
        print("lose the node", file=cluster.stdin, flush=True)
        send(2)
        wait_for(lambda: all(bucket.keys(f"{number}/leases/lease-2") for number in "01"))
        send(3)
        wait_for(lambda: len(kafka.rows(output)) >= 9 * PARTITIONS)
        for number in "01":
            assert shell.run("stream", "drain", f"{bucket.url}/{number}/").out.endswith(b"drained\n")
            assert read_contents(f"{bucket.url}/{number}/").is_finished
        assert example.wait() == 0
    found = [(int(row["window_start"][14:16]), row["user"], row["clicks"]) for row in kafka.rows(output)]
    assert sorted(found) == sorted([(*key, count) for key, count in expected.items()])
