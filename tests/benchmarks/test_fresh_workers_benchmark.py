"""The benchmark of replaced workers runs at a small size."""

import subprocess
import sys

import pytest

from tests.benchmarks.rehearsal import BENCHMARKS, UNPREPARED


@pytest.mark.slow
def test_each_case_has_a_ratio(tmp_path):
    text = tmp_path / "text.txt"
    text.write_text("to be or not to be\n" * 100)
    script = BENCHMARKS / "jobs" / "bench_fresh_workers.py"
    cases = ["teardown/script", "teardown/job-file", "ten-jobs/module", "one-job/job-file"]
    arguments = [sys.executable, text, "--rounds", "1", "--cases", *cases]
    command = [sys.executable, "-P", "-c", UNPREPARED, script, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("over the earlier release") == len(cases)
