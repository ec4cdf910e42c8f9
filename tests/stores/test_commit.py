"""Outputs in a store under faults: killed, stopped and competing drivers, lost answers, refusals and interrupts."""

import contextlib
import itertools
import os
import queue
import shutil
import signal
from typing import ClassVar

import pytest

from mrcore import resources
from tests.stores.store_jobs import (
    QUICK_LEASE,
    Running,
    is_copy,
    is_delete,
    is_upload,
    local,
    puts,
    python,
    rows,
    stored,
    succeed,
    without_leases,
)

PATIENCE_S = 60


class Job:
    """A job that writes two parts to ``out`` through the proxy. Its old output has three, of which two are as large."""

    _outputs: ClassVar = {}  # of local runs
    workers = 1

    def __init__(self, shell, minio, proxy):
        self.shell = shell
        self.minio = minio
        self.proxy = proxy
        shell.env |= minio.env | {"AWS_ENDPOINT_URL": proxy.endpoint}
        shell.write("quick.py", QUICK_LEASE.encode())
        for name, files in {"new": 2, "old": 3}.items():
            (shell.folder / name).mkdir()
            for number in range(files):
                shell.write(f"{name}/{number}.csv", rows(30, (1000 if name == "new" else 2000) + 100 * number))
            if name not in self._outputs:
                succeed(shell, *self.words(name, f"{name}-output"))
                self._outputs[name] = local(shell.folder / f"{name}-output")
        self.new = self._outputs["new"]
        self.old = self._outputs["old"]
        assert len(self.new) == 4 and len(self.old) == 5
        self.begin()

    def begin(self, *, has_old=False):
        """Moves to a new prefix."""
        self.server = self.minio.fresh()
        self.url = f"{self.server.url}/out"
        for name, content in self.old.items() if has_old else ():
            self.server.put(f"out/{name}", content)

    def words(self, source="new", output=""):
        how = "--split", "file", "-R", "3" if source == "old" else "2", "-j", str(self.workers)
        return "run", "quick.py:job", source, *how, "-o", output or self.url

    def run(self, *more, source="new"):
        return self.shell.run(*self.words(source), *more)

    def start(self, *more, **variables):
        return Running(self.shell, *self.words(), *more, **variables)

    def signalled(self, number, *more, moment="before", **which):
        """Runs it, and sends a signal at a request, which then gets no answer."""
        started = queue.SimpleQueue()
        rule = getattr(self.proxy, moment)(lambda request: started.get().signal(number), **which)
        held = self.proxy.stall(**which) if moment == "before" else rule
        with self.start(*more) as running:
            started.put(running)
            done = running.wait()
        rule.release()
        held.release()
        assert self.shell.gone(PATIENCE_S)
        return done

    def output(self):
        return stored(self.server, "out")

    def finish(self, *more):
        done = self.run(*more)
        assert done.status == 0, done
        assert without_leases(self.output()) == self.new
        assert os.listdir(self.shell.tmp) == []

    def lose_journal(self):
        for path in self.shell.tmp.iterdir():
            shutil.rmtree(path)


@pytest.fixture
def job(shell, minio, proxy):
    return Job(shell, minio, proxy)


@pytest.fixture
def inline(job):
    """The same without a worker process, which costs as much as all the rest."""
    job.workers = 0


def changes(request):
    return request.method not in ("GET", "HEAD")


# ---- kills --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("has_old", "is_elsewhere", "first", "stride"),
    [
        (True, False, 6, 8),
        (False, True, 7, 8),
        *[pytest.param(*case, 0, 1, marks=pytest.mark.soak) for case in itertools.product((False, True), repeat=2)],
    ],
)
def test_a_driver_that_is_killed_after_any_change_is_resumed(job, has_old, is_elsewhere, first, stride):
    for skip in itertools.count(first, stride):
        job.begin(has_old=has_old)
        done = job.signalled(
            signal.SIGKILL, *(["--overwrite"] if has_old else []), moment="after", when=changes, skip=skip
        )
        if done.status == 0:
            break
        assert done.status == -signal.SIGKILL, done
        found = job.output()
        visible = {name: content for name, content in found.items() if not name.startswith("_work/")}
        assert "_SUCCESS" not in found or visible in (job.old, job.new)
        if is_elsewhere:
            job.lose_journal()
        if visible == job.old and not any(name.endswith("job.tmp") for name in found):  # it had not begun
            assert job.run("--resume").failed(4, "cannot resume", "--overwrite")
            job.finish("--overwrite")
        else:
            job.finish("--resume")
    assert skip > 8 and job.output() == job.new


