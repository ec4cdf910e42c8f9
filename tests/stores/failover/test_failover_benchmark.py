"""The benchmark of failover, small."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[3] / "benchmarks" / "streams" / "failover.py"


@pytest.mark.stores
@pytest.mark.soak
@pytest.mark.parametrize(("what", "line"), [("throughput", r"rate with a store .*: \d"), ("takeover", "for the lease")])
def test_it_runs(what, line):
    small = ["--kinds", "process", "--keys", "20000", "--events", "50000", "--snapshot", "1", "--pairs", "1"]
    printed = subprocess.run([sys.executable, SCRIPT, what, *small], capture_output=True, text=True, check=False)
    assert re.search(line, printed.stdout), printed.stderr
