"""Nested columns through steps that fill or choose their values."""

import datetime
import json

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore import col


@pytest.fixture
def rows(tmp_path):
    lists = pa.array([[1, None], None, []], pa.large_list(pa.int32()))
    pq.write_table(pa.table({"k": [1, 2, 1], "tags": lists}), tmp_path / "rows.parquet")
    return mr.read_parquet(tmp_path / "rows.parquet")


@pytest.mark.parametrize("first", [col("tags").first(), mr.first("tags")])
def test_first_of_a_list_column_converts_to_arrow(rows, first):
    assert rows.agg(tags=first).to_arrow(mr.Inline()).to_pylist() == [{"tags": [1, None]}]
    groups = rows.group_by("k").agg(tags=first).sort("k").to_arrow(mr.Inline())
    assert groups.to_pylist() == [{"k": 1, "tags": [1, None]}, {"k": 2, "tags": None}]


@pytest.mark.parametrize("step", [1, -1])
def test_a_diagonal_concatenation_stays_native(rows, step, tmp_path):
    both = mr.concat([rows, rows.select("k", n=col("k") * 2)][::step], how="diagonal").select("k", "tags", "n")
    assert "python" not in both.write_parquet(tmp_path / "out", run=False).explain()
    with_tags = [{**row, "n": None} for row in rows.collect(mr.Inline())]
    without_tags = [{"k": k, "tags": None, "n": 2 * k} for k in (1, 2, 1)]
    expected = [row for part in [with_tags, without_tags][::step] for row in part]
    assert both.to_arrow(mr.Inline()).to_pylist() == expected
    assert both.collect(mr.Inline()) == expected
    both.write_parquet(tmp_path / "both.parquet", single=True, executor=mr.Inline())
    assert pq.read_table(tmp_path / "both.parquet").to_pylist() == expected


NESTED_COLUMNS = {
    "lists": pa.array([[1, None], None, [], [4]], pa.large_list(pa.int32())),
    "structs": pa.array([{"a": 1, "b": "x"}, None, {"a": None, "b": ""}, {"a": 4, "b": None}]),
    "dates in structs": pa.array([{"day": datetime.date(2026, 1, day)} for day in (1, 2, 3, 4)]),
    "nanoseconds, which only Python carries": pa.array([[1000], None, [], [None]], pa.list_(pa.timestamp("ns"))),
}


@pytest.mark.parametrize("name", NESTED_COLUMNS)
def test_groups_gather_nested_values(name, tmp_path):
    pq.write_table(pa.table({"k": [1, 1, 2, 1], "v": NESTED_COLUMNS[name]}), tmp_path / "rows.parquet")
    rows = mr.read_parquet(tmp_path / "rows.parquet")
    a, b, c, d = [row["v"] for row in rows.collect(mr.Inline())]
    groups = rows.group_by("k").agg(col("v"))
    expected = [{"k": 1, "v": [a, b, d]}, {"k": 2, "v": [c]}]
    assert groups.sort("k").collect(mr.Inline()) == expected
    assert groups.filter(col("k") > 1).collect(mr.Inline()) == expected[1:]
    assert groups.sort("k").map(lambda row: len(row["v"])).collect(mr.Inline()) == [3, 1]
    assert rows.agg(v=col("v").implode()).collect(mr.Inline()) == [{"v": [a, b, c, d]}]
    assert rows.agg(v=mr.collect("v")).collect(mr.Inline()) == [{"v": [v for v in (a, b, c, d) if v is not None]}]
    if "Python" not in name:
        assert "python" not in groups.write_parquet(tmp_path / "out", run=False).explain()
        assert groups.sort("k").to_arrow(mr.Inline()).to_pylist() == expected
        groups.sort("k").write_jsonl(tmp_path / "groups.jsonl", single=True, executor=mr.Inline())
        lines = (tmp_path / "groups.jsonl").read_text().splitlines()
        assert list(map(json.loads, lines)) == json.loads(json.dumps(expected, default=str))


@pytest.mark.parametrize("namespace", ["struct", "list", "str", "dt"])
def test_each_namespace_explains_an_unknown_method(namespace):
    with pytest.raises(mr.UsageError, match=f"{namespace} has no attribute 'fields'"):
        getattr(col("v"), namespace).fields()


def test_groups_gather_values_of_json(tmp_path):
    values = [{"z": 1, "a": [1.5]}, None, {"z": "text"}, [1, 2]]
    (tmp_path / "rows.jsonl").write_text("".join(f"{json.dumps({'k': 1, 'v': value})}\n" for value in values))
    groups = mr.read_jsonl(tmp_path / "rows.jsonl").group_by("k").agg(col("v"))
    assert groups.collect(mr.Inline()) == [{"k": 1, "v": values}]
    groups.write_jsonl(tmp_path / "groups.jsonl", single=True, executor=mr.Inline())
    assert json.loads((tmp_path / "groups.jsonl").read_text()) == {"k": 1, "v": values}
    words = mr.from_dict({"k": [1, 1], "text": ["a b", None]}).group_by("k").agg(col("text").str.split(" "))
    assert words.collect(mr.Inline()) == [{"k": 1, "text": [["a", "b"], None]}]


def test_a_field_of_extracted_groups_is_text():
    groups = col("text").str.extract_groups(r"(?P<word>[a-z]+)-(\d)?")
    rows = mr.from_dict({"text": ["ab-1", "c-", "none", None]}).select(groups.struct["word"], groups.struct["2"])
    assert dict(rows.schema) == {"word": "string", "2": "string"}
    assert [tuple(row.values()) for row in rows.collect()] == [("ab", "1"), ("c", None), (None, None), (None, None)]
