"""The benchmark of the service, small: it checks its own answers, and no time is looked at."""

import subprocess
import sys
from pathlib import Path

import pytest

import mrcore

SCRIPT = Path(__file__).resolve().parents[2] / "benchmarks" / "service" / "bench_service.py"
# The script puts the clone first on its path, whose mrcore may have no kernels.
RUN = "import mrcore, runpy, sys; runpy.run_path(sys.argv.pop(1), run_name='__main__')"


@pytest.mark.soak
@pytest.mark.parametrize("figure", ["submissions", "queue", "dashboard", "history"])
def test_it_runs(figure, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(Path(mrcore.__file__).parents[1]))
    command = [sys.executable, "-P", "-c", RUN, SCRIPT, figure, "--small"]
    done = subprocess.run(command, capture_output=True, check=False)
    assert done.returncode == 0 and b"median" in done.stdout, done.stderr.decode()
