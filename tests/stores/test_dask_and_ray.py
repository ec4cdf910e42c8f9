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

from tests.distributed.dask_ray.test_dask_and_ray import ENGINES, Engine
from tests.stores.executor_jobs import (
    JOBS,
    KEYS,
    check_that_workers_move_the_data,
    put_inputs,
    run_with_a_kill,
    temporary_keys,
)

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
