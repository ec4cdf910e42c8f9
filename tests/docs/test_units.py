"""The example units for systemd allow all system calls and address families that their commands use."""

import functools
import re
import shutil
import signal
import subprocess
import sys

import pytest

from tests.compatibility.cluster_case import Cluster
from tests.docs.test_pages import ROOT
from tests.service.running_service import RunningService, wait_for

pytestmark = pytest.mark.skipif(
    not (shutil.which("strace") and shutil.which("systemd-analyze")), reason="needs strace and systemd-analyze"
)
STREAM = b"""
import mrcore as mr

def lines(paths):
    return mr.read_csv(paths, follow=True).filter(lambda row: True)
"""


def setting(unit, name):
    text = (ROOT / f"docs/examples/systemd/mrcore-{unit}.service").read_text()
    return " ".join(re.findall(f"^{name}=(.*)", text, re.MULTILINE)).split()


@functools.cache
def calls_of(name):
    if not name.startswith("@"):
        return {name}
    listed = subprocess.run(["systemd-analyze", "syscall-filter", name], capture_output=True, text=True, check=True)
    return {call for member in re.findall(r"^ +([@\w-]+)$", listed.stdout, re.MULTILINE) for call in calls_of(member)}


def traced(unit, folder):
    """Returns a command prefix that logs sockets and forbidden calls. The command keeps its process id.

    A unit without a filter forbids only calls outside @system-service, by its Protect settings.
    """
    if subprocess.run(["strace", "-o", folder / "probe", "true"], capture_output=True, check=False).returncode:
        pytest.skip("ptrace is not allowed here")
    allowed = {call for name in setting(unit, "SystemCallFilter") or ["@system-service"] for call in calls_of(name)}
    ignored = ",".join(f"?{call}" for call in sorted(allowed - {"socket"}))
    return ["strace", "-D", "-ff", "--seccomp-bpf", "-e", f"trace=!{ignored}", "-o", str(folder / f"{unit}.trace")]


def assert_allowed(unit, folder):
    log = "".join(path.read_text() for path in folder.glob(f"{unit}.trace.*"))
    assert set(re.findall(r"^(\w+)\(", log, re.MULTILINE)) == {"socket"}
    if families := setting(unit, "RestrictAddressFamilies"):
        assert set(re.findall(r"^socket\((\w+)", log, re.MULTILINE)) <= set(families)


class TracedCluster(Cluster):
    def _spawn(self, words):
        command = [*traced(words.split()[0], self._folder), sys.executable, "-P", "-m", "mrcore", *words.split()]
        self._processes.append(subprocess.Popen(command, cwd=self._folder, env=self._variables))


@pytest.mark.slow
@pytest.mark.parametrize("log", ["raft", pytest.param("pbft", marks=pytest.mark.soak)])
def test_coordinators_and_workers_use_only_system_calls_their_units_allow(tmp_path, log):
    (tmp_path / "text").write_text("a b a\n")
    with TracedCluster(tmp_path, log) as cluster:
        assert cluster.run("top 1 text --executor cluster").stdout == "a\t2\n"
    assert_allowed("coordinator", tmp_path)
    assert_allowed("worker", tmp_path)


@pytest.mark.slow
def test_the_service_uses_only_system_calls_its_unit_allows(tmp_path):
    prefix = traced("serve", tmp_path)
    again = f"import os, sys\nos.execvp('strace', [*{prefix!r}, sys.executable, '-P', '-m', 'mrcore', *sys.argv[1:]])"
    service = RunningService(tmp_path, code=again)
    try:
        job = service.submit()
        wait_for(lambda: service.get(f"jobs/{job}")["state"] == "succeeded")
    finally:
        service.close()
    assert_allowed("serve", tmp_path)


@pytest.mark.slow
def test_a_stream_stops_cleanly_and_is_not_restarted_after_a_usage_error(shell, tmp_path):
    shell.write("stream.py", STREAM)
    shell.write("log.csv", b"a\n1\n")
    words = ["stream", "run", "stream.py", "log.csv", "-o", "output", "--state", "state"]
    with shell.start(*words, prefix=traced("stream", tmp_path)) as stream:
        wait_for(lambda: stream.poll() is not None or any(shell.folder.glob("output/[!_]*/part-*")))
        stream.send_signal(signal.SIGTERM)
        _, errors = stream.communicate()
    assert str(stream.returncode) in ["0", *setting("stream", "SuccessExitStatus")], errors
    assert_allowed("stream", tmp_path)
    assert str(shell.run(*words, "--no-such-option").status) in setting("stream", "RestartPreventExitStatus")
    assert shell.gone(30)


def test_a_filter_that_kills_for_the_clock_query_is_survived(tmp_path):
    program = "from mrcore.distributed.raft.takeover import uncertainty; print(uncertainty().uncertainty_ns)"
    traced("coordinator", tmp_path)
    kill = ["-e", "trace=adjtimex,clock_adjtime", "-e", "inject=adjtimex,clock_adjtime:signal=SIGKILL"]
    filtered = "import mrcore.resources as r; r.has_syscall_filter = lambda: True; "
    command = ["strace", "-f", *kill, "-o", tmp_path / "log", sys.executable, "-P", "-c", filtered + program]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "250000000\n"
    assert "killed by SIGKILL" in (tmp_path / "log").read_text()
