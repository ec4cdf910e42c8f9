"""What a benchmark concludes from a baseline, with given measurements in the place of runs."""

import json
import re
import shlex
from pathlib import Path

import pytest
from msgspec.structs import replace

from mrcore.bench.report import Run
from mrcore.bench.trial import Trial
from mrcore.cli.main import main

MIB = 1 << 20
USUAL = Run(1, 1, 0, 40 * MIB, 10 * MIB, 1, 10, 10, {}, output_bytes=9000, digest="a", records_out=3000)
LOST_RECORD = {"digest": "b", "records_out": 2999, "output_bytes": 8997}
GATE = "--baseline base/bench.json"


@pytest.fixture
def bench(monkeypatch):
    """Runs a benchmark of three rounds. A keyword gives a field of all runs, or a list of its values in turn."""
    Path("in").write_text("a b\n" * 100)

    def run(words, job="-- run job.py in", output="r", **changes):
        runs = (
            replace(USUAL, **{key: value[index] if type(value) is list else value for key, value in changes.items()})
            for index in range(100)
        )
        monkeypatch.setattr(Trial, "run", lambda *_: next(runs))
        status = main(shlex.split(f"bench -q -j1 --repeat 3 -o {output} --overwrite {words} {job}"))
        return status, json.loads(Path(output, "bench.json").read_text()) if status < 2 else None

    run("", output="base")
    return run


def regressions(report):
    return [name for result in report["results"] for name in result.get("baseline", {}).get("regressions", [])]


def test_the_same_measurements_pass_every_check(bench):
    status, report = bench(f"{GATE} --tolerance 0% --require-same-output")
    assert (status, report["warnings"], report["failures"], report["version"]) == (0, [], [], 1)


@pytest.mark.parametrize(
    ("changes", "detail"),
    [
        (LOST_RECORD, "2,999 records in 8,997 bytes, against 3,000 records in 9,000 bytes"),
        ({"digest": "b"}, "3,000 records in 9,000 bytes each, with other content or in another order"),
    ],
)
def test_a_changed_output_is_a_warning_unless_the_same_is_required(bench, changes, detail):
    message = f"the output differs from the baseline's: run job.py, -j 1: {detail}"
    status, report = bench(GATE, **changes)
    assert (status, report["warnings"], report["failures"]) == (0, [message], [])
    status, report = bench(f"{GATE} --require-same-output", **changes)
    assert (status, report["warnings"], report["failures"]) == (1, [], [message])


@pytest.mark.parametrize(
    ("name", "field"), [("wall", "seconds"), ("cpu", "cpu_s"), ("memory", "memory_bytes"), ("tmp", "tmp_bytes")]
)
def test_each_measure_has_its_own_tolerance(bench, name, field):
    doubled = {field: 2 * getattr(USUAL, field)}
    for tolerance, expected in ("50%", [name]), (f"{name}=99%", [name]), (f"1%,{name}=100%", []):
        status, report = bench(f"{GATE} --tolerance {tolerance}", **doubled)
        assert (status, regressions(report)) == (len(expected), expected)


def test_without_a_tolerance_only_the_wall_time_fails_and_other_growth_warns(bench):
    status, report = bench(GATE, memory_bytes=640 * MIB, cpu_s=1.4)
    assert (status, report["warnings"]) == (
        0,
        ["more memory than the baseline: run job.py, -j 1: 640 MiB, against 40.0 MiB"],
    )
    assert regressions(bench(f"{GATE} --tolerance memory=50%", seconds=1.01)[1]) == ["wall"]
    assert regressions(bench(f"{GATE} --tolerance wall=50%", seconds=1.01)[1]) == []


def test_disturbed_runs_and_small_files_are_no_regression(bench):
    bench("", output="base", tmp_bytes=0)
    assert bench(f"{GATE} --tolerance 50%", seconds=[3, 1.4, 1.2], tmp_bytes=MIB)[0] == 0
    assert regressions(bench(f"{GATE} --tolerance 50%", tmp_bytes=3 * MIB)[1]) == ["tmp"]
    one_missed_peak = [80 * MIB, 80 * MIB, 40 * MIB]
    assert regressions(bench(f"{GATE} --tolerance 50%", memory_bytes=one_missed_peak, tmp_bytes=0)[1]) == ["memory"]


