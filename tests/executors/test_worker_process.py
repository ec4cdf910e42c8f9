"""Worker processes as their parent sees them: started clean, found dead, killed with all that they started."""

import os
import select
import signal
import subprocess
import sys
import time

import pytest
from descriptors import none_left_open
from each import each

from mrcore import resources
from mrcore.engine.record_page import RecordPage
from mrcore.errors import MrcoreError, UsageError
from mrcore.executors import worker_process
from mrcore.executors.attach import FREE, Attach
from mrcore.executors.worker_process import WorkerProcess, check_not_worker, shown_signal, start_error
from mrcore.net.unix_socket import listen


@pytest.fixture
def process():
    made = WorkerProcess()
    yield made
    made.close()
    assert made.pid not in resources.children(os.getpid())


def wait(condition, seconds=10):
    """Waits until something is so."""
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "it never is"
        time.sleep(0.005)


def is_ready(process):
    """Whether it has set its signals: it takes no notice of Ctrl-C."""
    with open(f"/proc/{process.pid}/status") as file:
        words = dict(line.split(":", 1) for line in file)
    return not int(words["SigBlk"], 16) and int(words["SigCgt"], 16) >> (signal.SIGCONT - 1) & 1


def attach(folder, process):
    process.attach(Attach(folder, folder, b"t" * 32, "w1", 1, 1 << 20, None, 1, b"", os.getcwdb()))


def test_a_worker_lives_until_it_is_closed(process):
    assert process.is_alive()
    assert process.pid in resources.children(os.getpid())
    process.close()
    process.close()
    assert not os.path.exists(f"/proc/{process.pid}")


def test_a_worker_does_not_know_the_cluster_token(monkeypatch):
    monkeypatch.setenv("MRCORE_TOKEN", "mrcore-join-")
    monkeypatch.setenv("MRCORE_TOKEN_FILE", "a name")
    made = WorkerProcess()
    wait(lambda: is_ready(made))
    with open(f"/proc/{made.pid}/environ", "rb") as file:
        names = [variable.partition(b"=")[0] for variable in file.read().split(b"\0")]
    made.close()
    assert (b"MRCORE_TOKEN_FILE" in names, b"MRCORE_TOKEN" in names) == (True, False)


def test_a_worker_exits_when_its_parent_closes_the_socket(process):
    wait(lambda: is_ready(process))
    process.control.close()
    wait(lambda: not process.is_alive())
    assert process.describe_exit().startswith("exit status 0")


@pytest.mark.parametrize(
    ("number", "said"),
    [
        (signal.SIGKILL, "killed by SIGKILL: the system may be out of memory: lower -j"),
        (signal.SIGSEGV, "killed by SIGSEGV: see the job's log"),
        (signal.SIGRTMIN + 2, f"killed by signal {signal.SIGRTMIN + 2}: see the job's log"),
    ],
)
def test_a_worker_exit_is_detected_and_explained(process, number, said):
    wait(lambda: is_ready(process))
    os.kill(process.pid, number)
    assert select.select([process.pidfd], [], [], 10)[0]
    assert select.select([process.control], [], [], 10)[0]
    assert process.control.recv(1) == b""
    wait(lambda: not process.is_alive())
    assert process.describe_exit() == said


@pytest.mark.sampled(4)
@pytest.mark.parametrize("ready", [False, True])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_signals_to_the_whole_group_are_the_coordinators_to_handle(process, tmp_path, number, ready):
    if ready:
        wait(lambda: is_ready(process))
    os.kill(process.pid, number)
    wait(lambda: is_ready(process))
    os.kill(process.pid, number)
    folder = os.fsencode(tmp_path)
    with listen(folder) as listener:
        attach(folder, process)
        assert select.select([listener], [], [], 10)[0]
    assert process.is_alive()


def test_a_worker_is_free_again_when_its_coordinator_releases_it(process, tmp_path):
    folder = os.fsencode(tmp_path)
    process.control.setblocking(True)
    process.control.settimeout(10)
    with listen(folder) as listener:
        attach(folder, process)
        assert select.select([listener], [], [], 10)[0]
        listener.accept()[0].close()  # before the handshake: no coordinator of its own
        assert process.control.recv(len(FREE)) in (FREE, b"")


