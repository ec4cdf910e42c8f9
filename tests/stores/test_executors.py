"""Jobs from store to store on this machine and on a cluster whose workers have their own credentials, or none."""

import contextlib
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest

from mrcore import resources
from tests.net.ports import reserved_port
from tests.stores.driver_keys import KEYS, by_worker, temporary_keys
from tests.stores.executor_jobs import JOBS, check_that_workers_move_the_data, put_inputs, results, run_with_a_kill
from tests.stores.store_jobs import Running, is_upload, local, stored, succeed

pytestmark = pytest.mark.parametrize("server", ["minio"], indirect=True)


@pytest.fixture
def driver(server, shell, proxy):
    """A shell with other keys than the workers', and the only one that knows the endpoint."""
    shell.env |= server.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
    put_inputs(server, shell.folder)
    shell.own_keys = {name: shell.env[name] for name in KEYS[:2]}
    shell.env |= temporary_keys(server)
    return shell


def until(is_so):
    while not is_so():
        time.sleep(0.02)


class Cluster:
    """A coordinator and its workers, each in a folder of its own."""

    def __init__(self, shell, folder, stack):
        self.shell = shell
        self.folder = folder
        self._stack = stack
        self.workers = []
        self._token = "--token-file", os.fspath(folder / "token")
        succeed(shell, "token", "new", *self._token)
        words = "coordinator", "--listen", "127.0.0.1:0", "--state", "."
        said = self._start("coordinator", "listens at ", {}, *words)[1]
        self._place = "--coordinator", said.partition("listens at ")[2].partition(",")[0]
        self.words = "--executor", "cluster", *self._place, *self._token

    def add_worker(self, variables):
        words = "worker", *self._place, "--dir", ".", "-j", "1", "--data-port", str(reserved_port())
        self.workers.append(self._start(f"worker-{len(self.workers)}", "connected to ", variables, *words)[0])

    def _start(self, name, ready, variables, *words):
        (self.folder / name).mkdir(mode=0o700)
        env = {name: value for name, value in self.shell.env.items() if not name.startswith("AWS_")} | variables
        env |= {"AWS_EC2_METADATA_DISABLED": "true", "TMPDIR": os.fspath(self.folder)}
        log = self.folder / f"{name}.log"
        with log.open("wb") as file:
            streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
            command = self.shell._warm.start((*words, *self._token), os.fspath(self.folder / name), env, **streams)
        self.shell._sessions.add(command.pid)
        self._stack.callback(command.communicate, b"", 60)
        self._stack.callback(self.kill, command.pid)
        until(lambda: ready in log.read_text() or not os.path.exists(f"/proc/{command.pid}"))
        assert ready in log.read_text()
        return command.pid, log.read_text()

    @staticmethod
    def kill(pid):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)


@pytest.fixture
def cluster(driver, tmp_path):
    (tmp_path / "cluster").mkdir()
    with contextlib.ExitStack() as stack:
        yield Cluster(driver, tmp_path / "cluster", stack)
    assert driver.gone(60)


def files_with(text, *folders):
    found = []
    for path in [path for folder in folders for path in folder.rglob("*")]:
        with contextlib.suppress(OSError):  # a folder, a socket, or gone
            if text.encode() in path.read_bytes():
                found.append(path)
    return found


@pytest.mark.parametrize("job", ["words", *[pytest.param(job, marks=pytest.mark.soak) for job in ("join", "sort")]])
def test_a_local_job_on_a_store_survives_killed_workers(driver, server, proxy, job):
    def kill(running):
        children = resources.children(running.pid)
        for pid in [one for child in children for one in resources.children(child)] or children:
            os.kill(pid, signal.SIGKILL)

    run_with_a_kill(driver, server, proxy, job, ("-j", "2"), kill)
    assert sum(map(is_upload, proxy.requests)) > 3


def test_a_cluster_job_on_a_store_survives_a_killed_worker(driver, server, proxy, cluster):
    cluster.add_worker(driver.own_keys)

    def kill(running):
        cluster.kill(cluster.workers[-1])
        cluster.add_worker(driver.own_keys)

    for job in JOBS:
        run_with_a_kill(driver, server, proxy, job, cluster.words, kill)
        check_that_workers_move_the_data(server, proxy, job)


def check_lacks_credentials(done):
    avoided, error = done.err.decode().splitlines()
    assert done.status == 3 and "avoiding worker" in avoided
    assert "no credentials" in error and "forward" in error


def test_workers_without_credentials_get_those_of_the_driver_on_request(driver, server, proxy, cluster):
    cluster.add_worker({})
    words = "wordcount", f"{server.url}/text", "-o", f"{server.url}/out", *cluster.words
    check_lacks_credentials(driver.run(*words))
    assert server.keys("out") == []
    secret = driver.env["AWS_SECRET_ACCESS_KEY"]
    held = proxy.stall(when=is_upload)
    with Running(driver, *words, "--store", f"{server.url},forward") as running:
        assert held.fired.wait(60)
        copies = files_with(secret, cluster.folder, driver.tmp)
        assert len(copies) == 3 and not any(path.stat().st_mode & 0o077 for path in copies)
        held.release()
        assert running.wait().status == 0
    until(lambda: not files_with(secret, cluster.folder, driver.tmp))
    assert not files_with(secret, Path(driver.env["XDG_STATE_HOME"]))
    succeed(driver, "wordcount", "text", "-o", "out")
    assert results(stored(server, "out")) == results(local(driver.folder / "out"))
    check_lacks_credentials(driver.run(*words, "--overwrite"))


def test_a_detached_job_is_resumed_and_a_verified_one_is_refused(driver, server, proxy, cluster):
    cluster.add_worker(driver.own_keys)
    words = "wordcount", f"{server.url}/text", "-R", "2", "-o", f"{server.url}/out", *cluster.words
    assert driver.run(*words, "--verify-tasks", "1").failed(2, "verified results", "local directory")
    assert server.keys("out") == os.listdir(driver.tmp) == []
    assert b"--resume" in succeed(driver, *words, "--detach").err
    assert driver.run("wordcount", f"{server.url}/out").failed(3, "unfinished job")
    succeed(driver, *words, "--resume")
    succeed(driver, "wordcount", "text", "-R", "2", "-o", "out")
    assert results(stored(server, "out")) == results(local(driver.folder / "out"))
    assert sum(map(is_upload, proxy.requests)) == 2


def test_an_outage_interrupts_a_job_on_a_cluster_and_its_finished_tasks_stay(driver, server, proxy, cluster):
    cluster.add_worker(driver.own_keys)
    store = "--store", f"{server.url},retry_timeout=1s"
    words = "wordcount", f"{server.url}/text", "--split", "file", *store, "-o", "out/", *cluster.words
    unreadable = {"2.txt"}
    proxy.answer(503, "SlowDown", when=lambda one: by_worker(one) and one.path[-5:] in unreadable, times=None)
    interrupted = driver.run(*words)
    assert interrupted.status == 3 and b"--resume" in interrupted.err, interrupted
    unreadable.clear()
    proxy.reset()
    succeed(driver, *words, "--resume")
    assert {one.path.rpartition("/")[2] for one in proxy.requests if by_worker(one)} == {"2.txt"}
    succeed(driver, "wordcount", "text", "-o", "here/")
    assert results(local(driver.folder / "out")) == results(local(driver.folder / "here"))
