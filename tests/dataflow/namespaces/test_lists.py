"""Splitting, the methods of ``.list``, and ``explode()``: whole jobs, against Polars and against Python."""

from __future__ import annotations

import datetime
import itertools
import json
import math
from collections import Counter
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from list_cases import CALLS, SPLITS, method, rows_with_lists, rows_with_texts

import mrcore as mr
from mrcore import col
from mrcore.dataflow.expr.operands import call
from mrcore.formats.json.json_text import json_of

HERE = mr.Inline()
ORDERS = [
    {"id": 1, "tags": ["a", "é\n"],
     "items": [{"sku": "x", "price": 2, "in": {"n": [1, 2]}}, {"sku": "y", "price": 1.5}]},
    {"id": 2, "tags": [], "items": []}, {"id": 3, "tags": ["a", None], "items": [{"sku": "x", "price": 4}, None]},
    {"id": 4, "tags": None, "items": None},
]  # fmt: skip


def written(folder: Path, rows: list[dict[str, Any]], name: str = "in.jsonl", **options: Any) -> mr.Dataset[Any]:
    (folder / name).write_text("".join(json.dumps(row) + "\n" for row in rows))
    return mr.read_jsonl(folder / name, **options)


def stored(folder: Path, rows: list[dict[str, Any]], form: str) -> mr.Dataset[Any]:
    if form == "jsonl":
        return written(folder, rows)
    pytest.importorskip("pyarrow.parquet").write_table(
        pytest.importorskip("pyarrow").Table.from_pylist(rows), folder / "in.parquet"
    )
    return mr.read_parquet(folder / "in.parquet")


def lines_in(folder: Path) -> list[Any]:
    return [json.loads(line) for path in sorted(folder.rglob("part-*")) for line in path.read_text().split("\n")[:-1]]


def is_native(rows: Any) -> bool:
    return "    python" not in rows.explain()


def in_both_tiers(rows: mr.Dataset[Any], steps: Any, folder: Path, *, native: bool = True) -> list[Any]:
    """Returns the rows after some steps, which a function before them does not change by a byte."""
    texts = []
    for source in (rows, rows.filter(lambda row: True)):
        sink = steps(source).write_jsonl(folder / "out.jsonl", single=True, overwrite=True, run=False)
        assert is_native(sink) == (native and source is rows), sink.explain()
        mr.run([sink], executor=HERE)
        texts.append((folder / "out.jsonl").read_text())
    assert texts[0] == texts[1]
    return [json.loads(line) for line in texts[0].split("\n")[:-1]]


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
@pytest.mark.parametrize("kind", CALLS)
def test_methods_give_what_polars_gives(tmp_path: Path, kind: str, form: str) -> None:
    pl = pytest.importorskip("polars")
    given = rows_with_lists(kind, 120)
    ours, theirs = [{name: method(library, "list", name) for name in CALLS[kind]} for library in (mr, pl)]
    expected = pl.DataFrame(given).select(**theirs)
    rows = stored(tmp_path, given, form)
    found = rows.select(**ours).to_polars(HERE)
    assert found.schema == expected.cast({pl.UInt32: pl.Int64}).schema
    for name in CALLS[kind]:
        is_rounded = name == "mean()" or (name, kind) == ("sum()", "float")  # Polars adds in another order
        values = expected[name].to_list()
        assert found[name].to_list() == (pytest.approx(values) if is_rounded else values), name
    assert in_both_tiers(rows, lambda one: one.select(**ours), tmp_path) == found.to_dicts()


@pytest.mark.parametrize("form", ["csv", "parquet"])
def test_splits_give_what_polars_gives(tmp_path: Path, form: str) -> None:
    pl = pytest.importorskip("polars")
    given = pl.DataFrame(rows_with_texts(120))
    getattr(given, f"write_{form}")(tmp_path / f"in.{form}")
    ours, theirs = [{name: method(library, "str", name) for name in SPLITS} for library in (mr, pl)]
    rows = getattr(mr, f"read_{form}")(tmp_path / f"in.{form}")
    assert in_both_tiers(rows, lambda one: one.select(**ours), tmp_path) == given.select(**theirs).to_dicts()


