"""The benchmark of expressions, small: each case agrees with Polars, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "expressions" / "bench_expressions.py"


@pytest.mark.slow
def test_all_cases_agree_with_polars(tmp_path):
    pytest.importorskip("polars")
    pytest.importorskip("numpy")
    words = [sys.executable, "-P", str(SCRIPT), "--rows", "500", "--runs", "1", "--work", str(tmp_path)]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert {"to_lowercase", "sqrt"} <= {line.split()[0] for line in done.stdout.splitlines()}
