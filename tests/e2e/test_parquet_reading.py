"""Parquet as other programs write it: fields of structs, wide numbers, UUIDs, INT96, and files that differ."""

import datetime
import random
import uuid
from decimal import Decimal
from fractions import Fraction

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr

HERE = mr.Inline()
col = mr.col


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def stored(columns, name="in.parquet", **how):
    pq.write_table(pa.table(columns), name, **how)
    return mr.read_parquet(name)


def values(rows):
    return [value for row in rows.collect(HERE) for value in row.values()]


def text(rows):
    with open(rows.write_csv("out.csv", single=True, overwrite=True, executor=HERE).outputs[0]) as file:
        return file.read().split()[1:]


# ---- structs ------------------------------------------------------------------------------------

NOON = datetime.datetime(2026, 1, 1, 12)
META = pa.array(
    [{"lang": "en", "by": {"n": 1, "at": NOON}}, None, {"lang": "de", "by": None}, {"lang": "en", "by": {"n": 2}}],
    pa.struct([("lang", pa.string()), ("by", pa.struct([("n", pa.int8()), ("at", pa.timestamp("ns", "Asia/Tokyo"))]))]),
)


@pytest.mark.parametrize("form", ["parquet", "arrow"])
@pytest.mark.parametrize("step", [lambda rows: rows, lambda rows: rows.filter(bool)], ids=["native", "functions"])
def test_fields_of_structs_are_columns(form, step):
    rows = stored({"meta": META})
    if form == "arrow":
        rows.write_ipc("ipc", executor=HERE)
        rows = mr.read_ipc("ipc")
    rows = step(rows)
    assert values(rows.group_by("meta.lang").agg(n=mr.sum("meta.by.n"))) == [None, None, "de", None, "en", 3]
    assert values(rows.select("meta.by.at")) == [NOON, None, None, None]
    assert values(rows.where(col("meta.by.at") == NOON)) == META.to_pylist()[:1]
    assert values(rows.sort_by("meta.lang").select("meta.lang")) == [None, "de", "en", "en"]
    assert rows.select("meta.by.n").to_arrow(HERE).schema.types == [pa.int8()]


def test_a_name_with_a_point_comes_before_a_path():
    rows = stored({"meta": META, "meta.lang": [1, 2, 3, 4]})
    for some in (rows, mr.read_parquet("in.parquet", schema="meta.lang int")):
        assert values(some.select("meta.lang")) == [1, 2, 3, 4]


@pytest.mark.slow
def test_the_command_names_fields_and_takes_its_own_schema(shell):
    wide = pa.array([Decimal(20)] * 4, pa.decimal128(38, 18))
    pq.write_table(pa.table({"meta": META, "x": wide}), shell.folder / "in.parquet")
    schema = shell.run("schema", "in.parquet").out
    assert schema.split()[2:8] == b"meta json x decimal(38,18) meta.lang string".split()
    shell.write("schema.txt", schema)
    for stated in ("schema.txt", "meta.lang string, x decimal(38,18)"):
        done = shell.run("aggregate", "-j0", "--schema", stated, "--by", "meta.lang", "--agg", "sum:x", "in.parquet")
        assert done.out.endswith(b"\nen,40.000000000000000000\n")
    assert shell.run("wordcount", "-j", "0", "--field", "meta.lang", "in.parquet").out == b"de\t1\nen\t2\n"


# ---- wide types ---------------------------------------------------------------------------------

LARGE = Decimal("12345678901234567890.123456789012345678")
PRICES = [Decimal("12.5"), LARGE, None, Decimal(-100), Decimal("0.5")]


def test_wide_decimals_are_summed_sorted_and_joined():
    rows = stored({"p": pa.array(PRICES, pa.decimal128(38, 18))})
    assert text(rows.agg(s=mr.sum("p"), least=mr.min("p"), n=mr.count("p"))) == [
        "12345678901234567803.123456789012345678,-100.000000000000000000,4"
    ]
    assert values(rows.sort_by("p")) == [None, -100, Decimal("0.5"), Decimal("12.5"), LARGE]
    assert values(rows.group_by("p").agg()) == values(rows.distinct()) == values(rows.sort_by("p"))
    assert len(values(rows.join(rows, on="p"))) == 4
    assert values(rows.agg(m=mr.median("p"), mean=mr.mean("p"))) == [6.5, pytest.approx(float(LARGE) / 4)]
    assert rows.size(HERE) == 5


