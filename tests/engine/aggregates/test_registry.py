"""One entry in the table of aggregates serves the Python API, the command, both tiers and streams."""

import json
import statistics

import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.engine.aggregates import Several
from mrcore.engine.aggregates.registry import AGGREGATES, Definition, Native, identify

HERE = mr.Inline()
V = [4, 1, 4, 2, 9, 7]
W = [1, 2, 3, 5, 8, 13]
CASES = {  # the argument, and the result for V
    "count": ("", 6),
    "sum": ("", 27),
    "mean": ("", 4.5),
    "min": ("", 1),
    "max": ("", 9),
    "first": ("", 4),
    "last": ("", 7),
    "var": ("", statistics.variance(V)),
    "std": ("", statistics.stdev(V)),
    "corr": ("w", pytest.approx(statistics.correlation(V, W))),
    "median": ("", 4.0),
    "quantile": ("0.75", 7),
    "quantile_cont": ("0.75", 6.25),
    "approx_quantile": ("0.75", pytest.approx(7, rel=1 / 128)),
    "distinct": ("", 5),
    "quantile_nearest": ("0.7", 7.0),
    "approx_distinct": ("", 5),
    "top": ("2", [9, 7]),
    "collect": ("", V),
}


class MedianLow(Several):
    """A toy aggregate, which the kernel for quantiles can compute."""

    def __init__(self, column=None):
        self.column = column

    def fold(self, values):
        return list(values)

    def result(self, stored):
        return statistics.median_low(stored)


@pytest.fixture
def path(tmp_path):
    lines = [f"a,{at},{v},{w}\n" for at, (v, w) in enumerate(zip(V, W, strict=True))]
    (tmp_path / "rows.csv").write_text("".join(["k,ts,v,w\n", *lines, "a,8,,1\n", "empty,9,,1\n"]))
    return tmp_path / "rows.csv"


def results_everywhere(path, name, argument=""):
    """The results of both groups from native code, from Python functions and from the command."""
    aggregate = AGGREGATES[name].build("v", argument)
    assert identify(aggregate) == (name, argument)
    native, python = (rows.group_by("k").agg(x=aggregate) for rows in (mr.read_csv(path), mr.read_csv(path).map(dict)))
    assert "stage 0    native" in native.explain(HERE) and "    native" not in python.explain(HERE)
    out = path.with_name("out.jsonl")
    spec = f"x={name}:v:{argument}".rstrip(":")
    assert main(["aggregate", "--by", "k", "--agg", spec, "-j0", "-o", str(out), str(path)]) == 0
    written = map(json.loads, out.read_text().splitlines())
    return [[row["x"] for row in rows] for rows in (native.collect(HERE), python.collect(HERE), written)]


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", AGGREGATES)
def test_each_entry_works_everywhere(name, path):
    argument, wanted = CASES[name]
    assert results_everywhere(path, name, argument) == 3 * [[wanted, AGGREGATES[name].empty_result()]]


def test_a_new_aggregate_needs_only_a_class_and_an_entry(path, monkeypatch):
    with pytest.raises(mr.UsageError, match="not a column aggregate"):
        mr.read_csv(path).agg(x=MedianLow("w"))
    entry = Definition(f"{__name__}.MedianLow", "ordered", "value", Native("at", series="sorted"), "ascending")
    monkeypatch.setitem(AGGREGATES, "median_low", entry)
    assert results_everywhere(path, "median_low") == 3 * [[4, None]]
    windows = mr.read_csv(path).with_time("ts", unit="s").window(mr.Tumbling("4s")).agg(x=MedianLow("v"))
    assert [row["x"] for row in windows.collect(HERE)] == [2, 7, None]


def test_the_help_names_each_entry(capsys):
    """The help is static text, because it must not import the engine."""
    try:
        main(["aggregate", "--help"])
    except SystemExit as stop:
        assert stop.code == 0
    assert set(AGGREGATES) <= set(capsys.readouterr().out.replace(":", " ").replace(",", " ").split())
