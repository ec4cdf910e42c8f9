"""Window functions as users write them, against Polars and DuckDB."""

import datetime
import random
import re
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore import col

polars = pytest.importorskip("polars")
pytest.importorskip("pyarrow")

HERE = mr.Inline()
ROWS = 150
START = datetime.datetime(2026, 1, 20)


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    rng = random.Random(57)
    choices = {
        "k": [1, 2, 3, None],
        "shop": ["a", "bb", ""],
        "n": [*range(1, 30), None, None],
        "x": [*[quarters / 4 for quarters in range(1, 40)], None],
        "s": ["x", "yy", "a text that is longer than eight bytes", "a text that is longer, too", None],
        "flag": [True, False, None],
        "at": [START + datetime.timedelta(hours=7 * step) for step in range(300)],
        "list": [[1, 2], [], [None], None],
        "struct": [{"a": 1, "b": "x"}, {"a": None, "b": "yy"}, None],
    }
    columns = {name: rng.choices(values, k=ROWS) for name, values in choices.items()}
    frame = polars.DataFrame(columns | {"id": rng.sample(range(ROWS), ROWS)}).with_columns(
        day=polars.col("at").dt.date(),
        zoned=polars.col("at").dt.replace_time_zone("UTC").dt.convert_time_zone("Europe/Berlin"),
        span=polars.col("at") - START,
        price=polars.col("x").cast(polars.Decimal(12, 2)),
        wide=(polars.col("x") - 5).cast(polars.Decimal(38, 18)),
    )
    path = tmp_path_factory.mktemp("rows") / "rows.parquet"
    frame.write_parquet(path, row_group_size=64)
    return path


def expressions_of(text, engine):
    return [eval(line, {"pl": engine, "c": engine.col}).alias(line) for line in text.strip().splitlines()]


def check_like_polars(path, text):
    """The lines are the columns of one job, so that they share operators and operands."""
    found = mr.read_parquet(path).select(expressions_of(text, mr)).collect(HERE)
    for column in polars.read_parquet(path).select(expressions_of(text, polars)):
        wanted = [pytest.approx(value, rel=1e-12) if type(value) is float else value for value in column.to_list()]
        assert [row[column.name] for row in found] == wanted, column.name


LIKE_POLARS = {
    "no key": """
c("n").shift(-3)
c("s").shift(200)
c("x").diff(2)
c("id").cum_sum(reverse=True)
(c("id") + 1).pct_change(2)
c("s").backward_fill()
c("s").rank("dense", descending=True)
c("x").rolling_mean(5, min_samples=2)
c("n").rolling_max(20_000, min_samples=1)
c("flag").cum_sum()
c("x") - c("x").mean()
""",
    "keys": """
c("n").cum_sum().over("k")
c("x").rank().over("k", "shop")
c("s").forward_fill().over("k")
c("n").rolling_min(3).over(c("id") % 4)
c("n").shift().over(c("s").str.len_bytes() > 1, "flag")
c("x") / c("x").sum().over("k")
c("s").n_unique().over("shop")
pl.len().over("day")
c("n").is_unique().over("k")
c("s").is_first_distinct().over("shop")
c("n").is_last_distinct()
""",
    "order_by": """
c("n").cum_sum().over("k", order_by="id")
c("n").shift().over("k", order_by=["s", "id"])
c("x").diff().over("shop", order_by="id", descending=True)
c("n").forward_fill().over("k", order_by=-c("id"))
c("id").shift().over("shop", order_by=["x", "id"], nulls_last=True)
c("s").first().over("k", order_by="id")
c("s").last().over("k", order_by="id")
c("n").sum().over("k", order_by="id")
c("n").rank("ordinal").over("k", order_by="id")
c("n").rolling_sum(2).over(order_by="id")
""",
    "frames of time": """
c("id").rolling_sum_by("at", "2d")
c("id").rolling_mean_by("at", "35h", closed="both").over("k")
c("id").rolling_max_by("at", "1mo", closed="left")
c("id").rolling_min_by("at", "1w", closed="none", min_samples=3).over("shop")
c("id").rolling_sum_by("day", "3d")
c("id").rolling_sum_by(c("zoned").dt.convert_time_zone("Europe/Berlin"), "9d")
(c("id") / 8).rolling_mean_by("id", "4i")
""",
    "nested and wide values": """
c("list").shift().over("k")
c("struct").forward_fill()
c("list").first().over("shop", order_by="id")
c("wide").cum_sum().over("k")
c("wide").cum_max()
c("wide").rank("min")
c("wide").shift()
c("n").cum_sum().over("wide")
c("n").sum().over("wide")
c("wide").sum().over("k")
c("id").shift().over("k", order_by=["wide", "id"])
c("price").cum_sum()
c("span").cum_max().over("k")
c("at").diff().over("k").dt.total_hours()
""",
}