@pytest.mark.parametrize(
    ("condition", "wanted"),
    [
        (col("p") > 50, [LARGE]),
        (col("p") == Decimal("12.50"), [12.5]),
        (col("p") < 0.75, [-100, 0.5]),
        (col("p") == str(LARGE), [LARGE]),
        (col("p") >= str(LARGE), [LARGE]),
        (col("p").is_in([-100, Decimal("0.5"), 7]), [-100, 0.5]),
        (col("p") * 2 + 1 == 26, [12.5]),
        (col("p") / 2 == -50, [-100]),
        (col("p").is_null(), [None]),
        (abs(mr.coalesce(col("p"), 0)) < 1, [None, 0.5]),
        (col("p").round(0) == 12, [12.5]),
        (col("p") // 10 == 1, [12.5]),
    ],
)
def test_wide_decimals_are_compared(condition, wanted):
    rows = stored({"p": pa.array(PRICES, pa.decimal128(38, 18))}, row_group_size=2).where(condition)
    assert values(rows) == wanted
    assert values(rows.agg(n=mr.count())) == [len(wanted)]


@pytest.mark.parametrize("statistics", [True, False])
@pytest.mark.parametrize(
    ("numbers", "kind"),
    [(["1.50", "2.25"], "decimal(2)"), (["9e16", "9e16"], "decimal(38,2)"), (["-1e30", "1"], "decimal(38,2)")],
)
def test_decimals_are_wide_if_their_sum_may_be(statistics, numbers, kind):
    numbers = list(map(Decimal, numbers))
    rows = stored({"p": pa.array(numbers, pa.decimal128(38, 2))}, write_statistics=statistics)
    assert kind in repr(rows)
    assert values(rows.agg(s=mr.sum("p"))) == [sum(map(Fraction, numbers))]
    narrow = stored({"p": pa.array([Decimal(1)], pa.decimal128(5, 2))}, "narrow.parquet")
    assert rows.union(narrow).to_arrow(HERE)["p"].to_pylist() == [*numbers, 1]


def test_the_advice_for_a_too_narrow_decimal_type_works():
    stored({"p": pa.array(PRICES, pa.decimal128(38, 18))})
    with pytest.raises(mr.MrcoreError, match=r"column p: .*decimal\(38,18\) or float"):
        values(mr.read_parquet("in.parquet", schema="p decimal(18)").agg(least=mr.min("p")))
    for kind in ("decimal(38,18)", "float"):
        assert values(mr.read_parquet("in.parquet", schema={"p": kind}).agg(least=mr.min("p"))) == [-100]


def test_unsigned_ints_beyond_int64_keep_their_values():
    top = (1 << 64) - 1
    rows = stored({"h": pa.array([top, 1, top], pa.uint64())})
    assert values(rows.group_by("h").agg(n=mr.count())) == [1, 1, top, 2]
    assert values(rows.where(col("h") > 5)) == values(rows.where(col("h") == str(top))) == [top, top]
    assert values(rows.join(stored({"h": [1, -1]}, "ints.parquet"), on="h")) == [1]
    assert text(rows) == [str(top), "1", str(top)]


def test_uuids_are_keys_and_equal_their_text():
    ids = [uuid.UUID(int=1 << 127), uuid.UUID(int=1), uuid.UUID(int=1 << 127)]
    rows = stored({"id": pa.array([one.bytes for one in ids], pa.uuid())})
    assert values(rows.group_by("id").agg(n=mr.count())) == [ids[1], 1, ids[0], 2]
    for condition in (col("id") == str(ids[1]), col("id") == ids[1], col("id").is_in([ids[1], uuid.UUID(int=9)])):
        assert values(rows.where(condition)) == [ids[1]]
    assert text(rows) == values(rows.select(id=col("id").cast(str))) == list(map(str, ids))
    assert values(mr.read_parquet("in.parquet", schema="id string").sort_by("id")) == sorted(map(str, ids))
    rows.write_jsonl("out.jsonl", single=True, executor=HERE)
    assert values(mr.read_jsonl("out.jsonl")) == list(map(str, ids))


def test_a_schema_gives_the_types_of_version_0_9():
    one = uuid.UUID(int=1)
    stored({"id": pa.array([one.bytes], pa.uuid()), "v": pa.nulls(1), "p": pa.array([1], pa.decimal128(38, 18))})
    rows = mr.read_parquet("in.parquet", schema="id json, v json, p decimal(18)")
    assert values(rows) == [one, None, 1]
    assert "native" in rows.group_by("p").agg().explain().partition("stage 0")[2].splitlines()[0]


def test_int96_has_all_years(capsys):
    times = [datetime.datetime(1, 1, 1), datetime.datetime(9999, 12, 31, 23, 59, 59, 999999)]
    rows = stored({"t": times}, use_deprecated_int96_timestamps=True, store_schema=False)
    assert values(rows) == values(rows.sort_by("t")) == times
    assert capsys.readouterr().err == ""
    fine = stored({"t": pa.array([1001], pa.timestamp("ns"))}, use_deprecated_int96_timestamps=True)
    assert values(fine) == [datetime.datetime(1970, 1, 1, microsecond=1)]
    assert "nanoseconds of INT96 column 't' are truncated: in.parquet" in capsys.readouterr().err


def test_a_time_that_python_lacks_is_refused():
    rows = stored({"t": pa.array([1 << 62], pa.timestamp("us")), "k": [1]})
    for some in (rows, rows.sort_by("k")):
        with pytest.raises(mr.InputError, match=r"outside the years 1 to 9999: in\.parquet.*column t: .*select"):
            some.collect(HERE)
    assert values(rows.select("k")) == [1]


@pytest.mark.parametrize("kind", [pa.string(), pa.string_view(), pa.large_string()])
def test_dictionaries_of_any_string_type_may_contain_nulls(kind):
    indices = pa.array([0, 1, None], pa.int32())
    table = pa.table({"c": pa.DictionaryArray.from_arrays(indices, pa.array(["a", None], kind))})
    with pa.ipc.new_file("in.arrow", table.schema) as file:
        file.write_table(table)
    rows = mr.read_ipc("in.arrow")
    assert values(rows) == values(rows.sort_by("c", descending=True)) == values(rows.sample(1.0)) == ["a", None, None]


# ---- files that differ --------------------------------------------------------------------------


@pytest.mark.parametrize("schema", [None, "v int, old string, new json, new.a int"])
def test_a_column_missing_from_some_files_is_null_with_a_note(folder, capsys, schema):
    stored({"v": [1], "old": ["x"]}, "1.parquet")
    stored({"new": [{"a": 1}], "v": [2]}, "2.parquet")
    stored({"new": [{"b": "y", "a": 2}], "v": [3]}, "3.parquet")
    rows = mr.read_parquet("?.parquet", schema=schema)
    assert values(rows.agg(s=mr.sum("v"))) == [6]
    assert capsys.readouterr().err == ""
    assert values(rows.where(col("old").is_null()).select("v")) == [2, 3]
    (note,) = capsys.readouterr().err.splitlines()
    assert "'old' is null" in note and note.endswith(": 2.parquet")
    assert values(rows.agg(s=mr.sum("new.a"))) == [3]
    for some in (rows, rows.filter(bool)):
        assert some.to_arrow(HERE)["new"].to_pylist() == [None, {"a": 1, "b": None}, {"a": 2, "b": "y"}]


@pytest.mark.parametrize(
    ("first", "second", "kind"),
    [
        (pa.array([1], pa.int32()), pa.array([1 << 40]), pa.int64()),
        (pa.array([0.5], pa.float32()), pa.array([0.1]), pa.float64()),
        (pa.array([Decimal("10.5")]), pa.array([Decimal("0.125")]), pa.decimal128(19, 3)),
        (pa.array([7]), pa.array([Decimal("0.5")]), pa.decimal128(19, 1)),
        (pa.array([NOON], pa.timestamp("ms")), pa.array([NOON], pa.timestamp("ns")), pa.timestamp("us")),
        (pa.array([None], pa.int32()), pa.array(["x"]), pa.string()),
        (pa.array([None], pa.string()), pa.array([[1]]), pa.list_(pa.int64())),
    ],
)
def test_column_types_are_widened_across_files(first, second, kind):
    stored({"v": first, "k": [1]}, "1.parquet")
    stored({"v": second, "k": [2]}, "2.parquet")
    rows = mr.read_parquet("?.parquet")
    wanted = first.to_pylist() + second.to_pylist()
    assert values(rows.select("v")) == values(rows.sort_by("k").select("v")) == wanted
    table = rows.to_arrow(HERE)
    assert (table["v"].type, table["v"].to_pylist()) == (kind, wanted)


def test_a_column_of_type_null_fits_every_type():
    rows = stored({"v": pa.nulls(1)})
    assert values(rows.agg(s=mr.sum("v"), m=mr.max("v"))) == [None, None]
    assert values(rows.where(col("v") > 1)) == values(rows.where(col("v") == "x")) == []
    assert rows.union(stored({"v": ["x"]}, "2.parquet")).to_arrow(HERE).to_pydict() == {"v": [None, "x"]}


def test_the_advice_for_incompatible_column_types_works():
    stored({"v": [1], "k": [1]}, "1.parquet")
    stored({"v": ["x"], "k": [2]}, "2.parquet")
    with pytest.raises(mr.InputError, match=r"'v' is string in 2\.parquet and int in 1\.parquet: .* schema="):
        mr.read_parquet("?.parquet")
    assert values(mr.read_parquet("?.parquet", schema="k int")) == [1, 2]
    assert values(mr.read_parquet("?.parquet", schema="v string")) == ["1", "x"]


# ---- pruning ------------------------------------------------------------------------------------

NAN = float("nan")
CENTS = [Decimal(one) for one in ("-1.28", "-0.01", "0.00", "1.27", "1.28", "2.56")]
TIMES = [NOON + datetime.timedelta(hours=hours) for hours in (-13, -1, 0, 1, 12)]
PRUNED = [  # the type in the file, as which it is read, and values
    (pa.int32(), "string", [-5, 5, 10, 200]),
    (pa.int64(), "float", [0, 1 << 53, (1 << 53) + 1]),
    (pa.int64(), "decimal(2)", [-1, 0, 2]),
    (pa.uint32(), "int", [0, 1, 1 << 31, (1 << 32) - 1]),
    (pa.float32(), "float", [NAN, -0.0, 0.0, 0.1, float("inf")]),
    (pa.float64(), "float", [NAN, -1.0, 1.0]),
    (pa.string(), "string", ["", "a", "az", "é", "z" * 5000]),
    (pa.string(), "binary", ["a", "é", "z"]),
    (pa.decimal128(5, 2), "decimal(2)", CENTS),
    (pa.decimal128(25, 2), "decimal(4)", CENTS),
    (pa.decimal128(5, 2), "float", CENTS),
    (pa.bool_(), "bool", [True, False]),
    (pa.timestamp("ns", "Asia/Tokyo"), "timestamp", TIMES),
    (pa.timestamp("s"), "timestamp", TIMES),
    (pa.date32(), "timestamp", [time.date() for time in TIMES]),
]


@pytest.mark.slow
@pytest.mark.parametrize(("stored_type", "kind", "some"), PRUNED, ids=[f"{one[0]} as {one[1]}" for one in PRUNED])
def test_pruning_changes_no_answer(stored_type, kind, some):
    draw = random.Random(7)
    a, b = [pa.array(draw.choices([*some, None], k=24), stored_type) for _ in "ab"]
    stored({"n": range(24), "a": a, "b": b}, row_group_size=2)
    rows = mr.read_parquet("in.parquet", schema={"n": "int", "a": kind, "b": kind})
    every = rows.filter(bool)  # no condition behind a function is known to the reader
    known = [value for value in values(rows.select("a")) if value is not None]
    x, y, z = draw.sample(known, 3)
    for condition in (col("a") == x, col("a") < y, ~(col("a") <= z), col("a") == col("b"), col("a").is_in([x, y])):
        assert values(rows.where(condition).select("n")) == values(every.where(condition).select("n"))


def test_a_partition_value_overrides_the_column_of_the_same_name(folder):
    (folder / "in" / "k=1").mkdir(parents=True)
    stored({"k": [9], "v": [5]}, "in/k=1/a.parquet")
    assert values(mr.read_parquet("in").where(col("k") == 1).select("v")) == [5]