@pytest.mark.parametrize("options", [{}, {"empty_as_null": True}, {"keep_nulls": False}], ids=str)
@pytest.mark.parametrize("form", ["jsonl", "parquet"])
def test_explode_gives_what_polars_gives(tmp_path: Path, form: str, options: dict[str, bool]) -> None:
    pl = pytest.importorskip("polars")
    given = rows_with_lists("string", 200)

    def steps(library: Any, rows: Any) -> Any:
        return rows.with_columns(w=library.col("v").list.reverse()).explode(["v"], "w", **options)

    found = in_both_tiers(stored(tmp_path, given, form), lambda rows: steps(mr, rows), tmp_path)
    assert found == steps(pl, pl.DataFrame(given)).to_dicts()


AFTER = {
    "groups": lambda rows: rows.group_by("v").agg(n=mr.count(), first=mr.first("id"), last=mr.last("id")),
    "where": lambda rows: rows.where(col("v") > "a").select("id", u=col("v").upper()),
    "sort": lambda rows: rows.sort_by("v", "id"),
    "distinct": lambda rows: rows.select("v").distinct(),
    "again": lambda rows: rows.with_columns(v=col("v").str.split("")).explode("v"),
    "after a sort": lambda rows: rows.sort_by("id", "v").select(c=col("v").str.split("")).explode("c"),
    "join": lambda rows: (
        rows.join(rows.group_by("v").agg(n=mr.count()), on="v")
        .select(c=col("v").str.split(""))
        .explode("c")
        .group_by("c")
        .agg(n=mr.count())
    ),
    "collected": lambda rows: rows.group_by("id").agg(v=mr.collect("v")).where(col("v").list.len() > 1).explode("v"),
}


@pytest.mark.parametrize("name", AFTER)
def test_steps_after_explode_stay_native(tmp_path: Path, name: str) -> None:
    rows = written(tmp_path, [{"id": at, "v": row["v"]} for at, row in enumerate(rows_with_texts(300))])

    def steps(source: mr.Dataset[Any]) -> Any:
        return AFTER[name](source.select("id", v=col("v").str.split(",")).explode("v"))

    assert len(in_both_tiers(rows, steps, tmp_path)) > 5


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
def test_fields_of_exploded_objects_can_be_read(tmp_path: Path, form: str) -> None:
    rows = stored(tmp_path, ORDERS, form)

    def groups(source: mr.Dataset[Any]) -> Any:
        dear = source.explode("items").where(col("items.price") > 1.6)
        return dear.group_by("items.sku").agg(s=mr.sum("items.price"))

    def inner(source: mr.Dataset[Any]) -> Any:
        numbers = source.explode("items").explode("items.in.n", keep_nulls=False)
        return numbers.select("items.price", n=col("items.in.n"))

    assert repr(in_both_tiers(rows, groups, tmp_path)) == repr([{"items.sku": "x", "s": 6.0}])
    assert in_both_tiers(rows, inner, tmp_path) == [{"items.price": 2.0, "n": n} for n in (1, 2)]
    assert [row["id"] for row in rows.explode("items").sort_by("items.price", descending=True).take(5)][:3] == [3, 1, 1]
    assert rows.explode("items").field("items.sku").count().collect(HERE) == [("x", 2), ("y", 1)]
    assert rows.explode("items").size(HERE) == 5 and rows.explode("tags").limit(3).size(HERE) == 3


def test_a_stated_type_holds_for_a_field_of_elements(tmp_path: Path) -> None:
    rows = written(tmp_path, [{"v": [{"p": "1.5"}, {"p": 2}]}], types={"v.p": float, "v.later": int})
    found = in_both_tiers(rows, lambda one: one.explode("v").select("v.p", "v.later"), tmp_path)
    assert repr(found) == repr([{"v.p": p, "v.later": None} for p in (1.5, 2.0)])


