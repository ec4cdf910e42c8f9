"""A batch job that ends in an upsert takes its rows in the order of the stream with the same steps."""

import datetime
import json
import random

import pytest

import mrcore as mr
from mrcore.plan.rewrite.stream_order import for_upsert, in_stream_order
from mrcore.stages.keyed import driver

SCHEMA = "ts int, depot int, parcel int"


class Scans(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.set_timer("quiet", ctx.time + datetime.timedelta(seconds=2))
        yield row
        yield row | {"parcel": -row["parcel"]}

    def on_timer(self, key, name, ctx):
        yield {"ts": ctx.time.second, "depot": key, "parcel": 0}


def depots():
    return mr.from_dict({"depot": [4, 0, 2, 2, 1], "zone": [1, 2, 4, 3, 5]})


PROGRAMS = {
    "table": lambda rows, _: rows.join(depots(), on="depot", how="left").filter(lambda row: row["parcel"] != 1),
    "two tables": lambda rows, _: rows.join(depots(), on="depot").join(depots(), on="zone", how="semi"),
    "process": lambda rows, _: rows.group_by("depot").process(Scans(), schema=SCHEMA).join(depots(), on="depot"),
    "objects": lambda rows, _: rows.group_by("depot").process(Scans()).named(ts=int, depot=int, parcel=int),
    "as-of": lambda rows, other: rows.join_asof(other, on="ts", by="depot"),
    "interval": lambda rows, other: rows.join(other, on="depot", how="outer", before="1s", after="2s"),
    "sliding": lambda rows, _: rows.window(mr.Sliding("4s", "2s")).group_by("depot").len().join(depots(), on="depot"),
    "sessions": lambda rows, _: rows.window(mr.Sessions("2s")).group_by("depot").len(),
}
QUICK = ("table", "process", "interval")


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in QUICK else pytest.mark.slow) for name in PROGRAMS]
)
def test_the_rows_come_in_the_order_of_the_stream(tmp_path, monkeypatch, name):
    monkeypatch.setattr(driver, "PARTITION_BYTES", 1000)
    draw = random.Random(0)
    paths = [tmp_path / "left.jsonl", tmp_path / "right.jsonl"]
    for path in paths:
        scans = [{"ts": number // 3, "depot": draw.randrange(6), "parcel": draw.randrange(9)} for number in range(90)]
        path.write_text("".join(json.dumps(scan) + "\n" for scan in scans))

    def program(follow):
        sides = [mr.read_jsonl(path, schema=SCHEMA, follow=follow) for path in paths]
        return PROGRAMS[name](*[rows.with_time("ts", unit="s", disorder="0s") for rows in sides])

    streamed = []
    sink = mr.ForEachEpoch(lambda _, rows: streamed.extend(rows))
    program(True).submit(sink, state=tmp_path / "state", executor=mr.Local(1, memory="2GiB")).drain()
    assert len(streamed) > 10
    assert mr.Dataset(in_stream_order(program(False).plan)).collect(mr.Inline()) == streamed


def test_the_last_value_after_a_join_follows_the_input_order():
    orders = mr.from_dict({"id": [1, 1], "depot": [4, 0], "status": ["packed", "delivered"]})
    latest = orders.join(depots(), on="depot").group_by("id").agg(status=mr.last("status"))
    assert mr.Dataset(in_stream_order(latest.plan)).collect() == [{"id": 1, "status": "delivered"}]


def test_a_sort_keeps_its_order():
    rows = depots().join(depots(), on="depot").sort("zone")
    assert in_stream_order(rows.plan) is rows.plan


@pytest.mark.parametrize("selects", [False, True])
def test_a_join_of_json_with_inferred_columns_stays_native(tmp_path, selects):
    (tmp_path / "left").write_text('{"id": 1, "depot": 4}\n{"id": 2, "depot": 0}\n')
    (tmp_path / "right").write_text('{"depot": 0, "zone": 5}\n{"depot": 4, "zone": 6}\n')
    rows = mr.read_jsonl(tmp_path / "left").join(mr.read_jsonl(tmp_path / "right"), on="depot")
    ordered = mr.Dataset(for_upsert((rows.select("id", "depot", "zone") if selects else rows).plan))
    assert "(inner on depot) [python]" not in str(ordered.explain())
    assert ordered.collect() == [{"id": 1, "depot": 4, "zone": 6}, {"id": 2, "depot": 0, "zone": 5}]


def test_json_that_a_broadcast_join_has_passed_becomes_no_python_objects(tmp_path):
    (tmp_path / "left").write_text('{"id": 1, "depot": 4}\n')
    (tmp_path / "right").write_text("depot,zone\n4,6\n")
    rows = mr.read_jsonl(tmp_path / "left").join(mr.read_csv(tmp_path / "right"), on="depot")
    sink = mr.Dataset(for_upsert(rows.plan)).write_csv(tmp_path / "out", run=False)
    assert "its elements are Python objects" not in str(sink.explain())
