"""The benchmarks of CRDTs, stamps and jobs, small: the sizes that the docs name hold, and no time is looked at."""

from __future__ import annotations

import importlib
import subprocess
import sys
from pathlib import Path
from types import ModuleType

import pytest

SCRIPTS = Path(__file__).resolve().parents[2] / "benchmarks" / "cluster"
# sync() would wait for all that other programs on this machine write.
_WITHOUT_SYNC = "import os, runpy, sys; os.sync = lambda: None; runpy.run_path(sys.argv.pop(1), run_name='__main__')"


@pytest.fixture
def crdts(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    monkeypatch.syspath_prepend(str(SCRIPTS))
    return importlib.import_module("bench_crdts")


@pytest.mark.soak
def test_a_set_keeps_nothing_of_what_was_removed(crdts: ModuleType) -> None:
    state, _ = crdts.churned_set(20_000)
    assert 0 < len(state) < 16 and len(state.encode()) <= 200 and len(state.context) == 4


def test_a_counter_counts_each_increment_once(crdts: ModuleType) -> None:
    assert crdts.merged(20_000)[0] == 20_000


def test_stamps_are_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(str(SCRIPTS))
    assert len(importlib.import_module("bench_stamps").figures(count=10)) == 4


@pytest.mark.soak
@pytest.mark.parametrize("output", ["pulled", "shared"])
def test_outputs_of_jobs_take_the_way_that_was_asked_for(
    output: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(str(SCRIPTS))
    hiding = importlib.import_module("bench_jobs").hiding(tmp_path)
    if output == "pulled" and subprocess.run([*hiding, "true"], check=False, capture_output=True).returncode:
        pytest.skip("this machine allows no mount namespace")
    (tmp_path / "zipf-4g.txt").write_text("a few words\n")
    words = ["words", "--corpora", str(tmp_path), "--pairs", "1", "--output", output]
    done = subprocess.run([sys.executable, "-P", "-c", _WITHOUT_SYNC, str(SCRIPTS / "bench_jobs.py"), *words],
                          check=False, capture_output=True, text=True)  # fmt: skip
    assert done.returncode == 0 and f"output {output}" in done.stdout, done.stderr


@pytest.mark.soak
@pytest.mark.parametrize(
    ("words", "lines"), [(("files", "--files=300"), 4), (("scale", "--terabytes=0.02", "--slots=64"), 6)]
)
def test_the_benchmark_of_the_driver_runs_all_its_jobs(words: tuple[str, ...], lines: int) -> None:
    command = [sys.executable, "-P", "-c", _WITHOUT_SYNC, SCRIPTS / "bench_driver.py", *words]
    assert len(subprocess.run(command, capture_output=True, check=True).stdout.splitlines()) == lines
