"""The benchmark of a stream's status, small: it runs, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "service" / "bench_stream_status.py"


@pytest.mark.slow
def test_turns_and_the_status_are_measured():
    done = subprocess.run([sys.executable, "-P", SCRIPT, "--rows", "100"], capture_output=True, text=True, check=False)
    assert [line.partition(":")[0] for line in done.stdout.splitlines()] == ["turns", "status"], done.stderr
