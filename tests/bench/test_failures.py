"""A job or a peer that fails costs a benchmark none of its other measurements."""

import json
import os
import shlex
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.cli.main import main

FAILING_JOB = """
import mrcore as mr, mrcore.runtime.job_scope
mrcore.runtime.job_scope.KEPT_TASK_SECONDS_MIN = 0
class Job(mr.MapReduce):
    def __init__(self, message="plain"):
        self.message = message
    def map(self, line, ctx):
        yield line, 1
    def reduce(self, line, ones, ctx):
        raise ValueError(self.message)
"""


@pytest.fixture(autouse=True)
def corpus(scratch):
    Path("in").write_text("b\na\n")


def bench(words):
    return main(["bench", "-q", "--repeat=1", "-j1", "-o", "r", *shlex.split(words)])


def report(name="bench.json"):
    return json.loads(Path("r", name).read_text())


def run_counts(name="bench.json"):
    return [len(result["runs"]) for result in report(name)["results"]]


def test_a_failed_peer_keeps_its_earlier_runs_and_is_not_run_again(capsys):
    flaky = "flaky=echo >>calls; [ $(wc -l <calls) = 1 ] || { echo hunter2 >&2; exit 9; }; sort {input}"
    assert bench(f"--repeat=3 --peer '{flaky}' --peer 'sound=sort {{input}}' -- sort in") == 1
    assert run_counts() == [3, 1, 3] and Path("calls").read_text() == "\n\n"
    assert report()["version"] == 2 and report()["failures"] == ["peer flaky failed with status 9"]
    assert [result["comparison"]["verdict"] for result in report()["results"][1:]] == ["same", "same"]
    out, err = capsys.readouterr()
    assert "FAILED in run 2" in out.splitlines()[3] and err.endswith("peer flaky failed with status 9: hunter2\n")
    assert "hunter2" not in Path("r/bench.json").read_text() + Path("r/bench.html").read_text()


def test_the_others_go_on_if_the_first_job_fails_and_its_status_is_returned(capsys):
    assert bench("--job 'broken=wordcount --field x' --job sound=sort --peer 'p=sort {input}' in") == 2
    assert run_counts() == [0, 1, 1] and report()["results"][0]["failure"]["status"] == 2
    assert capsys.readouterr().out.splitlines()[3].split() == ["broken", "-j", "1", "FAILED"]


def test_a_report_of_nothing_but_a_failure_does_not_block_the_retry(capsys):
    Path("job.py").write_text("def job(paths)\n")
    assert bench("-- run job.py in") == 1
    assert "SyntaxError" in report()["failures"][0] and "    def job(paths)\n" in capsys.readouterr().err
    assert [bench("-- sort in") for _ in range(2)] == [0, 4]


def test_a_setting_that_fails_does_not_stop_the_sweep():
    assert bench("--memory 1MiB,1GiB --fraction 0.5,1 -- wordcount in") == 5
    assert run_counts() == [0, 1, 0, 1] and Path("r/bench.html").read_text().count(">FAILED<") == 2


def test_a_python_job_shows_its_traceback_but_no_offer_to_resume(capsys):
    Path("job.py").write_text(FAILING_JOB)
    assert bench("--job sound=sort --job 'plain=run job.py' --job 'secret=run job.py -- hunter2' in") == 1
    err = capsys.readouterr().err
    assert "raise ValueError(self.message)" in err and "--resume" not in err
    plain, secret = report()["failures"]
    assert "ValueError: plain" in plain and secret == "secret, -j 1 failed with status 1"
    assert "hunter2" not in Path("r/bench.json").read_text()


@pytest.mark.slow
def test_the_remedy_of_a_failed_standard_job_works(capsys):
    Path("in").write_bytes(b"the market\x92s drop\nthe end\n")
    assert bench("in") == 3
    assert run_counts() == [1, 1, 0, 0, 1, 1]
    assert "--skip-bad N" in (err := capsys.readouterr().err) and "`mrcore bench -- dedup --near OPTIONS PATH`" in err
    assert bench("--overwrite -- dedup --near --skip-bad 1 in") == 0


def test_a_changed_input_ends_the_benchmark_after_the_table(capsys):
    assert bench("--repeat=2 --peer 'p=echo >>{input}' -- sort in") == 3
    out, err = capsys.readouterr()
    assert run_counts() == [1, 0] and "1 of 2 runs" in out and "changed" in err.splitlines()[-1]


def test_only_a_complete_report_that_has_passed_replaces_its_own_baseline():
    assert bench("--job job=sort in") == 0
    baseline = report()
    again = "--overwrite --baseline r/bench.json --tolerance 100000000%"
    assert bench(f"{again} --peer p=false -- sort in") == 1
    assert report() == baseline and run_counts("bench.new.json") == [1, 0]
    for _ in range(2):
        assert bench(f"{again} --require-same-output --job 'job=sort -r' in") == 1
    assert bench(f"{again} --repeat=2 --job job=sort in") == 0
    assert run_counts() == [2] and sorted(os.listdir("r")) == ["bench.html", "bench.json"]


def test_a_dataset_raises_after_the_others_are_saved():
    with pytest.raises(mr.MrcoreError, match="peer broken failed with status 1"):
        mr.read_text("in").words().count().bench(
            "r", workers=1, repeat=2, peers={"broken": "false", "sound": "cat {input}"}
        )
    assert run_counts() == [2, 0, 2]
