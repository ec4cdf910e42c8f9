"""What a test leaves fails the run, by name; a run that leaves nothing leaves no folder."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

INI = '[pytest]\naddopts = -p leftovers -p no:cacheprovider -n 0\ntmp_path_retention_policy = "failed"\n'


@pytest.fixture
def run(tmp_path):
    """Runs a test of this line, as a user does: status, what was printed, and what the temporary folder holds then."""
    outer = tmp_path / "outer"
    outer.mkdir()
    (tmp_path / "pytest.ini").write_text(INI.replace('"', ""))
    env = {name: value for name, value in os.environ.items() if name not in ("MRCORE_TEST_RUN", "XDG_STATE_HOME")}
    env |= {"TMPDIR": str(outer), "PYTHONPATH": str(Path(__file__).parent), "MRCORE_TEST_GRACE_S": "0.1"}

    def run(line):
        lines = f"import os, subprocess, sys, tempfile\ndef test_one(tmp_path):\n    {line}\n"
        (tmp_path / "test_it.py").write_text(lines)
        words = [sys.executable, "-P", "-m", "pytest", "-q", "test_it.py"]
        done = subprocess.run(words, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout, os.listdir(outer)

    return run


def test_a_run_without_leftovers_passes_and_leaves_no_folder(run):
    status, out, left = run("assert os.environ['TMPDIR'] in str(tmp_path)")
    assert (status, left) == (0, []), out


def test_a_file_and_a_process_that_are_left_are_named_and_fail_the_run(run):
    status, out, _ = run("tempfile.mkdtemp('left'); subprocess.Popen(['sleep', '61'])")
    assert status == 1
    assert "left by the tests" in out
    assert [line.split(":")[0] for line in out.splitlines() if line.startswith("a ")] == ["a file", "a process"], out
    assert "sleep 61" in out


def test_the_folder_of_a_test_that_failed_stays(run):
    status, out, left = run("(tmp_path / 'x').write_text('x'); assert 0")
    assert (status, len(left)) == (1, 1), out
