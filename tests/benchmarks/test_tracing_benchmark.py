"""The benchmark of tracing, small: it runs, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "service" / "bench_tracing.py"


@pytest.mark.soak
def test_jobs_parts_and_files_are_measured():
    small = ["--rounds", "1", "--tasks", "3", "--task-bytes", "100", "--record-tasks", "10"]
    words = [sys.executable, "-P", str(SCRIPT), "words", "files", *small]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert [line[:5] for line in done.stdout.splitlines()] == ["parts"] + ["words"] * 2 + ["files"] * 3
