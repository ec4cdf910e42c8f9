"""The benchmark of grep, small: it runs, the answers agree, and no time is looked at."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "jobs" / "bench_grep.py"


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("zgrep"), reason="needs zgrep")
def test_both_inputs_have_a_row_for_each_program(tmp_path):
    (text := tmp_path / "text").write_bytes(b"return -ETIMEDOUT;\nother\n" * 1000)
    words = [sys.executable, "-P", SCRIPT, text, "--rounds", "1", "--files", "3", "--case", "rare literal"]
    rows = subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()
    programs = [row.split(" | ")[1] for row in rows if row.startswith("| rare literal")]
    assert [name for name in programs if not name.startswith("rg")] == ["mrcore", "grep", "mrcore", "zgrep"]
