"""The benchmark of views, small: it checks its own answers, in Python and over HTTP."""

import importlib
from pathlib import Path

import pytest


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["counts", pytest.param("groups", marks=pytest.mark.soak)])
def test_all_answers_are_right(monkeypatch, tmp_path, kind):
    monkeypatch.syspath_prepend(str(Path(__file__).resolve().parents[2] / "benchmarks" / "service"))
    figures = importlib.import_module("bench_views").measure(tmp_path, 3000, kind, 1000, 500, 0.2)
    assert list(figures) == ["batch", "python", "http_at_rate", "http_at_most"]