@pytest.mark.parametrize("group", LIKE_POLARS)
def test_results_equal_those_of_polars(path, group):
    check_like_polars(path, LIKE_POLARS[group])


def test_results_equal_those_of_sql(path):
    duckdb = pytest.importorskip("duckdb")
    pairs = {
        "lag(s, 2) over (partition by k order by id)": col("s").shift(2).over("k", order_by="id"),
        "count(n) over (partition by shop order by id desc)": (
            col("n").cum_count().over("shop", order_by="id", descending=True)
        ),
        "dense_rank() over (partition by k, flag order by day)": col("day").rank("dense").over("k", "flag"),
        "max(s) over (order by id rows 6 preceding)": col("s").rolling_max(7, min_samples=1).over(order_by="id"),
        'sum(n) over (partition by k order by "at" range interval 49 hour preceding)': (
            col("n").rolling_sum_by("at", "49h", closed="both", min_samples=1).over("k")
        ),
        "max(price) over (partition by s)": col("price").max().over("s"),
    }
    wanted = duckdb.sql(f"select {', '.join(pairs)} from '{path}' order by id").fetchall()
    rows = mr.read_parquet(path).select("id", *[value.alias(f"x{at}") for at, value in enumerate(pairs.values())])
    assert [tuple(row.values()) for row in rows.sort("id").drop("id").collect(HERE)] == wanted


def test_types_survive_a_window(path):
    names = ["zoned", "span", "wide", "list", "struct", "day"]
    rows = mr.read_parquet(path).select("k", *names).with_columns(col("zoned").dt.convert_time_zone("Europe/Berlin"))
    before = rows.to_arrow(HERE).schema
    shifted = rows.with_columns([col(name).shift().over("k").alias(f"{name}_before") for name in names])
    after = shifted.to_arrow(HERE).schema
    for name in names:
        assert after.field(name).type == after.field(f"{name}_before").type == before.field(name).type, name
    hours = shifted.select(col("zoned_before").dt.hour(), col("span_before").dt.total_hours()).collect(HERE)
    wanted = polars.read_parquet(path).select(polars.col("zoned", "span").shift().over("k"))
    wanted = wanted.select(zoned_before=polars.col("zoned").dt.hour(), span_before=polars.col("span").dt.total_hours())
    assert hours == wanted.to_dicts()


def test_nested_and_wide_columns_stay_native(path):
    rows = mr.read_parquet(path).select("n", "list", "struct", "wide")
    wide = col("wide")
    rows = rows.with_columns(a=col("list").shift(), b=wide.cum_sum(), c=wide.cum_min(), d=col("n").sum().over("wide"))
    tiers = re.findall(r"^stage \d+ +(\w+)", rows.explain(), re.MULTILINE)
    assert set(tiers[:-1]) == {"native"}  # the last stage makes the objects of collect()


def test_python_values_may_have_several_uses():
    amounts = [Decimal(text) for text in ("1e25", "-2.5", "1e25", "7")]
    clocks = [datetime.time(hour) for hour in (3, 1, 3, 2)]
    frame = polars.DataFrame({"amount": amounts, "clock": clocks}, {"amount": polars.Decimal(38, 1), "clock": None})
    rows = mr.from_arrow(frame.to_arrow()).select(
        "clock",
        latest=col("clock").cum_max(),
        total=col("amount").cum_sum().over("clock"),
        before=col("clock").shift().over("amount"),
    )
    assert [tuple(row.values()) for row in rows.collect(HERE)] == [
        (clocks[0], clocks[0], amounts[0], None),
        (clocks[1], clocks[0], amounts[1], None),
        (clocks[2], clocks[0], 2 * amounts[0], clocks[0]),
        (clocks[3], clocks[0], amounts[3], None),
    ]


