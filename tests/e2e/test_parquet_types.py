"""Columns of Parquet and Arrow keep their types and values in such output, and JSON of one shape gets types."""

import datetime
import gzip
import json
import math
import uuid
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.formats.arrow import table_writer
from mrcore.formats.json import json_shapes
from mrcore.formats.row_form import Column

HERE = mr.Inline()
NANOS = [1_761_438_600_000_000_001, None, -999]  # the first is in the hour that Berlin has twice
IDS = [uuid.UUID(int=(1 << 128) - 1), None, uuid.UUID(int=5)]
WIDE = [Decimal("12345678901234567890.123456789012345678"), None, Decimal("-12.5")]
SUM = "12345678901234567877.623456789012345678"
POINT = pa.struct([("data", pa.binary()), ("at", pa.timestamp("ms", "UTC")), ("price", pa.decimal128(5, 2))])
COLUMNS = {
    "k": pa.array([1, 2, 3], pa.int8()),
    "small": pa.array([65535, None, 0], pa.uint16()),
    "hash": pa.array([(1 << 64) - 1, None, 1], pa.uint64()),
    "single": pa.array([0.1, None, -math.inf], pa.float32()),
    "half": pa.array([0.5, None, 2.0], pa.float32()).cast(pa.float16()),
    "price": pa.array([Decimal("999.99"), None, Decimal("-0.01")], pa.decimal128(5, 2)),
    "wide": pa.array(WIDE, pa.decimal128(38, 18)),
    "zoned": pa.array([1, None, 1 << 40], pa.timestamp("ms", "Europe/Berlin")),
    "fixed": pa.array([b"\0\xff", None, b'",'], pa.binary(2)),
    "large": pa.array(["é", None, ""], pa.large_string()),
    "view": pa.array(["more than twelve bytes", None, ""], pa.string_view()),
    "id": pa.array([one and one.bytes for one in IDS], pa.uuid()),
    "time": pa.array([1, None, 2], pa.time32("ms")),
    "long": pa.array([-1, None, 2], pa.duration("us")),
    "nothing": pa.nulls(3),
    "floats": pa.array([[math.nan, None, 0.1], None, []], pa.list_(pa.float32())),
    "vector": pa.array([[1, 2], [3, 4], [5, 6]], pa.list_(pa.uint8(), 2)),
    "point": pa.array([{"data": b"\xff", "at": 1, "price": Decimal("1.5")}, None, {}], POINT),
    "map": pa.array([[(2, ["a"]), (1, None)], None, []], pa.map_(pa.int32(), pa.list_(pa.string()))),
}
EXACT = {
    "nanos": pa.array(NANOS, pa.timestamp("ns", "Europe/Berlin")),
    "clock": pa.array([1, None, 2], pa.time64("ns")),
    "times": pa.array([NANOS, None, []], pa.list_(pa.timestamp("ns"))),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def stored(columns, name="in.parquet", **how):
    pq.write_table(pa.table(columns), name, **how)
    return mr.read_parquet(name)


def written(rows, form="parquet", **how):
    if form == "parquet":
        paths = rows.write_parquet("out", overwrite=True, executor=HERE, **how).outputs
        return pa.concat_tables([pq.ParquetFile(path).read() for path in paths])
    paths = rows.write_ipc("out", overwrite=True, executor=HERE, **how).outputs
    return pa.concat_tables([pa.ipc.open_file(path).read_all() for path in paths])


def bits(column):
    """Returns values in a form in which NaN equals NaN, and nanoseconds count."""
    column = column.combine_chunks()
    if "[ns" in str(column.type):
        column = column.cast(pa.list_(pa.int64()) if pa.types.is_list(column.type) else pa.int64())
    return list(map(repr, column.to_pylist()))


def assert_same(table, columns):
    wanted = pa.table(columns)
    assert {name: table[name].type for name in columns} == {name: array.type for name, array in columns.items()}
    order = sorted(range(len(table)), key=table["k"].to_pylist().__getitem__)
    found = {name: bits(table[name]) for name in columns}
    assert {name: [one[at] for at in order] for name, one in found.items()} == {n: bits(wanted[n]) for n in columns}


def keys():
    return stored({"k": pa.array([3, 2, 1], pa.int8())}, "keys.parquet")


def twice(row) -> int:
    return row["k"] * 2


STEPS = {
    "copy": lambda rows: rows,
    "where": lambda rows: rows.where(mr.col("k") > 0),
    "with_columns": lambda rows: rows.with_columns(n=mr.col("k") + 1),
    "sort": lambda rows: rows.sort_by("k", descending=True),
    "limit": lambda rows: rows.sort_by("k").limit(3),
    "top": lambda rows: rows.group_by("k").top(1, "small"),
    "left side": lambda rows: rows.join(keys(), on="k"),
    "right side": lambda rows: keys().join(rows, on="k", how="outer"),
    "union": lambda rows: rows.where(mr.col("k") < 2).union(rows.where(mr.col("k") >= 2)),
}
FUNCTIONS = {
    "filter": lambda rows: rows.filter(lambda row: row["k"]),
    "function": lambda rows: rows.with_columns(n=twice).sort_by("n"),
    "cache": lambda rows: rows.cache(),
}


@pytest.mark.parametrize("step", STEPS)
def test_columns_keep_their_types_and_bits(step, capsys):
    rows = STEPS[step](stored(COLUMNS | EXACT))
    assert_same(written(rows), COLUMNS | EXACT)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("step", FUNCTIONS)
def test_columns_keep_their_types_after_functions(step):
    assert_same(written(FUNCTIONS[step](stored(COLUMNS))), COLUMNS)


def test_arrow_files_keep_column_types():
    table = pa.table(COLUMNS | EXACT)
    with pa.ipc.new_file("in.arrow", table.schema) as file:
        file.write_table(table)
    assert_same(written(mr.read_ipc("in.arrow").sample(1.0), "arrow"), COLUMNS | EXACT)


def test_partitioned_output_keeps_column_types():
    rows = stored(COLUMNS | EXACT | {"part": ["a", "b", "a"]})
    assert_same(written(rows, partition_by="part"), COLUMNS | EXACT)


def test_single_file_output_keeps_column_types(shell):
    pq.write_table(pa.table(COLUMNS | EXACT), shell.folder / "in.parquet")
    assert shell.run("convert", "-j", "0", "-o", "one.parquet", "in.parquet")[:3] == (0, b"", b"")
    assert_same(pq.read_table(shell.folder / "one.parquet"), COLUMNS | EXACT)


def test_python_values_are_those_of_pyarrow_with_times_in_utc():
    wanted = pa.table(COLUMNS | {"zoned": COLUMNS["zoned"].cast(pa.timestamp("us"))})
    rows = stored(COLUMNS)
    assert repr(rows.collect(HERE)) == repr(wanted.to_pylist())
    assert repr(list(rows.write_parquet("out", executor=HERE).read())) == repr(wanted.to_pylist())
    assert_same(rows.to_arrow(HERE), dict(zip(wanted.column_names, wanted.columns, strict=True)))


def test_keys_and_chosen_values_keep_their_types():
    names = ["k", "hash", "single", "price", "wide", "zoned", "fixed", "id"]
    rows = stored(COLUMNS)
    wanted = {name: COLUMNS[name] for name in names}
    assert_same(written(rows.group_by(*names).agg(n=mr.count())), wanted)
    assert_same(written(rows.group_by("k").agg(**{name: mr.max(name) for name in names[1:]})), wanted)
    assert_same(written(rows.agg(k=mr.min("k"), zoned=mr.min("zoned"))), {n: COLUMNS[n][:1] for n in ("k", "zoned")})
    sums = written(rows.group_by("k").agg(a=mr.sum("small"), b=mr.sum("single"), c=mr.sum("price")))
    assert sums.schema.types[1:] == [pa.int64(), pa.float64(), pa.decimal128(19, 2)]


def test_collected_values_are_lists():
    names = ["small", "single", "price", "zoned", "fixed", "large"]
    table = written(stored(COLUMNS).group_by("k").agg(**{name: mr.collect(name) for name in names}))
    lists = {name: [[] if one is None else [one] for one in COLUMNS[name].to_pylist()] for name in names}
    assert_same(table, {name: pa.array(lists[name], pa.list_(COLUMNS[name].type)) for name in names})


def test_a_union_has_the_type_that_holds_both():
    first = stored({"n": pa.array([-1], pa.int8()), "l": pa.array([[1]], pa.list_(pa.int8())), "x": [1]}, "a.parquet")
    other = stored({"n": pa.array([255], pa.uint8()), "l": [[1 << 40]], "x": pa.array([0.5], pa.float32())})
    table = written(first.union(other))
    assert table.schema.types == [pa.int16(), pa.list_(pa.int64()), pa.float64()]
    assert table.to_pydict() == {"n": [-1, 255], "l": [[1], [1 << 40]], "x": [1.0, 0.5]}


def test_categories_stay_so_in_parquet():
    rows = stored({"c": pa.array(["b", None, "a", "b"]).dictionary_encode()})
    assert written(rows)["c"].type == pa.dictionary(pa.int32(), pa.string())
    assert written(rows).to_pydict() == written(rows, "arrow").to_pydict() == {"c": ["b", None, "a", "b"]}


def test_functions_of_batches_choose_their_types():
    made = {"k": COLUMNS["k"], "floats": COLUMNS["floats"], "wide": COLUMNS["wide"], "id": COLUMNS["id"]}
    rows = stored(made).map_batches(lambda batch: batch.set_column(0, "k", batch["k"].cast(pa.int8())))
    assert_same(written(rows), made)


def test_nanoseconds_sort():
    table = written(stored({"t": pa.array([3, 1, 2], pa.timestamp("ns"))}).sort_by("t"))
    assert table["t"].cast(pa.int64()).to_pylist() == [1, 2, 3]


def test_a_note_says_that_nanoseconds_are_cut(capsys):
    rows = stored({"t": EXACT["nanos"], "whole": pa.array([1000, None, 0], pa.timestamp("ns"))})
    assert [row["t"] for row in rows.collect(HERE)] == [
        datetime.datetime(2025, 10, 26, 0, 30),
        None,
        datetime.datetime(1969, 12, 31, 23, 59, 59, 999999),
    ]
    said = capsys.readouterr().err
    assert said.count("\n") == 1
    assert "nanoseconds of column 't' are truncated: in.parquet" in said


def test_plain_types_are_those_of_version_0_9():
    rows = stored({name: COLUMNS[name] for name in ("k", "single", "price", "zoned", "fixed", "vector", "id", "time")})
    table = written(rows, plain_types=True)
    assert table.schema.types == [
        pa.int64(),
        pa.float64(),
        pa.decimal128(19, 2),
        pa.timestamp("us"),
        pa.binary(),
        *[pa.string()] * 3,
    ]
    assert [table[name][0].as_py() for name in ("vector", "id", "time")] == ["[1,2]", str(IDS[0]), "00:00:00.001000"]
    assert rows.select("k", "single").to_arrow(HERE, plain_types=True).schema.types == [pa.int64(), pa.float64()]


def test_groups_of_long_rows_do_not_depend_on_batches(monkeypatch):
    monkeypatch.setattr(table_writer, "GROUP_BYTES", 200_000)
    batch = pa.record_batch({"s": [None if n == 7 else "x" * (n % 160) for n in range(9000)]})
    sizes = []
    for step in (9000, 1024, 333):
        pieces = []
        writer = table_writer.ParquetWriter(pieces.append, (Column("s", "string"),))
        for start in range(0, 9000, step):
            writer.add_batch(batch.slice(start, step))
        writer.close()
        file = pq.ParquetFile(pa.BufferReader(b"".join(pieces))).metadata
        sizes.append([file.row_group(index).num_rows for index in range(file.num_row_groups)])
    assert sizes == [[3072, 3072, 2856]] * 3


def test_partition_columns_work_beside_wide_columns(folder):
    (folder / "in" / "part=a").mkdir(parents=True)
    stored(COLUMNS, "in/part=a/1.parquet")
    rows = mr.read_parquet("in")
    assert_same(written(rows), COLUMNS)
    assert rows.group_by("part").agg(s=mr.sum("wide")).collect(HERE) == [{"part": "a", "s": Decimal(SUM)}]
    assert rows.select("part", "wide").map_batches(lambda batch: batch).to_arrow(HERE)["wide"].to_pylist() == WIDE


# ---- streams ------------------------------------------------------------------------------------


def streamed(folder, step, *forms, later=None):
    """Returns the Parquet of a stream that may write other forms, too."""
    rows = step(mr.read_parquet("in", follow=True))
    sinks = [getattr(rows, f"write_{form}")(form, run=False) for form in ("parquet", *forms)]
    running = mr.submit(sinks, state="state", epoch="0s", executor=HERE)
    if later is not None:
        pq.write_table(pa.table(later), "later.parquet")
        (folder / "later.parquet").rename("in/2.parquet")
    running.drain()
    return pa.concat_tables(map(pq.read_table, sorted(folder.glob("parquet/**/[!_.]*.parquet"))))


@pytest.mark.parametrize(
    ("step", "forms", "columns"),
    [
        (STEPS["where"], (), COLUMNS | EXACT),
        (STEPS["copy"], ("ipc",), COLUMNS | EXACT),
        (FUNCTIONS["filter"], (), COLUMNS),
        (lambda rows: rows.where(~(mr.col("wide") == 7) | (mr.col("k") > 0)), (), COLUMNS),
    ],
)
def test_streams_keep_the_types(folder, step, forms, columns):
    (folder / "in").mkdir()
    columns = {name: array for name, array in columns.items() if name != "nothing"}  # later files may have values
    stored(columns, "in/1.parquet")
    assert_same(streamed(folder, step, *forms), columns)


def test_a_stream_that_also_writes_text_has_json_in_parquet(folder):
    (folder / "in").mkdir()
    stored({name: COLUMNS[name] for name in ("k", "wide", "id", "time", "long", "vector")}, "in/1.parquet")
    table = streamed(folder, STEPS["copy"], "jsonl")
    assert_same(table, {name: COLUMNS[name] for name in ("k", "wide", "id", "time", "long")})
    assert table["vector"].to_pylist() == ["[1,2]", "[3,4]", "[5,6]"]
    (part,) = folder.glob("jsonl/**/[!_.]*.jsonl")
    assert json.loads(part.read_text().splitlines()[2]) == {
        "k": 3,
        "wide": -12.5,
        "id": str(IDS[2]),
        "time": "00:00:00.002000",
        "long": "0:00:00.000002",
        "vector": [5, 6],
    }


def test_windows_of_a_stream_keep_the_types_of_keys(folder):
    def groups(rows):
        timed = rows.with_time("at", unit="s").window(mr.Tumbling("1m"))
        return timed.group_by("k").agg(single=mr.max("single"), n=mr.count("point.price"), wide=mr.sum("wide"))

    (folder / "in").mkdir()
    stored(COLUMNS | {"at": [1, 2, 3]}, "in/1.parquet")
    table = streamed(folder, groups)
    assert_same(table, {name: COLUMNS[name] for name in ("k", "single", "wide")})
    assert table["n"].to_pylist() == [1, 0, 0]


def test_late_rows_have_nanoseconds_that_windows_read_too(folder):
    (folder / "in").mkdir()
    stored({"k": [1, 2, 3], "at": [500, 501, 2], "nanos": EXACT["nanos"]}, "in/1.parquet")
    windows = mr.read_parquet("in", follow=True).with_time("at", unit="s", disorder="0s").window(mr.Tumbling("1m"))
    latest = windows.agg(t=mr.max("nanos"))
    sinks = [latest.write_csv("csv", run=False), windows.late().write_parquet("late", run=False)]
    mr.submit(sinks, state="state", epoch="0s", executor=HERE).drain()
    table = pa.concat_tables(map(pq.read_table, folder.glob("late/**/[!_.]*.parquet")))
    assert_same(table, {"nanos": EXACT["nanos"][2:]})


def test_a_later_file_of_a_stream_may_lack_a_column(folder):
    (folder / "in").mkdir()
    stored({"k": [1], "tags": [["a"]]}, "in/1.parquet")
    table = streamed(folder, STEPS["copy"], later={"k": [2]})
    assert table.sort_by("k").to_pydict() == {"k": [1, 2], "tags": [["a"], None]}


# ---- JSON ---------------------------------------------------------------------------------------


def lines(values, name="in.jsonl", **how):
    with (gzip.open if name.endswith(".gz") else open)(name, "wt") as file:
        file.writelines(json.dumps({"v": value}) + "\n" for value in values)
    return mr.read_jsonl(name, **how)


@pytest.mark.parametrize(
    ("values", "kind"),
    [
        (
            [{"a": 1, "b": ["x"]}, None, {"b": [], "a": None}],
            pa.struct([("a", pa.int64()), ("b", pa.list_(pa.string()))]),
        ),
        ([[1, None], [0.5]], pa.list_(pa.float64())),
        ([[1], [(1 << 63) - 1]], pa.list_(pa.int64())),
        ([[{'"': True}], []], pa.list_(pa.struct([('"', pa.bool_())]))),
    ],
)
def test_json_of_one_shape_has_a_type(values, kind):
    column = written(lines(values))["v"]
    assert (column.type, column.to_pylist()) == (kind, values)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", ["in.jsonl", "in.jsonl.gz"])
@pytest.mark.parametrize(
    ("usual", "last"),
    [
        ({"a": 1}, {"a": 1, "b": 2}),
        ({"a": 1, "b": 2}, {"a": 1}),
        ({"a": 1}, {"a": "1"}),
        ({"a": 1}, {"a": True}),
        ([0.5], [(1 << 53) + 1]),
        ([1], [1 << 63]),
        ([1], "[1]"),
        ({}, {}),
    ],
)
def test_a_last_row_of_another_shape_leaves_all_as_json(monkeypatch, name, usual, last):
    monkeypatch.setattr(json_shapes, "PIECE_BYTES", 64)
    values = [usual] * 20 + [last]
    assert list(map(json.loads, written(lines(values, name), split=100)["v"].to_pylist())) == values


def test_a_stated_type_json_stays_text():
    assert written(lines([{"a": 1}], types={"v": "json"})).to_pydict() == {"v": ['{"a":1}']}
    assert written(lines([{"a": 1}]), plain_types=True).to_pydict() == {"v": ['{"a":1}']}
