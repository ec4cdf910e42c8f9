"""The benchmarks of clusters, faults, the scheduler and the service, small. No time is looked at."""

import importlib
import json
import subprocess
import sys

import pytest
from rehearsal import BENCHMARKS, rehearse


@pytest.fixture
def timing(monkeypatch):
    monkeypatch.syspath_prepend(BENCHMARKS)
    module = importlib.import_module("timing")
    monkeypatch.setattr(module, "prepare", lambda *arguments: None)
    return module


@pytest.mark.parametrize(
    ("program", "message"),
    [
        ("open('out', 'w').write('other')", "has a wrong answer: the output differs from that of the first run"),
        ("open('out', 'w')", "has a wrong answer: the output is empty"),
        ("exit('no' + ' good')", "has failed with status 1:\nno good"),
    ],
)
def test_a_wrong_or_failed_run_ends_the_benchmark(timing, tmp_path, program, message):
    same_output = timing.SameOutput()
    timing.timed([sys.executable, "-P", "-c", "open('out', 'w').write('first')"], tmp_path, same_output)
    with pytest.raises(SystemExit, match=message):
        timing.timed([sys.executable, "-P", "-c", program], tmp_path, same_output)


def test_the_scheduler_finishes_every_task_once(tmp_path):
    rehearse("scheduler", tmp_path, "--tasks", 500, "--reduces", 10, "--workers", 50)


@pytest.mark.slow
def test_jobs_on_a_cluster_have_the_outputs_of_local_ones(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(BENCHMARKS / "cluster")
    hiding = importlib.import_module("bench_jobs").hiding(tmp_path)
    if subprocess.run([*hiding, "true"], check=False, capture_output=True).returncode:
        pytest.skip("this machine allows no mount namespace")
    text = tmp_path / "text"
    text.write_text("a few words\n")
    rehearse("cluster", tmp_path, "--text", text, "--tokens", text, "--tasks", 5, "--rounds", 1)


@pytest.mark.slow
def test_killed_jobs_have_the_output_of_an_undisturbed_one(tmp_path):
    text = tmp_path / "text"
    text.write_text("a b c d e f g h\n" * 2_000_000)  # so much that the job outlasts its kills
    rehearse("faults", tmp_path, "--text", text, "--rounds", 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("replicas", "--tasks 4"),
        ("driver", "--terabytes 0.02 --slots 64"),
        ("service", "--jobs 8 --tasks 5000 --requests 3"),
        ("views", "--keys 3000 --lookups 1000 --requests 100"),
    ],
)
def test_a_measurement_reports_what_its_rows_show(tmp_path, name, words):
    rehearse(name, tmp_path, *words.split(), "--rounds", 1)


@pytest.mark.slow
def test_the_overhead_of_a_cluster_is_compared_with_another_release(tmp_path):
    options = ["--before", sys.executable, "--tasks", "5", "--idle", "1", "--rounds", "1", "--json", tmp_path / "runs"]
    subprocess.run([sys.executable, BENCHMARKS / "cluster/bench_overhead.py", *options], check=True)
    idle, tasks = json.loads((tmp_path / "runs").read_text())
    assert idle["ours"][0]["cpu_s"] > 0 and tasks["theirs"][0]["seconds"] > 0
