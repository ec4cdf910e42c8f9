"""The benchmark of the row options, small: each case runs, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "jobs" / "bench_row_options.py"


@pytest.mark.slow
def test_all_cases_have_as_many_rows_as_in_duckdb(tmp_path):
    pytest.importorskip("duckdb")
    command = [sys.executable, "-P", SCRIPT, "--rows", "2000", "--runs", "1", "--work", tmp_path]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "| describe |" in done.stdout
