"""Frames of pandas and Polars and Arrow data become datasets, and other libraries read datasets as Arrow streams."""

from __future__ import annotations

import datetime as dt
import gc
import math
import os
import pickle
import random
import subprocess
import sys
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore.dataflow.methods import arrow_stream
from mrcore.dataflow.readers import frame_tables

pa = pytest.importorskip("pyarrow")
INLINE = mr.Inline()


@pytest.fixture(autouse=True)
def tmp(tmp_path, monkeypatch):
    (tmp_path / "a=1 [x]").mkdir()  # neither a partition column nor a pattern
    monkeypatch.setenv("TMPDIR", str(tmp_path / "a=1 [x]"))
    return tmp_path / "a=1 [x]"


def generated(rows=500):
    chance = random.Random(38)
    choices = {
        "int": [0, -(2**63), 2**63 - 1],
        "float": [0.5, -0.0, math.inf],
        "text": ["", "é", "日本" * 9, "a\n,b"],
        "bool": [True, False],
        "bytes": [b"", b"\xff\0"],
        "day": [dt.date(1, 1, 1), dt.date(2026, 2, 28)],
        "time": [dt.datetime(1969, 12, 31, 23, 59, 59, 999_999)],
        "money": [Decimal("1.50"), Decimal("-0.01")],
        "list": [[], ["a", None, "longer than a view holds"]],
        "struct": [{"a": 1, "b": "é"}, {"a": None, "b": ""}],
    }
    return pa.table({name: [chance.choice([*some, None]) for _ in range(rows)] for name, some in choices.items()})


@pytest.mark.parametrize(
    "form",
    [
        lambda table: table,
        lambda table: table.to_batches()[0],
        lambda table: table.to_batches(7),
        lambda table: table.to_reader(3),
    ],
)
def test_arrow_data_comes_back_as_it_was(form):
    table = generated()
    rows = mr.from_arrow(form(table))
    assert rows.collect(INLINE) == table.to_pylist()
    assert rows.to_arrow(INLINE).to_pylist() == table.to_pylist()


def test_jobs_are_native_and_divide_the_rows(monkeypatch, tmp_path):
    monkeypatch.setattr(frame_tables, "BATCH_ROWS", 100)
    rows = mr.from_dict({"n": range(1000), "all": 1})
    assert "from_dict(1,000 rows)" in repr(rows)
    assert "python" not in rows.group_by("all").agg(total=mr.sum("n")).explain()
    written = rows.write_csv(tmp_path / "out", split=2000, executor=mr.Local(workers=2))
    assert list(written.read()) == [{"n": n, "all": 1} for n in range(1000)]
    assert len(list((tmp_path / "out").glob("part-*"))) > 2


def test_batches_may_have_dictionaries_of_their_own():
    batches = [pa.record_batch({"a": pa.array(some).dictionary_encode()}) for some in (["x", None], ["y", "x"])]
    assert [row["a"] for row in mr.from_arrow(batches).collect(INLINE)] == ["x", None, "y", "x"]


def test_frames_without_rows_keep_their_columns():
    assert mr.from_arrow(generated().slice(0, 0)).to_arrow(INLINE).column_names == generated().column_names
    assert mr.from_dict({"a": []}).agg(n=mr.count()).collect(INLINE) == [{"n": 0}]
    assert mr.DataFrame().collect(INLINE) == mr.from_dicts([]).collect(INLINE) == []


def test_the_file_lives_as_long_as_derived_datasets(tmp):
    derived = mr.from_dict({"a": [1, 2]}).where(mr.col("a") > 1)
    gc.collect()
    assert derived.collect(INLINE) == [{"a": 2}]
    copy = pickle.dumps(derived)
    del derived
    gc.collect()
    assert not os.listdir(tmp)
    assert pickle.loads(copy).collect(INLINE) == [{"a": 2}]


def test_nothing_is_left_after_an_error_or_the_end_of_the_program(tmp):
    def batches():
        yield pa.record_batch({"a": [1]})
        raise OSError("the source is gone")

    with pytest.raises(mr.UsageError, match=r"cannot read the rows: .*the source is gone"):
        mr.from_arrow(pa.RecordBatchReader.from_batches(pa.schema([("a", pa.int64())]), batches()))
    subprocess.run([sys.executable, "-P", "-c", "import mrcore as mr; rows = mr.from_dict({'a': [1]})"], check=True)
    assert not os.listdir(tmp)


