"""Full disks, missing rights, files that change: the right status, one line, nothing left."""

import os
import random
import shutil
import time

import pytest
from each import thinned

ONCE = ("--max-attempts", "1")  # a task that meets a full disk is tried again, after a pause each time


@pytest.fixture
def unprivileged():
    """What to start a command with, so that permissions bind it even when we are root."""
    if os.geteuid():
        return []
    if not shutil.which("setpriv"):
        pytest.skip("needs setpriv to give up root's rights")
    return ["setpriv", "--bounding-set=-dac_override,-dac_read_search", "--inh-caps=-all"]


@pytest.fixture(scope="module")
def new_words():
    """About 3 MB of words that do not repeat: more than the small disk takes."""
    rng = random.Random(5)
    return b" ".join(b"%x" % rng.getrandbits(60) for _ in range(200_000))


@pytest.fixture
def large(shell, new_words):
    return shell.write("large", new_words)


@pytest.mark.parametrize("workers", ["0", "1"])
class TestFullDisk:
    @pytest.mark.sampled(4)
    @pytest.mark.parametrize("split", ["300K", "64M"])
    def test_a_full_temporary_disk_fails_the_job_and_is_cleaned_up(self, shell, large, small_disk, workers, split):
        twice = ("--max-attempts", "2")
        done = shell.run("wordcount", large, "-j", workers, "--split", split, "--tmp", str(small_disk), *twice)
        assert done.failed(5, "no space left", "--tmp or -o")
        assert os.listdir(small_disk) == []

    @pytest.mark.sampled(4)
    @pytest.mark.parametrize("args", [("-R", "3"), ("--single",), ("--split", "200K")], ids=str)
    def test_a_full_output_disk_fails_the_job(self, shell, large, small_disk, workers, args):
        out = f"{small_disk}/out" if "--single" in args else f"{small_disk}/a/b"
        done = shell.run("wordcount", large, "-j", workers, "-o", out, *args, *ONCE)
        assert done.failed(5, "no space left", "--tmp or -o")
        has_finished_tasks = workers == "1" and "--split" in args
        assert (b"--resume" in done.err) == has_finished_tasks == bool(os.listdir(small_disk))
        assert os.listdir(shell.tmp) == []

    @pytest.mark.sampled(2)
    def test_standard_output_to_a_full_disk_is_an_error(self, shell, large, small_disk, workers):
        for mode in ("wb", "ab"):  # as the shell's > and >>
            with open(small_disk / "out", mode) as file:
                done = shell.run("wordcount", "-j", workers, large, stdout=file)
            assert done.failed(5, "no space left: standard output")
            os.unlink(small_disk / "out")

    @pytest.mark.sampled(2)
    def test_an_older_result_survives(self, shell, large, small_disk, workers):
        shell.write("x", b"a")
        assert shell.run("wordcount", "x", "-o", f"{small_disk}/out").status == 0
        assert shell.run("wordcount", "x", "-o", f"{small_disk}/one", "--single").status == 0
        for args in (("-o", f"{small_disk}/out"), ("-o", f"{small_disk}/one", "--single")):
            assert shell.run("wordcount", large, "-j", workers, "--overwrite", *args, *ONCE).failed(5)
        assert (small_disk / "out" / "part-00000").read_bytes() == (small_disk / "one").read_bytes() == b"a\t1\n"
        assert sorted(os.listdir(small_disk / "out")) == ["_SUCCESS", "_identity", "_manifest.json", "part-00000"]


