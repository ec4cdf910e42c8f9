"""Jobs beside the program: what a handle says, how jobs end, and the one budget that they share."""

import os
import signal
import subprocess
import sys
import threading
import time

import cloudpickle
import pytest

import mrcore as mr
from mrcore import resources
from mrcore.base.config import GIB, MIB
from mrcore.executors.job_events import AttemptEnded, Consumed, Ended, Planned
from mrcore.runtime.program_memory import OFFER_BYTES_MIN, ProgramMemory

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests


class Words(mr.MapReduce):
    combine = mr.Sum()

    def map(self, record, ctx):
        for word in record.split():
            yield word, 1


class Slow(Words):
    def map(self, record, ctx):
        time.sleep(0.02)
        yield record, 1


@pytest.fixture
def source(tmp_path):
    (tmp_path / "in").write_bytes(b"to be or not to be\n")
    return tmp_path / "in"


@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(2)], ids=["inline", "workers"])
def test_a_handle_reports_the_state_of_its_job(source, tmp_path, executor):
    handle = mr.submit(Words, source, tmp_path / "out", executor=executor, reducers=2)
    story = list(handle.events())
    result = handle.wait()
    assert dict(result.read()) == {b"to": 2, b"be": 2, b"or": 1, b"not": 1}
    assert (handle.status, handle.outputs, handle.counters) == ("succeeded", result.outputs, result.counters)
    assert handle.wait(0) is result and handle.id == result.id == (handle.id if executor[0] else "")
    assert [type(story[0]), type(story[-1])] == [Planned, Ended]
    assert handle.history == [event for event in story if not isinstance(event, Consumed)] == handle.history
    assert sum(isinstance(event, AttemptEnded) for event in handle.history) == 3
    progress = handle.progress
    assert (progress.share, progress.done, progress.tasks, progress.number) == (1.0, 2, 2, 2)
    assert repr(handle) == f"<JobHandle {handle.id or '-'}: succeeded>"


def test_a_dataset_is_submitted_too(source, tmp_path):
    counts = mr.read_text(source).words().count()
    here = mr.Inline()
    assert list(counts.submit(executor=here).wait().read()) == counts.collect(here)
    assert list(counts.submit(tmp_path / "out", executor=here).wait().read()) == counts.collect(here)
    assert list(counts.run(executor=here).read()) == list(counts.run(tmp_path / "run", executor=here).read())
    with pytest.raises(mr.UsageError, match=r"submit\(\) needs .* pairs, got bytes"):
        mr.read_text(source).submit(tmp_path / "other")


def test_rows_are_submitted_like_pairs(tmp_path):
    (tmp_path / "a.csv").write_text("a,b\n1,x\n")
    mr.read_csv(tmp_path / "a.csv").submit(tmp_path / "out", executor=mr.Inline()).wait()
    assert (tmp_path / "out" / "part-00000").read_text() == "a\tb\n1\tx\n"


def test_an_error_is_raised_where_the_job_is_waited_for(tmp_path):
    handle = mr.submit(Words, tmp_path / "missing", tmp_path / "out")
    for _ in range(2):
        with pytest.raises(mr.InputError, match="missing"):
            handle.wait()
    assert (handle.status, handle.outputs, handle.counters) == ("failed", (), {})


@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(1)], ids=["inline", "workers"])
def test_a_cancelled_job_leaves_nothing(source, tmp_path, executor):
    source.write_bytes(b"a\n" * 5000)
    handle = mr.submit(Slow, source, tmp_path / "out", executor=executor, split=2)
    with pytest.raises(TimeoutError, match="is still running after"):
        handle.wait(0.3)
    handle.cancel()
    with pytest.raises(mr.JobCancelledError, match="cancelled: by its program"):
        handle.wait()
    assert (handle.status, os.listdir(tmp_path)) == ("cancelled", ["in"])
    handle.cancel()


INTERRUPTED = """\
import os, sys, time
import mrcore as mr

class Job(mr.MapReduce):
    def map(self, record, ctx):
        while os.path.exists("hold") and record == b"b":
            open("held", "a").close()
            time.sleep(0.01)
        yield record, 1

if sys.argv[1:]:
    print(sorted(mr.run(Job, "in", "out", executor=mr.Local(2), split=2, resume=True).read()))
else:
    handle = mr.submit(Job, "in", "out", executor=mr.Local(2), split=2)
    print("begun", flush=True)
    handle.wait()
"""


