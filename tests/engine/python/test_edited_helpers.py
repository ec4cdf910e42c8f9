"""``--resume`` after an edit of code or data that no name in the job's functions leads to."""

import os
import subprocess
import sys

import pytest

from tests.support.killed_driver import run_driver

JOB = """
import mrcore as mr

class Weigh(mr.MapReduce):
    combine = mr.Sum()

    def map(self, line, ctx):
        from helper import weight
        yield "total", weight()
"""
SCRIPT = """
import helper, mrcore as mr
mr.read_text("in.txt").map(lambda line: helper.weight()).write_text("out/", resume=True)
"""


@pytest.fixture
def environment(tmp_path):
    """Writes a job, and returns an environment in which Python writes ``.pyc`` files."""
    (tmp_path / "in.txt").write_text("123456789\n" * 20_000)
    (tmp_path / "job.py").write_text(JOB)
    (tmp_path / "helper.py").write_text("def weight():\n    return 1\n")
    return {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}


def edit_within_the_second(path):
    """Python's own check of a ``.pyc`` file misses such an edit."""
    before = path.stat()
    path.write_text(path.read_text().replace("1", "2"))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.mark.parametrize("is_edited", [False, True])
def test_a_resumed_job_keeps_its_tasks_unless_an_imported_helper_was_edited(is_edited, tmp_path, environment):
    arguments = ["run", "job.py", "in.txt", "-o", "out/", "-j", "1", "--split", "64K", "--speculation", "off"]
    whole = run_driver(*arguments[:4], "whole/", *arguments[5:], cwd=tmp_path, env=environment)
    first = run_driver(*arguments, cwd=tmp_path, env=environment, kill_after=2)
    if is_edited:
        edit_within_the_second(tmp_path / "helper.py")
    second = run_driver(*arguments, "--resume", cwd=tmp_path, env=environment)
    assert len(second.began) == len(whole.began) - (0 if is_edited else len(first.committed))
    assert "".join([part.read_text() for part in tmp_path.glob("out/part-*")]) == f"total\t{20_000 * (1 + is_edited)}\n"


def test_a_script_that_loads_a_stale_pyc_file_does_not_accept_the_old_output(tmp_path, environment):
    (tmp_path / "script.py").write_text(SCRIPT)
    (tmp_path / "helper.py").write_text("WEIGHT = int('1')\ndef weight():\n    return WEIGHT\n")

    def run():
        command = [sys.executable, "script.py"]
        return subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)

    assert run().returncode == run().returncode == 0
    edit_within_the_second(tmp_path / "helper.py")
    assert "the code of the job changed" in run().stderr