class TestPermissions:
    def test_an_unreadable_input_is_an_error(self, shell, unprivileged):
        (shell.folder / "locked" / "in").mkdir(parents=True)
        shell.write("locked/in/x", b"a")
        shell.write("secret", b"a b")
        os.chmod(shell.folder / "secret", 0)
        for mode in (0o000, 0o444):
            os.chmod(shell.folder / "locked" / "in", mode)
            done = shell.run("wordcount", "locked", prefix=unprivileged)
            assert done.failed(3, "cannot read: locked/in", "permission denied")
        assert shell.run("wordcount", "secret", prefix=unprivileged).failed(3, "secret: permission denied")
        assert shell.run("wordcount", "secret", "-o", "out", prefix=unprivileged).failed(3)
        assert not (shell.folder / "out").exists()
        os.chmod(shell.folder / "locked" / "in", 0o755)

    def test_standard_input_that_was_opened_with_more_rights_is_read(self, shell, unprivileged):
        shell.write("secret", b"a b a")
        with open(shell.folder / "secret", "rb") as file:
            os.chmod(shell.folder / "secret", 0)
            for workers in ("0", "2"):
                os.lseek(file.fileno(), 0, os.SEEK_SET)
                done = shell.run("wordcount", "-j", workers, prefix=unprivileged, stdin=file)
                assert done.out == b"a\t2\nb\t1\n"

    @pytest.mark.sampled(4)
    @pytest.mark.parametrize(
        "args", [("-o", "ro"), ("-o", "ro/a"), ("-o", "ro/a/b"), ("--single", "-o", "ro/a"), ("--tmp", "ro")], ids=str
    )
    def test_a_read_only_output_folder_is_refused(self, shell, unprivileged, args):
        shell.write("x", b"a")
        (shell.folder / "ro").mkdir(mode=0o555)
        done = shell.run("wordcount", "x", *args, prefix=unprivileged)
        assert done.failed(4, "cannot write: ro", "permission denied")
        assert os.listdir(shell.folder / "ro") == []


def test_a_file_that_shrinks_before_its_task_starts_is_an_error(shell, text):
    shell.write("x", text * 10)
    os.mkfifo(shell.folder / "fifo")
    with shell.start("wordcount", "-j", "0", "fifo", "x", "-o", "out") as process:
        with open(shell.folder / "fifo", "wb") as fifo:  # opens when the first task does
            os.truncate(shell.folder / "x", 1000)
            fifo.write(b"a")
        out, err = process.communicate(timeout=20)
    assert (process.returncode, out) == (3, b"")
    (line,) = err.splitlines()
    assert b"input changed" in line and b": x:" in line and b"run the job again" in line
    assert sorted(os.listdir(shell.folder)) == ["fifo", "x"]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("size", "workers"), thinned([0, 4096, 1 << 20], ["0", "2"]))
def test_a_file_that_shrinks_while_it_is_mapped_is_an_error_and_no_bus_error(shell, workers, size):
    with open(shell.folder / "x", "wb") as file:
        file.truncate(1 << 30)  # of holes: takes no space, and a good part of a second to read
    with shell.start("wordcount", "-j", workers, "--tokenizer", "ascii", "x") as process:
        while process.poll() is None and not any(maps(pid) for pid in shell.processes()):
            time.sleep(0.001)
        os.truncate(shell.folder / "x", size)
        out, err = process.communicate(timeout=20)
    assert (process.returncode, out) == (3, b"")
    (line,) = err.splitlines()
    assert b"input changed" in line and b": x:" in line and b"run the job again" in line


def maps(pid):
    """Whether the process has mapped our file."""
    try:
        with open(f"/proc/{pid}/maps") as file:
            return "/here/x\n" in file.read()
    except OSError:
        return False


@pytest.mark.slow
@pytest.mark.parametrize("memory", [96 << 20, 128 << 20])
@pytest.mark.parametrize("workers", ["0", "1"])
def test_running_out_of_memory_is_a_budget_error(shell, workers, memory):
    """A limit on addresses: one word of 64 MiB does not fit, nor its copy.

    glibc may reserve 64 MiB of addresses for each thread that allocates. Here it does not, so the same call fails
    each time.
    """
    shell.env["MALLOC_ARENA_MAX"] = "1"
    with open(shell.folder / "word", "wb") as file:
        file.truncate(64 << 20)
    words = "wordcount", "-j", workers, "--memory", "1GiB", "word", *ONCE  # the default budget follows the limit
    done = shell.run(*words, prefix=["prlimit", f"--as={memory}"])
    assert done.failed(5, "out of memory")


@pytest.mark.slow
@pytest.mark.parametrize("then", ["yield line, 1", "os._exit(1)"], ids=["the worker goes on", "the worker dies"])
def test_a_job_fails_if_its_output_is_removed_while_it_runs(shell, tmp_path, then):
    out = tmp_path / "removed"
    code = f"""
import os, shutil
import mrcore as mr
class Job(mr.MapReduce):
    def map(self, line, ctx):
        shutil.rmtree({str(out)!r})
        {then}
        yield line, 1
"""
    done = shell.run("run", shell.write("job.py", code.encode()), shell.write("in", b"a\n"), "-j", "1", "-o", str(out))
    assert done.failed(3, "removed/_work")
    assert not out.exists()
