"""A sort and a dedup from store to store give the local bytes although requests fail in every way, with an outage.

Only ``-m 'stores and engines'`` runs these tests. Each takes two outages.
"""

import contextlib
import random
import shutil
import socket
import tempfile
from pathlib import Path

import pytest
from corpus_reference import lines_of

from tests.distributed.dask_ray.test_dask_and_ray import ENGINES, Engine
from tests.stores.executor_jobs import results
from tests.stores.faults import FAULTS, fail_some, go_down
from tests.stores.proxy import Proxy
from tests.stores.store_jobs import Running, is_upload, local, stored, succeed

pytestmark = [pytest.mark.engines, pytest.mark.timeout(600)]

OUTAGE_S = 45
FILES = 60
JOBS = {
    "sort": ("sort", "{}lines/*", "--reducers", "6"),
    "dedup": ("dedup", "{}docs", "--split", "file"),
}
# The sort loses its store while it reads, and the dedup while it writes.
OUTAGE_BEGINS = {
    "sort": lambda request: request.path.endswith("/lines/40.txt"),
    "dedup": lambda request: is_upload(request) and "/dedup/" in request.path,
}


def put_inputs(server, folder):
    generator = random.Random(1)
    for number in range(FILES):
        words = [f"{generator.getrandbits(24):x}" for _ in range(20_000)]
        documents = [{"text": f"page {generator.randrange(20_000)}"} for _ in range(500)]
        files = {
            f"lines/{number:02}.txt": "\n".join([*words, ""]).encode(),
            f"docs/{number:02}.jsonl": lines_of(documents),
        }
        for name, content in files.items():
            server.put(name, content)
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_bytes(content)


def check_jobs(shell, server, proxy, run):
    """Has ``run`` run each job, given its words, and compares the output with that of a local run."""
    put_inputs(server, shell.folder)
    succeed(shell, "sort", *sorted(shell.folder.glob("lines/*")), *JOBS["sort"][2:], "-o", "sort-here/")
    succeed(shell, *[word.format("") for word in JOBS["dedup"]], "-o", "dedup-here/")
    outages = {job: go_down(proxy, OUTAGE_S, begins) for job, begins in OUTAGE_BEGINS.items()}
    faults = fail_some(proxy, 20, seed=1)
    for job, words in JOBS.items():
        hits_before = {name: rule.hits for name, rule in faults.items()}
        run(*[word.format(f"{server.url}/") for word in words], "-o", f"{server.url}/{job}/")
        wanted = local(shell.folder / f"{job}-here")
        assert results(stored(server, job)) == results(wanted) and len(wanted) > 6
        assert outages[job].hits > 1
        assert [name for name in FAULTS if faults[name].hits == hits_before[name]] == []


def test_jobs_survive_store_faults_on_a_cluster_of_several_hosts(minio, shell, monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parents[1] / "netlab")
    from lab_cluster import LabCluster
    from lab_room import MRCORE
    from network_lab import Lab

    server = minio.fresh()
    with Lab() as lab:
        cluster = LabCluster(lab)
        with cluster.centre.network():
            listener = socket.create_server((cluster.address, 0), backlog=1024)
        with Proxy(minio.endpoint, listener) as proxy:
            variables = server.env | {"AWS_ENDPOINT_URL": proxy.endpoint, "AWS_EC2_METADATA_DISABLED": "true"}
            variables["no_proxy"] = cluster.address
            command = ("env", *[f"{name}={value}" for name, value in variables.items()], *MRCORE)
            for machine in cluster.workers:
                cluster.restart(machine, command)

            def run(*words):
                job = cluster.centre.start(*command, *words, "--executor", "cluster", "--coordinator", cluster.address)
                _, error = job.communicate(timeout=240)
                assert job.returncode == 0, error.decode()

            check_jobs(shell, server, proxy, run)


@pytest.mark.parametrize("name", ENGINES)
def test_jobs_survive_store_faults_on_another_engine(name, minio, proxy, shell, tmp_path, monkeypatch):
    server = minio.fresh()
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
    for variable, value in server.env.items():
        monkeypatch.setenv(variable, value)
    monkeypatch.setenv("AWS_ENDPOINT_URL", proxy.endpoint)
    monkeypatch.setenv("RAY_raylet_start_wait_time_s", "200")  # on a busy machine
    (tmp_path / "engine").mkdir()
    tmp = Path(tempfile.mkdtemp(prefix="mr", dir="/tmp"))  # the path of a socket may have about a hundred bytes
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp)
        engine = stack.enter_context(contextlib.closing(Engine(name, tmp_path / "engine", tmp, ENGINES[name][1])))
        shell.env["HOME"] = engine.environment["HOME"]  # where Ray has put its token

        def run(*words):
            with Running(shell, *words, "--executor", name, "--coordinator", engine.address) as running:
                assert running.wait().status == 0, running.wait()

        check_jobs(shell, server, proxy, run)
