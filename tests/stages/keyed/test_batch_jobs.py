"""As batch jobs, pipelines stay in native code, and give the same rows however they are divided."""

import pipelines_reference as reference
import pytest
from stream_pipelines import Inputs, Quiet, expected, processed, random_sources, totals

import mrcore as mr
from mrcore.plan.physical import lower
from mrcore.stages.keyed import driver as keyed_driver

TUMBLING = mr.Tumbling("200ms")
SESSIONS = mr.Sessions("100ms")


def table_of(folder):
    (folder / "table.jsonl").write_text('{"k": "k1", "w": 1}\n{"k": "k2", "w": 2}\n{"k": "k2", "w": 3}\n')
    return mr.read_jsonl(folder / "table.jsonl", schema={"k": str, "w": int})


def with_itself(a):
    is_even = mr.col("v") % 2 == 0
    return a.where(is_even).join(a.where(~is_even), on="k", after="100ms")


NATIVE = {
    "window after a table": lambda a, b, table: totals(a.join(table, on="k"), TUMBLING),
    "sessions after a table": lambda a, b, table: totals(a.join(table, on="k"), SESSIONS),
    "window after a window": lambda a, b, table: totals(totals(a, SESSIONS), TUMBLING),
    "sessions after a window": lambda a, b, table: totals(totals(a, TUMBLING), SESSIONS),
    "window after a union": lambda a, b, table: totals(a.union(b), TUMBLING),
    "sessions after a union": lambda a, b, table: totals(a.union(a), SESSIONS),
    "union of windows": lambda a, b, table: totals(totals(a, TUMBLING).union(totals(b, TUMBLING)), TUMBLING),
    "join with itself": lambda a, b, table: totals(with_itself(a), SESSIONS),
    "join after a table": lambda a, b, table: totals(a.join(table, on="k").join(b, on="k", after="50ms"), TUMBLING),
}


@pytest.mark.parametrize("name", NATIVE)
def test_no_stage_runs_in_python(tmp_path, monkeypatch, name):
    a, b = Inputs(tmp_path, random_sources(2)).finish().timed(follow=False)
    dataset = NATIVE[name](a, b, table_of(tmp_path))
    stages = [line for line in dataset.explain().splitlines() if line.startswith("stage ")]
    assert all(line.endswith("native") for line in stages[:-1])  # the last one makes the objects of collect()
    rows = dataset.collect(mr.Inline())
    assert rows

    choose_tiers = lower.choose_tiers
    monkeypatch.setattr(lower, "choose_tiers", lambda plan, native: choose_tiers(plan, native=False))
    assert reference.lines(rows) == reference.lines(dataset.collect(mr.Inline()))


def test_an_event_time_after_a_join_stays_native(tmp_path):
    Inputs(tmp_path, random_sources(2)).finish()
    joined = mr.read_jsonl(tmp_path / "a", schema={"ts": int, "k": str, "v": int}).join(table_of(tmp_path), on="k")
    windows = joined.with_time("ts", unit="ms").window(TUMBLING).group_by("w").agg(n=mr.count())
    assert "[python]" not in windows.explain()
    assert sum(row["n"] for row in windows.collect(mr.Inline())) == joined.size(mr.Inline()) > 0


DIVIDED = {
    "process": (lambda a, b: processed(a, Quiet()), lambda a: reference.process(a, Quiet())),
    "join": (
        lambda a, b: a.join(b, on="k", how="outer", before="20ms", after="300ms"),
        lambda a, b: reference.interval_join(a, b, "outer", 20, 300),
    ),
    "join_asof": (lambda a, b: a.join_asof(b, on="ts", by="k"), lambda a, b: reference.asof_join(a, b)),
}


@pytest.mark.parametrize("name", DIVIDED)
def test_several_partitions_give_the_rows_of_the_reference(tmp_path, monkeypatch, name):
    monkeypatch.setattr(keyed_driver, "PARTITION_BYTES", 1000)
    program, answer = DIVIDED[name]
    sources = random_sources(3, keys=20)
    dataset = program(*Inputs(tmp_path, sources).finish().timed(follow=False))
    assert reference.lines(dataset.collect(mr.Inline())) == reference.lines(expected(answer, sources))
