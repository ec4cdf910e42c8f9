"""The benchmark of pairs, small: the programs give the same results, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "jobs" / "bench_pairs.py"


@pytest.mark.slow
def test_all_jobs_give_the_results_of_plain_python(tmp_path):
    command = [sys.executable, "-P", SCRIPT, "--mib", "0.1", "--runs", "1", "--work", tmp_path]
    command += ["--libraries", "mrcore", "python", "multiprocessing"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "| reduce |" in done.stdout
