"""--resume of what is another job by now, or of a work folder that is damaged: refused in clear words, or sound."""

import os
import shutil
import signal
import sys

import pytest
from each import some
from marked_jobs import ARGS, FILES, MAPS, KilledJob, MarkedJob, wait_for

LARGE = bool(os.environ.get("MRCORE_TEST_LARGE"))


@pytest.fixture(scope="module")
def killed_job(tmp_path_factory):
    return KilledJob(tmp_path_factory.mktemp("killed"))


@pytest.fixture
def job(shell, killed_job):
    """A job that was killed when all but one of its reduce tasks were done, and that one had begun."""
    return killed_job.get(shell)


def test_a_refused_resume_names_the_change_and_works_once_it_is_undone(job):
    file = job.folder / "in" / "3"
    code = job.folder / "job.py"
    was = os.stat(file)
    text = file.read_bytes()

    def refused(*said, args=ARGS, job_name="job.py:Job"):
        done = job.shell.run("run", job_name, *args, "-o", "out", "--resume")
        assert done.failed(4, "cannot resume: out", "--overwrite", *said)

    def undo():
        file.write_bytes(text)
        os.utime(file, ns=(was.st_atime_ns, was.st_mtime_ns))

    file.write_bytes(text + b"x")
    refused(f"in/3: its size is {len(text) + 1}, was {len(text)}")
    undo()
    os.utime(file, ns=(was.st_atime_ns, was.st_mtime_ns + 1))
    refused("in/3: it was modified")
    undo()
    os.rename(file, job.folder / "aside")
    shutil.copy2(job.folder / "aside", file)
    refused("in/3: it was replaced by another file")
    os.rename(job.folder / "aside", file)
    (job.folder / "in" / "30").touch()
    refused("input was added: in/30")
    (job.folder / "in" / "30").unlink()
    os.rename(file, job.folder / "aside")
    refused("input was removed: in/3")
    os.rename(job.folder / "aside", file)
    code.write_bytes(code.read_bytes() + b"# a remark, which changes nothing\n")
    refused("--reducers is 2, was 3", args=["2" if word == "3" else word for word in ARGS])
    refused("--split is", "was file", args=["1M" if word == "file" else word for word in ARGS])
    refused("", job_name="job.py:pipeline")
    assert job.marks("reduce")[2] == 1, "nothing ran"
    job.resume()
    assert job.output() == job.expected
    assert set(job.marks().values()) == {1}


PROGRAM = """
import os, sys, time
import mrcore as mr

def make(step):
    class Steps(mr.MapReduce):
        def map(self, record, ctx):
            open(f"ran/map.{ctx.task}.{os.getpid()}.{time.monotonic_ns()}", "w").close()
            while os.path.exists(f"hold/map.{ctx.task}"):
                time.sleep(0.005)
            yield int(record.split()[1]) // step, 1
        def reduce(self, key, values, ctx):
            yield key, sum(values)
    return Steps

if __name__ == "__main__":
    try:
        mr.run(make(int(sys.argv[1])), "in", "out", split="file", resume=True, executor=mr.Local(2), speculation="off")
    except mr.OutputExistsError as error:
        sys.exit(f"refused: {error}")
"""


@pytest.mark.slow
def test_resuming_a_python_program_checks_the_values_its_functions_capture(shell):
    job = MarkedJob(shell)
    for number in range(FILES):
        shell.write(f"in/{number}", b"0 %d" % number)
    shell.write("program.py", PROGRAM.encode())
    shell.command = [sys.executable, "program.py"]
    job.hold(f"map.{FILES - 1}")
    with shell.start("3") as process:
        wait_for(lambda: job.has_committed(*MAPS[:-1]) and job.marks()[FILES - 1])
        os.killpg(process.pid, signal.SIGKILL)
    job.let_go()
    shell.env["PYTHONHASHSEED"] = "77"
    done = shell.run("3")
    assert (done.status, done.err_after_resuming) == (0, b"")
    assert sorted((job.folder / "out" / "part-00000").read_bytes().splitlines()) == [b"0\t3", b"1\t2"]
    assert [job.marks()[task] for task in range(FILES)] == [1] * (FILES - 1) + [2]
    assert shell.run("3").status == 0, "it is done"
    assert shell.run("4").err.startswith(b"refused: cannot resume: out: the code of the job changed")


def tried(job, where):
    """What --resume does: it ends well with the same bytes, or with one clear line; which of the two."""
    done = job.run("--resume", "-j", "1")
    assert b"Traceback" not in done.err and b"defect" not in done.err, (where, done)
    if done.status == 0:
        assert job.output() == job.expected, where
        return True
    error = done.err_after_resuming
    assert done.out == b"" and error.startswith(b"mrcore: ") and error.count(b"\n") == 1, (where, done)
    assert not (job.folder / "out" / "_SUCCESS").exists()
    return False


@pytest.mark.slow
@pytest.mark.parametrize("name", some(["journal", "identity", "disk", "program-0"], 0, 3))
def test_truncated_work_files_give_a_full_result_or_a_clear_error(shell, job, name):
    path = job.folder / "out" / "_work" / ("journal/journal" if name == "journal" else name)
    size = path.stat().st_size
    shutil.copytree(job.folder / "out", shell.tmp.parent / "kept", symlinks=True)
    whole = set()
    lengths = {0, 33, size - 1}
    if LARGE and name == "journal":
        lengths.update(range(0, size, max(1, size // 200)))  # each length costs a whole job
    for at in sorted(lengths):
        shutil.rmtree(job.folder / "out")
        shutil.copytree(shell.tmp.parent / "kept", job.folder / "out", symlinks=True)
        os.truncate(path, at)
        if tried(job, f"{name} cut at byte {at}"):
            whole.add(at)
    if name == "journal":
        assert size - 1 in whole, "a torn tail is dropped"
    assert job.run("--overwrite").status == 0
    assert job.output() == job.expected


@pytest.mark.slow
@pytest.mark.parametrize("name", some(["journal", "identity", "disk", "program-0"], 0, 3))
def test_bit_flips_in_work_files_give_a_full_result_or_a_clear_error(shell, job, name):
    path = job.folder / "out" / "_work" / ("journal/journal" if name == "journal" else name)
    data = path.read_bytes()
    shutil.copytree(job.folder / "out", shell.tmp.parent / "kept", symlinks=True)
    for at in range(0, len(data), max(1, len(data) // (200 if LARGE else 2))):
        shutil.rmtree(job.folder / "out")
        shutil.copytree(shell.tmp.parent / "kept", job.folder / "out", symlinks=True)
        path.write_bytes(data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :])
        tried(job, f"{name}: another bit at byte {at}")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["journal", "identity", "disk", "program-0", "lock"])
def test_a_job_resumes_despite_missing_work_files(job, name):
    path = job.folder / "out" / "_work" / name
    shutil.rmtree(path) if path.is_dir() else path.unlink()
    assert tried(job, name)
