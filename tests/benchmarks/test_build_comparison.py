"""The jobs with which ``benchmarks/builds/compare_jobs.py`` compares two builds."""

import json
import subprocess
import sys
from pathlib import Path

BUILDS = Path(__file__).resolve().parents[2] / "benchmarks" / "builds"


def test_each_python_job_runs(tmp_path):
    listing = (
        "import json, sys; sys.path.insert(0, sys.argv[1]); from compare_jobs import JOBS; print(json.dumps(JOBS))"
    )
    jobs = json.loads(subprocess.check_output([sys.executable, "-P", "-c", listing, BUILDS]))
    python_jobs = {name: arguments for name, (_, arguments) in jobs.items() if arguments[0] == "run"}
    assert "empty-tasks" in python_jobs
    (tmp_path / "pairs.txt").write_text("1\t2\n1\t3\n")

    for name, arguments in python_jobs.items():
        command = [sys.executable, "-P", "-m", "mrcore", *arguments, "-o", name, "pairs.txt"]
        result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{name}: {result.stderr}"
