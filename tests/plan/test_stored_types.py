"""Stored types keep their meaning: narrow floats, ordered categories, and values inside of others."""

import json
import operator
import re
from datetime import date, time
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore import col
from mrcore.connectors.kafka.avro_schema import AvroSchema

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")
pl = pytest.importorskip("polars")

SCORES = [0.1, 0.7, None, -0.7, 16777216.0]
SIZES = ["small", "medium", "large"]
COMPARISONS = (operator.lt, operator.le, operator.eq, operator.ne, operator.ge, operator.gt)


def table_of(values):
    """The same values as a column, and in lists, structs and maps."""
    offsets = list(range(len(values) + 1))
    structs = pa.StructArray.from_arrays([values], ["x"])
    return pa.table(
        {
            "n": offsets[:-1],
            "x": values,
            "list": pa.ListArray.from_arrays(offsets, values),
            "struct": structs,
            "structs": pa.ListArray.from_arrays(offsets, structs),
            "map": pa.MapArray.from_arrays(offsets, ["k"] * len(values), values),
        }
    )


def stored(tmp_path, table, source="parquet"):
    if source == "frame":
        return mr.from_arrow(table)
    pq.write_table(table, tmp_path / "in.parquet", row_group_size=1)
    return mr.read_parquet(tmp_path / "in.parquet")


def values_of(rows, **options):
    return [row["x"] for row in rows.collect(**options)]


PARTS = {
    "explode": lambda rows: rows.select(x=col("list")).explode("x"),
    "first": lambda rows: rows.select(x=col("list").list.first()),
    "field": lambda rows: rows.select(col("struct").struct["x"]),
    "unnest": lambda rows: rows.select("structs").explode("structs").unnest("structs"),
    "map": lambda rows: rows.select("map").explode("map").unnest("map").select(x=col("value")),
}
STEPS = {
    **PARTS,
    "rename": lambda rows: rows.rename({"x": "y"}).select(x=col("y")),
    "join": lambda rows: rows.select("n").join(rows, on="n"),
    "max": lambda rows: rows.group_by("n").agg(col("x").max()),
    "last": lambda rows: rows.group_by("n").agg(col("x").last()),
    "median": lambda rows: rows.group_by("n").agg(col("x").median()),
    "implode": lambda rows: rows.group_by("n").agg(col("x")).explode("x"),
    "sorted list": lambda rows: rows.select(x=col("list").list.sort()).explode("x"),
    "window": lambda rows: rows.select(col("x").cum_max().over("n")),
    "cast": lambda rows: rows.select(col("x").cast(mr.Float32)),
    "python": lambda rows: rows.filter(lambda row: True),
    "batches": lambda rows: rows.select("x").map_batches(lambda batch: batch),
    "diagonal": lambda rows: mr.concat([rows.select("n").head(0), rows.select("n", "x")], how="diagonal"),
}


@pytest.mark.parametrize("source", ["parquet", "frame"])
def test_float32_is_compared_as_in_polars(tmp_path, source):
    def conditions(x):
        operands = (x, -x, x.abs(), x.fill_null(0.7), x.clip(0.1, 0.7))
        tests = [test(value, bound) for test in COMPARISONS for value in operands for bound in (0.1, 0.7, 16777217)]
        tests += [x.is_between(-0.7, 0.1), x.replace(0.7, 2.0), x.cast(pl.Float64) >= 0.7]
        return {f"c{index}": test for index, test in enumerate(tests)}

    table = table_of(pa.array(SCORES, pa.float32()))
    expected = pl.from_arrow(table.select(["x"])).select(**conditions(pl.col("x"))).to_dicts()
    assert stored(tmp_path, table, source).select(**conditions(col("x"))).collect() == expected


def test_a_chosen_threshold_is_rounded(tmp_path):
    rows = stored(tmp_path, table_of(pa.array([0.7, 0.1, 0.05, None], pa.float32())))
    threshold = mr.when(col("x") > 0.5).then(0.7).when(col("x") > 0).then(0.1)
    assert values_of(rows.select(x=col("x") >= threshold)) == [True, True, False, None]
    assert values_of(rows.select(x=threshold == col("x"))) == [True, True, False, None]


@pytest.mark.parametrize("step", STEPS)
def test_the_width_of_a_float_is_kept_through_steps(tmp_path, step):
    rows = STEPS[step](stored(tmp_path, table_of(pa.array(SCORES, pa.float32()))))
    assert values_of(rows.select(col("x") == 0.7)) == [False, True, None, False, False]


@pytest.mark.parametrize(("kind", "workers"), [("float16", 1), ("float32", 2)])
def test_statistics_keep_the_rounded_value(tmp_path, kind, workers):
    rows = stored(tmp_path, table_of(pa.array(SCORES[:4]).cast(kind)))
    x = col("x")
    for condition in (x == 0.7, x.is_between(0.7, 0.7), x.is_in([0.7, 1e300]), col("list").list.contains(0.7)):
        assert rows.filter(condition).select("n").collect(workers=workers) == [{"n": 1}]


