"""The benchmark of ``mrcore streaming``, small and without Hadoop: its jobs run, and it notices another answer."""

import importlib
import os
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SMALL = ["--mib=0.1", "--pairs=1", "--touch-mib=0"]


@pytest.fixture
def bench(monkeypatch):
    monkeypatch.syspath_prepend(str(Path(__file__).resolve().parents[2] / "benchmarks" / "jobs"))
    monkeypatch.setattr(os, "sync", lambda: None)  # it would wait for the writes of all other tests
    return importlib.import_module("bench_streaming")


def test_both_jobs_agree_with_the_pipeline(bench, capsys):
    assert bench.main(SMALL) == 0
    assert capsys.readouterr().out.count("outputs are equal") == 2


def test_a_different_answer_fails_the_benchmark(bench, monkeypatch, capsys):
    monkeypatch.setitem(bench.JOBS, "cat", bench.Job("cat", "wc -c", ("pipeline",)))  # only mrcore adds TABs
    assert bench.main([*SMALL, "cat"]) == 1
    assert "outputs DIFFER" in capsys.readouterr().out
