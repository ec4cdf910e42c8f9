"""Jobs of which every process was killed, and --resume: the same bytes, and nothing done twice that was done."""

import os
import shutil
import signal
import sys
import time

import pytest
from each import some
from marked_jobs import ARGS, FILES, MAPS, REDUCERS, KilledJob, MarkedJob, wait_for

LARGE = bool(os.environ.get("MRCORE_TEST_LARGE"))
EACH_ONCE = dict.fromkeys(range(FILES), 1)


@pytest.fixture
def job(shell):
    return MarkedJob(shell)


@pytest.fixture(scope="module")
def killed(tmp_path_factory):
    """A job whose map tasks were done, and all but the last of its reduce tasks."""
    return KilledJob(tmp_path_factory.mktemp("killed"))


def resumed_well(job, expected, was_committed, redone=()):
    """The bytes are the same; what was committed ran once, and what was lost again once more."""
    assert job.output() == expected
    for stage, phase, tasks in ((0, "map", FILES), (1, "reduce", REDUCERS)):
        marks = job.marks(phase)
        assert sorted(marks) == list(range(tasks))
        for task in range(tasks):
            if (stage, task) in redone:
                assert marks[task] == 2, (phase, task, marks)
            elif (stage, task) in was_committed:
                assert marks[task] == 1, (phase, task, marks)


@pytest.mark.slow
@pytest.mark.parametrize("count", some(range(0, FILES, 3), 1))
def test_a_job_killed_after_some_map_tasks_resumes(job, count):
    expected = job.undisturbed()
    job.hold(*(f"map.{task}" for task in range(count, FILES)))
    job.kill_once(lambda: len(job.committed()) >= count and len(job.marks()) > count)
    committed = job.committed()
    assert committed == {(0, task) for task in range(count)}
    job.let_go()
    job.resume()
    resumed_well(job, expected, committed)


@pytest.mark.slow
@pytest.mark.parametrize("task", some(range(REDUCERS), 1))
def test_a_job_killed_in_the_reduce_phase_resumes(job, task):
    expected = job.undisturbed()
    others = [(1, other) for other in range(REDUCERS) if other != task]
    job.hold(f"reduce.{task}")
    job.kill_once(lambda: job.has_committed(*MAPS, *others))
    committed = job.committed()
    assert committed == {*MAPS, *others}
    job.let_go()
    job.resume()
    resumed_well(job, expected, committed)
    assert job.marks() == EACH_ONCE


@pytest.mark.soak
def test_a_repeatedly_killed_job_reruns_no_committed_task(job):
    """Each time it comes one task further. No task that was committed runs again."""
    expected = job.undisturbed()
    tasks = [*MAPS, *((1, task) for task in range(REDUCERS - 1))]
    job.hold(*(f"{('map', 'reduce')[stage]}.{task}" for stage, task in (*tasks, (1, REDUCERS - 1))))
    for stage, task in tasks:
        (job.folder / "hold" / f"{('map', 'reduce')[stage]}.{task}").unlink()
        more = ("--resume",) if (stage, task) != (0, 0) else ()
        job.kill_once(lambda found=(stage, task): job.has_committed(found), *more)
        if (stage, task) in ((0, 3), (1, 0)):
            job.forget_marks()
    job.let_go()
    job.resume()
    assert job.output() == expected
    assert not {0, 1, 2, 3} & set(job.marks()), "they were committed when the marks were forgotten"
    assert job.marks("reduce")[0] == 0


INJECT = """
import os, sys
calls = 0
def count(event, args):
    global calls
    if event in ("os.rename", "os.remove", "os.mkdir", "os.rmdir") or (event == "open" and args[2] & 3):
        if not isinstance(args[0], int) and "out" in os.fsdecode(args[0]):
            calls += 1
            if calls == int(os.environ["DIE_AT"]):
                os.kill(0, 9)
def sync(fd, real=os.fsync):
    count("os.remove", ["out"])
    real(fd)
os.fsync = sync
sys.addaudithook(count)
from mrcore.cli.main import main
status = main()
open("calls", "w").write(str(calls))
sys.exit(status)
"""


