"""A stream that mrcore 0.10.0 began keeps the expressions that logical types have since corrected."""

import json
from pathlib import Path

import pytest

import mrcore as mr
from mrcore import col
from mrcore.plan.explain import show_chain
from mrcore.streaming.planner.legacy_expressions import with_legacy_expressions, with_legacy_periods
from mrcore.streaming.planner.view_forms import steps_digest

HERE = mr.Inline()
DAYS = col("b") - col("a")
SECONDS = col("t") - col("s")


def one(row) -> int:
    return 1


PROGRAMS = {  # with the steps and the first row that 0.10.0 has for them
    "total": (
        lambda rows: rows.select(x=(DAYS + SECONDS).dt.total_hours()),
        "select(x=dt.total_of_seconds((((b - a) + (t - s)) * 86400.0), 'h', False))",
        259_248,
    ),
    "columns": (
        lambda rows: rows.select(d=DAYS, e=SECONDS).select(x=(col("d") + col("e")).dt.total_hours()),
        "select(d=(b - a), e=(t - s)).select(x=dt.total((d + e), 'h', False))",
        3,
    ),
    "casts": (
        lambda rows: rows.select(x=col("n").cast(mr.Int8) + col("n").cast(mr.Int8, strict=True)),
        "select(x=(to_int(n) + to_int(n)))",
        600,
    ),
    "function": (
        lambda rows: rows.select(f=one, x=DAYS + SECONDS),
        "select(f=one, x=(to_float((b - a)) + (t - s)))",
        10_802,
    ),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_resumed_stream_keeps_its_original_expressions_and_results(name):
    make, steps, value = PROGRAMS[name]
    Path("a.csv").write_text("a,b,s,t,n\n2026-01-01,2026-01-03,2026-01-03 08:00:00,2026-01-03 11:00:00,300\n")
    rows = make(mr.read_csv("a.csv", types={"a": "date", "b": "date", "s": "timestamp", "t": "timestamp"}))
    begun = with_legacy_expressions(rows.collect(run=False).end, steps).input
    assert show_chain(begun, is_whole=True) == f"read_csv('a.csv').{steps}"
    assert mr.Dataset(begun).collect(HERE)[0]["x"] == value


@pytest.mark.parametrize(("began", "expected"), [(4, '{"n":1}'), (0, {"n": 1})])
def test_nested_values_of_a_batch_function_stay_text(began, expected, capsys):
    pytest.importorskip("pyarrow")

    def start():
        rows = mr.read_jsonl("a.jsonl", follow=True, types={"user": "json"}).map_batches(lambda batch: batch)
        return mr.submit([rows.write_jsonl("out", run=False)], state="state", executor=HERE, sync="none")

    Path("a.jsonl").write_text('{"user":null}\n')
    start().stop()
    identity = Path("state/program.json")
    identity.write_text(json.dumps(json.loads(identity.read_text()) | {"began": began}))
    with open("a.jsonl", "a") as file:
        file.write('{"user":{"n":1}}\n')
    start().drain()
    assert mr.read_jsonl("out").collect(HERE)[-1] == {"user": expected}
    assert ("keeps the expressions" in capsys.readouterr().err) == bool(began)


def test_periods_have_the_steps_of_0_11_0():
    Path("a.csv").write_text("t\n2026-03-28 11:00:00\n")
    local = col("t").dt.convert_time_zone("Asia/Tokyo")
    rows = mr.read_csv("a.csv", types={"t": "timestamp"})
    rows = rows.select(a=col("t").dt.offset_by("48h"), b=local.dt.offset_by("1d12h"), c=local.dt.offset_by("24h"))
    times = "dt.in_zone(t, 'Asia/Tokyo')"
    latest = "dt.to_utc(dt.offset_by(dt.to_local(t, 'Asia/Tokyo'), '1d'), 'Asia/Tokyo', 'latest', 'raise')"
    earliest = latest.replace("latest", "earliest")
    begun = with_legacy_periods(rows.plan)
    assert show_chain(begun, is_whole=True) == (
        f"read_csv('a.csv').select(a=dt.offset_by(t, '2d'), b=dt.offset_by({times}, '1d12h'), "
        f"c=dt.in_zone(choose(({times} < {latest}), {earliest}, {latest}), 'Asia/Tokyo'))"
    )
    assert steps_digest(begun) == steps_digest(rows.plan)  # or the batch part of its view could not be rebuilt
