"""What the record of a local job says of its plan, its operators and its usage."""

import dataclasses
import json
import subprocess
import sys
import time

import cloudpickle
import pytest

import mrcore as mr
from mrcore import col
from mrcore.plan.physical.describe import describe_inputs
from mrcore.plan.physical.scans import Text
from mrcore.runtime.display import progress_text
from mrcore.runtime.progress import recorded_plan, usage
from mrcore.runtime.progress.meter import Progress
from mrcore.storage.job_history.history_reader import find_job

SECRET = "hunter2"
cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests


@pytest.fixture
def sales(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "sales.csv").write_text("id,amount,city\n1,5,a\n2,50,b\n2,70,b\n")
    return mr.read_csv("sales.csv")


def recorded(dataset):
    """Runs a dataset; returns its plan, and the name and the operators of each phase."""
    dataset.collect(mr.Local(workers=1))
    job = find_job("last")
    phases = [one.fields for one in job.events() if one.name == "phase"]
    return job.about["plan"], [f"{one['name']}: {one['operators']}" for one in phases]


@pytest.mark.parametrize(
    ("build", "phases"),
    [
        (
            lambda rows: (
                rows.where(col("amount") > 9).with_columns(x=col("amount") * 2).group_by("city").agg(x=mr.sum("x"))
            ),
            ["map: read_csv, filter, with_columns, group_by", "reduce: group_by, collect"],
        ),
        (
            lambda rows: mr.read_text("sales.csv").words().count().top(1),
            ["map: read_text, words, count", "reduce: count, top, collect"],
        ),
        (
            lambda rows: rows.map(len).key_by(abs).group_by_key(),
            ["map: read_csv, map, key_by, group_by_key", "reduce: group_by_key, collect"],
        ),
        (
            lambda rows: rows.join(rows.where(col("id") > 1), on="id", how="outer").sort_by("amount"),
            ["map: read_csv, filter, join", "reduce: join", "map: sort", "reduce: sort", "map: collect"],
        ),
        (
            lambda rows: mr.read_text("sales.csv", encoding="utf-8").extract(r"(?P<id>\w+),"),
            ["map: read_text, extract, collect"],
        ),
        (
            lambda rows: rows.with_row_index().with_columns(parts=col("city").str.split(" ")).explode("parts"),
            ["map: read_csv", "map: with_row_index, with_columns, explode, collect"],
        ),
    ],
    ids=["group_by", "words", "functions", "join", "extract", "explode"],
)
def test_phases_have_the_names_of_their_operators(sales, build, phases):
    plan, found = recorded(build(sales))
    assert found == phases
    assert plan[0]["paths"] == ["sales.csv"] and plan[0]["operators"].startswith("read_")


def test_show_trace_and_progress_name_the_operators(sales):
    recorded(mr.read_text("sales.csv").words().count())
    for words in (["jobs", "show", "last"], ["trace", "last"], ["trace", "last", "--format", "otlp"]):
        done = subprocess.run([sys.executable, "-P", "-m", "mrcore", *words], capture_output=True, check=True)
        assert b"read_text, words, count" in done.stdout
    assert progress_text(Progress("map", 1, 2, operators="read_csv, sort")) == "map 0 % (1 of 2), 0 s; read_csv, sort"


@dataclasses.dataclass
class Client:
    pin: int

    def __call__(self, row):
        return row


def size(row) -> int:
    return len(row)


def test_a_plan_has_no_quoted_value_and_no_repr_of_an_object(sales):
    sales.write_parquet("sales.parquet")
    rows = mr.read_parquet("sales.parquet").where(col("city") != SECRET)
    rows = rows.with_columns(is_it=col("city") == f"it's {SECRET}", size=size).map(Client(4711))
    assert SECRET in rows.explain()
    text = json.dumps(recorded(rows)[0])
    assert "map(Client)" in text and "city" in text
    assert SECRET not in text and "4711" not in text


def test_inputs_are_listed_once_and_without_signatures():
    reads = [Text(("https://example.org/a?sig=" + SECRET, b"\xff", "a", "a")), Text(tuple("bcd"))]
    assert describe_inputs(reads) == ["https://example.org/a?...", "\\xff", "a", "b", "c"]


def test_a_plan_is_bounded(sales, monkeypatch):
    monkeypatch.setattr(recorded_plan, "STAGES_MAX", 2)
    rows = sales
    for _ in range(12):
        rows = rows.union(sales)
    for _ in range(100):
        rows = rows.map(dict).filter(bool)
    plan, phases = recorded(rows.checkpoint().map(dict).checkpoint().map(len))
    assert len(plan) == 2 and plan[0]["maps"][-1] == "5 more" and len(json.dumps(plan)) < 8000
    assert phases[0] == "map: read_csv, map, filter, map, filter, ..., map, filter"


def work(line):
    held = b"x" * (64 << 20)
    began = time.process_time()
    while time.process_time() < began + 0.3:
        pass
    work.held = held
    return len(held)


def test_usage_includes_the_workers(sales):
    recorded(mr.from_items([1]).map(work))
    job = find_job("last")
    samples = [one.fields for one in job.events() if one.name == "usage"]
    assert samples[-1]["cpu_s"] == job.status()["cpu_s"] >= 0.25
    assert max(one["memory"] for one in samples) == job.status()["memory_peak"] >= samples[0]["memory"] + (60 << 20)


def test_samples_get_rarer_and_keep_the_peak_between_them(monkeypatch):
    now = [0]
    monkeypatch.setattr(usage, "_memory_of", lambda pid: 99 if now[0] == 80_001 else 1)
    meter = usage.Usage()
    samples = []
    for now[0] in range(86_400):
        samples += filter(None, [meter.sample(now[0] * 1_000_000_000)])
    assert len(samples) < 2000 and [one["memory"] for one in samples].count(99) == 1


def test_a_worker_counts_from_when_it_joins_until_it_has_ended(monkeypatch):
    ticks = iter([500, 600, 0])
    monkeypatch.setattr(usage, "_ticks_of", lambda pid: next(ticks))
    monkeypatch.setattr(usage, "_TICKS_PER_S", 1)
    meter = usage.Usage()
    meter.add("w1", 0)
    meter.sample(0)
    meter.remove("w1")
    assert 100 <= meter.sample(1, is_last=True)["cpu_s"] < 200