def test_a_suspended_worker_is_detected(process):
    assert not process.is_stopped()
    os.kill(process.pid, signal.SIGSTOP)
    wait(process.is_stopped)
    assert process.is_alive()
    process.close()
    assert not os.path.exists(f"/proc/{process.pid}")


def test_the_record_page_of_a_dead_worker_can_be_read(process):
    assert process.record() is None
    RecordPage(process._channel.page).open(b"/data/in", 17)
    process.kill()
    assert process.record() == (b"/data/in", 17)


def test_a_worker_inherits_its_sockets_and_the_standard_three_and_nothing_else(process, tmp_path):
    with open(tmp_path / "open", "w"):
        other = WorkerProcess()
        try:
            wait(lambda: is_ready(other))
            links = [os.readlink(f"/proc/{other.pid}/fd/{fd}") for fd in os.listdir(f"/proc/{other.pid}/fd")]
        finally:
            other.close()
    assert str(tmp_path / "open") not in links
    assert sum(link.startswith("socket:") for link in links) == 1


def test_a_module_in_the_current_directory_cannot_pose_as_ours(tmp_path, monkeypatch):
    for name in ("mrcore", "msgspec", "socket"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('posed')")
    monkeypatch.chdir(tmp_path)
    made = WorkerProcess()
    try:
        wait(lambda: is_ready(made))
        assert made.is_alive()
    finally:
        made.close()


def test_a_worker_start_that_lacks_resources_leaks_no_descriptor(monkeypatch):
    def refuse(*args, **options):
        raise BlockingIOError(11, "Resource temporarily unavailable")

    monkeypatch.setattr(os, "posix_spawn", refuse)
    with none_left_open(), pytest.raises(BlockingIOError) as error:
        WorkerProcess()
    said = start_error(error.value)
    assert type(said) is MrcoreError
    assert "worker process" in str(said) and "temporarily unavailable" in str(said) and "lower -j" in str(said)


@pytest.mark.parametrize("marked_as", ["maker", "clone"])
def test_a_clone_that_its_dead_parent_never_reported_is_killed(process, marked_as):
    """A clone has the mark of its maker, until it takes its own."""
    channel = worker_process.WorkerChannel()
    mark = {"maker": process._channel.mark, "clone": channel.mark}[marked_as]
    untold = subprocess.Popen(["sleep", "60"], env={**os.environ, worker_process.MARK_VARIABLE: mark})
    process.kill()
    process.kill_clone(channel)
    channel.close()
    assert not os.path.exists(f"/proc/{untold.pid}")
    untold.wait()


@pytest.mark.parametrize("gone", ["_memory_file", "pidfd_open"])
def test_a_worker_runs_without_shared_pages_or_process_descriptors(monkeypatch, gone):
    monkeypatch.setattr(worker_process, gone, lambda *args: -1)
    made = WorkerProcess()
    try:
        wait(lambda: is_ready(made))
        assert made.record() is None
        os.kill(made.pid, signal.SIGKILL)
        wait(lambda: not made.is_alive())
    finally:
        made.close()


def test_a_worker_with_an_unexpected_parent_exits_at_once():
    command = [sys.executable, "-P", "-m", "mrcore.executors.worker", "0", "-1", "1", "0"]
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=20, check=False, env=env)
    assert (done.returncode, done.stdout, done.stderr) == (0, b"", b"")


def test_a_worker_starts_no_workers(monkeypatch):
    check_not_worker()

    class Spec:
        name = "mrcore.executors.worker"

    monkeypatch.setattr(sys.modules["__main__"], "__spec__", Spec())
    with pytest.raises(UsageError, match='start jobs under if __name__ == "__main__":'):
        check_not_worker()


@each(("number", "name"), [(9, "SIGKILL"), (64, "SIGRTMAX"), (40, "signal 40")])
def test_signals_have_names_or_numbers(number, name):
    assert shown_signal(number) == name