def test_samples_do_not_depend_on_the_temporary_name():
    first, second = [mr.from_dict({"a": range(200)}).sample(0.5).collect(INLINE) for _ in range(2)]
    assert first == second and 50 < len(first) < 150


def test_dicts_may_lack_keys_and_mix_ints_with_floats():
    expected = [{"a": 1.0, "b": None}, {"a": 2.5, "b": "x"}]
    assert mr.from_dicts(iter([{"a": 1}, {"b": "x", "a": 2.5}])).collect(INLINE) == expected
    assert mr.DataFrame(expected).collect(INLINE) == mr.DataFrame({"a": (1, 2.5), "b": [None, "x"]}).collect(INLINE)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda: mr.from_dict({"a": [1, "x"]}), "the values of column 'a' have no common type"),
        (lambda: mr.from_dict({"a": [dt.date(2026, 1, 1), dt.datetime(2026, 1, 1, 5)]}), "type datetime"),
        (lambda: mr.from_dict({"a": [2**70]}), "the values of column 'a' have no common type"),
        (lambda: mr.from_dict({"a": [1], "b": [1, 2]}), "'a' has 1, 'b' has 2"),
        (lambda: mr.from_dict({1: [1], "1": [2]}), "two columns are called '1'"),
        (lambda: mr.from_dict([1]), "maps column names to values"),
        (lambda: mr.DataFrame([(1, 2)]), "needs a dict for each row"),
        (lambda: mr.DataFrame([[1]], columns=["a"]), "name the columns with the keys of a dict"),
        (lambda: mr.from_pandas("a.csv"), r"got str: .* mr.read_files\(\) a path"),
        (lambda: mr.from_arrow(pa.chunked_array([[1]])), "needs a data frame or an Arrow table"),
    ],
)
def test_wrong_data_is_explained(call, message):
    with pytest.raises(mr.UsageError, match=message):
        call()


def test_polars_frames_and_series_keep_their_values():
    pl = pytest.importorskip("polars")
    frame = pl.from_arrow(generated()).with_columns(
        kind=pl.col("text").cast(pl.Categorical),
        kinds=pl.col("list").cast(pl.List(pl.Categorical)),
        level=pl.lit("low", pl.Enum(["low", "high"])),
        nan=pl.lit(math.nan).is_nan(),
        nothing=None,
    )
    assert mr.from_polars(frame).collect(INLINE) == mr.from_polars(frame.lazy()).collect(INLINE) == frame.to_dicts()
    assert mr.from_polars(frame["int"]).to_polars(INLINE).equals(frame.select("int"))
    assert math.isnan(mr.from_polars(pl.DataFrame({"a": [math.nan]})).collect(INLINE)[0]["a"])
    with pytest.raises(mr.UsageError, match="column 'a' has Python objects"):
        mr.from_polars(pl.DataFrame({"a": [object()]}))


@pytest.mark.parametrize("nan_to_null", [True, False])
def test_pandas_frames_are_read_as_polars_reads_them(nan_to_null):
    pd = pytest.importorskip("pandas")
    pl = pytest.importorskip("polars")
    frame = pd.DataFrame(
        {
            "float": [1.5, math.nan, None],
            "int": pd.array([1, None, 3], "Int8"),
            "text": ["é", None, ""],
            7: [1, 2, 3],
            "kind": pd.Categorical(["b", None, "a"]),
            "flag": pd.array([True, None, False]),
            "list": [[1], None, []],
            "time": pd.to_datetime(["2026-01-01 12:00", None, "1960-01-01 00:00"]),
        }
    )
    found = mr.from_pandas(frame, nan_to_null=nan_to_null).collect(INLINE)
    assert repr(found) == repr(pl.from_pandas(frame, nan_to_null=nan_to_null).to_dicts())