def test_a_resumed_job_uploads_only_what_is_missing_also_after_several_kills(job):
    job.signalled(signal.SIGKILL, moment="after", when=puts("job.tmp"))
    job.signalled(signal.SIGKILL, "--resume", when=is_copy)
    job.proxy.reset()
    job.finish("--resume")
    assert not any(map(is_upload, job.proxy.requests)) and job.output() == job.new


@pytest.mark.usefixtures("inline")
def test_a_job_that_was_killed_while_it_cleaned_up_is_complete(job):
    job.signalled(signal.SIGKILL, moment="after", when=puts("_SUCCESS"))
    job.lose_journal()
    job.proxy.reset()
    job.finish("--resume")
    assert not any(is_upload(request) or is_copy(request) for request in job.proxy.requests)


def test_an_old_part_of_the_same_size_does_not_stand_for_a_lost_one(job):
    job.begin(has_old=True)
    job.signalled(signal.SIGKILL, "--overwrite", moment="after", when=puts("manifest.tmp"))
    for key in job.server.keys("out/_work/"):
        if not key.endswith(("job.tmp", "manifest.tmp", "lease-1")):
            job.server.delete(key)
    assert job.run("--resume").failed(4, "an uploaded part is missing", "--overwrite")
    job.finish("--overwrite")


@pytest.mark.usefixtures("inline")
def test_readers_refuse_a_half_replaced_output_also_after_another_job_has_failed(job):
    job.begin(has_old=True)
    job.signalled(signal.SIGKILL, "--overwrite", moment="after", when=is_delete, skip=3)  # after the probes
    assert "_SUCCESS" not in job.output()
    rule = job.proxy.answer(403, "AccessDenied", when=is_upload, times=None)
    assert job.run("--overwrite").failed(4, "403")
    rule.release()
    assert job.shell.run("convert", job.url).failed(3, "unfinished job", "--resume")
    assert job.run().failed(4, "has not finished", "--resume")
    job.finish("--resume")


@pytest.mark.soak  # test_executors.py kills one, too
def test_a_worker_that_is_killed_in_an_upload_leaves_no_part(job):
    held = job.proxy.stall(when=is_upload)
    with job.start() as running:
        assert held.fired.wait(PATIENCE_S)
        workers = resources.children(running.pid)
        for pid in [child for parent in workers for child in resources.children(parent)] or workers:
            os.kill(pid, signal.SIGKILL)
        assert running.wait().status == 0, running.wait()
    assert job.output() == job.new and sum(map(is_upload, job.proxy.requests)) > 2


# ---- faults of the store ------------------------------------------------------------------------


@pytest.mark.parametrize("fault", ["lost answer", pytest.param("503", marks=pytest.mark.soak)])
@pytest.mark.usefixtures("inline")
def test_each_request_may_fail_once(job, fault):
    job.begin(has_old=True)
    seen = set()

    def is_first(request):
        kind = request.method, request.path, request.query.get("prefix"), request.headers.get("content-md5")
        return (changes(request) or fault == "503") and kind not in seen and not seen.add(kind)

    which = {"when": is_first, "times": None}
    rule = job.proxy.answer(503, "SlowDown", **which) if fault == "503" else job.proxy.lose_answer(**which)
    job.finish("--overwrite")
    assert rule.hits > 10 and job.output() == job.new


def test_a_refused_upload_is_one_line_and_is_not_tried_again(job):
    job.begin(has_old=True)
    job.proxy.answer(403, "AccessDenied", when=is_upload, times=None)
    assert job.run("--overwrite").failed(4, f"cannot write: {job.url}", "403 AccessDenied", "mrcore doctor")
    assert sum(map(is_upload, job.proxy.requests)) <= 2  # one for each task
    assert job.output() == job.old


