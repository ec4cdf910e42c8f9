"""Programs and processes that users' functions start: they inherit nothing of ours, and end with the job."""

import contextlib
import os
import signal
import subprocess
import sys
import time

import cloudpickle
import pytest

import mrcore as mr
from mrcore import resources

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers need not find these tests

EATER = """
import os, subprocess, sys
import mrcore as mr
class Job(mr.MapReduce):
    combine = mr.Sum()
    def map(self, record, ctx):
        if record == b"1":
            START
        yield "lines", 1
"""
READERS = {
    "subprocess": 'subprocess.run(["cat"], stdout=subprocess.DEVNULL)',
    "system": 'os.system("cat > /dev/null")',
    "fork": "pid = os.fork()\n            if not pid: os.read(0, 1 << 20); os._exit(0)\n            os.waitpid(pid, 0)",
    "spawn": 'os.waitpid(os.posix_spawn("/bin/cat", ["cat"], {}), 0)',
    "itself": "sys.stdin.read()",
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reader", "workers"), [("subprocess", 1), ("system", 0), ("fork", 0), ("fork", 1), ("spawn", 1), ("itself", 0)]
)
def test_a_program_reads_nothing_of_a_streamed_input(shell, reader, workers):
    shell.write("job.py", EATER.replace("START", READERS[reader]).encode())
    lines = b"".join(b"%d\n" % number for number in range(60_000))
    done = shell.run("run", "job.py", "-j", str(workers), stdin_bytes=lines)
    assert (done.status, done.out, done.err) == (0, b"lines\t60000\n", b"")


def test_a_program_that_is_started_while_the_job_is_loaded_reads_nothing_either(shell):
    shell.write("job.py", b"import os; os.system('cat > /dev/null')\n" + EATER.replace("START", "pass").encode())
    assert shell.run("run", "job.py", stdin_bytes=b"1\n2\n").out == b"lines\t2\n"


@pytest.mark.slow
def test_a_redirected_file_is_read_whole_under_every_name(shell):
    shell.write("job.py", EATER.replace("START", READERS["subprocess"]).encode())
    shell.write("in", b"1\n2\n3\n")

    def run(*args):
        with open(shell.folder / "in", "rb") as file:
            return shell.run(*args, stdin=file).out

    for name in ("-", "/dev/stdin", "/dev/fd/0"):
        for workers in ("0", "1"):
            assert run("run", "job.py", name, "-j", workers) == b"lines\t3\n", name
    assert run("wordcount", "/dev/stdin", "-j", "1") == b"1\t1\n2\t1\n3\t1\n"


@pytest.mark.slow
def test_a_function_without_a_stream_has_no_terminal_and_no_pipe_of_ours(shell):
    job = EATER.replace('yield "lines", 1', "yield os.readlink('/proc/self/fd/0'), 1").replace("START", "pass")
    shell.write("job.py", job.encode())
    shell.write("in", b"1\n")
    for workers in ("0", "1"):
        assert shell.run("run", "job.py", "in", "-j", workers, stdin_bytes=b"not for it").out == b"/dev/null\t1\n"


@pytest.mark.slow
def test_an_inline_job_restores_the_standard_input_of_its_program(shell):
    shell.write(
        "script.py",
        b"""
import os, sys
import mrcore as mr
def f(line):
    os.system("cat > /dev/null")
    return line
print(mr.read_text("-").map(f).collect(mr.Inline()), os.readlink("/proc/self/fd/0").startswith("pipe:"))
""",
    )
    done = shell.sh(f"printf '1\\n2\\n' | {sys.executable} script.py")
    assert (done.out, done.err) == (b"[b'1', b'2'] True\n", b"")


def descriptors_of_a_program(_):
    """What a program that inherits all that may be inherited has open, beside the three and its own folder's."""
    done = subprocess.run(["ls", "-l", "/proc/self/fd"], close_fds=False, capture_output=True, check=True)
    out = done.stdout.decode()
    links = [line.removesuffix(" (deleted)").split()[-3:] for line in out.splitlines() if "->" in line]
    return [link for number, _, link in links if int(number) > 2 and not link.endswith("/fd")]


