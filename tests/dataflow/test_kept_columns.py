"""Nested columns that a batch function leaves alone keep their type."""

import json
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore import col

pl = pytest.importorskip("polars")
pa = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")
pytest.importorskip("pandas")

HERE = mr.Inline()
PAGES = [
    {"id": 1, "meta": {"url": "a", "size": 2}, "lines": [1, 2]},
    {"id": 2, "meta": None, "lines": []},
    {"id": 3, "meta": {"url": "é", "size": 5}, "lines": [3]},
]
FUNCTIONS = {
    "same": lambda batch: batch,
    "dict": lambda batch: {name: batch[name] for name in batch.schema.names},
    "filter": lambda batch: batch.filter(batch["id"].is_valid()),
    "take": lambda batch: {name: batch[name].take(pa.array(range(len(batch)), "int64")) for name in batch.schema.names},
    "pandas": lambda batch: batch.to_pandas(),
    "polars": lambda batch: pl.from_arrow(batch).with_columns(pl.col("id") + 0),
}


@pytest.fixture
def pages(tmp_path):
    (tmp_path / "pages.jsonl").write_text("".join([json.dumps(page) + "\n" for page in PAGES]))
    return mr.read_jsonl(tmp_path / "pages.jsonl")


def output_of(rows, path):
    rows.write_files(path, executor=HERE)
    return path.read_bytes() if path.suffix != ".parquet" else parquet.read_table(path)


@pytest.mark.parametrize("function", FUNCTIONS)
def test_each_output_is_as_without_the_function(pages, tmp_path, function):
    mapped = pages.map_batches(FUNCTIONS[function])
    assert (mapped.schema, mapped.collect(HERE)) == (pages.schema, PAGES)
    assert mapped.to_arrow(HERE) == pages.to_arrow(HERE)
    for suffix in ("jsonl", "csv", "parquet"):
        assert output_of(mapped, tmp_path / f"mapped.{suffix}") == output_of(pages, tmp_path / f"plain.{suffix}")


@pytest.mark.parametrize(
    "step",
    [
        lambda rows: rows.select("id", url=col("meta.url"), count=col("lines").list.len()),
        lambda rows: rows.select("id", "lines").explode("lines").select(col("lines") + 1),
        lambda rows: rows.group_by("meta.url").agg(size=mr.sum("meta.size")),
        lambda rows: rows.filter(col("meta.size") > 2).sort("id").unnest("meta"),
        lambda rows: rows.join(rows.select("id", total=col("lines").list.sum()), on="id"),
        lambda rows: rows.map_batches(FUNCTIONS["same"]),
    ],
)
def test_later_steps_can_read_inside_columns_kept_by_a_function(pages, tmp_path, step):
    mapped = step(pages.filter(col("id") > 0).map_batches(FUNCTIONS["filter"]))
    assert output_of(mapped, tmp_path / "mapped.jsonl") == output_of(step(pages), tmp_path / "plain.jsonl")


@pytest.mark.parametrize(
    "before", [lambda rows: rows, lambda rows: rows.filter(col("id") > 0), lambda rows: rows.sort("id")]
)
def test_kept_columns_preserve_values_that_json_cannot_represent(tmp_path, before):
    inside = {"at": datetime(2026, 1, 1, tzinfo=UTC), "day": date(2026, 1, 2), "raw": b"\xff", "sum": Decimal("1.50")}
    table = pa.table(
        {
            "id": [1, 2],
            "inside": [inside, None],
            "clock": [time(1, 2), None],
            "waits": [[timedelta(-1, 5)], []],
            "counts": pa.array([[("a", 1)], None], pa.map_(pa.string(), pa.int8())),
            "wait": [timedelta(2), None],
        }
    )
    parquet.write_table(table, tmp_path / "a.parquet")
    mapped = before(mr.read_parquet(tmp_path / "a.parquet")).map_batches(FUNCTIONS["same"])
    assert output_of(mapped, tmp_path / "out.parquet") == parquet.read_table(tmp_path / "a.parquet")
    assert mapped.select(col("wait").sum(), col("inside.day").max()).collect(HERE) == [
        {"wait": timedelta(2), "inside.day": date(2026, 1, 2)}
    ]


def test_a_renamed_column_is_kept(pages):
    renamed = pages.map_batches(lambda batch: {"about": batch["meta"]})
    assert renamed.select(url=col("about.url")).take(1, HERE) == [{"url": "a"}]


def test_text_that_the_function_makes_stays_text(pages, capsys):
    def sizes(batch):
        texts = [meta and str(json.loads(meta)["size"]) for meta in batch["meta"].to_pylist()]
        return batch.set_column(1, "meta", pa.array(texts, pa.string()))

    mapped = pages.map_batches(sizes)
    assert (mapped.schema["meta"], mapped.take(1, HERE)[0]) == ("string", {"id": 1, "meta": "2", "lines": [1, 2]})
    assert "schema={'meta': 'json', ...}" in capsys.readouterr().err
    through_polars = pages.map_batches(lambda batch: pl.from_arrow(sizes(batch)))
    assert through_polars.take(1, HERE)[0]["meta"] == "2"


def test_a_stated_schema_decides(pages):
    mapped = pages.map_batches(FUNCTIONS["same"], schema={"id": int, "meta": "json", "lines": str})
    (first,) = mapped.take(1, HERE)
    assert (first["meta"], json.loads(first["lines"])) == (PAGES[0]["meta"], [1, 2])


def test_a_stream_keeps_nested_columns_through_map_batches(pages, tmp_path):
    mapped = mr.read_jsonl(tmp_path / "pages.jsonl", follow=True).map_batches(FUNCTIONS["same"])
    sink = mapped.write_jsonl(tmp_path / "out", run=False)
    mr.submit([sink], state=tmp_path / "state", executor=HERE, sync="none").drain()
    assert mr.read_jsonl(tmp_path / "out").collect(HERE) == PAGES
