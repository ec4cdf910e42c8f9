"""The jobs of the kill loop write the same bytes, whichever of their processes are killed."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

KILL_LOOP = Path(__file__).parents[2] / "benchmarks" / "faults" / "kill_loop.py"


def kill_loop(folder, *arguments):
    command = [sys.executable, KILL_LOOP, "--seed", "1", *arguments]
    done = subprocess.run(command, env=os.environ | {"TMPDIR": str(folder)}, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    *_, counts, verdict = done.stdout.splitlines()
    assert verdict == "no difference"
    return counts


@pytest.mark.soak
@pytest.mark.parametrize("job", ["distinct", "sort-in-place"])
def test_a_job_survives_one_run_with_kills(tmp_path, job):
    assert "2 runs" in kill_loop(tmp_path, job, "--seconds", "0", "--mib", "24"), "one without kills, one with"


@pytest.mark.soak
@pytest.mark.parametrize("job", ["python", "distinct", "distinct-file", "sort", "sort-file", "sort-in-place"])
def test_a_job_survives_a_minute_of_kills(tmp_path, job):
    counts = kill_loop(tmp_path, job, "--seconds", "60")
    assert "workers killed" in counts and "restarts" in counts