@pytest.mark.slow
@pytest.mark.parametrize("part", range(16) if LARGE else (3,))
def test_a_job_resumes_after_a_kill_at_each_file_operation(job, part):
    """What the coordinator does to files and folders of its output, and the point before each of them as the last."""
    expected = job.undisturbed()
    sound = job.shell.command
    job.shell.command = [sys.executable, "-P", "-c", INJECT]
    job.shell.env["DIE_AT"] = "-1"
    assert job.run(out="out").status == 0
    calls = int((job.folder / "calls").read_text())
    assert calls > 20
    for at in range(1 + part, calls + 1, 16 if LARGE else 32):
        shutil.rmtree(job.folder / "out")
        job.forget_marks()
        job.shell.command = [sys.executable, "-P", "-c", INJECT]
        job.shell.env["DIE_AT"] = str(at)
        done = job.run()
        assert done.status == -signal.SIGKILL, (at, done)
        assert job.shell.gone()
        job.shell.command = sound
        committed = job.committed()
        was_done = (job.folder / "out" / "_SUCCESS").exists()
        done = job.run("--resume")
        if was_done and done.status:
            assert done.failed(4, "out"), at
            continue
        assert (done.status, done.err_after_resuming) == (0, b""), (at, done)
        assert job.output() == expected, at
        assert all(job.marks(("map", "reduce")[stage])[task] == 1 for stage, task in committed), at


@pytest.mark.slow
@pytest.mark.parametrize("number", some([signal.SIGINT, signal.SIGTERM], 0))
def test_a_job_stopped_by_a_signal_resumes(job, number):
    expected = job.undisturbed()
    job.hold("reduce.1")
    with job.start() as process:
        wait_for(lambda: job.has_committed(*MAPS, (1, 0), (1, 2)))
        os.kill(process.pid, number)
        _, err = process.communicate(timeout=10)
    assert process.returncode == 128 + number
    assert err.endswith(b": out: continue with --resume\n") and err.count(b"\n") == 1
    committed = job.committed()
    job.let_go()
    assert job.run().failed(4, "output of an unfinished job: out", "--resume", "--overwrite")
    job.resume()
    resumed_well(job, expected, committed)
    assert job.marks() == EACH_ONCE


def test_resume_without_earlier_work_starts_the_job(job):
    expected = job.undisturbed()
    job.resume()
    assert job.output() == expected
    assert job.marks() == EACH_ONCE


@pytest.mark.slow
def test_resume_starts_in_an_empty_folder_and_leaves_a_complete_output_alone(job):
    expected = job.undisturbed()
    os.mkdir(job.folder / "out")
    job.resume()
    ran = job.marks()
    job.resume()
    assert (job.output(), job.marks()) == (expected, ran), "nothing ran"


@pytest.mark.slow
def test_a_second_job_on_the_same_output_is_refused_while_the_first_runs(job):
    """The second is refused as long as the first one lives. Its lock goes with it, however it ends."""
    expected = job.undisturbed()
    job.hold(f"map.{FILES - 1}")
    with job.start() as process:
        wait_for(lambda: job.has_committed(*MAPS[:-1]))
        for more in ("--resume", "--overwrite"):
            assert job.run(more).failed(4, "another job is writing there: out")
        assert process.poll() is None
        committed = job.committed()
        os.killpg(process.pid, signal.SIGKILL)
    job.let_go()
    job.resume()
    resumed_well(job, expected, committed)