def test_a_pandas_index_is_optional_and_zoned_times_become_utc(capsys):
    pd = pytest.importorskip("pandas")
    times = pd.to_datetime(["2026-07-01 12:00"]).tz_localize("Europe/Berlin")
    frame = pd.DataFrame({"k": ["x"], "t": times}).set_index("k")
    assert mr.from_pandas(frame).collect(INLINE) == [{"t": dt.datetime(2026, 7, 1, 10)}]
    assert "the index of the pandas frame is left out: 'k'" in capsys.readouterr().err
    assert mr.from_pandas(frame, include_index=True).field("k").collect(INLINE) == ["x"]
    assert mr.from_pandas(pd.Series([5]), include_index=True).collect(INLINE) == [{"index": 0, "value": 5}]
    assert mr.from_pandas(frame, include_index=False).size(INLINE) == 1
    assert not capsys.readouterr().err


@pytest.fixture
def jobs(monkeypatch):
    started = []
    run = arrow_stream.run_now
    monkeypatch.setattr(arrow_stream, "run_now", lambda job: started.append(1) or run(job))
    return started


def test_a_stream_runs_its_job_for_the_first_batch(jobs, tmp):
    table = pa.table({"n": range(100_000)})
    rows = mr.from_arrow(table)
    held = set(os.listdir(tmp))
    reader = pa.RecordBatchReader.from_stream(rows)
    assert pa.schema(rows) == reader.schema == table.schema and not jobs
    assert 0 < reader.read_next_batch().num_rows < 100_000 and len(jobs) == 1
    del reader  # before its end
    gc.collect()
    assert pa.table(rows) == table
    assert not [path for path in tmp.glob("*/part-*") if path.parent.name not in held]


def test_a_stream_has_the_rows_of_to_arrow(tmp_path):
    (tmp_path / "a.txt").write_text("b a b")
    counts = mr.read_text(tmp_path / "a.txt").words().count()
    assert pa.table(counts).to_pydict() == {"word": ["a", "b"], "count": [1, 2]}
    for rows in mr.from_arrow(generated()), mr.from_items([{"a": 1}]), mr.from_dict({"a": [1]}).limit(0):
        assert pa.table(rows) == rows.to_arrow(INLINE)


def test_the_error_of_a_job_reaches_the_consumer(tmp_path):
    (tmp_path / "a.csv").write_text("a\n1\nx\n")
    with pytest.raises(Exception, match=r"a\.csv"):
        pa.table(mr.read_csv(tmp_path / "a.csv", schema="a int"))
    with pytest.raises(mr.UsageError, match="remove follow=True"):
        pa.table(mr.read_csv(tmp_path / "a.csv", follow=True))


def test_duckdb_and_polars_read_a_dataset_with_one_job_each(jobs):
    duckdb = pytest.importorskip("duckdb")
    pl = pytest.importorskip("polars")
    rows = mr.from_arrow(duckdb.sql("select range as n, (range % 2)::varchar::enum('0', '1') as odd from range(10)"))
    groups = rows.group_by("odd").agg(total=mr.sum("n"))
    assert duckdb.sql("select * from groups where total > 0").fetchall() == [("0", 20), ("1", 25)]
    assert pl.DataFrame(groups).rows() == [("0", 20), ("1", 25)]
    assert len(jobs) == 2


def test_empty_structs_pass_through():
    table = pa.table({"empty": pa.array([{}, None], pa.struct([])), "n": [1, 2]})
    assert mr.from_arrow(table).to_arrow(mr.Inline()) == table


def test_intervals_pass_through():
    kind = pa.month_day_nano_interval()
    table = pa.table({"one": pa.array([(1, 2, 3), None], kind), "more": pa.array([[(4, 5, 6)], []], pa.list_(kind))})
    for part in table, table.select(["one"]):
        assert mr.from_arrow(part).collect(mr.Local(workers=1)) == part.to_pylist()
        assert mr.from_arrow(part).to_arrow() == part


def test_a_limit_does_not_write_to_the_mapped_frame():
    rows = mr.from_dict({"v": list(range(5000))})
    assert rows.head(3).select(mr.sum("v")).collect(mr.Inline()) == [{"v": 3}]
    assert rows.head(1500).to_arrow(mr.Inline())["v"].to_pylist() == list(range(1500))
