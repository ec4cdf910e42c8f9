"""Jobs from store to store on real workers of Dask and Ray, which have their own keys and do not know the endpoint.

Only ``-m 'stores and engines'`` runs these tests; a missing engine is then an error.
"""

import contextlib
import importlib.util
import os
import shutil
import signal
import tempfile
from pathlib import Path

import pytest
from crawl_reference import multilingual, write_crawl, write_model, write_tokenizer
from killed_crawl import STAGES, run_killed

from tests.distributed.dask_ray.test_dask_and_ray import ENGINES, Engine
from tests.stores.driver_keys import KEYS, temporary_keys
from tests.stores.executor_jobs import JOBS, check_that_workers_move_the_data, put_inputs, results, run_with_a_kill
from tests.stores.store_jobs import local, stored, without_leases

pytestmark = pytest.mark.engines


@pytest.mark.parametrize("name", ENGINES)
def test_jobs_give_the_bytes_of_a_local_run_when_a_worker_is_killed(name, minio, proxy, shell, tmp_path, monkeypatch):
    module, program = ENGINES[name]
    assert importlib.util.find_spec(module) is not None, f"{name} is not installed"
    server = minio.fresh()
    put_inputs(server, shell.folder)
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint} | temporary_keys(server)
    for variable in KEYS[:2]:
        monkeypatch.setenv(variable, server.env[variable])
    monkeypatch.setenv("RAY_raylet_start_wait_time_s", "200")  # on a busy machine
    (tmp_path / "engine").mkdir()
    tmp = Path(tempfile.mkdtemp(prefix="mr", dir="/tmp"))  # the path of a socket may have about a hundred bytes
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp)
        engine = stack.enter_context(contextlib.closing(Engine(name, tmp_path / "engine", tmp, program)))
        shell.env["HOME"] = engine.environment["HOME"]  # where Ray has put its token
        where = "--executor", name, "--coordinator", engine.address
        for job in JOBS:
            run_with_a_kill(shell, server, proxy, job, where, lambda _: os.kill(engine.workers()[0][1], signal.SIGKILL))
            check_that_workers_move_the_data(server, proxy, job)
            assert engine.workers() == []


def test_a_crawl_becomes_shards_on_ray_although_its_driver_is_killed_in_each_stage(minio, shell, tmp_path, monkeypatch):
    monkeypatch.chdir(shell.folder)
    server = minio.fresh()
    for path in Path(write_crawl("in", multilingual(100)[0] * 2)).iterdir():
        server.put(path.as_posix(), path.read_bytes())
    files = write_model(), write_tokenizer()
    run_killed("none", "in", *files, "whole", env=shell.env)
    for variable, value in server.env.items():
        monkeypatch.setenv(variable, value)
    monkeypatch.setenv("RAY_raylet_start_wait_time_s", "200")  # on a busy machine
    (tmp_path / "engine").mkdir()
    tmp = Path(tempfile.mkdtemp(prefix="mr", dir="/tmp"))
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp)
        engine = stack.enter_context(contextlib.closing(Engine("ray", tmp_path / "engine", tmp, ENGINES["ray"][1])))
        # What a killed driver leaves among the temporary files is removed only once it is a minute old.
        env = shell.env | server.env | {"HOME": engine.environment["HOME"], "TMPDIR": os.fspath(tmp)}
        for stage in [*STAGES, "none"]:
            assert not any(name.startswith("part-") for name in stored(server, "out"))
            run_killed(stage, f"{server.url}/in/", *files, f"{server.url}/out/", engine.address, env=env)
    assert results(without_leases(stored(server, "out"))) == results(local(shell.folder / "whole"))
