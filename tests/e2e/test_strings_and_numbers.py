"""The methods of strings and numbers in jobs: the results of Polars, in both tiers and from each format."""

import datetime
import math
import pickle
import random
import uuid
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore import col

TYPES = {"s": "string", "t": "string", "digits": "string", "n": "int", "k": "int", "x": "float", "y": "float"}


def on(column, name, *arguments, **options):
    def made(m):
        values = m.col(column)
        return getattr(values.str if TYPES[column] == "string" else values, name)(*arguments, **options)

    return made


CASES = [
    *[on("s", name) for name in ("to_lowercase", "to_uppercase", "to_titlecase", "len_chars", "len_bytes", "reverse")],
    *[on("s", f"strip_chars{side}", *some) for side in ("", "_start", "_end") for some in ((), ("aé日",))],
    *[on("s", name, "a") for name in ("starts_with", "ends_with", "strip_prefix", "strip_suffix")],
    *[on("s", name, count) for name in ("head", "tail", "slice") for count in (0, 3, -3, "n")],
    on("s", "slice", "n", "k"),
    on("s", "slice", -12, 4),
    on("s", "pad_start", 9),
    on("t", "pad_end", 4, "é"),
    on("digits", "zfill", 6),
    on("digits", "to_integer", strict=False),
    on("digits", "to_integer", base=16, strict=False),
    on("s", "contains_any", ["a.", "日", "(é"]),
    on("s", "contains_any", ["AB", "É"], ascii_case_insensitive=True),
    lambda m: m.col("s").str.strip_prefix(m.col("t")),
    lambda m: m.col("s").str.slice(1, m.col("k") + 1),
    lambda m: "<" + m.col("s") + "-" + m.col("t"),
    lambda m: m.concat_str("s", "n", m.col("n") > 0, separator=", "),
    lambda m: m.concat_str(["s", "t", "k"], separator="é", ignore_nulls=True),
    *[on(one, name) for one in "nx" for name in ("sqrt", "exp", "log", "log10", "log1p", "floor", "ceil", "sign")],
    *[on(one, name) for one in "nx" for name in ("is_nan", "is_not_nan")],
    *[on("x", "pow", exponent) for exponent in (2, 3, 0.5, -1, 1.7, "y", "k")],
    on("n", "pow", "k"),
    on("n", "pow", 0.5),
    lambda m: 2 ** m.col("k"),
    lambda m: 1.5 ** m.col("x"),
    on("x", "log", 2),
    on("x", "log", "y"),
    on("x", "is_finite"),
    on("x", "is_infinite"),
    on("x", "fill_nan", 7),
    on("x", "fill_nan", None),
    on("x", "clip", -1, 2.5),
    on("n", "clip", upper_bound="k"),
    on("n", "cast", bool),
    on("x", "cast", bool),
    lambda m: m.min_horizontal("x", "y", "n"),
    lambda m: m.max_horizontal(["x", "y"]),
    lambda m: m.max_horizontal("s", "t"),
    lambda m: m.sum_horizontal("n", "k", m.col("k") > 1),
    lambda m: m.sum_horizontal("n", "x", ignore_nulls=False),
    lambda m: m.col("n").cast(m.String) + "!",
]


def generated(count, *, is_finite):
    rng = random.Random(38)
    letters = [*"aabB (.'_1\t", *"éÉßΣσİǆŉ日😀\u0301\u200d\xa0\u3000", "🇩", "\r\n", "\u1112\u1161", "क", "\u094d"]
    floats = [0.0, -0.0, 1.0, -1.5, 1e3, 1e300, 5e-324] + ([math.nan, math.inf, -math.inf] if not is_finite else [])
    makers = {
        "s": lambda: "".join(rng.choices(letters, k=rng.randrange(14))),
        "t": lambda: rng.choice(["", "a", "é", "ab"]),
        "digits": lambda: rng.choice(["", "-", "+", "f", " "]) + str(rng.getrandbits(rng.randrange(66))),
        "n": lambda: rng.randrange(-15, 15),
        "k": lambda: rng.randrange(9),
        **dict.fromkeys("xy", lambda: rng.choice([*floats, *[rng.gauss(0, 9)] * 9])),
    }
    return [{name: make() if rng.random() > 0.1 else None for name, make in makers.items()} for _ in range(count)]


def is_close(a, b):
    if type(a) is float and type(b) is float:
        return math.isclose(a, b, rel_tol=1e-14) or (math.isnan(a) and math.isnan(b))
    return type(a) is type(b) and a == b


@pytest.fixture(autouse=True)
def _in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def table(text):
    with open("t.csv", "w") as file:
        file.write(text)
    return mr.read_csv("t.csv")


def values(rows, expression):
    return [row["v"] for row in rows.select(v=expression).collect(mr.Inline())]


