"""The benchmark of windows, small: each case agrees with Polars, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest
from each import some

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "windows" / "bench_windows.py"


@pytest.mark.slow
@pytest.mark.parametrize("words", some(["times", "growth rank-over", "memory rank-over"], 0))
def test_each_mode_runs(tmp_path, words):
    for library in ("polars", "numpy", "pyarrow"):
        pytest.importorskip(library)
    options = ["--rows", "500", "--runs", "1", "--one-thread", "--work", str(tmp_path)]
    command = [sys.executable, SCRIPT, *words.split(), *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "rank-over" in {line.split()[0] for line in done.stdout.splitlines()}
