"""Inputs that differ in their columns, times or types give the rows of a batch job, or an error with a remedy."""

import datetime
import uuid

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pipelines_reference import lines
from stream_pipelines import published, start

import mrcore as mr

FILES = {
    "a": "ts,k,v\n2026-03-02T10:00:00,ann,1\n",
    "b": "ts,k,w\n2026-03-02T10:00:30,bob,2\n",
    "text": "ts,k,v\n2026-03-02T10:00:05,ann,x\n",
    "prices": "ts,k,price\n2026-03-02T09:59:58,ann,3\n2026-03-02T09:59:00,bob,4\n",
    "empty": "k,price\n",
}
MINUTES = mr.Tumbling("1m")


@pytest.fixture
def read(tmp_path):
    for name, text in FILES.items():
        (tmp_path / f"{name}.csv").write_text(text)
    return lambda name, follow=True: mr.read_csv(tmp_path / f"{name}.csv", follow=follow)


def both(folder, read, program):
    """Returns the rows and the counters of a stream, after comparing the rows with those of a batch job."""
    ended = start(folder, program(read)).drain()
    program(lambda name: read(name, follow=False)).write_jsonl(folder / "batch", executor=mr.Inline())
    assert lines(published(folder / "out")) == lines(published(folder / "batch"))
    return published(folder / "out"), ended.counters


def echo():
    class Echo(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            yield {"key": repr(key)}

    return Echo()


UNIONS = {
    "other columns": lambda read: read("a").union(read("b")),
    "other types": lambda read: read("a").union(read("text")),
    "selected": lambda read: read("a").union(read("b")).select("k"),
    "a function on one side": lambda read: read("a").union(read("b").map(lambda row: {"z": row["k"]})),
    "windows": lambda read: read("a").union(read("b")).with_time("ts").window(MINUTES).group_by("k").agg(n=mr.len()),
    "results": lambda read: (
        read("a").with_time("ts").group_by("k").process(echo(), schema="key string").union(read("b"))
    ),
}


@pytest.mark.parametrize("name", UNIONS)
def test_a_union_of_different_schemas_keeps_each_row(tmp_path, read, name):
    rows, _ = both(tmp_path, read, UNIONS[name])
    assert len(rows) == 2 and all(rows)


@pytest.mark.parametrize(("other", "kind"), [("b", "missing"), ("text", "string")])
def test_an_aggregate_of_a_column_that_differs_in_a_union_is_refused(tmp_path, read, other, kind):
    rows = read("a").with_time("ts").union(read(other).with_time("ts"))
    with pytest.raises(mr.UsageError, match=f"'v' is int in one stream of the union, and {kind} in another"):
        start(tmp_path, rows.window(MINUTES).agg(v=mr.max("v")))


def test_rows_of_an_outer_join_without_a_time_are_counted(tmp_path, read):
    def program(read):
        a, b, prices = [read(name).with_time("ts") for name in ("a", "b", "prices")]
        return a.join(b, on="k", after="2s", how="outer").join_asof(prices, on="ts", by="k")

    rows, counters = both(tmp_path, read, program)
    assert [(row["k"], row["price"]) for row in rows] == [("ann", 3)]
    assert counters["rows_untimed"] == 1


def test_an_as_of_join_finds_the_event_time_under_another_name(tmp_path, read):
    def program(read):
        prices = read("prices").with_time("ts").rename({"ts": "since"})
        return read("a").with_time("ts").join_asof(prices, left_on="ts", right_on="since", by="k")

    assert [row["price"] for row in both(tmp_path, read, program)[0]] == [3]


def test_an_as_of_join_does_not_take_a_changed_column_for_the_event_time(tmp_path, read):
    def joined(read, *, is_timed_again):
        later = read("prices").with_time("ts").with_columns(ts=mr.col("ts") + datetime.timedelta(seconds=7))
        return read("a").with_time("ts").join_asof(later.with_time("ts") if is_timed_again else later, on="ts", by="k")

    with pytest.raises(mr.UsageError, match=r"compute 'ts' first, and call with_time\('ts'\)"):
        joined(read, is_timed_again=False)
    bounded = joined(lambda name: read(name, follow=False), is_timed_again=False)
    assert [row["price"] for row in bounded.collect(mr.Inline())] == [None]
    assert [row["price"] for row in both(tmp_path, read, lambda read: joined(read, is_timed_again=True))[0]] == [None]


def test_a_computed_key_does_not_replace_a_column_of_the_row(tmp_path, read):
    initial = mr.col("k").str.slice(0, 1)
    with pytest.raises(mr.UsageError, match=r"would replace column 'k' .* as in group_by\(key="):
        read("a").with_time("ts").group_by(initial).process(echo())
    rows, _ = both(tmp_path, read, lambda read: read("a").with_time("ts").group_by(key=initial).process(echo()))
    assert rows == [{"key": "'a'"}]


def test_a_uuid_is_the_key_of_a_batch_job_and_text_in_a_stream(tmp_path):
    key = uuid.UUID(int=7)
    path = tmp_path / "ids.parquet"
    pq.write_table(pa.table({"ts": [datetime.datetime(2026, 3, 2)], "id": pa.array([key.bytes], pa.uuid())}), path)
    timed = mr.read_parquet(path).with_time("ts")
    assert timed.group_by("id").process(echo()).collect(mr.Inline()) == [{"key": repr(key)}]
    compound = timed.with_columns(n=1).group_by("n", "id").process(echo())
    assert compound.collect(mr.Inline()) == [{"key": repr((1, key))}]

    followed = mr.read_parquet(path, follow=True)
    as_text = mr.col("id").cast("string")
    with pytest.raises(mr.UsageError, match=r"column 'id'.* cast\(\) it directly after reading"):
        start(tmp_path, followed.with_time("ts").with_columns(as_text).group_by("id").process(echo()))
    start(tmp_path, followed.with_columns(as_text).with_time("ts").group_by("id").process(echo())).drain()
    assert published(tmp_path / "out") == [{"key": repr(str(key))}]


def test_an_empty_table_is_reported(tmp_path, read, capsys):
    start(tmp_path, read("a").join(read("empty", follow=False), on="k", how="left")).drain()
    assert [row["price"] for row in published(tmp_path / "out")] == [None]
    assert capsys.readouterr().err.count("the table of a join is empty") == 1
