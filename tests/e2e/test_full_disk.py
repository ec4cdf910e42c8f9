"""A full disk interrupts a resumable job: its finished tasks stay, and the commands in the error work."""

import os

import pytest

JOB = b"""
import errno, os, mrcore as mr

def work(line):
    if line == b"2" and os.path.exists("full"):
        raise OSError(errno.EDQUOT, "quota")
    with open("calls", "ab") as calls:
        calls.write(line)
    return line, 1

def job(inputs):
    return mr.read_text(inputs).map(work)
"""
WORDS = "run", "job.py:job", "0", "1", "2", "--split", "file", "-j", "1", "--max-attempts", "1", "-o", "my out"


@pytest.fixture
def error(shell):
    shell.write("job.py", JOB)
    for name in "0", "1", "2", "full":
        shell.write(name, name.encode())
    done = shell.run(*WORDS)
    assert done.failed(5, "no space left", "the finished tasks are kept", "B on this machine", "--resume")
    return done.err.decode()


def test_the_job_continues_when_there_is_room(shell, error):
    assert shell.run(*WORDS, "--resume").failed(5, "the finished tasks are kept")
    os.unlink(shell.folder / "full")
    assert shell.run(*WORDS, "--resume").status == 0
    assert (shell.folder / "calls").read_bytes() == b"012"
    assert [path.read_bytes() for path in sorted(shell.folder.glob("my out/part-*"))] == [
        b"%d\t1\n" % key for key in range(3)
    ]


def test_the_command_in_the_error_removes_the_work(shell, error):
    assert shell.sh(error.partition("remove them with: ")[2]).status == 0
    assert os.listdir(shell.folder / "my out") == []
