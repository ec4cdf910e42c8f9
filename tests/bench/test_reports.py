"""Sweeps, conclusions and both reports, with given measurements in the place of runs."""

import json
import re
from pathlib import Path

import pytest

from mrcore.bench.report import Failure, Result, Run
from mrcore.bench.trial import Trial
from mrcore.cli.main import main


@pytest.fixture
def bench(monkeypatch):
    Path("<u>.txt").write_text("a b\n" * 100)

    def run(*options, seconds=(), cpu_s=(), digests="", others=0):
        seconds = iter(seconds)
        cpu_s = iter(cpu_s)
        digests = iter(digests)
        monkeypatch.setattr(
            Trial,
            "run",
            lambda *_: Run(
                next(seconds, 1), next(cpu_s, 1), others, 1, 0, 1, 10, 10, {"<u>": 0.5}, 1, next(digests, "a")
            ),
        )
        status = main(["bench", "-o", "r", "--overwrite", "--repeat=3", *options, "--", "sort", "-t<u>", "<u>.txt"])
        return status, json.loads(Path("r/bench.json").read_text())

    return run


def test_a_ratio_is_the_median_of_pairs(bench):
    status, report = bench("--peer", "p=cat", seconds=[1, 2, 30, 3, 4, 16])
    ours, theirs = (result["summary"] for result in report["results"])
    assert (status, report["warnings"]) == (0, [])
    assert ours["seconds"] == {"median": 3, "min": 1, "max": 4}
    assert theirs["ratio"] == {"median": 4, "min": 2, "max": 10}


def test_processor_time_has_its_own_ratio(bench, capsys):
    _, report = bench("--peer", "p=cat", cpu_s=[1, 2, 30, 3, 4, 16])
    assert report["results"][1]["summary"]["cpu_ratio"] == {"median": 4, "min": 2, "max": 10}
    assert "4.00 (2.00-10.0)" in capsys.readouterr().out and "4.00 (2.00-10.0)" in Path("r/bench.html").read_text()


def test_the_ratios_to_a_baseline_span_both_ranges(bench):
    bench(seconds=[2, 4, 8], cpu_s=[6, 6, 6])
    summary = bench("--baseline=r/bench.json", seconds=[1, 2, 4], cpu_s=[1, 2, 3])[1]["results"][0]["summary"]
    assert summary["baseline_ratio"] == {"median": 2, "min": 0.5, "max": 8}
    assert summary["baseline_cpu_ratio"] == {"median": 3, "min": 2, "max": 6}


def test_a_peer_is_paired_with_as_many_workers_or_the_most(bench):
    _, report = bench("-j2,1", "--repeat=1", "--peer=p=a {workers}", "--peer=q=b", seconds=[2, 4, 1, 3, 5])
    peers = [(one["setting"], one["summary"]) for one in report["results"] if one["setting"]["peer"]]
    assert [(one["workers"], summary["ratio"]["median"]) for one, summary in peers] == [(1, 2), (2, 3), (None, 5)]


@pytest.mark.parametrize(
    ("option", "digests", "status"),
    [("-j1,2", "abbaab", 1), ("-j1", "aab", 1), ("--fraction=0.5,1", "abbaab", 0), ("--peer=p=cat", "abcaad", 0)],
)
def test_only_mrcore_must_give_one_output_for_one_input(bench, capsys, option, digests, status):
    assert bench(option, digests=digests)[0] == status == capsys.readouterr().err.count("outputs differ")


@pytest.mark.parametrize(("seconds", "status"), [([3.1, 4, 5], 1), ([3, 8, 9], 0), ([0.1, 0.2, 0.3], 0)])
def test_a_regression_lies_beyond_both_ranges(bench, seconds, status):
    bench(seconds=[1, 2, 3])
    found, report = bench("--baseline=r/bench.json", seconds=seconds)
    assert found == status == len(report["failures"])


def test_a_baseline_that_does_not_apply_is_no_success(bench, capsys):
    bench("-j1")
    assert bench("-j2", "--baseline=r/bench.json")[0] == 2
    assert bench("-j1,2", "--baseline=r/bench.json")[1]["warnings"] == ["not in the baseline: sort '-t<u>', -j 2"]
    Path("<u>.txt").write_text("a c\n" * 100)
    assert bench("-j1", "--baseline=r/bench.json")[0] == 2
    assert "another corpus" in capsys.readouterr().err


def test_a_busy_machine_is_a_warning(bench, capsys):
    assert bench(others=10_000)[0] == 0
    assert "note: the machine was busy" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("options", "plots"),
    [
        ("", ["Time by stage"]),
        (
            "-j1,2 --memory=1G,2G --fraction=.5,1 --cache=warm,cold --peer=<u>\udcff={workers}",
            [
                "Speed by workers",
                "Time by memory budget",
                "Time by input size",
                "Wall time",
                "CPU time",
                "Memory",
                "Temporary space",
                "Time by stage",
            ],
        ),
    ],
)
def test_the_page_plots_what_was_swept_and_escapes_names(bench, options, plots):
    bench(*options.split(), digests="b")
    page = Path("r/bench.html").read_text()
    assert re.findall("<figcaption><b>(.*?)</b>", page) == plots
    assert "&lt;u&gt;" in page and "<u>" not in page and "Failure:" in page


def test_the_specification_names_every_key(bench):
    bench()
    bench("--peer=p=cat", "--job=n=sort", "--baseline=r/bench.json", "--tolerance=9%", "--require-same-output")
    page = (Path(__file__).parents[2] / "docs/reference/formats/bench.md").read_text()
    assert {*re.findall(r'"(\w+)":', Path("r/bench.json").read_text())} - {*re.findall(r"`(\w+)`", page)} == set()
    fields = {name for struct in (Run, Result, Failure) for name in struct.__struct_fields__}
    assert fields <= {*re.findall(r"`(\w+)`", page)}
