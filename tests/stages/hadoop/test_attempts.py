"""Retries and ``--resume``: the same parts and counters, and nothing done twice that was done."""

import os
import signal

import pytest

from tests.stages.hadoop.jobs import Job, read_parts
from tests.stages.hadoop.scenarios import N_LINES, conf_of, setting, sh, zip_of
from tests.stages.hadoop.streaming import counters_in, wait_until
from tests.support.committed_tasks import committed_tasks

FILES = {"in/a": "x\t1\ny\t1\nz\t1\n", "in/b": "y\t2\nx\t2\n", "in/c": "x\t3\n"}
PARTS = {"part-00000": b"y\t1\ny\t2\n", "part-00001": b"x\t1\nx\t2\nx\t3\nz\t1\n"}
# It notes and counts each run, and before it copies its input, runs the test's script for its task if there is one.
TASK = sh("""task=${mapreduce_task_id#task_*_*_}
echo $task >>$NOTES/runs; echo reporter:counter:g,runs,1 >&2
if [ -e $NOTES/$task ]; then . $NOTES/$task; fi
exec cat""")
MAPS = ["m_000000", "m_000001", "m_000002"]
REDUCES = ["r_000000", "r_000001"]


def noting_job(options="", **files):
    command = f"-files task,data -mapper task -reducer task -numReduceTasks 2 --speculation off {options}"
    return Job(command, FILES | {"task": TASK, "data": "1"} | files)


def run_again(streaming, job, *options):
    """Unlike ``streaming.run``, this leaves the files as they are."""
    return streaming.run(Job(job.command, {}), *options)


@pytest.mark.sampled(6)
@pytest.mark.parametrize("task", [MAPS[1], REDUCES[1]])
@pytest.mark.parametrize("fault", ["exit 1", "kill -9 $PPID; exit", "exec tail -f $NOTES/idle"])
def test_a_failed_attempt_leaves_no_line_no_count_and_no_file(streaming, task, fault):
    (streaming.notes / task).write_text(
        "[ ! -e litter ] || echo litter\ntouch litter\n"
        f"if mkdir $NOTES/once; then printf 'x\\tlost\\nha'; {fault}; fi\n"
    )
    done = streaming.run(noting_job("-D mapreduce.task.timeout=3000"))
    assert done.status == 0 and read_parts(streaming.output) == PARTS
    assert sorted(streaming.noted("runs")) == sorted([*MAPS, *REDUCES, task])
    assert counters_in(done.err)["g", "runs"] == 5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "attempts"), [("", 4), ("-D mapred.map.max.attempts=2", 2), ("--max-attempts 3", 3)]
)
def test_attempts_are_limited_and_numbered(streaming, options, attempts):
    (streaming.notes / MAPS[0]).write_text("echo ${mapreduce_task_attempt_id##*_} >>$NOTES/numbers; exit 1\n")
    assert "exit status 1" in streaming.error(noting_job(options))
    assert streaming.noted("numbers") == [str(number) for number in range(attempts)]


def interrupt(streaming, job, task, number):
    """Starts a job on one worker, and sends it a signal while a task runs and the first one is committed."""
    (streaming.notes / task).write_text("echo >>$NOTES/held; exec tail -f $NOTES/idle\n")
    with streaming.start(job, "-j", "1") as driver:
        wait_until(lambda: streaming.noted("held") and (0, 0) in committed_tasks(streaming.output))
        os.killpg(driver.pid, number)
        driver.communicate(timeout=60)
    wait_until(lambda: not streaming.programs() and not streaming.shell.processes())
    (streaming.notes / task).unlink()
    (streaming.notes / "runs").unlink()


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
@pytest.mark.parametrize("task", [REDUCES[1], MAPS[2]])
def test_a_job_resumes_without_its_finished_tasks(streaming, task, number):
    job = noting_job()
    interrupt(streaming, job, task, number)
    done = run_again(streaming, job, "--resume", "-j", "2")
    assert done.status == 0 and read_parts(streaming.output) == PARTS
    assert task in streaming.noted("runs") and MAPS[0] not in streaming.noted("runs")
    assert counters_in(done.err)["g", "runs"] == 5
    assert not (streaming.output / "_work").exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    ["task", "data", "unshipped", "in/c", "-D my.option=2", "-cmdenv MODE=2", "-combiner cat", "-numReduceTasks 3"],
)
def test_a_changed_job_reuses_no_task(streaming, change):
    unshipped = streaming.shell.folder / "unshipped"
    job = noting_job("-D my.option=1 -cmdenv MODE=1", unshipped="1")
    job = Job(job.command.replace("-mapper task", f"-mapper 'task {unshipped}'"), job.files)
    interrupt(streaming, job, REDUCES[1], signal.SIGKILL)
    options = change.split() if change.startswith("-") else []
    if not options:
        path = streaming.shell.folder / change
        before = path.stat()
        path.write_text(path.read_text().replace("1", "2").replace("3", "4"))
        if change in ("task", "data"):  # a shipped file is known by its content, and others by their times
            os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    done = run_again(streaming, job, *options, "--resume")
    if done.status:
        assert done.failed(4, "--overwrite")
        assert run_again(streaming, job, *options, "--overwrite").status == 0
    assert {*MAPS, *REDUCES} <= set(streaming.noted("runs"))


@pytest.mark.slow
def test_a_finished_job_is_done_only_with_the_same_script(streaming):
    job = noting_job()
    assert streaming.run(job).status == 0
    assert run_again(streaming, job, "--resume").status == 0
    assert len(streaming.noted("runs")) == 5
    (streaming.shell.folder / "task").write_text(sh("exec tac"))
    assert run_again(streaming, job, "--resume").failed(4, "the data file task", "--overwrite")


@pytest.mark.slow
def test_a_job_by_lines_resumes_only_with_the_same_archive(streaming):
    files = {"in": "long\nb\nc\n", "env": zip_of("task", TASK.encode()), "a.xml": conf_of(setting("my.option", "1"))}
    job = Job(f"-conf a.xml -archives env {N_LINES} -mapper env/task -reducer env/task --speculation off", files)
    interrupt(streaming, job, REDUCES[0], signal.SIGKILL)
    streaming.shell.write("env", zip_of("task", b"changed"))
    assert run_again(streaming, job, "--resume").failed(4, "the data file env", "--overwrite")
    streaming.shell.write("env", files["env"])
    assert run_again(streaming, job, "--resume", "-j", "2").status == 0
    assert read_parts(streaming.output) == {"part-00000": b"0\tlong\n5\tb\n7\tc\n"}
    assert MAPS[0] not in streaming.noted("runs") and not (streaming.output / "_work").exists()
