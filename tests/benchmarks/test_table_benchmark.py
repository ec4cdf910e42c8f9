"""The benchmark of all methods of tables, small: each case agrees with Polars, and no time is looked at."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "tables" / "bench_tables.py"


@pytest.mark.slow
def test_all_cases_agree_with_polars(tmp_path):
    for library in ("polars", "numpy", "pyarrow"):
        pytest.importorskip(library)
    command = [sys.executable, SCRIPT, "--rows", "2000", "--runs", "1", "--one-thread", "--work", tmp_path]
    command += ["--json", tmp_path / "runs.json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, [line for line in done.stdout.splitlines() if "DIFFERS" in line] or done.stderr
    assert "plain/windows/cum_sum" in [entry["case"] for entry in json.loads((tmp_path / "runs.json").read_text())]
