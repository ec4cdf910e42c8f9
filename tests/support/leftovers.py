"""A test run leaves nothing: no file in the folder for temporary files, no process.

The run has a temporary folder of its own, which all its processes are told of by ``TMPDIR``, pytest's for ``tmp_path``
too. When the tests are over, what pytest did not make there was left by mrcore or by a test, and a process that has
the folder in its environment outlived its test: each is named, and the run has failed. Then all of it is removed; the
folders of tests that failed stay, to be looked at.

With pytest-xdist the process that the user started does this, when the others have ended.
"""

from __future__ import annotations

import contextlib
import gc
import os
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

import pytest

RUN = "MRCORE_TEST_RUN"
GRACE_S = float(os.environ.get("MRCORE_TEST_GRACE_S", "5"))  # that processes which end have for it
PYTESTS = "pytest-of-"


def pytest_configure(config: pytest.Config) -> None:
    """Makes the folder, in the process that the user started."""
    if not hasattr(config, "workerinput") and RUN not in os.environ:
        folder = Path(tempfile.mkdtemp(prefix="mr-"))  # short: paths of sockets go up to 107 bytes
        tempfile.tempdir = os.fspath(folder)
        os.environ[RUN] = tempfile.tempdir
        os.environ["TMPDIR"] = tempfile.tempdir
        config.pluginmanager.register(Leftovers(folder))


class Leftovers:
    """The look at the end.

    Args:
        folder: of the run.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.found: list[str] = []
        self._kept = False

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> object:
        """Looks, when all the others have finished, and pytest-xdist has ended its workers."""
        result = yield
        if (own := sys.modules.get("mrcore.executors.local.pool")) is not None:
            own.close_worker_pool()  # idle workers of this process, which end with it otherwise
        gc.collect()  # files of cached elements go with the last plan that knows them
        self.found = [*self._files(), *self._processes()]
        reporter = session.config.pluginmanager.get_plugin("terminalreporter")
        if self.found and reporter is not None:
            reporter.section("left by the tests", red=True)
            for what in self.found:
                reporter.line(what)
        if self.found and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        self._kept = session.exitstatus != pytest.ExitCode.OK
        return result

    @pytest.hookimpl(trylast=True)
    def pytest_unconfigure(self) -> None:
        """Removes the folder, unless tests failed whose folders are in it."""
        if not (self._kept and any(self.folder.glob(f"{PYTESTS}*/*/*"))):
            shutil.rmtree(self.folder, ignore_errors=True)

    def _files(self) -> list[str]:
        known = os.environ.get("XDG_STATE_HOME", "")  # of this process, which removes it later
        left = [path for path in sorted(self.folder.iterdir()) if not path.name.startswith(PYTESTS)]
        return [f"a file: {path}" for path in left if os.fspath(path) != known]

    def _processes(self) -> list[str]:
        end = time.monotonic() + GRACE_S
        while (found := self._living()) and time.monotonic() < end:
            time.sleep(0.05)
        for pid in found:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return [f"a process: {pid}: {command}" for pid, command in found.items()]

    def _living(self) -> dict[int, str]:
        """Processes that have the folder in their environment, without this one."""
        mark = f"{RUN}={self.folder}".encode()
        found = {}
        for name in os.listdir("/proc"):
            if name.isdigit() and int(name) != os.getpid():
                with contextlib.suppress(OSError):  # it is gone, or another user's
                    if mark in Path(f"/proc/{name}/environ").read_bytes().split(b"\0"):
                        words = Path(f"/proc/{name}/cmdline").read_bytes().replace(b"\0", b" ")
                        found[int(name)] = words.decode("utf-8", "replace")
        return found