def flip(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 0x40
    path.write_bytes(data)


DAMAGES = [
    flip,
    lambda path: os.truncate(path, path.stat().st_size - 1),  # its end is missing
    lambda path: os.truncate(path, 0),
    lambda path: path.write_bytes(path.read_bytes() + b"x"),
    os.unlink,
]


@pytest.mark.slow
@pytest.mark.parametrize("tasks", [[(0, task) for task in range(FILES)], [(1, 0), (1, 1)]], ids=["maps", "reduces"])
def test_outputs_that_are_damaged_are_made_again(shell, killed, tasks):
    """In each of the ways, of as many tasks at once as were done."""
    ways = list(DAMAGES)
    while ways:
        job = killed.get(shell)
        redone = tasks[: len(ways)]
        committed = job.committed()
        for task in redone:
            ways.pop()(job.work_file(*task))
        job.resume()
        resumed_well(job, job.expected, committed, redone)


@pytest.mark.slow
def test_outputs_damaged_after_a_kill_during_commit_are_recomputed(job):
    """Killed as it committed, with a part moved already: what that needs is made again, from the start."""
    expected = job.undisturbed()
    sound = job.shell.command
    job.shell.command = [sys.executable, "-P", "-c", KILLED_IN_COMMIT]
    assert job.run().status == -signal.SIGKILL
    job.shell.command = sound
    part = job.folder / "out" / "part-00000"
    assert job.shell.gone() and part.exists() and not (job.folder / "out" / "_SUCCESS").exists()
    part.write_bytes(part.read_bytes()[:-1])
    job.resume()
    assert job.output() == expected


KILLED_IN_COMMIT = """
import os, sys
def look(event, args):
    if event == "os.rename" and os.fsdecode(args[1]).endswith("out/part-00001"):
        os.kill(0, 9)
sys.addaudithook(look)
from mrcore.cli.main import main
sys.exit(main())
"""


@pytest.mark.slow
def test_a_job_killed_in_its_second_shuffle_does_not_repeat_the_first(shell):
    job = MarkedJob(shell, "job.py:pipeline")
    expected = job.undisturbed()
    job.hold("second.0")
    job.kill_once(lambda: job.marks("second") and job.has_committed((0, 0), step="p1"))
    job.forget_marks()
    job.let_go()
    job.resume()
    assert job.output() == expected
    assert job.marks("first") == {}, "the first shuffle was done"


@pytest.mark.slow
def test_deleting_the_work_folder_of_a_running_job_gives_a_clear_error(job):
    job.hold(f"map.{FILES - 1}")
    with job.start() as process:
        wait_for(lambda: job.has_committed(*MAPS[:-1]))
        while (job.folder / "out" / "_work").exists():  # the job may be writing there
            shutil.rmtree(job.folder / "out" / "_work", ignore_errors=True)
        job.let_go()
        out, err = process.communicate(timeout=60)
    assert process.returncode in (1, 3, 4, 5) and out == b""
    assert err.startswith(b"mrcore: ") and b"_work" in err and b"Traceback" not in err and b"defect" not in err
    assert job.shell.gone()


def test_nothing_of_a_resumed_job_depends_on_how_it_is_run(shell, killed):
    """Other workers and other memory are no other job."""
    job = killed.get(shell)
    committed = job.committed()
    args = [*ARGS[: ARGS.index("-j")], "-j", "3", "--memory", "300M", "-q"]
    start = time.monotonic()
    done = job.shell.run("run", "job.py:Job", *args, "-o", "out", "--resume")
    assert (done.status, done.err_after_resuming) == (0, b""), done
    assert time.monotonic() - start < 60
    resumed_well(job, job.expected, committed)


@pytest.mark.slow
def test_a_resume_that_fails_at_startup_keeps_the_earlier_work(shell, killed):
    """A signal or an error before the new run has begun costs nothing of what the old one did."""
    job = killed.get(shell)
    committed = job.committed()
    sound = job.shell.command
    for error, status in (("KeyboardInterrupt", 130), ("DiskFullError('no space left: here: free some')", 5)):
        job.shell.command = [sys.executable, "-P", "-c", STOPPED.replace("ERROR", error)]
        assert job.run("--resume").status == status
    job.shell.command = sound
    assert job.committed() == committed
    job.resume()
    resumed_well(job, job.expected, committed)


def test_a_top_job_resumes_after_a_crash_that_follows_its_write(shell):
    shell.write("in", b"a a b\nc\n" * 1000)
    sound = shell.command
    args = ("wordcount", "in", "-j", "2", "--top", "2", "-o", "out")
    shell.command = [sys.executable, "-P", "-c", KILLED]
    assert shell.run(*args).status == -signal.SIGKILL
    shell.command = sound
    done = shell.run(*args, "--resume")
    assert (done.status, done.err) == (0, b"mrcore: note: out: resuming: 2 finished tasks are kept\n")
    assert (shell.folder / "out" / "part-00000").read_bytes() == b"a\t2000\nb\t1000\n"


STOPPED = """
import sys
from mrcore.cli.main import main
from mrcore.errors import DiskFullError
from mrcore.storage.intermediate.workdir import WorkDir
def size(self):
    raise ERROR
WorkDir.size = size
sys.exit(main())
"""

KILLED = """
import os, signal
from mrcore.cli.main import main
from mrcore.runtime.sinks.directory import DirectorySink
DirectorySink.commit = lambda self, *what: os.kill(os.getpid(), signal.SIGKILL)
main()
"""
