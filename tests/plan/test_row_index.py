"""``with_row_index()`` counts the rows of ``collect()``, whatever made them and however the job is divided."""

from __future__ import annotations

import datetime
import json
import random
from itertools import pairwise

import pytest

import mrcore as mr
from mrcore.plan.physical import partitions

INLINE = mr.Inline()


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("row_index")
    chance = random.Random(38)
    texts = {"é": "é", "a,b": '"a,b"', "日本": "日本", None: ""}
    rows = [{"id": at, "key": chance.randrange(1500), "text": chance.choice([*texts])} for at in range(4000)]
    for name, some in ("a", rows[:2500]), ("b", []), ("c", rows[2500:]):
        lines = [f"{row['id']},{row['key']},{texts[row['text']]}" for row in some]
        (folder / f"{name}.csv").write_text("\n".join(["id,key,text", *lines, ""]))
    (folder / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    return folder


def numbered(rows, name="index", offset=0):
    return [{name: at, **row} for at, row in enumerate(rows, offset)]


def sizes(rows):
    return rows.group_by("key").agg(n=mr.count())


QUERIES = {
    "scan": lambda rows: rows,
    "filter": lambda rows: rows.where(mr.col("key") % 3 == 0),
    "nothing": lambda rows: rows.where(mr.col("key") < 0),
    "sort": lambda rows: rows.sort_by("text", "key", descending=[True, False]),
    "groups": sizes,
    "top": lambda rows: rows.group_by("text").top(3, "key"),
    "join": lambda rows: rows.join(sizes(rows), on="key"),
    "union": lambda rows: sizes(rows).union(rows.select("key", n=mr.col("id"))),
    "sample": lambda rows: rows.sample(0.5),
    "checkpoint": lambda rows: rows.checkpoint(),
    "twice": lambda rows: rows.with_row_index("first").where(mr.col("key") > 700),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("query", QUERIES)
def test_rows_are_numbered_natively_in_the_order_of_collect(folder, tmp_path, query):
    rows = QUERIES[query](mr.read_csv(folder / "*.csv"))
    expected = numbered(rows.collect(INLINE), "n°", 7)
    counted = rows.with_row_index("n°", offset=7)
    assert [list(row.items()) for row in counted.collect(INLINE)] == [list(row.items()) for row in expected]
    counted.write_jsonl(tmp_path / "out.jsonl", split=5000, executor=mr.Local(workers=2))
    assert list(map(json.loads, (tmp_path / "out.jsonl").read_text().splitlines())) == expected
    assert "python:" not in counted.write_csv("o.csv", run=False).explain()


def test_later_steps_see_the_same_numbers(folder):
    rows = mr.read_csv(folder / "*.csv").where(mr.col("key") < 40)
    counted = rows.with_row_index()
    expected = numbered(rows.collect(INLINE))
    last = {row["key"]: row["index"] for row in expected}
    assert counted.group_by("key").agg(last=mr.max("index")).collect(INLINE) == [
        {"key": key, "last": last[key]} for key in sorted(last)
    ]
    assert counted.sort_by("index", descending=True).collect(INLINE) == expected[::-1]
    assert counted.where(mr.col("index") >= 5).take(3, INLINE) == expected[5:8]
    assert counted.limit(4).collect(INLINE) == counted.take(4, INLINE) == expected[:4]
    assert counted.size(INLINE) == len(expected)
    shifted = counted.join(rows.with_row_index(offset=1).select("index", before=mr.col("id")), on="index")
    pairs = shifted.group_by("id").agg(before=mr.min("before")).collect(INLINE)
    assert [(row["before"], row["id"]) for row in pairs] == [(a["id"], b["id"]) for a, b in pairwise(expected)]
    sample = counted.sample(0.5).collect(INLINE)
    assert sample and all(row == expected[row["index"]] for row in sample)


def test_cached_rows_are_numbered_by_each_job(folder):
    rows = mr.read_csv(folder / "*.csv").cache()
    expected = numbered(mr.read_csv(folder / "*.csv").collect(INLINE))
    assert rows.with_row_index().collect(mr.Local(workers=2)) == expected
    assert rows.with_row_index().collect(INLINE) == expected


def test_the_first_rows_do_not_need_the_others(tmp_path):
    (tmp_path / "a.csv").write_text("a\n1\n2\n")
    (tmp_path / "b.csv").write_text("a\n" + "1\n" * 5000 + "x\n")
    assert mr.read_csv(tmp_path, schema="a int").with_row_index().take(2, INLINE) == numbered([{"a": 1}, {"a": 2}])


def test_rows_keep_objects_and_keys_outside_the_schema(tmp_path):
    rows = [{"a": [1, {"b": None}], "text": "x" * 600_000}, {"a": "é", "text": "y" * 600_000}]
    rows.append({"a": None, "text": "", "late": 1.5})
    (tmp_path / "a.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    assert mr.read_jsonl(tmp_path / "a.jsonl").with_row_index().collect(INLINE) == numbered(rows)
    with pytest.raises(mr.MrcoreError, match="row 2 has the key 'late': pass another name"):
        mr.read_jsonl(tmp_path / "a.jsonl").with_row_index("late").collect(INLINE)


@pytest.mark.parametrize("step", ["with_row_index", "limit"])
def test_json_lines_are_native_and_keep_keys_outside_the_schema(tmp_path, step):
    rows = [{"a": at % 7, "text": "x" * 400} for at in range(4000)]
    rows[3500] |= {"z": None, "late": [2**70, "é"]}
    (tmp_path / "a.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    read = mr.read_jsonl(tmp_path / "a.jsonl")
    found, expected = (read.limit(3999), rows[:-1]) if step == "limit" else (read.with_row_index(), numbered(rows))
    assert "Python objects" not in found.write_jsonl("out", run=False).explain()
    keys = read.group_by("a").agg().where(mr.col("a") == 0)
    for made, wanted in (
        (found, expected),
        (found.sort_by("a"), sorted(expected, key=lambda row: row["a"])),
        (found.join(keys, on="a"), expected[::7]),
        (found.where(mr.col("a") == 0).map(dict), expected[::7]),
    ):
        made.write_jsonl(tmp_path / "out.jsonl", overwrite=True, executor=INLINE)
        assert list(map(json.loads, (tmp_path / "out.jsonl").read_text().splitlines())) == wanted
        assert made.collect(INLINE) == wanted
    found.join(keys, on="a").write_jsonl(tmp_path / "parts", executor=INLINE)
    assert sum('"late"' in part.read_text() for part in (tmp_path / "parts").glob("part*")) == 1


def test_selected_keys_of_json_are_numbered_natively(folder):
    rows = mr.read_jsonl(folder / "rows.jsonl")
    found = rows.with_row_index().group_by("text").agg(first=mr.min("index"), id=mr.min("id"), key=mr.max("key"))
    assert "python:" not in found.explain()
    assert all(row["first"] == row["id"] for row in found.collect(INLINE))


def test_arrow_output_keeps_nested_types(tmp_path):
    pa = pytest.importorskip("pyarrow")
    pq = pytest.importorskip("pyarrow.parquet")
    table = pa.table(
        {
            "tags": pa.array([[1, 2], None, []], pa.list_(pa.int8())),
            "small": pa.array([1, None, 3], pa.int16()),
            "span": pa.array([datetime.timedelta(1), None, datetime.timedelta(0)]),
        }
    )
    pq.write_table(table, tmp_path / "a.parquet")
    rows = mr.read_parquet(tmp_path / "a.parquet").with_row_index()
    assert rows.to_arrow(INLINE) == table.add_column(0, "index", pa.array([0, 1, 2]))
    assert rows.collect(INLINE) == numbered(table.to_pylist())


def test_row_indexes_agree_with_polars(folder):
    pl = pytest.importorskip("polars")
    expected = pl.read_ndjson(folder / "rows.jsonl").filter(pl.col("key") > 99).with_row_index("n", 10)
    rows = mr.read_jsonl(folder / "rows.jsonl").where(mr.col("key") > 99).with_row_index("n", 10)
    assert rows.to_polars(INLINE).equals(expected)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda rows: rows.with_row_index("id"), "the column 'id' exists"),
        (lambda rows: rows.with_row_index(1), "needs the name of a column"),
        (lambda rows: rows.with_row_index(offset=-1), "must be an integer from 0"),
        (lambda rows: rows.map(dict).with_row_index(), "columns are known"),
    ],
)
def test_wrong_calls_say_what_to_do(folder, call, message):
    with pytest.raises(mr.UsageError, match=message):
        call(mr.read_csv(folder / "a.csv"))


def test_a_stream_is_refused(folder):
    with pytest.raises(mr.UsageError, match="cannot number a stream"):
        mr.read_csv(folder / "a.csv", follow=True).with_row_index()


def test_part_files_of_numbered_groups_do_not_depend_on_the_executor(folder, tmp_path, monkeypatch):
    monkeypatch.setattr(partitions, "RANGE_BYTES", 10_000)
    rows = sizes(mr.read_csv(folder / "*.csv")).with_row_index()
    found = []
    for name, executor in ("here", INLINE), ("there", mr.Local(workers=2)):
        rows.write_csv(tmp_path / name, executor=executor)
        found.append([part.read_bytes() for part in sorted((tmp_path / name).glob("part-*"))])
    assert found[0] == found[1] and len(found[0]) > 1