def test_a_commit_that_fails_says_how_to_finish_it(job):
    job.begin(has_old=True)
    rule = job.proxy.answer(403, "AccessDenied", when=is_copy, times=None)
    assert job.run("--overwrite").failed(4, "403 AccessDenied", "--resume")
    rule.release()
    job.proxy.reset()
    job.finish("--resume")
    assert not any(map(is_upload, job.proxy.requests))


SEVERAL = """\
import sys, mrcore as mr
rows, url, how = mr.read_csv("new"), sys.argv[1], {sys.argv[2]: True, "run": False}
sinks = [rows.write_csv(place, **how) for place in ("here", f"{url}/main", f"{url}/other")]
try:
    mr.run(sinks, executor=mr.Local(workers=1))
except mr.MrcoreError as error:
    print(error)
"""


def test_a_failed_commit_of_several_outputs_is_resumed(job):
    rule = job.proxy.answer(403, "AccessDenied", when=puts("main/_SUCCESS"), times=None)
    assert "resume=True" in python(job.shell, SEVERAL, job.server.url, "overwrite")
    rule.release()
    assert python(job.shell, SEVERAL, job.server.url, "resume") == ""
    assert stored(job.server, "main") == stored(job.server, "other") == local(job.shell.folder / "here") != {}


WITH_AN_OBJECT = """\
import sys, mrcore as mr
rows = mr.read_csv("new")
mr.run([rows.write_csv("here", run=False), rows.write_csv(sys.argv[1], run=False)])
"""


def test_a_directory_is_complete_only_after_the_single_object_of_its_job(job):
    seen = []
    job.proxy.before(lambda _: seen.append((job.shell.folder / "here/_SUCCESS").exists()), when=puts("one.csv"))
    python(job.shell, WITH_AN_OBJECT, f"{job.server.url}/one.csv")
    assert seen == [False] and job.server.keys() == ["one.csv"]


# ---- several jobs -------------------------------------------------------------------------------


@pytest.mark.parametrize("flags", [pytest.param((), marks=pytest.mark.soak), ("--resume",)])
@pytest.mark.usefixtures("inline")
def test_of_sixteen_jobs_for_one_prefix_one_wins(job, flags):
    gate = job.proxy.stall(when=puts("lease-1"), times=16)
    arrived = queue.SimpleQueue()
    job.proxy.after(arrived.put, when=puts("lease-1"), times=None)
    winner = job.proxy.stall(when=puts("job.tmp"))
    machines = [job.shell.folder / f"machine-{number}" for number in range(16)]
    with contextlib.ExitStack() as stack:
        jobs = []
        for tmp in machines:
            tmp.mkdir()
            jobs.append(stack.enter_context(job.start(*flags, TMPDIR=str(tmp))))
        while gate.hits < 16:
            gate.released.wait(0.01)
        gate.release()
        for _ in range(17):  # the winner asks twice
            arrived.get(timeout=PATIENCE_S)
        winner.release()
        ends = sorted(one.wait() for one in jobs)
    assert ends[0].status == 0 and all(done.failed(4, "another job is writing there") for done in ends[1:])
    assert job.output() == job.new and not any(os.listdir(tmp) for tmp in machines)


@pytest.mark.usefixtures("inline")
def test_a_lease_that_is_renewed_is_not_taken_over(job):
    job.shell.write("quick.py", QUICK_LEASE.replace("600, 0.02", "0.02, 600").encode())
    held = job.proxy.stall(when=is_upload)
    with job.start() as first:
        assert held.fired.wait(PATIENCE_S)
        job.shell.write("quick.py", QUICK_LEASE.replace("600, 0.02", "600, 600").encode())  # the others wait silently
        assert job.run("--overwrite").failed(4, "another job is writing there")
        assert job.run("--overwrite", "--tmp", ".").failed(4, "another job is writing there")
        held.release()
        assert first.wait().status == 0
    assert job.output() == job.new


@pytest.mark.parametrize(
    "where",
    [*[pytest.param(where, marks=pytest.mark.soak) for where in (is_upload, puts("manifest.tmp"))], is_copy],
    ids=["task", "commit", "copy"],
)
@pytest.mark.usefixtures("inline")
def test_a_stopped_driver_that_wakes_after_a_takeover_changes_nothing(job, where):
    held = job.proxy.stall(when=where)
    with job.start() as first:
        assert held.fired.wait(PATIENCE_S)
        first.signal(signal.SIGSTOP)
        for _ in range(2):
            assert job.run("--overwrite", "--tmp", ".", source="old").status == 0
        held.release()
        first.signal(signal.SIGCONT)
        assert first.wait().failed(4, "another job has taken over")
    assert without_leases(job.output()) == job.old