def test_doubles_among_floats_keep_their_precision():
    narrow = mr.from_dict({"x": pa.array([0.5], pa.float32())})
    assert mr.concat([narrow, mr.from_dict({"x": [0.69999999]})]).filter(col("x") >= 0.7).collect() == []


def test_an_avro_schema_reports_its_float_and_double_fields():
    fields = [{"name": "a", "type": ["null", "float"]}, {"name": "b", "type": {"type": "array", "items": "double"}}]
    schema = AvroSchema(json.dumps({"type": "record", "name": "r", "fields": fields}))
    assert list(schema.number_types()) == [(("a",), "float"), (("b", None), "double")]


ORDERINGS = {
    "compare": lambda rows: rows.filter(col("x").fill_null("small") >= "medium"),
    "sort": lambda rows: rows.sort("x", nulls_last=True),
    "max": lambda rows: rows.select(col("x").max()),
    "top": lambda rows: rows.top_k(1, by="x"),
    "rank": lambda rows: rows.select(col("x").rank()),
    "running": lambda rows: rows.select(col("x").cum_min()),
}


def sizes():
    return table_of(pa.DictionaryArray.from_arrays([2, 0, 1], SIZES, ordered=True))


@pytest.mark.parametrize("source", ["parquet", "frame"])
@pytest.mark.parametrize("use", ORDERINGS)
def test_ordered_categories_get_a_note_whose_remedies_work(tmp_path, capsys, source, use):
    rows = stored(tmp_path, sizes().select(["x"]), source)
    ORDERINGS[use](rows.with_columns(col("x").cast(str)))
    assert not capsys.readouterr().err
    ORDERINGS[use](rows)
    ranks = eval(re.search(r"as in (.*);", capsys.readouterr().err)[1])
    assert values_of(rows.sort(ranks)) == SIZES
    assert not capsys.readouterr().err


@pytest.mark.parametrize("part", PARTS)
def test_nested_categories_get_the_note(tmp_path, capsys, part):
    PARTS[part](stored(tmp_path, sizes(), "frame")).sort("x")
    assert "ordered categories" in capsys.readouterr().err


def test_no_note_where_the_order_does_not_matter(capsys):
    rows = mr.from_arrow(sizes().select(["n", "x"]))
    rows.filter(col("x") == "small").join(rows, on="x").unique("x").group_by("x").len()
    rows.select(a=col("x").n_unique(), b=col("x").first(), c=col("n").sum().over("x"), d=col("x").is_duplicated())
    assert not capsys.readouterr().err


ELEMENTS = {
    "uint64": (2**63 + 5, pa.uint64()),
    "map": ([("word", 3)], pa.map_(pa.string(), pa.int64())),
    "decimal": (Decimal("100.5"), pa.decimal128(38, 18)),
    "decimal256": (Decimal(10**50), pa.decimal256(60, 2)),
    "uuid": (b"0123456789abcdef", pa.uuid()),
    "time": (time(1, 2), pa.time32("ms")),
    "zone": (10**12, pa.timestamp("ms", "Europe/Berlin")),
}


@pytest.mark.parametrize("source", ["parquet", pytest.param("frame", marks=pytest.mark.slow)])
@pytest.mark.parametrize("element", ELEMENTS)
def test_parts_keep_their_types(tmp_path, source, element):
    value, kind = ELEMENTS[element]
    values = pa.array([value, None], kind)
    rows = stored(tmp_path, table_of(values), source)
    for name, take in PARTS.items():
        take(rows).write_parquet(tmp_path / f"{name}.parquet")
        assert pq.read_table(tmp_path / f"{name}.parquet")["x"].combine_chunks().equals(values), name


def test_lists_of_hashes_have_all_methods():
    large = 2**63 + 5
    x = col("x").list
    rows = mr.from_dict({"x": pa.array([[large, 7]], pa.list_(pa.uint64()))})
    results = rows.select(a=x.len(), b=x.max(), c=x.sum(), d=x.sort(), e=x.contains(7), f=x.contains(str(large)))
    assert results.collect() == [{"a": 2, "b": large, "c": large + 7, "d": [7, large], "e": True, "f": True}]


@pytest.mark.parametrize("step", [STEPS["python"], lambda rows: rows.sort("n"), lambda rows: rows.head(1)])
def test_typed_fields_of_json_keep_their_types(tmp_path, step):
    (tmp_path / "in.jsonl").write_text('{"n": 1, "u": {"day": "03/02/2020", "price": 1.10}}\n')
    rows = step(mr.read_jsonl(tmp_path / "in.jsonl", types={"u.day": "date(DMY)", "u.price": "decimal(2)"}))
    expected = {"u.day": date(2020, 2, 3), "u.price": Decimal("1.10")}
    assert rows.select(*expected).map(repr).collect() == [repr(expected)]
    assert rows.group_by("u.day").agg(col("u.price").sum()).collect() == [expected]
