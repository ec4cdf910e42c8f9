"""The benchmark of the membership, small: it runs, and every death is known."""

from __future__ import annotations

import importlib
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).resolve().parents[2] / "benchmarks" / "cluster"


@pytest.mark.slow
def test_each_death_is_known_and_nobody_else_is_thought_dead(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.syspath_prepend(str(SCRIPTS))
    bench = importlib.import_module("bench_membership")
    figures = bench.measure(members=20, loss=0.05, deaths=2, seconds=3)
    assert len(figures.known_s) == 2 and max(figures.known_s) < bench.DEATH_S
    assert (figures.false_deaths, figures.node_seconds) == (0, 20 * 3 + (19 + 18) * bench.DEATH_S)
    assert str(figures).split()[:2] == ["20", "5%"]
    bench.print_faults([0.1])
    assert capsys.readouterr().out.split()[-3:] == ["0,", "0", "0"]