@pytest.mark.usefixtures("inline")
def test_a_job_whose_prefix_was_deleted_leaves_the_next_job_alone(job):
    first_held = job.proxy.stall(when=is_upload)
    with job.start() as first:
        assert first_held.fired.wait(PATIENCE_S)
        for key in job.server.keys("out"):
            job.server.delete(key)
        second_held = job.proxy.stall(when=puts("manifest.tmp"))
        with Running(job.shell, *job.words("old"), "--tmp", ".") as second:
            assert second_held.fired.wait(PATIENCE_S)
            first_held.release()
            assert first.wait().failed(4, "another job has taken over")
            second_held.release()
            assert second.wait().status == 0, second.wait()
    assert job.output() == job.old


def test_a_store_that_ignores_conditions_is_refused_unless_there_is_one_writer(shell, rclone_s3):
    server = rclone_s3.fresh()
    shell.env |= server.env
    shell.write("job.py", b"import mrcore as mr\njob = lambda inputs: mr.read_text(inputs).map(lambda _: 1 / 0)")
    shell.write("in.csv", rows(30))
    for flags in (), ("--resume",):
        done = shell.run("run", "job.py:job", "in.csv", "-o", f"{server.url}/out", *flags)
        assert done.failed(4, "ignores conditional writes", "only_writer")
        assert server.keys() == os.listdir(shell.tmp) == []
    for output in "out", f"{server.url}/out", f"{server.url}/out":
        succeed(shell, "convert", "in.csv", "-o", output, "--overwrite", "--store", f"{server.url},only_writer")
    assert stored(server, "out") == local(shell.folder / "out")


# ---- interrupts ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("number", "where"),
    [
        pytest.param(signal.SIGINT, None, marks=pytest.mark.soak),
        (signal.SIGTERM, puts("lease-1")),
        pytest.param(signal.SIGINT, is_upload, marks=pytest.mark.soak),
        (signal.SIGTERM, is_copy),
    ],
    ids=["listing", "lease", "task", "commit"],
)
def test_a_signal_ends_a_stalled_request_and_the_job_is_resumed(job, number, where):
    done = job.signalled(number, "--store", f"{job.url},read_timeout=600", when=where)
    assert done.status == 128 + number and done.err.count(b"\n") == 1, done
    assert (b"--resume" in done.err) == (where in (is_upload, is_copy)) == bool(job.output())
    job.finish("--resume")
    assert job.output() == job.new


def test_a_signal_before_the_answer_about_the_lease_leaves_nothing(job):
    held = job.proxy.stall(0, when=puts("lease-1"), skip=1)
    with job.start() as running:
        assert held.fired.wait(PATIENCE_S)
        running.signal(signal.SIGINT)
        assert running.wait().status == 130
    assert job.output() == {}


CANCELLED = """\
import os, sys, time, mrcore as mr
mr.configure_store(sys.argv[1], options={"read_timeout": 600})
handle = mr.read_csv("new").submit(sys.argv[1], executor=mr.Local(workers=1))
while not os.path.exists("stalled"):
    time.sleep(0.01)
handle.cancel()
try:
    handle.wait()
except mr.JobCancelledError as error:
    print(handle.status, error)
"""


@pytest.mark.parametrize(
    "where",
    [puts("job.tmp"), pytest.param(is_upload, marks=pytest.mark.soak), pytest.param(is_copy, marks=pytest.mark.soak)],
    ids=["open", "task", "commit"],
)
def test_a_job_is_cancelled_in_a_stalled_request(job, where):
    job.proxy.before(lambda _: job.shell.write("stalled", b""), when=where)
    job.proxy.stall(when=where)
    said = python(job.shell, CANCELLED, job.url)
    assert said.startswith("cancelled") and ("resume=True" in said) == (where is is_copy) == bool(job.output())
    job.finish("--overwrite")