@pytest.mark.parametrize("form", ["csv", "jsonl", "parquet"])
def test_results_are_those_of_polars(form):
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame(generated(400, is_finite=form == "jsonl"))
    getattr(frame, f"write_{form}".replace("jsonl", "ndjson"))("rows")
    rows = getattr(mr, f"read_{form}")("rows", **{"types": TYPES} if form != "parquet" else {})
    computed = {f"case {at}": pickle.loads(pickle.dumps(case(mr))) for at, case in enumerate(CASES)}
    wanted = frame.select(**{f"case {at}": case(pl) for at, case in enumerate(CASES)})
    job = rows.select(**computed).write_parquet("out", run=False)
    assert "stage 0    native" in job.explain()
    mr.run([job], executor=mr.Inline())
    untyped = rows.map(dict).select(**computed)  # an int stays one if the float beside it is null, or not chosen
    for made in (mr.read_parquet("out"), rows.select(**computed), untyped):
        found = made.collect(mr.Inline())
        for name in computed:
            if made is untyped and wanted[name].dtype == pl.Float64:
                found = [row | {name: float(row[name])} if type(row[name]) is int else row for row in found]
            pairs = zip([row[name] for row in found], wanted[name].to_list(), frame.rows(), strict=True)
            assert [one for one in pairs if not is_close(*one[:2])][:1] == [], computed[name]


def test_filters_and_keys_on_dictionary_columns_agree_with_polars():
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame(generated(30, is_finite=False) * 200)
    frame.write_parquet("rows")

    def steps(m, rows):
        kept = rows.filter((m.col("s").str.to_uppercase().str.len_bytes() > 3) & (m.col("n") ** 2 < 150))
        key = m.concat_str(m.col("s").str.head(1), m.lit("x"), ignore_nulls=True) + m.col("t").str.zfill(2)
        return kept.group_by(key=key).agg(n=m.len())

    made = steps(mr, mr.read_parquet("rows"))
    assert "stage 0    native" in made.explain()
    assert {row["key"]: row["n"] for row in made.collect(mr.Local(workers=2))} == dict(steps(pl, frame).rows())


def test_a_stream_computes_what_a_batch_job_does():
    mr.from_items(generated(50, is_finite=True)).write_jsonl("in", executor=mr.Inline())
    computed = {f"case {at}": case(mr) for at, case in enumerate(CASES)} | {"hash": col("s").hash()}
    followed = mr.read_jsonl("in", types=TYPES, follow=True).select(**computed)
    mr.submit([followed.write_csv("out", run=False)], state="state").drain()
    mr.read_jsonl("in", types=TYPES).select(**computed).write_csv("batch", executor=mr.Inline())
    found, wanted = [sorted(map(repr, mr.read_csv(one).collect(mr.Inline()))) for one in ("out", "batch")]
    assert len(found) == 50 and found == wanted


def test_hashes_never_change():
    pinned = {
        0: 2598789274482403935,
        1: 8449514215880780645,
        -1: 5692743531577857403,
        0.5: 2673770120197092747,
        None: 1841599257155812893,
        "": 1622210670741801569,
        "é": 8919947510432695897,
        b"\xff": 7736751081989139351,
        datetime.date(2026, 1, 31): 3273775848814001014,
        datetime.datetime(2026, 1, 31, 12): 6014019983719005618,
        Decimal("1.25"): 4638633711183811832,
        1 << 63: 6501885061499327558,
        uuid.UUID(int=1): 2648840269412280978,
    }
    rows = mr.from_items([0]).flat_map(lambda _: [{"a": one} for one in pinned])
    assert values(rows, col("a").hash()) == list(pinned.values())
    assert values(rows, col("a").hash(7))[:7:6] == [4204908386784665312, 76453834837706151]


def test_math_methods_work_on_wide_numeric_types():
    pa = pytest.importorskip("pyarrow")
    pq = pytest.importorskip("pyarrow.parquet")
    wide = {"u": pa.array([1 << 63, 9], pa.uint64()), "d": pa.array([Decimal("-1.5"), 9], pa.decimal128(38, 20))}
    pq.write_table(pa.table(wide), "rows")
    rows = mr.read_parquet("rows")
    assert values(rows, col("d").floor()) == [-2, 9] and values(rows, col("d").ceil()) == [-1, 9]
    assert values(rows, col("u").sqrt())[1] == values(rows, col("d") ** 0.5)[1] == 3
    assert values(rows, col("u").hash())[1] == values(rows, col("d").hash())[1] == values(rows, mr.lit(9).hash())[1]
    with pytest.raises(mr.UsageError, match=r"not defined for uint64: convert it with cast\(float\)"):
        rows.select(col("u").clip(0, 1))


