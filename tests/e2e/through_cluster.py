"""``--through-cluster``: tests that were written for one machine, with a cluster that runs their jobs.

A coordinator and two workers live as long as pytest, on this machine. Jobs that tests start in pytest's process or with
``Shell.run`` go to them, also those that would have run without any worker, and each test asks what it always asks. So
it finds what a cluster does differently. Jobs that read a stream stay here, and so do those that an interpreter of its
own runs.

Only :data:`MODULES` take part. Others look into processes of this machine, replace functions there, or have user
functions that leave files in the current folder.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from warm_command import CLUSTER, send_to_cluster

_NAMES_BY_FOLDER = {
    "dataflow": "cache left_rows mapreduce python_dataset regex_words regrouped_rows row_objects rows_as_tsv unions",
    "dataflow/methods": "row_making",
    "e2e": "window_jobs",
    "plan/rewrite": "column_values samples",
}
MODULES = [f"tests/{folder}/test_{name}.py" for folder, names in _NAMES_BY_FOLDER.items() for name in names.split()]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--through-cluster", action="store_true", help="run the jobs of some modules on a cluster")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Leaves out the other modules."""
    if not config.getoption("--through-cluster") or collection_path.suffix != ".py":
        return None
    return None if any(map(collection_path.match, MODULES)) else True


@pytest.fixture(scope="session", autouse=True)
def _cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """The cluster, if it was asked for. It begins before the warm command, which inherits its address."""
    if not request.config.getoption("--through-cluster"):
        yield
        return
    folder = tmp_path_factory.mktemp("cluster")
    token = ("--token-file", os.fspath(folder / "token"))
    with contextlib.ExitStack() as stack:
        subprocess.run([*_COMMAND, "token", "new", *token], check=True, capture_output=True)
        listening = "coordinator", "--listen", "127.0.0.1:0", "--state", os.fspath(folder / "state"), *token
        said = stack.enter_context(_service(folder / "coordinator.log", "listens at ", *listening))
        address = said.partition("listens at ")[2].partition(",")[0]
        for number in range(2):
            place = "--dir", os.fspath(folder / f"worker-{number}"), "-j", "1", "--patience", "0"
            working = "worker", "--coordinator", address, *place, *token
            stack.enter_context(_service(folder / f"worker-{number}.log", "connected to ", *working))
        os.environ[CLUSTER] = f"{address} {folder / 'token'}"
        send_to_cluster(os.environ[CLUSTER])
        yield


_COMMAND = [sys.executable, "-P", "-m", "mrcore"]


@contextlib.contextmanager
def _service(log: Path, ready: str, *arguments: str) -> Iterator[str]:
    """Runs a command until the end of the block, which begins when the log says that it is ready."""
    with (
        log.open("wb") as file,
        subprocess.Popen(
            [*_COMMAND, *arguments], stdin=subprocess.DEVNULL, stdout=file, stderr=file, start_new_session=True
        ) as process,
    ):
        try:
            while ready not in log.read_text():
                assert process.poll() is None, log.read_text()
                time.sleep(0.02)
            yield log.read_text()
        finally:
            process.send_signal(signal.SIGTERM)
