"""Columns of Parquet whose types native code does not have, such as lists: steps take them as values of type json."""

import datetime
import json
from decimal import Decimal

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from pyarrow import parquet

import mrcore as mr

HERE = mr.Inline()
VALUES = {"list": [1, 2], "object": {"n": 1}, "time": datetime.time(12, 30), "fine": Decimal("1.5")}
ROWS = [{"k": 1, **VALUES}, {"k": 2, **dict.fromkeys(VALUES)}]


@pytest.fixture
def rows(tmp_path):
    table = pa.Table.from_pylist(ROWS)
    table = table.set_column(4, "fine", table["fine"].cast(pa.decimal128(38, 20)))
    parquet.write_table(table, tmp_path / "a.parquet")
    return mr.read_parquet(tmp_path / "a.parquet")


def test_steps_keep_the_values(rows):
    assert rows.where(mr.col("k") > 0).collect(HERE) == ROWS
    assert rows.with_columns(k=mr.col("k") + 0).collect(HERE) == ROWS
    for name, value in VALUES.items():
        assert rows.select(name).collect(HERE) == [{name: value}, {name: None}]


def test_native_code_tells_values_from_nulls(rows):
    for name in VALUES:
        assert rows.group_by("k").agg(n=mr.count(name)).collect(HERE) == [{"k": 1, "n": 1}, {"k": 2, "n": 0}]
        assert rows.where(mr.col(name).is_null()).select("k").to_arrow(HERE).to_pylist() == [{"k": 2}]


def test_batches_have_the_arrays_of_the_files(rows):
    assert rows.map_batches(lambda batch: batch).collect(HERE) == ROWS
    lengths = rows.map_batches(lambda batch: {"n": pc.list_value_length(batch["list"])})
    assert lengths.collect(HERE) == [{"n": 2}, {"n": None}]


def test_batches_after_other_steps_have_text(rows):
    for some in (rows.where(mr.col("k") == 1), rows.where(lambda row: row["k"] == 1), rows.sample(1.0)):
        assert some.map_batches(lambda batch: batch).collect(HERE)[0] == ROWS[0]
        row = some.map_batches(lambda batch: batch, schema=dict.fromkeys(some.columns, str)).collect(HERE)[0]
        assert [json.loads(row[name]) for name in ("list", "object", "time")] == [[1, 2], {"n": 1}, "12:30:00"]


def test_json_has_times_of_day_and_durations_as_text(tmp_path):
    times = pa.table({"at": [datetime.time(12, 30)], "long": [datetime.timedelta(seconds=90)]})
    parquet.write_table(times, tmp_path / "a.parquet")
    mr.read_parquet(tmp_path / "a.parquet").write_jsonl(tmp_path / "out", single=True, executor=HERE)
    assert (tmp_path / "out").read_text() == '{"at":"12:30:00","long":"0:01:30"}\n'


def test_a_time_of_day_is_read_back_from_a_result(tmp_path):
    parquet.write_table(pa.table({"t": [datetime.time(1, 2)], "l": [[1]]}), tmp_path / "t.parquet")
    result = mr.read_parquet(tmp_path / "t.parquet").write_parquet(tmp_path / "out")
    assert list(result.read()) == [{"t": datetime.time(1, 2), "l": [1]}]


@pytest.mark.parametrize("name", ["time", "list"])
def test_non_scalar_columns_are_refused_as_keys(rows, name):
    with pytest.raises(mr.UsageError, match=f"column '{name}' is not scalar"):
        rows.group_by(name)
    with pytest.raises(mr.UsageError, match="convert it with a function"):
        rows.agg(values=mr.distinct(name))

    def key(row) -> str:
        return str(row[name])

    found = rows.with_columns(key=key).group_by("key").agg().collect(HERE)
    assert {row["key"] for row in found} == {str(VALUES[name]), "None"}


def test_a_partition_column_has_the_type_that_the_files_state(tmp_path):
    for value in (True, False):
        (folder := tmp_path / f"b={str(value).lower()}").mkdir()
        parquet.write_table(pa.table({"b": [value], "n": [1]}), folder / "a.parquet")
    assert [row["b"] for row in mr.read_parquet(tmp_path).collect(HERE)] == [False, True]


def test_decimals_name_folders_and_join_with_other_places(tmp_path):
    for name, kind in (("wide", pa.decimal128(38, 18)), ("one", pa.decimal128(9, 1)), ("two", pa.decimal128(9, 2))):
        parquet.write_table(pa.table({"p": pa.array([Decimal("1.5")], kind), name: [1]}), tmp_path / name)
    mr.read_parquet(tmp_path / "wide").write_parquet(tmp_path / "out", partition_by="p", executor=HERE)
    assert mr.read_parquet(tmp_path / "out").collect(HERE) == [{"wide": 1, "p": Decimal("1.5")}]
    joined = mr.read_parquet(tmp_path / "one").join(mr.read_parquet(tmp_path / "two"), on="p")
    assert joined.collect(HERE) == [{"p": Decimal("1.5"), "one": 1, "two": 1}]
