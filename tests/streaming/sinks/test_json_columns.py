"""A value of type ``json`` reaches each sink as it is, although CSV cannot tell the string "1" from the number."""

import json
import math

import pytest

import mrcore as mr

VALUES = ["1", 1, [1], "x", "true"]


@pytest.fixture
def rows(tmp_path):
    lines = [json.dumps({"m": value, "t": time, "f": math.inf}) + "\n" for time, value in enumerate(VALUES)]
    (tmp_path / "in.jsonl").write_text("".join(lines))
    return mr.read_jsonl(tmp_path / "in.jsonl", schema={"m": "json", "t": int, "f": float}, follow=True)


def windows(rows):
    timed = rows.with_time("t", unit="s").window(mr.Tumbling("1m"), grace="1s")
    return timed.group_by("m").agg(t=mr.sum("t"), f=mr.max("f"))


@pytest.mark.parametrize("step", [lambda rows: rows, windows])
def test_function_and_jsonl_sinks_keep_json_values_beside_a_csv_sink(rows, step, tmp_path):
    got = []
    made = step(rows)
    sinks = [
        made.write_csv(tmp_path / "csv", run=False),
        made.write_jsonl(tmp_path / "jsonl", run=False),
        made.submit(mr.ForEachEpoch(lambda epoch, found: got.extend(found)), run=False),
    ]
    mr.submit(sinks, state=tmp_path / "state").drain()
    written = [json.loads(line) for part in tmp_path.glob("jsonl/*/part-*") for line in part.read_text().splitlines()]
    for found in (got, written):
        assert [row["m"] for row in sorted(found, key=lambda row: row["t"])] == VALUES
    assert [list(row) for row in got] == [list(row) for row in written]
    assert {row["f"] for row in got} == {math.inf}
