"""The benchmark of skipping runs at a small size."""

import subprocess
import sys

import pytest

from tests.benchmarks.rehearsal import BENCHMARKS, UNPREPARED


@pytest.mark.slow
def test_each_mapper_has_a_ratio():
    script = BENCHMARKS / "jobs" / "bench_skipping.py"
    options = ["--scale", "0.002", "--rounds", "1", "--cases", "large/python", "large/translated"]
    command = [sys.executable, "-P", "-c", UNPREPARED, script, *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("with bad lines over without") == 2