@pytest.mark.parametrize("executor", [mr.Local(workers=1), mr.Inline()], ids=["worker", "inline"])
def test_a_program_that_inherits_descriptors_has_none_of_ours(executor):
    before = descriptors_of_a_program(0)  # those that the tests' own runner lets through
    assert set(mr.from_items([1]).map(descriptors_of_a_program).collect(executor)[0]) <= set(before)


def ends_by(number):
    """How a program ends that is sent a signal, and whether any is blocked or ignored there."""
    with open("/proc/self/status") as file:
        ignored = next(line for line in file if line.startswith("SigIgn:"))
    with subprocess.Popen(["sleep", "20"]) as child:
        child.send_signal(number)
        try:
            return child.wait(10), int(ignored.split()[1], 16) >> (number - 1) & 1
        except subprocess.TimeoutExpired:
            child.kill()
            return "not at all", 1


def fork_ends_by(number):
    """The same of a process that is forked, sent the signal at once."""
    pid = os.fork()
    if not pid:
        time.sleep(20)
        os._exit(3)
    os.kill(pid, number)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), 0


def fork_of_a_thread_ends_by(number):
    """The same of one that a thread forks which ends before it."""
    import threading

    pids = []

    def fork():
        pid = os.fork()
        if not pid:
            time.sleep(20)
            os._exit(3)
        pids.append(pid)

    thread = threading.Thread(target=fork)
    thread.start()
    thread.join()
    time.sleep(0.02)
    assert os.waitpid(pids[0], os.WNOHANG) == (0, 0), "it does not end with the thread"
    os.kill(pids[0], number)
    return os.waitstatus_to_exitcode(os.waitpid(pids[0], 0)[1]), 0


@pytest.mark.parametrize("start", [ends_by, fork_ends_by, fork_of_a_thread_ends_by])
def test_subprocesses_of_a_function_can_be_ended_by_signals(start):
    numbers = [signal.SIGTERM, signal.SIGHUP]
    assert mr.from_items(numbers).map(start).collect(mr.Local(workers=1)) == [(-n, 0) for n in numbers]


@pytest.mark.slow
@pytest.mark.parametrize(("method", "workers"), [("fork", "0"), ("fork", "1"), ("spawn", "0"), ("spawn", "1")])
def test_a_pool_in_a_function_shuts_down_silently(shell, method, workers):
    shell.write(
        "job.py",
        b"""
import multiprocessing, time
import mrcore as mr
class Job(mr.MapReduce):
    def map(self, record, ctx):
        with multiprocessing.get_context("%s").Pool(2) as pool:
            for first in pool.imap_unordered(time.sleep, [0, 20]):
                break
        yield record, 1
"""
        % method.encode(),
    )
    shell.write("in", b"a\n")
    done = shell.run("run", "job.py", "in", "-j", workers)
    assert (done.status, done.out, done.err) == (0, b"a\t1\n", b"")
    assert done.seconds < 20


DAEMON = """
import os, subprocess, time
import mrcore as mr
class Job(mr.MapReduce):
    def map(self, record, ctx):
        START
        while not os.path.exists("pid"):
            time.sleep(0.005)
        END
        yield record, 1
"""
SLEEPER = "sh -c 'echo $$ > pid.new; mv pid.new pid; exec sleep 30' > /dev/null 2>&1 &"
DAEMONS = {
    "setsid": f'subprocess.run("setsid {SLEEPER}", shell=True)',
    "no environment": f'subprocess.run("env -i setsid {SLEEPER}", shell=True)',
    "forked twice": """
        if not os.fork():
            os.setsid()
            if not os.fork():
                with open("pid.new", "w") as file: file.write(str(os.getpid()))
                os.rename("pid.new", "pid")
                time.sleep(30)
            os._exit(0)
        os.wait()""",
}