def test_each_measure_stands_beside_its_earlier_value(bench, capsys):
    capsys.readouterr()
    bench(f"{GATE} --tolerance 50%", seconds=0.5, memory_bytes=640 * MIB, **LOST_RECORD)
    rows = [re.split(r"  +", line)[1:] for line in capsys.readouterr().out.splitlines()[4:]]
    assert rows == [
        ["measure", "baseline", "now", "change", "verdict"],
        ["output", "3,000 records in 9,000 bytes", "2,999 records in 8,997 bytes", "differs"],
        ["wall time", "1.00 s", "0.500 s", "-50%"],
        ["CPU time", "1.00 s", "1.00 s", "0%"],
        ["memory", "40.0 MiB", "640 MiB", "+1,500%", "FAILED"],
        ["temporary space", "10.0 MiB", "10.0 MiB", "0%"],
    ]
    plots = re.findall("<b>([^<]*)</b><small>against the baseline", Path("r/bench.html").read_text())
    assert plots == ["Wall time", "CPU time", "Memory", "Temporary space"]


@pytest.mark.parametrize(
    ("earlier", "now", "is_matched"),
    [
        ("-- run job.py in", "-- run '../other dir/new' in", True),
        ("-- run --split 9 a.py:Count in -- x", "-- run --split 9 b.py:Count in -- y", True),
        ("-- run a.py in", "-- run b.py:Count in", True),
        ("-- run a.py:Count in", "-- run b.py:Grep in", False),
        ("-- run --file a.py job.py in", "-- run --file b.py job.py in", False),
        ("-- run job.py in", "-- run --combiner off job.py in", False),
        ("-- sort -r in", "-- run job.py in", False),
        ("--job 'count=run job.py' in", "--job count=wordcount in", True),
        ("--job 'count=run job.py' in", "-- run new.py in", True),
        ("-- run job.py in", "--job 'count=run new.py' in", True),
    ],
)
def test_a_baseline_is_matched_by_name_or_by_the_command_without_its_file(bench, earlier, now, is_matched):
    bench("", earlier, output="base")
    assert bench(GATE, now)[0] == (0 if is_matched else 2)


def test_jobs_side_by_side_are_compared_with_their_own_earlier_results(bench):
    first_then_second = [1, 4, 4, 1, 1, 4]
    bench("", "--job 'a=run x.py' --job 'b=run y.py' in", output="base", cpu_s=first_then_second)
    _, report = bench(GATE, "--job 'b=run x.py' --job 'a=run y.py' in")
    assert [result["summary"]["baseline_cpu_s"]["median"] for result in report["results"]] == [4, 1]


def test_without_an_earlier_report_the_first_job_is_the_baseline(bench):
    jobs = "--job 'old=run x.py' --job 'new=run y.py' in"
    changes = {"seconds": [1, 2, 2, 1, 1, 2], "digest": [*"abbaab"]}
    status, report = bench("", jobs, **changes)
    assert (status, report["version"], report["results"][1]["summary"]["ratio"]["median"]) == (0, 2, 2)
    assert regressions(bench("--require-same-output", jobs, **changes)[1]) == ["output"]
    assert bench("--tolerance 50%", jobs, **changes)[1]["failures"] == [
        "more wall time than old: new, -j 1: 2.00 s, against 1.00 s, which exceeds the tolerance of 50%"
    ]


def test_a_job_that_cannot_be_checked_does_not_pass(bench):
    jobs = "--job 'known=run job.py' --job added=sort in"
    assert bench(GATE, jobs)[0] == 0
    status, report = bench(f"{GATE} --tolerance 50%", jobs)
    assert status == 1 and report["failures"][0].startswith("not in the baseline: added, -j 1: it cannot be checked")


def test_an_incomplete_baseline_is_used_with_a_warning(bench):
    baseline = json.loads(Path("base/bench.json").read_text())
    del baseline["results"][0]["runs"][1:]
    Path("base/bench.json").write_text(json.dumps(baseline))
    assert bench(GATE)[1]["warnings"] == ["the baseline is incomplete: it has 1 of 3 runs"]


def test_markdown_has_the_tables_and_keeps_names_as_text(bench, capsys):
    capsys.readouterr()
    bench(f"{GATE} --markdown --require-same-output", "--job '`a|<b>@c=run job.py' in", **LOST_RECORD)
    message, heading, runs, changes = capsys.readouterr().out.split("\n\n")
    assert message.startswith("- **Failure:** `` the output differs from the baseline's: `a|<b>@c, -j 1")
    assert heading == "### `` `a|<b>@c: run job.py ``"
    assert changes.splitlines()[2].startswith(r"| `` `a\|<b>@c -j 1 `` | output | 3,000 records")
    assert changes.splitlines()[2].endswith("| differs | **FAILED** |")
    for table in runs, changes:
        assert len({len(re.split(r"(?<!\\)\|", line)) for line in table.splitlines()}) == 1