@pytest.mark.parametrize("is_exploded", [False, True])
def test_ints_in_a_float_field_are_float_keys(tmp_path: Path, is_exploded: bool) -> None:
    rows = written(tmp_path, [{"u": [{"p": p}] if is_exploded else {"p": p}} for p in (2, 1.5, 4, 2.0)])
    rows = rows.explode("u") if is_exploded else rows
    other = written(tmp_path, [{"p": 2.0}], "other.jsonl")
    for made, expected in [
        (rows.sort_by("u.p"), [1.5, 2, 2, 4]),
        (rows.sort_by("u.p").limit(1), [1.5]),
        (rows.group_by("u.p").top(1, "u.p"), [1.5, 2, 4]),
        (rows.join(other, left_on="u.p", right_on="p"), [2, 2]),
    ]:
        assert [row["u"]["p"] for row in made.collect(HERE)] == expected


def test_elements_of_parquet_keep_their_types(tmp_path: Path) -> None:
    pa = pytest.importorskip("pyarrow")
    pq = pytest.importorskip("pyarrow.parquet")
    day = datetime.date(2026, 1, 31)
    time = datetime.datetime(2026, 1, 31, 1, 2, 3, 4)
    values = {
        pa.date32(): day,
        pa.timestamp("ns", "Asia/Tokyo"): time,
        pa.decimal128(12, 8): Decimal("0.00000010"),
        pa.binary(): b"\xff\0",
        pa.int8(): -3,
        pa.float32(): 0.5,
        pa.dictionary(pa.int32(), pa.string()): "é",
    }
    for kind, value in values.items():
        pq.write_table(pa.table({"v": pa.array([[value, None, value]], pa.list_(kind))}), tmp_path / "in.parquet")
        rows = mr.read_parquet(tmp_path / "in.parquet")
        groups = rows.explode("v").group_by("v").agg(n=mr.count())
        assert is_native(groups) and groups.collect(HERE) == [{"v": None, "n": 1}, {"v": value, "n": 2}]
        for steps in (lambda one: one.explode("v"), lambda one: one.select(a=col("v").list.max())):
            assert in_both_tiers(rows, steps, tmp_path)
        assert rows.select(v=col("v").list.unique()).to_arrow(HERE).to_pylist() == [{"v": [value, None]}]
        rows.explode("v").write_parquet(tmp_path / "out.parquet", executor=HERE, single=True, overwrite=True)
        assert pq.read_schema(tmp_path / "out.parquet").types == [getattr(kind, "value_type", kind)]


def test_lists_are_written_as_lists(tmp_path: Path) -> None:
    pq = pytest.importorskip("pyarrow.parquet")
    rows = written(tmp_path, [{**row, "s": ""} for row in ORDERS[1:]])
    made = rows.select(none=col("s").str.split(""), last=col("tags").list.tail(1), items=col("items").list.head(1))
    made.write_parquet(tmp_path / "out.parquet", executor=HERE, single=True)
    table = pq.read_table(tmp_path / "out.parquet")
    assert table.to_pylist() == made.collect(HERE)
    kinds = [str(kind.value_type) for kind in table.schema.types]
    assert kinds == ["string", "string", "struct<sku: string, price: int64>"]


def test_lists_that_steps_make_are_keys(tmp_path: Path) -> None:
    rows = written(tmp_path, [{"s": "a b"}, {"s": "b a"}, {"s": "c"}]).select(k=col("s").str.split(" ").list.sort())
    assert rows.group_by("k").agg(n=mr.count()).collect(HERE) == [{"k": ["a", "b"], "n": 2}, {"k": ["c"], "n": 1}]


def test_collected_floats_keep_nan(tmp_path: Path) -> None:
    rows = written(tmp_path, [{"k": 1, "v": value} for value in (0.5, math.nan, -math.inf)])
    found = rows.group_by("k").agg(v=mr.collect("v")).explode("v").collect(HERE)
    assert [repr(row["v"]) for row in found] == ["0.5", "nan", "-inf"]


