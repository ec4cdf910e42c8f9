"""The benchmark of planning, small: it runs, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "planning" / "bench_planning.py"


@pytest.mark.slow
def test_a_case_has_its_size_and_four_figures():
    words = [sys.executable, "-P", str(SCRIPT), "when", "--scale", "0.02"]
    done = subprocess.run(words, capture_output=True, text=True, check=True)
    name, size, *figures = done.stdout.splitlines()[1].split()
    assert (name, size) == ("when", "20") and len([float(one) for one in figures]) == 4