def ended(shell, seconds=5):
    """Whether the daemon has ended: now, or very soon."""
    pid = int((shell.folder / "pid").read_text())
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            with open(f"/proc/{pid}/stat") as file:
                if file.read().rpartition(")")[2].split()[0] in "ZX":
                    return True
        except OSError:
            return True
        time.sleep(0.01)
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)
    return False


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("daemon", "workers"),
    [("setsid", "1"), ("no environment", "1"), ("forked twice", "1"), ("forked twice", "0"), ("setsid", "0")],
)
def test_a_daemon_ends_with_the_job(shell, daemon, workers):
    shell.write("job.py", DAEMON.replace("START", DAEMONS[daemon]).replace("END", "pass").encode())
    shell.write("in", b"a\n")
    done = shell.run("run", "job.py", "in", "-j", workers)
    assert (done.status, done.out, done.err) == (0, b"a\t1\n", b"")
    assert ended(shell, 0.2)


@pytest.mark.slow
@pytest.mark.parametrize("how", ["os._exit(3)", "raise ValueError", "os.kill(os.getpid(), 9)"])
def test_a_daemon_of_a_worker_that_fails_ends_with_the_job(shell, how):
    shell.write("job.py", DAEMON.replace("START", DAEMONS["no environment"]).replace("END", how).encode())
    shell.write("in", b"a\n")
    assert shell.run("run", "job.py", "in", "-j", "1", "--max-attempts", "1").status == 1
    assert ended(shell, 0.2)


@pytest.mark.slow
@pytest.mark.parametrize("stop_worker", [False, True])
def test_a_daemon_ends_when_the_command_is_killed(shell, stop_worker):
    """Its worker ends it, and may be in native code, or stopped."""
    slow = "ctx.status('now'); sum(range(10**9))"
    shell.write("job.py", DAEMON.replace("START", DAEMONS["no environment"]).replace("END", slow).encode())
    shell.write("in", b"a\n")
    with shell.start("run", "job.py", "in", "-j", "1") as process:
        end = time.monotonic() + 30
        while not (shell.folder / "pid").exists() and time.monotonic() < end:
            time.sleep(0.01)
        if stop_worker:
            for pid in shell.processes():
                if pid != process.pid:
                    os.kill(pid, signal.SIGSTOP)
        process.kill()
        process.wait()
    assert ended(shell)
    assert shell.gone()
    shell.sh("rm -r ../tmp/*")


def test_a_daemon_ends_with_its_job_while_the_program_keeps_running(tmp_path):
    def start(_):
        subprocess.run(f"cd {tmp_path}; setsid {SLEEPER}", shell=True, check=True)
        while not (tmp_path / "pid").exists():
            time.sleep(0.005)
        return 1

    assert mr.from_items([1]).map(start).collect(mr.Local(workers=1)) == [1]
    pid = int((tmp_path / "pid").read_text())
    end = time.monotonic() + 5
    while resources.process_state(pid) not in ("Z", ""):
        assert time.monotonic() < end
        time.sleep(0.005)


def test_children_that_a_program_had_are_left_alone_by_inline():
    with subprocess.Popen(["sleep", "30"]) as child:
        assert mr.from_items([1]).map(lambda x: x).collect(mr.Inline()) == [1]
        assert mr.from_items([1]).map(lambda x: x).collect(mr.Local(workers=1)) == [1]
        assert child.poll() is None
        child.kill()


def test_children_that_a_shell_had_before_it_became_the_command_are_left_alone(shell):
    shell.write("job.py", EATER.replace("START", "pass").encode())
    shell.write("in", b"2\n")
    done = shell.sh(f"exec {sys.executable} -P -m mrcore run job.py in -j 0 > >(sleep 0.3; cat > out; touch done)")
    assert done.status == 0
    end = time.monotonic() + 10
    while not (shell.folder / "done").exists():
        assert time.monotonic() < end
        time.sleep(0.01)
    assert (shell.folder / "out").read_bytes() == b"lines\t1\n"
    assert shell.gone(), "and its shell"