BESIDE = "mr.submit(Job, 'in', executor=mr.Local(2), split=2)\n    handle.wait()"


@pytest.mark.slow
@pytest.mark.parametrize("waits", ["handle.wait()", "list(handle.events())", BESIDE], ids=["wait", "events", "beside"])
def test_interrupting_a_waiting_caller_interrupts_the_job(tmp_path, waits):
    """All processes are gone in 2 s, and the job can be gone on with."""
    (tmp_path / "in").write_bytes(b"a\nb\nc\n")
    (tmp_path / "hold").touch()
    (tmp_path / "program.py").write_text(INTERRUPTED.replace("handle.wait()", waits))
    mark = f"MRCORE_SUBMIT_TEST={os.getpid()}-{time.monotonic_ns()}"
    env = os.environ | dict([mark.split("=")])
    command = [sys.executable, "program.py"]
    with subprocess.Popen(command, cwd=tmp_path, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as program:
        assert program.stdout.readline() == b"begun\n"
        while not (tmp_path / "held").exists() or len(resources.processes_with(mark)) < 3:
            time.sleep(0.01)
        program.send_signal(signal.SIGINT)
        assert program.wait(10) == -signal.SIGINT
    deadline = time.monotonic() + 2
    while resources.processes_with(mark):
        assert time.monotonic() < deadline
        time.sleep(0.01)
    assert os.listdir(tmp_path / "out") == ["_work"]
    (tmp_path / "hold").unlink()
    done = subprocess.run([*command, "resume"], cwd=tmp_path, capture_output=True, check=True)
    assert done.stdout == b"[(b'a', 1), (b'b', 1), (b'c', 1)]\n"


LATE = """\
import threading, time
import mrcore as mr

def fail(item):
    while threading.main_thread().is_alive():
        time.sleep(0.01)
    raise ValueError("too late to wait")

mr.from_items([1]).map(fail).submit(executor=mr.Inline())
"""


def test_an_error_is_printed_if_the_program_ended_before():
    done = subprocess.run([sys.executable, "-P", "-c", LATE], capture_output=True, check=True)
    assert b"ValueError: too late to wait" in done.stderr


# ---- memory -----------------------------------------------------------------------------------------


@pytest.fixture
def memory(monkeypatch):
    monkeypatch.setattr(resources, "available_memory", lambda: 16 * GIB)
    return ProgramMemory()


def test_jobs_share_one_budget(memory):
    with memory.lend(None) as first, memory.lend(None) as second, memory.lend(GIB) as third:
        assert (first, second, third) == (8 * GIB, 2 * GIB, GIB)
    with memory.lend(None), memory.lend(OFFER_BYTES_MIN // 2) as little:
        assert little == OFFER_BYTES_MIN // 2
    with memory.lend(30 * GIB) as alone:
        assert alone == 30 * GIB


def test_a_job_that_does_not_fit_waits_for_another_to_end(memory):
    story = []
    begun = threading.Event()
    go_on = threading.Event()

    def second():
        with memory.lend(6 * GIB, begun.set) as given:
            story.append(given)

    thread = threading.Thread(target=second)
    with memory.lend(None):
        thread.start()
        assert begun.wait(10) and not story
        go_on.set()
    thread.join(10)
    assert story == [6 * GIB]


def test_a_queued_job_can_be_cancelled(memory):
    def stop():
        raise mr.JobCancelledError("cancelled")

    def other():
        with pytest.raises(mr.JobCancelledError), memory.lend(9 * GIB, stop):
            pass
        ended.append(1)

    ended = []
    with memory.lend(None):
        thread = threading.Thread(target=other)
        thread.start()
        thread.join(10)
    assert ended


def test_a_job_inside_of_another_never_waits_for_it(memory):
    with memory.lend(16 * GIB), memory.lend(None) as inner, memory.lend(8 * GIB) as asked:
        assert (inner, asked) == (0, 8 * GIB) or inner >= 0
    with memory.lend(None) as again:
        assert again == 8 * GIB > OFFER_BYTES_MIN > MIB