def test_nulls_are_put_back_into_collected_lists(tmp_path: Path) -> None:
    rows = written(tmp_path, [{"k": 1, "v": value} for value in (2, None, 3)])
    both = rows.select("k", v=mr.coalesce(col("v"), 0), f=col("v").is_null().cast(int))
    groups = both.group_by("k").agg(v=mr.collect("v"), f=mr.collect("f"))
    lists = groups.select(v=call("list.with_nulls", col("v"), col("f")))
    assert lists.explode("v").select(w=col("v") + 1).collect(HERE) == [{"w": 3}, {"w": None}, {"w": 4}]


def test_text_of_arrow_lists_is_that_of_python() -> None:
    pa = pytest.importorskip("pyarrow")
    from mrcore.formats.arrow.arrow_arrays import json_array

    deep = [[{"é": [1.5, math.nan], "d": datetime.date(2026, 1, 1), "b": True}, None, {}], None, []] * 7
    large = pa.array([[(1 << 64) - 1], None], pa.list_(pa.uint64()))
    for array in (pa.array(deep), pa.array(deep).slice(10), pa.array([[], [None]]), large):
        assert json_array(array).to_pylist() == list(map(json_of, array.to_pylist()))


def test_types_of_elements_are_traced_through_steps(tmp_path: Path) -> None:
    ints = written(tmp_path, [{"k": 1, "v": [[1, 2]]}])
    floats = written(tmp_path, [{"k": 1, "v": [[0.5]]}], "b.jsonl")
    total = col("v").list.first().list.sum()
    for rows, expected in [
        (ints.union(floats), [3.0, 0.5]),
        (floats.join(ints, on="k").select(v=col("v_right")), [3]),
        (mr.from_items([{"v": [[1, 2]]}]), [3]),
        (mr.from_items([(1, [[1, 2]])]).named(k=int, v="json"), [3]),
    ]:
        assert repr([row["s"] for row in rows.select(s=total).collect(HERE)]) == repr(expected)


def test_null_markers_count_inside_lists(tmp_path: Path) -> None:
    rows = written(tmp_path, [{"v": [1, "NA", 2]}], nulls=["NA"])
    assert rows.select(s=col("v").list.sum()).group_by("s").agg(n=mr.count()).collect(HERE) == [{"s": 3, "n": 1}]
    assert rows.explode("v").agg(n=mr.count("v")).collect(HERE) == [{"n": 2}]


def test_a_late_element_of_another_type_widens_or_is_skipped_with_its_row(tmp_path: Path) -> None:
    given = [{"v": [1] * 50, "pad": "x" * 3000}] * 400 + [{"v": [1] * 3000 + [0.5]}, {"v": [1]}]
    rows = written(tmp_path, given).select("v")
    exploded = rows.explode("v")
    assert exploded.agg(s=mr.sum("v")).collect(HERE) == [{"s": 23001.5}]
    with pytest.raises(mr.MrcoreError, match=r"does not fit type int: 0.5: .*cast\(list\[float\]\).*--infer-all"):
        exploded.map(lambda row: row).collect(HERE)
    assert rows.select(v=col("v").cast(list[float])).explode("v").agg(s=mr.sum("v")).collect(HERE) == [{"s": 23001.5}]
    lenient = mr.Local(workers=1, skip_bad=1)
    assert rows.explode("v").agg(s=mr.sum("v")).collect(lenient) == [{"s": 20001}]
    rows.explode("v").write_jsonl(tmp_path / "b", executor=lenient)
    assert len(lines_in(tmp_path / "b")) == 20001


