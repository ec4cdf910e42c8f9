"""--resume after JOB.py was edited: what stages left whose functions are the same is kept, and all others run anew."""

import os
import signal

import pytest
from marked_jobs import wait_for

JOB = """\
import os, time
import mrcore as mr

def mark(stage):
    with open("ran", "a") as file:
        file.write(stage)

def helper(line):
    return line[:1]

def first(line):
    mark("0")
    return helper(line), 1

def second(pair):
    mark("1")
    return pair[1] % 2, pair[0]

def last(pair):
    mark("2")
    while os.path.exists("hold"):
        time.sleep(0.01)
    return pair[0], sorted(pair[1])

def pipeline(inputs):
    firsts = mr.read_text(inputs).map(first).reduce_by_key(mr.Sum())
    return firsts.group_by_key().map(lambda pair: (pair[0], sum(pair[1]))).map(second).group_by_key().map(last)
"""
ARGS = ("run", "job.py:pipeline", "in", "-j", "2", "-o", "out")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "again"),
    [
        (lambda job: "# a remark\n" + job, ""),
        (lambda job: job.replace("sorted(pair[1])", "sorted(pair[1], reverse=True)"), "2"),
        (lambda job: job.replace("line[:1]", "line[1:2]"), "012"),
    ],
    ids=["a comment", "the last function", "what the first one calls"],
)
def test_unchanged_stages_are_reused_on_resume(shell, edit, again):
    shell.write("in", b"".join(b"%c%c\n" % (97 + number % 7, 97 + number % 5) for number in range(40)))
    shell.write("job.py", JOB.encode())
    shell.write("hold", b"")
    ran = shell.folder / "ran"
    with shell.start(*ARGS) as process:
        wait_for(lambda: ran.exists() and "2" in ran.read_text())
        os.killpg(process.pid, signal.SIGKILL)
    os.unlink(shell.folder / "hold")
    before = ran.read_text()
    assert (before.count("0"), before.count("1")) == (40, 7)
    shell.write("job.py", edit(JOB).encode())
    assert shell.run(*ARGS, "--resume").status == 0
    more = ran.read_text()[len(before) :]
    assert set(more) - {"2"} == set(again) - {"2"}, "whose last task was at work is run again anyway"
    resumed = [(shell.folder / "out" / name).read_bytes() for name in ("part-00000",)]
    assert shell.run(*ARGS, "--overwrite").status == 0
    assert resumed == [(shell.folder / "out" / name).read_bytes() for name in ("part-00000",)]


ROWS_JOB = """\
import os, time
import mrcore as mr

def last(row):
    open("ran", "a").close()
    while os.path.exists("hold"):
        time.sleep(0.01)
    return row["k"], row["n"]

def pipeline(inputs):
    rows = mr.read_csv(inputs)
    return rows.join(rows, on="k").group_by("k").agg(n=mr.count()).map(last)
"""


@pytest.mark.slow
def test_rows_that_stages_left_for_each_other_are_kept(shell):
    """Those of a join, which native code groups."""
    shell.write("in", b"k,v\n" + b"".join(b"%d,%d\n" % (number % 9, number) for number in range(90)))
    shell.write("job.py", ROWS_JOB.encode())
    shell.write("hold", b"")
    with shell.start(*ARGS) as process:
        wait_for((shell.folder / "ran").exists)
        os.killpg(process.pid, signal.SIGKILL)
    os.unlink(shell.folder / "hold")
    done = shell.run(*ARGS, "--resume", "-v")
    assert (done.status, (shell.folder / "out" / "part-00000").read_bytes().splitlines()[0]) == (0, b"0\t100")
    resumed = (shell.folder / "out" / "part-00000").read_bytes()
    assert shell.run(*ARGS, "--overwrite").status == 0
    assert resumed == (shell.folder / "out" / "part-00000").read_bytes()