def test_columns_of_numbers_with_markers_are_added_but_joined_to_text():
    rows = table("a,b,name,code\n10,NA,x,007\n9,2,y,010\nNA,3,z,011\n")
    assert values(rows, col("a") + col("b")) == [None, 11, None]
    assert values(rows, col("a") + "-" + col("code")) == ["10-007", "9-010", "NA-011"]
    assert values(rows, col("name") + col("b")) == ["xNA", "y2", "z3"]
    assert values(rows, mr.max_horizontal("a", "b")) == [10, 9, 3]
    assert values(rows, col("a").sqrt())[1:] == [3, None]
    with pytest.raises(mr.UsageError, match=r"column 'code' is text, .* use mr.concat_str\(\)"):
        rows.select(col("a") + col("code"))


def test_a_column_of_true_and_false_stands_for_truth_values():
    rows = table("ok,word,late\nTrue,a,true\nfalse,true,maybe\n,b,false\n")
    ok = col("ok")
    assert values(rows, ~ok) == values(rows, ok == False) == [False, True, None]  # noqa: E712
    assert values(rows, ok.cast(bool).cast(int)) == [1, 0, None]
    assert values(rows, mr.when(ok).then(ok).otherwise(ok.fill_null(True))) == [True, False, True]
    assert values(rows, ok + "!") == ["True!", "false!", None]
    with pytest.raises(mr.UsageError, match="not defined for string"):
        rows.select(~col("word"))
    with pytest.raises(mr.MrcoreError, match=r"^late: 'maybe' is neither true nor false"):
        values(rows, ~col("late"))


def test_a_date_beside_a_timestamp_is_its_midnight():
    rows = table("a,b\n2026-01-31,2026-01-31 00:01:00\n").select(a=col("a").date(), b=col("b").timestamp())
    for some in (rows, rows.map(dict)):
        assert values(some, col("b") - col("a")) + values(some, col("a") - col("b")) == [60, -60]
    assert rows.agg(v=(col("b") - col("a")).sum()).collect(mr.Inline()) == [{"v": 60}]


@pytest.mark.parametrize("made", [col("a").str.to_integer(), col("a").cast("int64", strict=True)])
def test_a_strict_conversion_blames_the_value(made):
    rows = table("a,b\nx,1\n1,2\n,3\n")
    for job in (rows.select(made), rows.agg(made.sum()), rows.select("b", made).where(col("b") > 0)):
        with pytest.raises(mr.MrcoreError, match=r"^\S+\(a.*\): cannot convert 'x': write strict=False") as raised:
            job.collect(mr.Inline())
        assert not isinstance(raised.value, mr.UserCodeError) and "t.csv" in str(raised.value)


def test_types_of_polars_are_known_by_their_names():
    pl = pytest.importorskip("polars")
    rows = table("a,day\n1,2026-01-31\n")
    day = datetime.datetime(2026, 1, 31)
    kinds = (pl.Int32, pl.Float64(), pl.Utf8, pl.Boolean, "double", "str")
    assert repr([values(rows, col("a").cast(kind))[0] for kind in kinds]) == "[1, 1.0, '1', True, 1.0, '1']"
    kinds = (pl.Date, datetime.date, pl.Datetime, pl.Datetime("us"))
    assert [values(rows, col("day").cast(kind))[0] for kind in kinds] == [day.date(), day.date(), day, day]
    assert values(rows, col("day").cast(pl.Datetime("ms"))) == [day]


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda: col("n") + "x", r"to join texts, convert other values with cast\(str\)"),
        (lambda: col("n").str.head(1), r"not defined for int: convert it with cast\(str\)"),
        (lambda: col("s").sqrt(), r"not defined for string: convert it with cast\(float\)"),
        (lambda: col("s").cast(bool), "compare it with a text"),
        (lambda: col("s").str.slice(0, -1), r"str.head\(-1\) to drop"),
        (lambda: col("s").str.zfill(col("n")), "must be an int from 0 to 4096"),
        (lambda: col("s").str.pad_end(3, "ab"), "write one character"),
        (lambda: col("s").str.strip_chars(["a"]), "as one str"),
        (lambda: col("s").str.contains_any("a"), "needs a list"),
        (lambda: col("s").str.contains_any(map(str, range(100_000))), "pass fewer at a time"),
        (lambda: col("s").str.to_integer(base=1), "from 2 to 36"),
        (lambda: col("s").str.to_integer(dtype=float), r"apply cast\(\)"),
        (lambda: col("s").hash(-1), "the seed must be"),
        (lambda: mr.concat_str([]), "at least one"),
        (lambda: mr.sum_horizontal("s"), "not defined for string"),
    ],
)
def test_a_mistake_says_what_to_write(make, said):
    with pytest.raises(mr.UsageError, match=said):
        table("n,s\n1,a\n").select(v=make())