STREAMS = {
    "rows": lambda rows: rows.select("t", w=col("s").str.split(" ")).explode("w"),
    "lists": lambda rows: rows.select("t", w=col("s").str.split(" "), n=col("v").list.len()),
    "windows": lambda rows: windows(rows.explode("v").with_time("t", unit="s")).agg(n=mr.count()),
    "behind the time": lambda rows: windows(rows.with_time("t", unit="s").explode("v")).agg(n=mr.count()),
    "order": lambda rows: windows(rows.explode("v").with_time("t", unit="s"), "k").agg(a=mr.first("v"), b=mr.last("v")),
    "results": lambda rows: (
        windows(rows.with_time("t", unit="s"), "s")
        .agg(n=mr.count())
        .with_columns(s=col("s").str.split(" "))
        .explode("s")
    ),
    "fields": lambda rows: windows(rows.with_time("t", unit="s").explode("o"), "o.a").agg(n=mr.count()),
}
EVENTS = [
    {"t": at // 10, "k": at % 2, "s": f"a {at % 3}", "v": [*range(at % 7, at % 40)], "o": [{"a": at % 2}]}
    for at in range(1500)
]


def windows(rows: Any, key: str = "v") -> Any:
    return rows.window(mr.Tumbling("2m")).group_by(key)


@pytest.mark.parametrize("name", STREAMS)
def test_streams_give_the_rows_of_batch_jobs(tmp_path: Path, name: str) -> None:
    STREAMS[name](written(tmp_path, EVENTS)).write_jsonl(tmp_path / "batch", executor=HERE)
    sink = STREAMS[name](mr.read_jsonl(tmp_path / "in.jsonl", follow=True)).write_jsonl(tmp_path / "stream", run=False)
    mr.submit([sink], executor=mr.Local(workers=1), state=tmp_path / "state").drain()
    found, expected = [Counter(map(json.dumps, lines_in(tmp_path / one))) for one in ("stream", "batch")]
    assert found == expected and found


@pytest.mark.parametrize("aggregate", [mr.count(), mr.last("v")], ids=["count", "last"])
def test_streamed_changes_of_exploded_rows_match_the_batch_result(tmp_path: Path, aggregate: Any) -> None:
    expected = written(tmp_path, EVENTS).explode("v").group_by("k").agg(x=aggregate).collect(HERE)
    changes = mr.read_jsonl(tmp_path / "in.jsonl", follow=True).explode("v").group_by("k").agg(x=aggregate).changes()
    sink = changes.write_jsonl(tmp_path / "out", run=False)
    mr.submit([sink], executor=mr.Local(workers=1), state=tmp_path / "state").drain()
    assert {row["k"]: row["x"] for row in lines_in(tmp_path / "out")} == {row["k"]: row["x"] for row in expected}


@pytest.mark.parametrize(
    ("mistake", "said"),
    [
        (lambda rows: rows.explode("s"), r"column 's' is string: split it first"),
        (lambda rows: rows.explode("tgs"), "did you mean 'tags'"),
        (lambda rows: rows.explode([]), "one or more"),
        (lambda rows: rows.explode("tags", "tags"), "different"),
        (lambda rows: rows.explode("o"), "'o.a'"),
        (lambda rows: rows.select(x=col("s").list.len()), r"'s'\).list.len\(\): not defined for string: split text"),
        (lambda rows: rows.select(x=col("id").str.split(",")), r"'id'\).str.split\(','\): not defined for int"),
        (lambda rows: rows.select(x=col("tags").list.sum()), r"type string: convert them with cast\(list\[float\]\)"),
        (lambda rows: rows.select(x=col("tags").list.contains(1)), "cannot look for int"),
        (lambda rows: rows.select(x=col("items").list.sort()), "one scalar type"),
        (lambda rows: rows.select(x=col("tags").list.get("s")), "got string for an argument of type int"),
        (lambda rows: col("tags").list.get(1.5), "pass an int"),
        (lambda rows: col("tags").list[1:], "list.slice"),
        (lambda rows: list(col("tags").list), "explode"),
        (lambda rows: col("s").str.split(None), "separator"),
        (lambda rows: col("s").str.splitn(",", 2), "list.get"),
        (lambda rows: col("s").str.split_exact(",", 2), "list.get"),
        (lambda rows: col("tags").cast(list), r"use list\[str\]"),
    ],
    ids=itertools.count(),
)
def test_mistakes_are_explained(tmp_path: Path, mistake: Any, said: str) -> None:
    with pytest.raises(mr.UsageError, match=said):
        mistake(written(tmp_path, [{**row, "s": "a", "o": {"a": 1}} for row in ORDERS]))