def test_a_scan_reads_only_the_columns_and_the_keys_that_are_needed(path):
    rows = mr.read_parquet(path).with_columns(a=col("n").cum_sum().over("k"), b=col("s").rank())
    plan = rows.select("k", "a").explain()
    assert "parquet ▸ k int, n int" in plan and "string" not in plan
    for window in (col("n").shift(), col("n").n_unique(), col("x").std()):
        assert "pushdown: (k == 2)" in mr.read_parquet(path).select("k", a=window.over("k")).filter(k=2).explain()


@pytest.mark.parametrize(
    ("window", "message"),
    [
        (lambda: col("n").rolling_sum_by("at", "3i"), "values of type timestamp"),
        (lambda: col("n").rolling_sum_by("n", "3h"), "values of type int"),
        (lambda: col("n").rolling_sum_by("at", "3h", closed="open"), "closed"),
        (lambda: col("day").cum_sum(), "needs numbers"),
        (lambda: col("n").shift().over("k", order_by="list"), "'list' is not scalar"),
        (lambda: col("n").sum().over("list"), "'list' is not scalar"),
        (lambda: col("n").shift().over("k", order_by="id", descending=[True, False]), "descending"),
    ],
)
def test_a_window_without_a_meaning_is_refused(path, window, message):
    with pytest.raises(mr.UsageError, match=message):
        mr.read_parquet(path).select(window())


def test_a_sum_that_overflows_is_an_error():
    rows = mr.from_dicts([{"n": 2**62}] * 2).select(col("n").cum_sum())
    with pytest.raises(mr.UserCodeError, match=r"n.cum_sum\(\) is out of int64 range"):
        rows.collect(HERE)


def test_a_sum_of_negative_zeros_is_zero():
    rows = mr.from_dicts([{"x": -0.0}]).select(a=col("x").cum_sum(), b=col("x").rolling_mean(1))
    assert repr(rows.collect(HERE)) == "[{'a': 0.0, 'b': 0.0}]"


def test_json_values_are_ranked_and_added_as_numbers(tmp_path):
    path = tmp_path / "rows.jsonl"
    path.write_text('{"v": 10}\n{"v": 9.5}\n{"v": "ten"}\n')
    rows = mr.read_jsonl(path)
    assert rows.head(2).select(col("v").rank()).collect(HERE) == [{"v": 2}, {"v": 1}]
    with pytest.raises(mr.BadRecordError, match=r"rows\.jsonl, line 3"):
        rows.with_columns(total=col("v").sum()).collect(HERE)


OF_AGGREGATES = {
    "cum_sum": lambda total: total.cum_sum(),
    "cum_count": lambda total: total.cum_count(),
    "shift": lambda total: total.shift(),
    "rank": lambda total: total.rank(),
    "rolling_sum": lambda total: total.rolling_sum(2, min_samples=1),
    "is_duplicated": lambda total: total.is_duplicated(),
    "is_last_distinct": lambda total: total.is_last_distinct(),
    "sum": lambda total: (total + 1).sum(),
    "count": lambda total: total.count(),
    "len": lambda total: total.len(),
    "std": lambda total: total.std(),
    "max": lambda total: total.max(),
    "window of a window": lambda total: total.cum_sum().cum_sum(),
    "sum of a window": lambda total: total.cum_sum().sum(),
}


@pytest.mark.parametrize("name", OF_AGGREGATES)
def test_an_aggregate_is_one_value_for_a_further_function(path, name):
    def added(module, rows):
        result = OF_AGGREGATES[name](module.col("n").sum())
        return rows.select("k", of_key=result.over("k"), of_all=result)

    assert added(mr, mr.read_parquet(path)).collect(HERE) == added(polars, polars.read_parquet(path)).to_dicts()


@pytest.mark.parametrize("distance", [2, -1, 0])
def test_shift_fills_only_the_rows_that_it_adds(path, distance):
    def shifted(module, rows):
        return rows.select(module.col("n").shift(distance, fill_value=0).over("k"))

    assert shifted(mr, mr.read_parquet(path)).collect(HERE) == shifted(polars, polars.read_parquet(path)).to_dicts()


def test_a_frame_of_time_takes_times_in_text(tmp_path):
    (tmp_path / "rows.csv").write_text("t,v\n2024-01-01T01:00:00,1\n2024-01-01T02:00:00,2\n2024-01-01T05:00:00,3\n")
    totals = mr.read_csv(tmp_path / "rows.csv").select(col("v").rolling_sum_by("t", "2h"))
    assert [row["v"] for row in totals.collect(HERE)] == [1, 3, 3]
