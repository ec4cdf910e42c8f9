"""SIGTERM stops the streams of a Python program, which then ends by that signal, unless it has a handler of its own."""

import contextlib
import json
import os
import signal
import subprocess
import sys

import pytest
from failover_streams import Chain, Log, expected_counts, found_counts, submit
from watched_streams import until

from mrcore.storage.job_history.stream_records import find_record
from tests.stores import folder_store

PRELUDE = """
import os, signal, sys, time
import mrcore as mr
from failover_streams import Chain, clicks, counts, submit
from folder_store import FolderStore

mr.register_store("mine", FolderStore)
mr.configure_store("mine://", options={"top": os.path.abspath("store")})
URL = "mine://bucket/clicks/"
"""


@contextlib.contextmanager
def running(folder, program):
    """Runs a program, and yields its process once a stream has published rows."""
    Log(folder).send_clicks(250)
    env = os.environ | {
        "PYTHONPATH": os.pathsep.join([*filter(None, sys.path), os.path.dirname(folder_store.__file__)])
    }
    command = [sys.executable, "-P", "-c", PRELUDE + program]
    with subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE, text=True) as process:
        try:
            until(lambda: Chain(folder).rows() or process.poll() is not None)
            yield process
        finally:
            process.kill()


def terminated(process):
    """Sends SIGTERM twice, as timeout(1) does, and returns the exit status and the output."""
    process.terminate()
    process.terminate()
    return process.wait(), process.stdout.read()


PROGRAMS = {
    "waits": "submit('.', state=URL).wait(); print('went on', flush=True)",
    "sleeps": "submit('.', state=URL); time.sleep(600)",
    "has ended": "submit('.', state=URL)",
    "has two workers": "submit('.', state=URL, workers=2).wait()",
    "runs it itself": (
        "from mrcore.streaming.runner.handle import StreamHandle\n"
        "StreamHandle.start = lambda handle: handle\n"
        "submit('.', state=URL).wait(); print('went on', flush=True)"
    ),
}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("program", PROGRAMS.values(), ids=PROGRAMS)
def test_sigterm_releases_the_lease_and_then_ends_the_process(tmp_path, program):
    with running(tmp_path, program) as process:
        assert terminated(process) == (-signal.SIGTERM, "")
    assert json.loads((tmp_path / "store/bucket/clicks/leases/lease-1").read_text())["is_free"]


def test_all_streams_stop_and_the_next_run_resumes(tmp_path):
    program = """
os.mkdir("other")
other = submit("other", state="other/state")
other.begun_state()
submit(".", state="state").wait()
"""
    with running(tmp_path, program) as process:
        assert terminated(process)[0] == -signal.SIGTERM
    for state in ("state", "other/state"):
        assert find_record(os.fsencode(tmp_path / state)).outcome == "stopped"
    Log(tmp_path).send_clicks(100)
    submit(tmp_path, state=tmp_path / "state").drain()
    assert found_counts(tmp_path) == expected_counts(tmp_path)


@pytest.mark.parametrize("is_installed_first", [True, False])
def test_a_programs_own_handler_is_left_alone(tmp_path, is_installed_first):
    program = f"""
def own(number, frame):
    if callable(previous):
        previous(number, frame)
    arrived.append(number)

arrived = []
stream = None if {is_installed_first} else submit(".", state="state")
previous = signal.signal(signal.SIGTERM, own)
stream = stream or submit(".", state="state")
print("ready", flush=True)
while not arrived:
    time.sleep(0.01)
stream.cut()
stream.stop()
print(signal.getsignal(signal.SIGTERM) is own)
"""
    with running(tmp_path, program) as process:
        assert process.stdout.readline() == "ready\n"
        process.terminate()
        assert (process.wait(), process.stdout.read()) == (0, "True\n")


def test_a_stream_that_does_not_stop_delays_the_end_only_for_a_while(tmp_path):
    program = """
from mrcore.streaming.runner import termination
termination.GRACE_S = 0.1
submit(".", state="state")
hang = lambda *_: (print("hangs", flush=True), time.sleep(600))
clicks(".").submit(mr.ForEachEpoch(hang), state="hanging").wait()
"""
    with running(tmp_path, program) as process:
        assert process.stdout.readline() == "hangs\n"
        assert terminated(process)[0] == -signal.SIGTERM


def test_a_forked_child_ends_at_once_and_leaves_the_stream_running(tmp_path):
    program = """
import warnings
warnings.simplefilter("ignore", DeprecationWarning)
stream = submit(".", state="state")
stream.begun_state()
if not (child := os.fork()):
    time.sleep(600)
os.kill(child, signal.SIGTERM)
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), stream.drain().is_drained)
"""
    with running(tmp_path, program) as process:
        assert (process.wait(), process.stdout.read()) == (0, f"{-signal.SIGTERM} True\n")


def test_the_default_action_returns_with_the_end_of_the_last_stream(tmp_path):
    program = """
stream = submit(".", state="state")
stream.drain()
print(signal.getsignal(signal.SIGTERM).name)
os.mkdir("other")
stream = submit("other", state="other/state")
stream.cancel()
stream._done.wait()  # the main thread does not learn of the end
caught = next(line for line in open("/proc/self/status") if line.startswith("SigCgt"))
print(int(caught.split()[1], 16) >> (signal.SIGTERM - 1) & 1)
"""
    with running(tmp_path, program) as process:
        assert (process.wait(), process.stdout.read()) == (0, "SIG_DFL\n0\n")
